// Sends each route of the OpenAPI document its largest request from many clients at once, and watches the node's memory.

import assert from "node:assert/strict";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { FETCH } from "../../src/server/kafka/fetch.ts";
import { PRODUCE } from "../../src/server/kafka/produce.ts";
import { requestFrame } from "../../test/support/kafka.ts";
import { encodeBatch, GZIPPED } from "../../test/support/kafka-batch.ts";
import { call } from "../../test/support/process/node-client.ts";
import { range } from "../growth/subject.ts";
import { type Largest, largestRequests } from "./largest.ts";
import type { startLimited } from "./limited.ts";
import { OWNERS, type Owner } from "./owners.ts";

type Limited = Awaited<ReturnType<typeof startLimited>>;

/** What one crowd has met. */
export interface Crowd {
  readonly name: string;
  /** The number of replies by status. `cut`: the connection ended without one. */
  readonly replies: Record<string, number>;
  /** The status of an idle node; undefined if any will do. */
  readonly wanted: number | undefined;
  readonly largestReplyBytes: number;
  readonly peakMib: number;
  readonly ms: number;
}

const CLIENTS = 60;
/** Every other client reads nothing for so long, as behind a slow network. */
const SLOW_MS = 300;

async function socketsTo(port: number, count: number): Promise<Socket[]> {
  const sockets: Socket[] = [];
  while (sockets.length < count) {
    const socket = connect(port, "127.0.0.1").on("error", () => undefined);
    await once(socket, "connect");
    sockets.push(socket);
  }
  return sockets;
}

async function httpCrowd(node: Limited, method: string, request: Largest) {
  const body = Buffer.from(request.body ?? "");
  const headers = {
    host: "127.0.0.1",
    authorization: "Bearer dev",
    connection: "close",
    "content-length": body.length,
    ...request.headers,
  };
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  const head = `${method.toUpperCase()} ${request.path} HTTP/1.1\r\n${lines.join("")}\r\n`;
  const sockets = await socketsTo(Number(new URL(node.url).port), request.clients ?? CLIENTS);
  return await Promise.all(
    sockets.map(async (socket, i) => {
      const reply = { head: "", bytes: 0 };
      const closed = new Promise((resolve) => socket.on("close", resolve));
      socket.write(head);
      socket.write(body);
      if (i % 2) await Bun.sleep(SLOW_MS);
      socket.on("data", (piece: Buffer) => {
        if (reply.head.length < 12) reply.head += piece.toString("latin1", 0, 12);
        reply.bytes += piece.length;
      });
      await closed;
      return { status: reply.head.slice(9, 12) || "cut", bytes: reply.bytes };
    }),
  );
}

async function kafkaCrowd(node: Limited, frame: Buffer, clients: number) {
  const connections = [];
  while (connections.length < clients) connections.push(await node.connect());
  return await Promise.all(
    connections.map(async (connection) => {
      using kafka = connection;
      const reply = await kafka.exchange(frame).catch(() => undefined);
      return { status: reply === undefined ? "cut" : "200", bytes: reply?.length ?? 0 };
    }),
  );
}

/** The largest requests of Kafka's port, each with its number of clients. */
function kafkaRequests(): [string, Buffer, number][] {
  const produce = (count: number, records: Buffer): Buffer => {
    const partitions = range(count, () => ({ index: 0, records }));
    return requestFrame(PRODUCE, {
      acks: -1,
      timeoutMs: 60_000,
      topics: [{ name: "sink", partitions }],
    });
  };
  const record = { value: "x".repeat(1_000_000) };
  const partitions = [{ index: 0, offset: 0, maxBytes: 1 << 30 }];
  const fetch = { maxBytes: 1 << 30, topics: [{ name: "big", partitions }] };
  return [
    ["Produce", produce(15, encodeBatch([record])), 30],
    [
      "Produce, gzip",
      produce(
        1,
        encodeBatch(
          range(15, () => record),
          GZIPPED,
        ),
      ),
      40,
    ],
    ["Produce, tiny batches", produce(10_000, encodeBatch([{ value: "v" }])), 20],
    ["Fetch", requestFrame(FETCH, fetch, 12), CLIENTS],
  ];
}

type Routes = Record<string, Record<string, { operationId: string; requestBody?: object }>>;

/** The paths of a node's OpenAPI document. */
export async function routesOf(node: Limited): Promise<Routes> {
  const reply = await call(node.url, "/openapi.json");
  const text = await reply.text();
  assert.equal(reply.status, 200, text);
  return JSON.parse(text).paths;
}

/** Yields the outcome of each crowd whose name matches. The node needs the data of `storeLargest`. */
export async function* crowds(node: Limited, only = /./, routes?: Routes): AsyncGenerator<Crowd> {
  const paths = routes ?? (await routesOf(node));
  const largest = await largestRequests();
  const runs: [string, number | undefined, () => ReturnType<typeof httpCrowd>][] = [];
  for (const [template, operations] of Object.entries(paths))
    for (const [method, { operationId: id, requestBody }] of Object.entries(operations)) {
      assert(id in largest || requestBody === undefined, `${id} needs its largest body`);
      const path = template.replace(/\{\w+\}/g, "missing");
      for (const [i, request] of (largest[id] ?? [{}]).entries()) {
        const wanted = id in largest || path === template ? (request.status ?? 200) : undefined;
        runs.push([`${id} ${i}`, wanted, () => httpCrowd(node, method, { path, ...request })]);
      }
    }
  for (const [name, frame, clients] of kafkaRequests())
    runs.push([name, 200, () => kafkaCrowd(node, frame, clients)]);

  for (const [name, wanted, run] of runs.filter(([one]) => only.test(one))) {
    node.peak.take();
    const startMs = performance.now();
    const all = await run();
    const replies: Record<string, number> = {};
    for (const { status } of all) replies[status] = (replies[status] ?? 0) + 1;
    const largestReplyBytes = Math.max(...all.map(({ bytes }) => bytes));
    const ms = Math.round(performance.now() - startMs);
    yield { name, replies, wanted, largestReplyBytes, peakMib: node.peak.mib, ms };
  }
}

/** Stores keys and then timers, until the pool refuses them. */
export async function fillPool(limited: Limited): Promise<void> {
  // The node closes a connection after ten idle minutes, and the crowds can take longer.
  const node = { ...limited, kafka: await limited.connect() };
  const owners = [OWNERS["keys"], OWNERS["timers"]] as Owner[];
  // A full pool refuses new topics.
  for (const owner of owners) await owner.prepare?.(node);
  for (const owner of owners)
    for (let round = 0; round * 1000 < owner.most && (await owner.add(node, round)) > 0; )
      round += 1;
}
