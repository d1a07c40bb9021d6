// A Kafka client without any logic, which speaks through the listener's own tables, and record batches written and read
// independently of the listener's code.

import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import type { Api, ConnectionCall } from "../../src/server/kafka/api.ts";
import { CODE } from "../../src/server/kafka/codes.ts";
import { FETCH } from "../../src/server/kafka/fetch.ts";
import { METADATA } from "../../src/server/kafka/metadata.ts";
import { PRODUCE } from "../../src/server/kafka/produce.ts";
import { SASL_AUTHENTICATE, SASL_HANDSHAKE } from "../../src/server/kafka/session.ts";
import type { Given } from "../../src/server/kafka/wire/fields.ts";
import { WireReader } from "../../src/server/kafka/wire/reader.ts";
import { WireWriter } from "../../src/server/kafka/wire/writer.ts";
import { type BatchOptions, decodeBatches, encodeBatch, type KafkaRecord } from "./kafka-batch.ts";
import type { NodeProcess } from "./process/node.ts";

type AnyApi<Request, Reply> = Api<Request, Reply, ConnectionCall>;

/** The settings of a node with a Kafka listener on a free port. */
export const KAFKA_ENV = { RF_KAFKA_ADDR: "127.0.0.1:0" } as const;

/** The port on which a node listens for Kafka clients. */
export const kafkaPort = async (node: Pick<NodeProcess, "line">): Promise<number> =>
  ((await node.line("kafka_listening")) as { port: number }).port;

/** A frame: a length, then the bytes. */
export function framed(bytes: Uint8Array): Buffer {
  const frame = Buffer.concat([Buffer.alloc(4), bytes]);
  frame.writeInt32BE(bytes.length);
  return frame;
}

/** The newest version of a request that names topics. Later versions of Fetch take ids. */
const newestOf = ({ key, versions }: Pick<Api, "key" | "versions">): number =>
  key === FETCH.key ? 12 : versions[1];

/** The frame of a request. */
export function requestFrame<Request, Reply>(
  api: AnyApi<Request, Reply>,
  request: Given<Request>,
  version = newestOf(api),
  correlationId = 1,
): Buffer {
  const isFlexible = version >= (api.flexibleFrom ?? Infinity);
  const writer = new WireWriter();
  writer.int16(api.key);
  writer.int16(version);
  writer.int32(correlationId);
  writer.int16(4);
  writer.text("test", 4);
  if (isFlexible) writer.int8(0);
  api.request.encoder({ version, isFlexible })(writer, request);
  return framed(writer.written());
}

/** One connection. Requests may overlap; those without a reply reject when the connection closes. */
export class KafkaClient implements Disposable {
  readonly socket: Socket;
  readonly closed: Promise<void>;
  readonly #waiting: PromiseWithResolvers<Buffer>[] = [];
  #pieces: Buffer[] = [];
  #bytes = 0;
  #lastId = 0;
  #isClosed = false;

  /** Connects, and authenticates if there is a token. @param ca Speaks TLS, and trusts this certificate. */
  static async connect(
    port: number,
    { token, ca, host = "127.0.0.1" }: { token?: string; ca?: string; host?: string } = {},
  ): Promise<KafkaClient> {
    const socket =
      ca === undefined
        ? connect({ host, port })
        : connectTls({ host, port, ca, checkServerIdentity: () => undefined });
    const client = new KafkaClient(socket);
    await Promise.race([
      new Promise((resolve) =>
        socket.once(ca === undefined ? "connect" : "secureConnect", resolve),
      ),
      client.closed,
    ]);
    const error = token === undefined ? 0 : await client.logIn(token);
    if (error !== 0) throw new Error(`Authentication failed with error ${error}`);
    return client;
  }

