// Measures what a bucket costs, with MinIO on loopback.
//   replay:  a partition from packs, from a local disk, and as plain GETs of the same ranges; also with 30 ms a request
//   latency: p99 beside batches of 10 MB/s, with and without a bucket; beside cold readers; while the bucket hangs
//   history: re-sync, restart, restore and memory of three nodes at one and at ten times RF_LOCAL_BYTES
//   restore: its time beside a plain download of the same objects, also with 30 ms a request; the size of its directory
//   disk:    the size of a data directory beside RF_LOCAL_BYTES
// Usage: bun bench/bucket.ts [replay latency history restore disk] [--rounds 5] [--seconds 3] [--local-mib 128] [--disk-mib 8192]

import { mkdirSync, readdirSync, rmSync, statSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { openBucket } from "../src/adapters/s3/mod.ts";
import { checkpointKey, logKey } from "../src/engine/bucket/layout.ts";
import { contentsOf, listClusters } from "../src/engine/bucket/mod.ts";
import { listAll } from "../src/engine/bucket/port.ts";
import { consumeWork, produceWork, runLoad, type Work } from "../src/tools/load/mod.ts";
import { startCluster } from "../test/support/process/cluster.ts";
import { startMinio } from "../test/support/process/minio.ts";
import { runCommand, startNode, waitUntil } from "../test/support/process/node.ts";
import { call, createTopic, metrics } from "../test/support/process/node-client.ts";
import { startRelay } from "./load/bucket-relay.ts";
import { megabytesOf } from "./load/proc.ts";
import { circumstances, keepResult, median, printTable } from "./load/report.ts";
import { scratchDirectory } from "./load/servers.ts";

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    rounds: { type: "string", default: "5" },
    seconds: { type: "string", default: "3" },
    "local-mib": { type: "string", default: "128" },
    "disk-mib": { type: "string", default: "8192" },
  },
});
const MIB = 2 ** 20;
const ROUNDS = Number(values.rounds);
const LOCAL_BYTES = Number(values["local-mib"]) * MIB;
const PARTITIONS = 8;
const WAIT_MS = 600_000;
const directory = scratchDirectory("bucket");
const rows: string[][] = [];
const report = (name: string, ours: number, other: number): void =>
  void rows.push([name, ours.toFixed(2), other.toFixed(2), (ours / other).toFixed(2)]);

/** 1,000 events of about 200 bytes, which compress to about a fifth. */
const eventsOf = (): string =>
  Array.from({ length: 1000 }, (_, n) =>
    JSON.stringify({
      id: crypto.randomUUID(),
      user: `user-${Math.floor(Math.random() * 1e5)}`,
      page: `/shop/items/${Math.floor(Math.random() * 1e4)}`,
      agent: "Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/128.0",
      cents: Math.floor(Math.random() * 1e5),
      n,
    }),
  ).join("\n");
// A prime number, so that no block of a partition has the same batch twice.
const BATCHES = Array.from({ length: 61 }, eventsOf);

/** Writes batches to all partitions in turn, until so many bytes are written or `signal` aborts. */
async function fill(url: string, bytes: number, perSecond = 1e9, signal?: AbortSignal) {
  const startMs = performance.now();
  for (let i = 0, written = 0; written < bytes && !signal?.aborted; i++) {
    const body = BATCHES[i % BATCHES.length] ?? "";
    const path = `/broker/topics/events/produce-ndjson?partition=${i % PARTITIONS}`;
    const reply = await call(url, path, { method: "POST", body });
    const text = await reply.text();
    if (!reply.ok) throw new Error(text);
    written += body.length;
    await Bun.sleep(startMs + (written / perSecond) * 1000 - performance.now());
  }
}

