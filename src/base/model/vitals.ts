// What the nodes of a cluster tell each other about their condition, so that each can show the whole cluster.

/** Something that an operator should look at. */
export interface Problem {
  /** The kind, such as `node_down`. A newer node may send kinds that this one does not know. */
  readonly code: string;
  /** `critical`: data is at risk, or work has stopped. */
  readonly severity: "critical" | "warning";
  readonly message: string;
  /** The page of the documentation, with its anchor: `operating/sizing#disk-full`. */
  readonly docs: string;
  readonly node?: string;
  /** Only tokens for this topic see the problem. */
  readonly topic?: string;
  readonly group?: string;
  readonly queue?: string;
  /** The scope that causes the problem. Only tokens that cover it see the problem. */
  readonly scope?: string;
}

/** The conditions of a member. `connected`: no leader says more about it. */
export const MEMBER_STATES = ["ready", "behind", "down", "connected"] as const;

/** The condition of one member. */
export interface MemberView {
  readonly nodeId: string;
  readonly state: (typeof MEMBER_STATES)[number];
  readonly lagEntries?: number | undefined;
}

/** The figures of the whole cluster. The leader knows them best. */
export interface ClusterView {
  readonly writesPerSecond: number;
  /** Missing while nothing is written. */
  readonly latency?: { readonly medianMs: number; readonly p99Ms: number } | undefined;
  /** Records that groups have not committed, and jobs that wait for a worker. */
  readonly lag: number;
  readonly readyJobs: number;
  readonly members: readonly MemberView[];
  readonly problems: readonly Problem[];
}

/** The disk, the memory and the certificates of a node. */
export interface Resources {
  readonly diskBytes: number;
  readonly diskFreeBytes?: number | undefined;
  /** The mean time of its recent log writes. */
  readonly diskWriteMs?: number | undefined;
  readonly memoryBytes: number;
  readonly memoryBytesMax: number;
  /** When the first of its certificates expires. */
  readonly certificateEndsMs?: number | undefined;
}

/** A digest of a node's tokens and users. No reply, metric or line of the log may show it. */
export interface HoldersDigest {
  /** Only sums with the same key can be compared. */
  readonly keyId: string;
  readonly sum: string;
}

/** One node's report. */
export interface Vitals {
  readonly resources: Resources;
  readonly readsPerSecond: number;
  /** Records per second of its busiest topics that the log does not show: all reads, and writes to rocket topics. */
  readonly rates: readonly (readonly [topicId: number, writes: number, reads: number])[];
  /** The problems of the node itself. */
  readonly problems: readonly Problem[];
  /** Groups that have just read at this node, and have never committed. */
  readonly newReaders?: readonly (readonly [topicId: number, group: string])[];
  readonly holders?: HoldersDigest | undefined;
  /** Only from the leader. */
  readonly cluster?: ClusterView | undefined;
}

type Check = (value: unknown) => boolean;

const isAmount: Check = (value) => Number.isFinite(value) && Number(value) >= 0;
const isText: Check = (value) => typeof value === "string";
const optional =
  (check: Check): Check =>
  (value) =>
    value === undefined || check(value);
const listOf =
  (check: Check): Check =>
  (value) =>
    Array.isArray(value) && value.every(check);
const shaped =
  <T>(checks: Record<keyof T, Check>): Check =>
  (value) =>
    typeof value === "object" &&
    value !== null &&
    Object.entries<Check>(checks).every(([name, check]) => check(Reflect.get(value, name)));

const areProblems = listOf(
  shaped<Problem>({
    code: isText,
    severity: (value) => value === "critical" || value === "warning",
    message: isText,
    docs: isText,
    node: optional(isText),
    topic: optional(isText),
    group: optional(isText),
    queue: optional(isText),
    scope: optional(isText),
  }),
);

const isClusterView = shaped<ClusterView>({
  writesPerSecond: isAmount,
  latency: optional(shaped({ medianMs: isAmount, p99Ms: isAmount })),
  lag: isAmount,
  readyJobs: isAmount,
  members: listOf(
    shaped<MemberView>({
      nodeId: isText,
      state: (value) => MEMBER_STATES.some((state) => state === value),
      lagEntries: optional(isAmount),
    }),
  ),
  problems: areProblems,
});

/** Whether a peer's JSON is a report. Unknown fields are allowed, for newer versions. */
export const isVitals = shaped<Vitals>({
  resources: shaped<Resources>({
    diskBytes: isAmount,
    diskFreeBytes: optional(isAmount),
    diskWriteMs: optional(isAmount),
    memoryBytes: isAmount,
    memoryBytesMax: isAmount,
    certificateEndsMs: optional(isAmount),
  }),
  readsPerSecond: isAmount,
  rates: listOf((rate) => Array.isArray(rate) && rate.length === 3 && rate.every(isAmount)),
  problems: areProblems,
  newReaders: optional(listOf((one) => Array.isArray(one) && isAmount(one[0]) && isText(one[1]))),
  holders: optional(shaped<HoldersDigest>({ keyId: isText, sum: isText })),
  cluster: optional(isClusterView),
}) as (value: unknown) => value is Vitals;
