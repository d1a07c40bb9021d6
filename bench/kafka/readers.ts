// Compares two binaries in how fast consume, tails, leases and SQL read the records of a Kafka producer: in large batches, in an
// old backlog among 1,000 partitions, and in small batches, whose disk space it also shows. They read from files, not from the
// tail in memory. The nodes are interleaved, and the other one is paused. Needs Go. Without --binary it builds one.
// Usage: bun bench/kafka/readers.ts --before BINARY [--binary FILE] [--only large,wide,small] [--rounds 3] [--scale 1]
//        [--readers consume,tail,lease-1,lease-100,sql] [--limit 10]     a read of more than --limit seconds "stops"

import { parseArgs } from "node:util";
import { median, printTable } from "../load/report.ts";
import { rounded } from "../pages/kafka.ts";
import { age, displace, filesOf, settle } from "./background.ts";
import {
  type AyderBroker,
  adopt,
  awake,
  DEFAULT_STORAGE,
  inTurn,
  type Storage,
  startAyderBroker,
  usageOf,
} from "./brokers.ts";
import { buildClient, connectClient } from "./client.ts";
import { READERS, type ReaderName } from "./http-readers.ts";
import { type ClientWork, WIDE } from "./loads.ts";

interface Topic {
  readonly name: string;
  readonly title: string;
  /** If it writes several topics, the first is read. */
  readonly work: ClientWork & { readonly records: number };
}

/** A log, and its readers. Each gets new nodes. */
interface Case {
  readonly storage: Storage;
  readonly topics: readonly Topic[];
  readonly readers: readonly ReaderName[];
  /** Whether the records are read when they are old, and whether their disk space is shown. */
  readonly isOld?: boolean;
  readonly showsDisk?: boolean;
}

/** The values are large enough for gzip to shrink a single one. Otherwise the client would send it uncompressed. */
const smallBatches = (burst: number, codec?: "gzip"): Topic => ({
  name: `${codec ?? "plain"}${burst}`,
  title: `400 B, ${codec ?? "uncompressed"}, ${burst} per batch`,
  work: {
    kind: "bursts",
    bytes: 400,
    records: 20_000,
    partitions: 1,
    clients: 16,
    burst,
    ...(codec && { codec }),
  },
});

const CASES: Readonly<Record<string, Case>> = {
  large: {
    // Compression would begin in the middle of the rounds.
    storage: { ...DEFAULT_STORAGE, compressAfterMs: 3_600_000 },
    topics: [
      { name: "plain", title: "100 B", work: { kind: "write", bytes: 100, records: 200_000 } },
      {
        name: "packed",
        title: "1 KB, zstd",
        work: { kind: "write", bytes: 1000, records: 40_000, codec: "zstd" },
      },
    ],
    readers: ["consume", "tail", "lease-1", "lease-100", "sql"],
  },
  wide: {
    storage: { ...DEFAULT_STORAGE, compressAfterMs: 0 },
    topics: [
      { name: "wide", title: "100 of 1,000 partitions", work: { ...WIDE, records: 500_000 } },
    ],
    readers: ["lease-100", "lease-1", "consume", "tail", "sql"],
    isOld: true,
  },
  small: {
    // Each topic gets segments of its own, and small ones fill quickly.
    storage: { segmentBytes: 4 << 20, compressAfterMs: 0 },
    topics: [smallBatches(1), smallBatches(10), smallBatches(1, "gzip"), smallBatches(10, "gzip")],
    readers: ["consume", "sql"],
    isOld: true,
    showsDisk: true,
  },
};
/** Zeros that displace all other records from the tail in memory. */
const FILLER_BYTES = 48 << 20;
/** CPU time has a resolution of 10 ms, so a reader passes a topic again and again for this long. */
const RUN_MS_MIN = 500;
const RUN_MS_MAX = 1500;

const { values } = parseArgs({
  options: {
    before: { type: "string" },
    binary: { type: "string" },
    only: { type: "string", default: Object.keys(CASES).join() },
    readers: { type: "string", default: Object.keys(READERS).join() },
    rounds: { type: "string", default: "3" },
    scale: { type: "string", default: "1" },
    limit: { type: "string", default: "10" },
  },
});
const { before } = values;
const [rounds, scale, limitMs] = [
  Number(values.rounds),
  Number(values.scale),
  1000 * Number(values.limit),
];
if (before === undefined) throw new Error("--before must name the binary to compare with");
if (!(rounds >= 1 && scale > 0 && limitMs > 0))
  throw new Error("--rounds, --scale and --limit must be positive numbers");

