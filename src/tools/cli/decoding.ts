// `--decode`: has a node decode the framed keys and values of records that a command has read as bytes.
// Only the node's verdict on a record leaves it undecoded. A request that fails is repeated, or ends the command.

import { isUtf8 } from "node:buffer";
import { isFramed } from "../../base/lib/codecs/framing.ts";
import { originTopicIn } from "../../base/model/origin-topic.ts";
import { AyderError, type WireMessage } from "../../client/mod.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import type { Connection } from "./connection.ts";
import type { Output } from "./terminal.ts";

/** A key or a value: `json` or `error`. The text is never parsed, because that would round large integers. */
export type DecodedPart = NonNullable<Wire.DecodedRecords["records"][number]["value"]>;

/** The two parts of a record that can be framed. */
export type PartName = "key" | "value";

/** A record with its decoded parts. A plain part is left out. */
export interface DecodedMessage extends Partial<Record<PartName, DecodedPart | undefined>> {
  readonly message: WireMessage;
}

/** What a command wants of its `Decoding`. */
export interface DecodingOptions {
  /** The only context of the registry whose schemas count. */
  readonly context?: string | undefined;
  readonly skipsKeys?: boolean;
  /** A value without a frame must be JSON, or counts as undecodable. */
  readonly wantsJson?: boolean;
  /** Waits for the cluster without a deadline. */
  readonly isEndless?: boolean;
}

/** A framed key or value that is to be sent. */
interface Framed {
  readonly of: DecodedMessage;
  readonly name: PartName;
  /** Its bytes, and the origin of a dead letter, as members of an item in the request's `records`. */
  readonly bytes: string;
  readonly origin: string;
}

/** A follower that lags behind would call a new schema unknown. */
export const DECODE_PATH = "/broker/decode?consistency=linearizable";

const REQUEST_ITEMS_MAX = 1000;
/** A request has at most this size, unless one item is larger. */
const REQUEST_BYTES_MAX = 1 << 20;
const TOO_LARGE = 413;
/** Eight characters of base64 hold a frame. */
const FRAME_CHARS = 8;

/** Decodes the records of one topic, and counts those that keep their bytes. */
export class Decoding {
  readonly #connection: Connection;
  readonly #topic: string;
  readonly #options: DecodingOptions;
  /** Shrinks when a node refuses a request for its size. */
  #bytesMax = REQUEST_BYTES_MAX;
  /** Shrinks while a record exhausts the memory of a query process. */
  #itemsMax = REQUEST_ITEMS_MAX;
  #isChecked = false;
  readonly #failures = new Map<PartName, { count: number; readonly first: string }>();

  constructor(connection: Connection, topic: string, options: DecodingOptions) {
    this.#connection = connection;
    this.#topic = topic;
    this.#options = options;
  }

  /** Keeps the order of the records. Throws `NodeUnavailable`; the first call also without records, if the registry cannot be read. */
  async decode(messages: readonly WireMessage[]): Promise<readonly DecodedMessage[]> {
    const all = messages.map((message): DecodedMessage => ({ message }));
    const names: readonly PartName[] = this.#options.skipsKeys ? ["value"] : ["key", "value"];
    const framed: Framed[] = [];
    for (const of of all)
      for (const name of names) {
        const base64 = of.message[`${name}_b64`];
        if (typeof base64 !== "string") continue;
        if (isFramed(Uint8Array.fromBase64(base64.slice(0, FRAME_CHARS))))
          framed.push({ of, name, bytes: `"${name}_b64":"${base64}"`, origin: originOf(of) });
        else if (name === "value" && this.#options.wantsJson) of.value = plainJsonOf(base64);
      }
    await this.#connection.during(`decode ${this.#topic}`, this.#decodeAll(framed));
    for (const one of all) for (const name of names) this.#count(one, name);
    return all;
  }

  /** Names on standard error what could not be decoded since the last report. Returns the number of such keys and values. */
  report(output: Output): number {
    let total = 0;
    for (const [name, { count, first }] of this.#failures) {
      const what = count === 1 ? `1 ${name} keeps its` : `${count} ${name}s keep their`;
      output.complain(`Not decoded: ${what} bytes. The first is at ${first}`);
      total += count;
    }
    this.#failures.clear();
    return total;
  }

  #count({ message, ...parts }: DecodedMessage, name: PartName): void {
    const reason = parts[name]?.error;
    if (reason === undefined) return;
    const first = `offset ${message.offset} of partition ${message.partition}: ${reason}`;
    const failure = this.#failures.get(name) ?? { count: 0, first };
    failure.count += 1;
    this.#failures.set(name, failure);
  }