/** Waits until the node has moved and freed all that it will. */
async function settle(url: string): Promise<void> {
  let before = "";
  const names = ["ayder_bucket_bytes_total", "ayder_reclaimed_bytes_total"];
  const isStill = async (): Promise<boolean> => {
    await Bun.sleep(3000);
    const [earlier, now] = [before, String(await metrics(url, names))];
    before = now;
    return now === earlier;
  };
  await waitUntil("the node is still", isStill, WAIT_MS);
}

async function secondsOf(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return (performance.now() - startMs) / 1000;
}

/** Reads the first records of a partition in pages. */
async function replayOf(url: string, partition: number, records: number): Promise<void> {
  for (let offset = 0; offset < records; ) {
    const path = `/broker/consume/events/g/${partition}?limit=1000&offset=${offset}`;
    const text = await (await call(url, path)).text();
    const next = Number(/"next_offset":(\d+)/.exec(text.slice(-200))?.[1]);
    if (!(next > offset)) throw new Error(text.slice(0, 300));
    offset = next;
  }
}

const sizeOf = (data: string): number =>
  readdirSync(data).reduce(
    (sum, name) => sum + (statSync(join(data, name), { throwIfNoEntry: false })?.size ?? 0),
    0,
  );

/** A node without a bucket and one with, and the same history in both. */
async function startPair(stack: AsyncDisposableStack, name: "replay" | "latency") {
  const minio = stack.use(await startMinio());
  const relay = stack.use(await startRelay(minio.env["RF_BUCKET_ENDPOINT"] ?? ""));
  // The relay shares its thread with the load generator, and would add to the latencies.
  const relayed = name === "replay" && { RF_BUCKET_ENDPOINT: relay.url };
  const env = { ...minio.env, ...relayed, RF_LOCAL_BYTES: `${LOCAL_BYTES}` };
  const local = stack.use(await startNode({ dataDir: join(directory, `${name}-local`) }));
  const dataDir = join(directory, name);
  // The cache must not hold the history.
  const small = { ...env, RF_BUCKET_MEMORY_BYTES: "192MiB" };
  const tiered = stack.use(await startNode({ dataDir, env: small }));
  for (const { url } of [local, tiered]) {
    await createTopic(url, "events", PARTITIONS);
    await createTopic(url, "bench", 1);
    await fill(url, 8 * LOCAL_BYTES);
  }
  await settle(tiered.url);
  const records = Math.floor((8 * LOCAL_BYTES) / PARTITIONS / (BATCHES[0]?.length ?? 1)) * 1000;
  return { minio, relay, env, local, tiered, records };
}

async function replay(): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const { minio, relay, env, local, tiered, records } = await startPair(stack, "replay");
  const opened = openBucket("s3://ayder", env);
  if (!opened.ok) throw new Error(opened.error);
  let packBytes = 0;
  for await (const { key, bytes } of listAll(minio.bucket, ""))
    if (key.includes("/pack/")) packBytes += bytes;
  for (const { url } of [local, tiered]) await replayOf(url, 0, records);
  const fetched: number[] = [];
  for (const [delayMs, partitions] of [
    [0, [1, 2, 3]],
    [30, [4, 5, 6]],
  ] as const) {
    relay.delayMs = delayMs;
    const [cold, other]: [number[], number[]] = [[], []];
    for (const partition of partitions) {
      relay.takeRanges();
      cold.push(await secondsOf(() => replayOf(tiered.url, partition, records)));
      const ranges = relay.takeRanges();
      fetched.push(ranges.reduce((sum, { length }) => sum + length, 0));
      const get = async (): Promise<void> => {
        for (let range = ranges.pop(); range !== undefined; range = ranges.pop())
          await opened.value.bucket.get(range.key, range);
      };
      const plain = await secondsOf(() => Promise.all([get(), get(), get(), get()]));
      other.push(Math.max(plain, await secondsOf(() => replayOf(local.url, partition, records))));
    }
    const rateOf = (seconds: number[]): number => records / median(seconds) / 1e6;
    report(`cold replay, ${delayMs} ms added: million records/s`, rateOf(cold), rateOf(other));
  }
  report("fetched and stored MiB", median(fetched) / MIB, packBytes / PARTITIONS / MIB);
}

