// Counts the requests of one node to its bucket, on a simulated clock, disk and bucket. The node runs its real code with the
// default intervals. For 10 MB/s, the traffic and all sizes are divided by `SCALE`, so the counts in an hour stay the same.
// Records are random bytes, which do not compress, and go to all topics in turn.
// Usage: bun bench/bucket-costs.ts [rows, counted from 1]

import { randomBytes } from "node:crypto";
import { BUCKET_TUNING } from "../src/engine/bucket/mod.ts";
import { startBucket } from "../test/support/sim/bucket-node.ts";
import { SimNode, simDisk } from "../test/support/sim/node.ts";
import { runFor } from "../test/support/sim/tiered-node.ts";
import { printTable } from "./load/report.ts";

const SCALE = 128;
const [MIB, GIB] = [2 ** 20, 2 ** 30];
const LOCAL_BYTES = 16 * GIB;
const BYTES_PER_SECOND = 10e6;
const RECORD_BYTES = 2000;
const HOURS_PER_MONTH = 730;
/** Dollars for a million requests. */
const PRICE = { put: 5, list: 5, get: 0.4 };

interface Case {
  readonly name: string;
  readonly topics: number;
  readonly recordsPerSecond: number;
  readonly scale: number;
  /** Seconds before the count begins, and seconds that are counted. */
  readonly seconds: readonly [number, number];
}

function measure({ name, topics, recordsPerSecond, scale, seconds }: Case): string[] {
  const node = SimNode.ready(simDisk(1, { freeBytesLimit: 2 ** 40 }), {
    limits: { segmentBytes: (64 * MIB) / scale, holdBytesMax: GIB / scale },
    brokerLimits: { topicsMax: topics },
  });
  const sizes = [
    "logObjectBytes",
    "checkpointLogBytes",
    "checkpointPartBytes",
    "packBlockBytes",
    "packBytesMin",
    "roundBytesMax",
  ] as const;
  const store = startBucket(
    node,
    {
      intervalMs: 10_000,
      keepMs: 3 * 86_400_000,
      localBytes: LOCAL_BYTES / scale,
      memoryBytes: (384 * MIB) / scale,
    },
    Object.fromEntries(sizes.map((size) => [size, BUCKET_TUNING[size] / scale])),
  );
  let packs = 0;
  store.onChange = (key, bytes) => {
    if (bytes !== undefined && key.includes("/pack/")) packs += 1;
  };
  const ids = Array.from({ length: topics }, (_, number) => node.topic(`t${number}`));
  let written = 0;
  const run = (count: number): void => {
    const startMs = node.clock.monotonic;
    for (let second = 1; second <= count; second++) {
      for (let i = 0; i < recordsPerSecond; i++)
        node.send(ids[written++ % topics] ?? 0, randomBytes(RECORD_BYTES));
      runFor(node, startMs + 1000 * second - node.clock.monotonic);
      node.outcomes.clear();
    }
  };
  run(seconds[0]);
  const before = { ...store.counts, packs };
  run(seconds[1]);
  const hourly = (kind: keyof typeof before): number =>
    (({ ...store.counts, packs })[kind] - before[kind]) * (3600 / seconds[1]);
  const kinds = ["put", "list", "get"] as const;
  const dollars = kinds.reduce((sum, kind) => sum + hourly(kind) * PRICE[kind], 0) / 1e6;
  const counts = [...kinds, "packs" as const].map((kind) => hourly(kind).toFixed(0));
  return [name, ...counts, (dollars * HOURS_PER_MONTH).toFixed(2)];
}

const fillSeconds = Math.ceil(LOCAL_BYTES / BYTES_PER_SECOND);
const quiet = { topics: 1, scale: 1, seconds: [600, 3600] } as const;
const busy = {
  recordsPerSecond: Math.round(BYTES_PER_SECOND / SCALE / RECORD_BYTES),
  scale: SCALE,
  seconds: [fillSeconds + 300, fillSeconds],
} as const;
const cases: Case[] = [
  { name: "idle", ...quiet, recordsPerSecond: 0 },
  { name: "a record a second", ...quiet, recordsPerSecond: 1 },
  { name: "10 MB/s, one topic", ...busy, topics: 1 },
  { name: "10 MB/s, 1,000 topics", ...busy, topics: 1000 },
];
const rows = Bun.argv.slice(2).map(Number);
const chosen = cases.filter((_, at) => rows.length === 0 || rows.includes(at + 1));
printTable(["an hour of", "PUT", "LIST", "GET", "packs", "$ a month"], chosen.map(measure));