  async #decodeAll(framed: readonly Framed[]): Promise<void> {
    if (!this.#isChecked) await this.#ask(this.#bodyOf([]));
    this.#isChecked = true;
    for (let at = 0; at < framed.length; ) {
      const batch = this.#batchOf(framed.slice(at, at + this.#itemsMax));
      const results = await this.#decodeBatch(batch);
      if (results === undefined) continue;
      // A node stops early when the results are large.
      const done = batch.slice(0, results.length);
      for (const [i, { of, name }] of done.entries()) of[name] = results[i]?.[name];
      at += done.length;
    }
    this.#itemsMax = REQUEST_ITEMS_MAX;
  }

  /** As many of the first items as fit into a request, and at least one. */
  #batchOf(framed: readonly Framed[]): readonly Framed[] {
    let bytes = this.#bodyOf([]).length;
    const end = framed.findIndex((one) => {
      bytes += one.bytes.length + one.origin.length + "{},".length;
      return bytes > this.#bytesMax;
    });
    return end === -1 ? framed : framed.slice(0, Math.max(1, end));
  }

  /** Undefined: the batch is too large for the node, and the next one will differ. */
  async #decodeBatch(batch: readonly Framed[]): Promise<readonly Parts[] | undefined> {
    const body = this.#bodyOf(batch);
    try {
      return await this.#ask(body);
    } catch (error) {
      if (!(error instanceof AyderError)) throw error;
      const isSent = error.code === "limit_exceeded" && error.reply["limit"] === "memory_bytes";
      if (!isSent && error.status !== TOO_LARGE) throw error;
      const part = {
        error: `Too large to ${isSent ? "decode" : "send for decoding"}: ${error.message}`,
      };
      if (batch.length === 1) return [{ key: part, value: part }];
      // A proxy does not say its limit.
      const bytesMax = Number(error.reply["max_bytes"]);
      if (isSent) this.#itemsMax = batch.length >> 1;
      else this.#bytesMax = bytesMax < body.length ? bytesMax : body.length / 2;
      return undefined;
    }
  }

  #bodyOf(batch: readonly Framed[]): string {
    const head = JSON.stringify({ topic: this.#topic, context: this.#options.context });
    const items = batch.map(({ bytes, origin }) => `{${bytes}${origin}}`);
    return `${head.slice(0, -1)},"records":[${items}]}`;
  }

  async #ask(body: string): Promise<readonly Parts[]> {
    const { cluster } = this.#connection.ayder;
    for (;;) {
      try {
        const call = { path: DECODE_PATH, body, isRepeatable: true };
        return (await cluster.json<Wire.DecodedRecords>(call)).records;
      } catch (error) {
        if (!(this.#options.isEndless && error instanceof AyderError && error.isPassing))
          throw error;
        cluster.warn(`Decoding is interrupted, and keeps trying: ${error.message}`);
        await Bun.sleep(RETRY_MS);
      }
    }
  }
}

type Parts = Omit<DecodedMessage, "message">;

const RETRY_MS = 1000;

function originOf({ message }: DecodedMessage): string {
  const topic = originTopicIn(message.headers);
  return topic === undefined ? "" : `,"origin_topic":${JSON.stringify(topic)}`;
}

function plainJsonOf(base64: string): DecodedPart {
  const bytes = Buffer.from(base64, "base64");
  const json = isUtf8(bytes) ? bytes.toString() : "";
  try {
    JSON.parse(json);
    return { json };
  } catch {
    return { error: "Neither framed nor JSON" };
  }
}
