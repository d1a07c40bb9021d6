// The loads of the comparison with Kafka, and the figures that are shown of each.

/** The figures of one run. */
export const FIGURES = {
  rate: "records/s",
  cpu: "CPU µs per record",
  written: "bytes written to disk per byte of a value",
  fetched: "bytes fetched per record",
  peak: "MiB at the peak so far",
  p50: "p50 ms",
  p99: "p99 ms",
} as const;
export type FigureName = keyof typeof FIGURES;

/** The arguments of `client/main.go`. */
export interface ClientWork {
  readonly kind: "write" | "bursts" | "read" | "singles" | "follow";
  readonly bytes: number;
  readonly records?: number;
  readonly seconds?: number;
  readonly clients?: number;
  readonly codec?: "gzip" | "zstd";
  /** Only Kafka gets it, since Ayder compresses its files anyway. */
  readonly topicCodec?: "zstd" | "";
  readonly topics?: number;
  /** Of each topic. */
  readonly partitions?: number;
  /** Records that a producer of `bursts` sends at once. */
  readonly burst?: number;
  /** Seconds after which a reader gives up. */
  readonly limit?: number;
}

/** A load, with its name for `--only` and its title on the pages. */
export interface Load {
  readonly name: string;
  readonly title: string;
  /** Name of the load whose topic it reads. */
  readonly reads?: string;
  /**
   * All rounds of a wide load write to the same topics, which are read once they are old. Its `records` are those of one
   * round, also for a reader. Kafka with fsync is left out: it would sync a file for nearly every record.
   */
  readonly isWide?: boolean;
  readonly work: ClientWork;
  /** Replaces `work` in the round that warms up. Such a load runs only when `--only` names it. */
  readonly warmUp?: ClientWork;
  /** The README shows the first. */
  readonly figures: readonly FigureName[];
}

const SMALL = { bytes: 100, records: 1_500_000 };
const LARGE = { bytes: 1000, records: 300_000 };
/** The warm-up must fill the segment with the last load's zeros, or this load pays for compressing it. */
const PACKED = { bytes: 1000, records: 500_000, codec: "zstd" } as const;

/** Writes to 1,000 partitions. A burst reaches about 400 of them, so most batches have one record. */
export const WIDE = {
  kind: "bursts",
  bytes: 100,
  records: 150_000,
  topics: 10,
  partitions: 100,
  clients: 4,
  burst: 500,
} as const satisfies ClientWork;

/** In the order in which they run. */
export const LOADS: readonly Load[] = [
  {
    name: "write-100",
    title: "write 100 B",
    work: { kind: "write", ...SMALL },
    figures: ["rate", "cpu", "written"],
  },
  {
    name: "read-100",
    title: "read 100 B",
    reads: "write-100",
    work: { kind: "read", ...SMALL },
    figures: ["rate", "cpu"],
  },
  {
    name: "write-1k",
    title: "write 1 KB",
    work: { kind: "write", ...LARGE },
    figures: ["rate", "cpu", "written"],
  },
  {
    name: "read-1k",
    title: "read 1 KB, four readers",
    reads: "write-1k",
    work: { kind: "read", ...LARGE, clients: 4 },
    figures: ["rate", "cpu"],
  },
  {
    name: "write-stored",
    title: "write 1 KB, Kafka's topic with zstd",
    work: { kind: "write", ...LARGE, topicCodec: "zstd" },
    figures: ["rate", "cpu", "written"],
  },
  {
    name: "write-zstd",
    title: "write 1 KB, zstd",
    work: { kind: "write", ...PACKED },
    figures: ["rate", "cpu", "written"],
  },
  {
    name: "read-zstd",
    title: "read 1 KB, zstd",
    reads: "write-zstd",
    work: { kind: "read", ...PACKED },
    figures: ["rate", "cpu", "fetched"],
  },
  {
    name: "singles",
    title: "64 writers of single records",
    work: { kind: "singles", bytes: 100, clients: 64, seconds: 2 },
    figures: ["rate", "cpu", "p99"],
  },
  {
    name: "latency",
    title: "writer to reader, 1,000 records/s",
    work: { kind: "follow", bytes: 100, records: 3000, seconds: 3 },
    figures: ["p99", "p50", "cpu"],
  },
  {
    name: "latency-warm",
    title: "writer to reader, 1,000 records/s, after a minute",
    work: { kind: "follow", bytes: 100, records: 3000, seconds: 3 },
    warmUp: { kind: "follow", bytes: 100, records: 60_000, seconds: 60 },
    figures: ["p99", "p50", "cpu"],
  },
  {
    name: "write-wide",
    title: "write small batches to 1,000 partitions",
    isWide: true,
    work: WIDE,
    figures: ["rate", "cpu", "written", "peak"],
  },
  {
    name: "read-tenth",
    title: "read an old backlog in 100 of them",
    reads: "write-wide",
    isWide: true,
    work: { kind: "read", bytes: WIDE.bytes, records: WIDE.records / WIDE.topics },
    figures: ["rate", "cpu"],
  },
  {
    name: "read-wide",
    title: "read an old backlog in all 1,000",
    reads: "write-wide",
    isWide: true,
    work: { kind: "read", bytes: WIDE.bytes, records: WIDE.records, topics: WIDE.topics },
    figures: ["rate", "cpu", "peak"],
  },
];

const SETS: Readonly<Record<string, (load: Load) => boolean>> = {
  reads: (load) => load.reads !== undefined,
  writes: (load) => load.reads === undefined && load.work.kind !== "follow",
  wide: (load) => load.isWide === true,
};

/** The loads with these names, or in the sets with these names; by default all without a long warm-up. Throws for an unknown name. */
export function chooseLoads(names: readonly string[] | undefined): Load[] {
  if (names === undefined) return LOADS.filter((load) => load.warmUp === undefined);
  const known = [...LOADS.map((load) => load.name), ...Object.keys(SETS)];
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`--only takes ${known.join(", ")}, not "${unknown}"`);
  return LOADS.filter((load) => names.some((name) => name === load.name || SETS[name]?.(load)));
}