async function latency(): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const { minio, local, tiered, records } = await startPair(stack, "latency");
  const target = { topic: "bench", partition: 0, token: "dev" };
  const p99Of = async (url: string, work: Work, readers: number): Promise<number> => {
    const over = new AbortController();
    const read = async (i: number): Promise<void> => {
      for (let at = i * 10_000; !over.signal.aborted; at = (at + 1000) % (records / 2)) {
        const path = `/broker/consume/events/g/${i % PARTITIONS}?limit=1000&offset=${at}`;
        await (await call(url, path)).bytes();
        await Bun.sleep(50);
      }
    };
    const beside = Array.from({ length: readers }, (_, i) => read(i));
    beside.push(fill(url, 1e12, 10e6, over.signal));
    const durationMs = Number(values.seconds) * 1000;
    const load = { url, work, durationMs, connections: 32, warmupMs: 500, ratePerSecond: 1000 };
    const result = await runLoad(load);
    over.abort();
    await Promise.all(beside);
    return result.latency.p99;
  };
  const compare = async (name: string, work: Work, readers = 0): Promise<void> => {
    const [ours, other]: [number[], number[]] = [[], []];
    for (let round = 0; round < ROUNDS; round++) {
      ours.push(await p99Of(tiered.url, work, readers));
      other.push(await p99Of(local.url, work, readers));
    }
    report(`${name}: p99 in ms`, median(ours), median(other));
  };
  await compare("produce beside uploads", produceWork(target, 64));
  await compare("produce beside 16 readers of history", produceWork(target, 64), 16);
  minio.pause();
  await compare("produce while the bucket hangs", produceWork(target, 64));
  const newest = await (await call(tiered.url, "/broker/topics/bench")).text();
  const offset = Number(/"next_offset":(\d+)/.exec(newest)?.[1]) - 1000;
  const { request, name } = consumeWork(target, 10);
  const path = request.path.replace(/offset=\d+/, `offset=${offset}`);
  const hot = { name, request: { ...request, path }, recordsPerReply: 10 };
  await compare("consume while the bucket hangs", hot);
  minio.resume();
}

async function history(): Promise<void> {
  await using minio = await startMinio();
  await using cluster = await startCluster({
    env: { ...minio.env, RF_LOCAL_BYTES: `${LOCAL_BYTES}`, RF_BACKUP_INTERVAL_MS: "1s" },
  });
  const { url } = await cluster.leader();
  await createTopic(url, "events", PARTITIONS);
  const measure = async (bytes: number): Promise<Record<string, number>> => {
    await fill(url, bytes, 40e6);
    await settle(url);
    const follower = await cluster.follower();
    const start = async (isWiped: boolean): Promise<number> => {
      await follower.kill();
      if (isWiped) follower.wipe();
      return secondsOf(async () => {
        follower.start();
        await cluster.ready();
        await cluster.same();
      });
    };
    const restored = join(directory, "restored");
    const restore = async (): Promise<void> => {
      const args = ["restore", minio.url, restored, "--borrow"];
      const { code, output } = await runCommand(args, { env: minio.env });
      if (code !== 0) throw new Error(output);
      rmSync(restored, { recursive: true });
    };
    return {
      "re-sync in s": median([await start(true), await start(true), await start(true)]),
      "restart in s": median([await start(false), await start(false), await start(false)]),
      "memory after it in MB": megabytesOf(follower.process.pid, "VmRSS"),
      "restore in s": await secondsOf(restore),
    };
  };
  const [short, long] = [await measure(LOCAL_BYTES), await measure(9 * LOCAL_BYTES)];
  for (const [name, figure] of Object.entries(long))
    report(`10 and 1 times the history: ${name}`, figure, short[name] ?? 0);
}

