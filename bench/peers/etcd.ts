// Runs etcd in the benchmark against Ayder, over gRPC, which its own clients use, and over its HTTP gateway. A majority syncs each
// put before the reply.

import { rmSync } from "node:fs";
import { join } from "node:path";
import type { Work } from "../../src/tools/load/mod.ts";
import { freePort, scratchDirectory, startProcess } from "../load/servers.ts";
import type { Peer, PeerSlice, PeerWork, RunningPeer } from "./peer.ts";
import { httpSlice } from "./slices.ts";

const PROGRAM = "etcd";
const START_MS_MAX = 20_000;
const POLL_MS = 50;
const KEY = "bench";
/** The most that etcd allows by default. */
const TRANSACTION_PUTS = 128;

/** A running etcd cluster. */
export interface RunningEtcd extends RunningPeer {
  /** URL of the etcd cluster's leader. */
  readonly url: string;
  readonly pids: readonly number[];
}

/** etcd as a benchmarked system. Single records go to one key, and batches to 128. */
export const etcd = {
  name: "etcd",
  durability: "written to the log and synced, on a majority",
  sizes: [1, 3],
  missing: () =>
    Bun.which(PROGRAM) === null ? "build go.etcd.io/etcd/server/v3@v3.7.4 as etcd" : undefined,
  start,
} as const satisfies Peer;

/** An etcd put request as JSON, for etcd's HTTP gateway. */
export const putWork = (valueBytes: number): Work => ({
  name: "put",
  request: {
    method: "POST",
    path: "/v3/kv/put",
    headers: { "content-type": "application/json" },
    body: new TextEncoder().encode(
      JSON.stringify({ key: btoa(KEY), value: btoa("x".repeat(valueBytes)) }),
    ),
  },
  recordsPerReply: 1,
});

/** A Protocol Buffers field with a length, which must be below 16,384. */
function field(number: number, bytes: Buffer): Buffer {
  const { length } = bytes;
  const size = length < 128 ? [length] : [(length & 127) | 128, length >> 7];
  return Buffer.concat([Buffer.of((number << 3) | 2, ...size), bytes]);
}

/** `PutRequest` has the key in field 1 and the value in field 2. */
const putRequest = (key: string, valueBytes: number): Buffer =>
  Buffer.concat([field(1, Buffer.from(key)), field(2, Buffer.alloc(valueBytes, "x"))]);

function grpcWork(method: string, message: Buffer, recordsPerReply: number): Work {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return {
    name: method,
    request: {
      method: "POST",
      path: `/etcdserverpb.KV/${method}`,
      headers: { "content-type": "application/grpc", te: "trailers" },
      body: Buffer.concat([head, message]),
    },
    recordsPerReply,
  };
}

/** Splits each batch into transactions, so that as many records are in flight as for the other systems. */
async function transactionSlice(
  url: string,
  pids: readonly number[],
  batches: PeerWork,
): Promise<PeerSlice> {
  // `TxnRequest` has its operations in field 2, and each has its put in field 2. Their keys must differ.
  const puts = Array.from({ length: TRANSACTION_PUTS }, (_, i) =>
    field(2, field(2, putRequest(`${KEY}${i}`, batches.valueBytes))),
  );
  const work = grpcWork("Txn", Buffer.concat(puts), TRANSACTION_PUTS);
  const perBatch = batches.records / TRANSACTION_PUTS;
  const inFlight = Math.round(batches.inFlight * perBatch);
  const slice = await httpSlice({ url, protocol: "http2", work }, pids, { ...batches, inFlight });
  const microseconds = slice.server.microseconds * perBatch;
  return { ...slice, server: { ...slice.server, microseconds } };
}

/** Starts an etcd cluster on free ports. @param count Number of nodes. */
async function start(count: number): Promise<RunningEtcd> {
  await using stack = new AsyncDisposableStack();
  const directory = scratchDirectory("etcd");
  stack.defer(() => rmSync(directory, { recursive: true, force: true }));
  const nodes = Array.from({ length: count }, (_, i) => ({
    name: `etcd${i + 1}`,
    client: `http://127.0.0.1:${freePort()}`,
    peer: `http://127.0.0.1:${freePort()}`,
  }));
  const list = nodes.map(({ name, peer }) => `${name}=${peer}`).join(",");
  const commandOf = ({ name, client, peer }: (typeof nodes)[number]): string[] => [
    PROGRAM,
    ...["--name", name, "--data-dir", join(directory, name)],
    ...["--listen-client-urls", client, "--advertise-client-urls", client],
    ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
    ...["--initial-cluster", list, "--initial-cluster-state", "new", "--logger", "zap"],
  ];
  // An etcd node is healthy only when a majority is running, so start all nodes before waiting for them.
  const running = await Promise.all(
    nodes.map((node) =>
      startProcess({
        command: commandOf(node),
        directory: scratchDirectory(node.name),
        isReady: async () => (await fetch(`${node.client}/health`)).ok,
      }),
    ),
  );
  for (const process of running) stack.use(process);
  const url = await leaderOf(nodes.map(({ client }) => client));
  const said = Bun.spawnSync([PROGRAM, "--version"]).stdout.toString();
  const pids = running.map(({ pid }) => pid);
  const owned = stack.move();
  return {
    url,
    pids,
    version: said.split("\n")[0] ?? "",
    command: commandOf(nodes[0] as (typeof nodes)[number]).join(" "),
    ways: [
      {
        name: "etcd, gRPC",
        takesBatches: false,
        slice: (work) =>
          httpSlice(
            { url, protocol: "http2", work: grpcWork("Put", putRequest(KEY, work.valueBytes), 1) },
            pids,
            work,
          ),
      },
      {
        name: `etcd, transactions of ${TRANSACTION_PUTS}`,
        takesBatches: true,
        isOnlyForBatches: true,
        slice: (work) => transactionSlice(url, pids, work),
      },
      {
        name: "etcd, HTTP gateway",
        takesBatches: false,
        slice: (work) =>
          httpSlice({ url, protocol: "http1", work: putWork(work.valueBytes) }, pids, work),
      },
    ],
    [Symbol.asyncDispose]: () => owned.disposeAsync(),
  };
}

async function leaderOf(clients: readonly string[]): Promise<string> {
  const deadline = performance.now() + START_MS_MAX;
  for (;;) {
    for (const client of clients) {
      const reply = await fetch(`${client}/v3/maintenance/status`, { method: "POST", body: "{}" });
      const { header, leader } = (await reply.json()) as {
        readonly header: { readonly member_id: string };
        readonly leader?: string;
      };
      if (header.member_id === leader) return client;
    }
    if (performance.now() > deadline) throw new Error("etcd has no leader");
    await Bun.sleep(POLL_MS);
  }
}