  constructor(socket: Socket) {
    this.socket = socket.setNoDelay(true);
    socket.on("error", () => undefined);
    socket.on("data", (piece: Buffer) => this.#receive(piece));
    this.closed = new Promise((resolve) =>
      socket.on("close", () => {
        this.#isClosed = true;
        for (const { reject } of this.#waiting.splice(0)) reject(new Error("Connection closed"));
        resolve();
      }),
    );
  }

  #receive(piece: Buffer): void {
    this.#pieces.push(piece);
    this.#bytes += piece.length;
    while (this.#bytes >= 4) {
      const end = 4 + Buffer.concat(this.#pieces, 4).readInt32BE(0);
      if (this.#bytes < end) return;
      const all =
        this.#pieces.length === 1 ? (this.#pieces[0] as Buffer) : Buffer.concat(this.#pieces);
      this.#pieces = [all.subarray(end)];
      this.#bytes -= end;
      this.#waiting.shift()?.resolve(all.subarray(4, end));
    }
  }

  /** Sends bytes, and resolves to the next frame that no earlier call waits for. */
  exchange(bytes: Uint8Array): Promise<Buffer> {
    if (this.#isClosed) return Promise.reject(new Error("Connection closed"));
    const reply = Promise.withResolvers<Buffer>();
    this.#waiting.push(reply);
    this.socket.write(bytes);
    return reply.promise;
  }

  /** Sends a request, by default in its newest version. */
  async ask<Request, Reply>(
    api: AnyApi<Request, Reply>,
    request: Given<Request>,
    version = newestOf(api),
  ): Promise<Reply> {
    const id = ++this.#lastId;
    const frame = await this.exchange(requestFrame(api, request, version, id));
    const isFlexible = version >= (api.flexibleFrom ?? Infinity);
    const reader = new WireReader().reset(frame);
    if (reader.int32() !== id) throw new Error(`Reply ${id} came out of order`);
    if (isFlexible && api.name !== "ApiVersions") reader.skipTags();
    return api.reply.decoder({ version, isFlexible })(reader);
  }

  /** Asks for metadata until no topic is still being created, as real clients do. */
  async metadata(request: Given<Parameters<typeof METADATA.handle>[0]>) {
    for (;;) {
      const reply = await this.ask(METADATA, request);
      if (reply.topics.every(({ error }) => error !== CODE.leaderNotAvailable)) return reply;
    }
  }

  /** Authenticates, and resolves to Kafka's error number. */
  async logIn(token: string): Promise<number> {
    await this.ask(SASL_HANDSHAKE, { mechanism: "PLAIN" });
    return (await this.ask(SASL_AUTHENTICATE, { message: Buffer.from(`\0me\0${token}`) })).error;
  }

  /** Writes one batch, given as records or as bytes, and resolves to its part of the reply. */
  async produce(
    name: string,
    index: number,
    batch: readonly KafkaRecord[] | Uint8Array,
    options?: BatchOptions,
  ) {
    const records = batch instanceof Uint8Array ? batch : encodeBatch(batch, options);
    const { topics } = await this.ask(PRODUCE, {
      acks: -1,
      timeoutMs: 30_000,
      topics: [{ name, partitions: [{ index, records }] }],
    });
    return only(only(topics).partitions);
  }

  /** Reads one partition, and resolves to its part of the reply with decoded records. */
  async fetch(
    name: string,
    index: number,
    offset: number,
    { maxBytes = 1 << 20, waitMs = 0, minBytes = 1 } = {},
  ) {
    const { topics } = await this.ask(FETCH, {
      replicaId: -1,
      waitMs,
      minBytes,
      maxBytes,
      topics: [{ name, partitions: [{ index, offset, maxBytes }] }],
    });
    const part = only(only(topics).partitions);
    const markers: number[] = [];
    return { ...part, records: decodeBatches(part.records ?? new Uint8Array(0), markers), markers };
  }

  [Symbol.dispose](): void {
    this.socket.destroy();
  }
}

/** The one item of a list. */
export function only<T>(items: readonly T[]): T {
  if (items.length !== 1) throw new Error(`Expected one item, not ${items.length}`);
  return items[0] as T;
}