function chosen(option: "only" | "readers", all: object): string[] {
  const [names, known] = [values[option].split(","), Object.keys(all)];
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new Error(`--${option} takes ${known.join(", ")}, not "${unknown}"`);
  return names;
}
const [cases, readers] = [chosen("only", CASES), chosen("readers", READERS)];

/** The records that a topic gets, without the empty one that each producer writes first. */
const recordsOf = ({ work }: Topic): number =>
  Math.ceil((work.records * scale) / (work.topics ?? 1));

/** Writes the log of a case. @returns the bytes by which each record of each topic has made the full files larger. */
async function fill(node: AyderBroker, { topics, isOld }: Case): Promise<number[]> {
  const sizes: number[] = [];
  for (const topic of topics) {
    const { sealedBytes } = filesOf(node);
    const records = recordsOf(topic) * (topic.work.topics ?? 1);
    await (await connectClient(node.address, topic.name, { ...topic.work, records }))();
    if (isOld) await age(node);
    sizes.push((filesOf(node).sealedBytes - sealedBytes) / records);
  }
  await displace(node, FILLER_BYTES);
  await settle(node, isOld ? performance.now() : undefined);
  console.error(`${node.name}: quiet, with ${filesOf(node).archives} archives`);
  return sizes;
}

type Run = Readonly<Record<"rate" | "cpu", number>>;
let groups = 0;

/** @returns undefined if the reader stops. */
async function measure(
  node: AyderBroker,
  reader: ReaderName,
  topic: Topic,
): Promise<Run | undefined> {
  const [used, startedMs, signal] = [
    usageOf(node),
    performance.now(),
    AbortSignal.timeout(limitMs),
  ];
  const records = recordsOf(topic) + (topic.work.clients ?? 1);
  const pass = { node, topic: topic.name, records, endMs: startedMs + RUN_MS_MAX, signal };
  let count = 0;
  try {
    while (performance.now() - startedMs < RUN_MS_MIN)
      count += await READERS[reader]({ ...pass, group: `g${groups++}` });
  } catch (error) {
    if (!signal.aborted) throw error;
    // The node may still be working for this reader.
    await settle(node);
    return undefined;
  }
  const rate = (1000 * count) / (performance.now() - startedMs);
  return { rate, cpu: (usageOf(node).cpuMicroseconds - used.cpuMicroseconds) / count };
}

/** A row with the figures of both nodes. */
const rowOf = (
  title: string,
  unit: string,
  [old, now]: readonly (number | undefined)[],
): string[] => [
  ...[title, unit],
  ...[old, now].map((figure) => (figure === undefined ? "stops" : rounded(figure))),
  old && now ? (now / old).toFixed(2) : "",
];

async function race(
  nodes: readonly AyderBroker[],
  reader: ReaderName,
  topic: Topic,
): Promise<string[][]> {
  const runs = new Map(nodes.map((node) => [node, [] as Run[]]));
  // Round 0 only warms up the compilers.
  for (let round = 0; round <= rounds; round++)
    for (const node of inTurn([...runs.keys()], round)) {
      const run = await awake(node, () => measure(node, reader, topic));
      if (run === undefined) runs.delete(node);
      else if (round > 0) runs.get(node)?.push(run);
    }
  const medians = (figure: keyof Run) =>
    nodes.map((node) => runs.get(node)).map((own) => own && median(own.map((run) => run[figure])));
  const title = `${topic.title}: ${reader}`;
  console.error(title);
  return [
    rowOf(title, "records/s", medians("rate")),
    rowOf(title, "CPU µs per record", medians("cpu")),
  ];
}

async function compare(log: Case, binary: string): Promise<string[][]> {
  await using stack = new AsyncDisposableStack();
  const nodes: AyderBroker[] = [];
  const sizes: number[][] = [];
  for (const options of [{ name: "before", binary } as const, values]) {
    const node = adopt(stack, await startAyderBroker({ ...options, storage: log.storage }));
    sizes.push(await awake(node, () => fill(node, log)));
    nodes.push(node);
  }
  const rows: string[][] = [];
  for (const [place, topic] of log.topics.entries()) {
    for (const reader of log.readers.filter((name) => readers.includes(name)))
      rows.push(...(await race(nodes, reader, topic)));
    if (log.showsDisk)
      rows.push(
        rowOf(
          `${topic.title}: disk`,
          "bytes per record",
          sizes.map((own) => own[place]),
        ),
      );
  }
  return rows;
}

await buildClient();
for (const name of cases)
  printTable([name, "", "before", "now", "÷ before"], await compare(CASES[name]!, before));