async function restore(): Promise<void> {
  await using minio = await startMinio();
  using relay = await startRelay(minio.env["RF_BUCKET_ENDPOINT"] ?? "");
  const [dataDir, target] = [join(directory, "lost"), join(directory, "restored")];
  const tiered = { ...minio.env, RF_LOCAL_BYTES: `${LOCAL_BYTES}`, RF_BACKUP_INTERVAL_MS: "1s" };
  await using node = await startNode({ dataDir, env: tiered });
  await createTopic(node.url, "events", PARTITIONS);
  await fill(node.url, 10 * LOCAL_BYTES, 40e6);
  await settle(node.url);
  await node.kill("SIGTERM");
  let { env } = minio;
  /** Lists the backup, and writes the newest checkpoint and the log after it to disk, 8 objects at a time. */
  const download = async (): Promise<void> => {
    const opened = openBucket(minio.url, env);
    if (!opened.ok) throw new Error(opened.error);
    const { bucket, zstd } = opened.value;
    const [clusterId = ""] = await listClusters(bucket);
    const { checkpoints, log } = await contentsOf({ bucket, zstd, clusterId });
    const newest = checkpoints.at(-1);
    if (newest === undefined) throw new Error("There is no checkpoint");
    const keys = [
      ...Array.from({ length: newest.parts }, (_, part) => checkpointKey(clusterId, newest, part)),
      ...log.filter(({ last }) => last > newest.index).map((name) => logKey(clusterId, name)),
    ];
    const get = async (): Promise<void> => {
      for (let key = keys.pop(); key !== undefined; key = keys.pop())
        await writeFile(join(target, `${keys.length}`), await bucket.get(key), { flush: true });
    };
    await Promise.all(Array.from({ length: 8 }, get));
  };
  const run = async (): Promise<void> => {
    const { code, output } = await runCommand(["restore", minio.url, target, "--borrow"], { env });
    if (code !== 0) throw new Error(output);
  };
  const afresh = (work: () => Promise<void>): Promise<number> => {
    rmSync(target, { recursive: true, force: true });
    mkdirSync(target);
    return secondsOf(work);
  };
  for (const delayMs of [0, 30]) {
    relay.delayMs = delayMs;
    // The relay shares its thread with the download, so it is left out where it adds nothing.
    if (delayMs > 0) env = { ...env, RF_BUCKET_ENDPOINT: relay.url };
    const [ours, other]: [number[], number[]] = [[], []];
    for (let round = 0; round < ROUNDS; round++) {
      other.push(await afresh(download));
      ours.push(await afresh(run));
    }
    report(`restore and download, ${delayMs} ms added: s`, median(ours), median(other));
  }
  report("restored and lost directory in MiB", sizeOf(target) / MIB, sizeOf(dataDir) / MIB);
}

async function disk(): Promise<void> {
  await using minio = await startMinio();
  const [dataDir, bytes] = [join(directory, "disk"), Number(values["disk-mib"]) * MIB];
  await using node = await startNode({
    dataDir,
    env: { ...minio.env, RF_LOCAL_BYTES: `${bytes}` },
  });
  await createTopic(node.url, "events", PARTITIONS);
  await fill(node.url, 0.9 * bytes);
  let peak = 0;
  using _ = setInterval(() => (peak = Math.max(peak, sizeOf(dataDir))), 200);
  await fill(node.url, 0.6 * bytes, 40e6);
  await settle(node.url);
  report("disk at its peak, and the setting, in MiB", peak / MIB, bytes / MIB);
}

try {
  const parts = Object.entries({ replay, latency, history, restore, disk }).filter(
    ([name]) => positionals.length === 0 || positionals.includes(name),
  );
  for (const [, part] of parts) await part();
  const header = ["measure", "with packs", "compared with", "ratio"];
  printTable(header, rows);
  const name = ["bucket", ...positionals].join("-");
  await keepResult(name, { ...(await circumstances(directory)), settings: values, header, rows });
} finally {
  rmSync(directory, { recursive: true, force: true });
}
