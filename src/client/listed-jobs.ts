// Reads the jobs of a work queue without leasing them.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { bytesOf, Content, contentOf, fromBase64, textOf } from "./messages.ts";
import { optionCheck } from "./options.ts";
import { groupPathOf, queryOf } from "./paths.ts";

/** `settled`: done, merged, discarded, lost to retention, or moved to the dead-letter topic. */
export type JobState = "ready" | "leased" | "delayed" | "dead" | "settled";

/** Which jobs to list. */
export interface JobListOptions extends CallOptions {
  /** Default: `ready`. */
  readonly state?: Exclude<JobState, "settled"> | undefined;
  readonly key?: Uint8Array | string | undefined;
  /** `newest`: dead jobs by the time of their death, the last first. Default: `offset`. */
  readonly order?: "offset" | "newest" | undefined;
}

const SHOWN_BYTES = 1024;

/** A job as its queue shows it, with the first 1,024 bytes of its key and its value. */
export class ListedJob extends Content {
  readonly state: JobState;
  readonly partition: number;
  readonly offset: number;
  /** When it was written, or when a dead letter was. Undefined if its record cannot be read. */
  readonly timestampMs: number | undefined;
  readonly keyBytes: Uint8Array | undefined;
  /** Whether the key or the value is longer than what is shown. */
  readonly isTruncated: boolean;
  /** Only the small ones that are UTF-8. */
  readonly headers: Readonly<Record<string, string>>;
  /** How often it was handed out. */
  readonly attempts: number;
  /** The lowest offset that was merged into it, if the node remembers one. */
  readonly mergedFrom: number | undefined;
  /** Why it was given up, or why it is delayed: `delay`, `backoff` or `key`. */
  readonly reason: string | undefined;
  /** Of a dead job, if its worker sent one. */
  readonly stackTrace: string | undefined;
  /** When its lease, delay or backoff ends. */
  readonly untilMs: number | undefined;
  /** Later jobs of its key that wait too, and are not listed. */
  readonly followers: number;
  /** Its place in the dead-letter topic. */
  readonly letter: { readonly partition: number; readonly offset: number } | undefined;

  /** @internal */
  constructor(state: JobState, wire: Wire.Job) {
    super(wire.value_b64 ?? "", (wire.value_bytes ?? 0) > SHOWN_BYTES);
    this.state = state;
    this.partition = wire.partition;
    this.offset = wire.offset;
    this.timestampMs = wire.timestamp_ms ?? undefined;
    this.keyBytes = typeof wire.key_b64 === "string" ? fromBase64(wire.key_b64) : undefined;
    this.isTruncated =
      (wire.value_bytes ?? 0) > this.bytes.length ||
      (wire.key_bytes ?? 0) > (this.keyBytes?.length ?? 0);
    this.headers = wire.headers ?? {};
    this.attempts = wire.attempts ?? 0;
    this.mergedFrom = wire.merged_from;
    this.reason = wire.reason;
    this.stackTrace = wire.stack_trace;
    this.untilMs = wire.until_ms;
    this.followers = wire.followers ?? 0;
    this.letter = wire.letter;
  }

  /** The key as text; undefined if the job has none. Throws `TypeError` if it is not UTF-8. */
  get key(): string | undefined {
    return this.keyBytes && textOf(this.keyBytes, "keyBytes", this.keyBytes.length === SHOWN_BYTES);
  }
}

const checkList = optionCheck<JobListOptions>("queues.jobs", {
  state: 1,
  key: 1,
  order: 1,
  signal: 1,
  timeoutMs: 1,
});

/** Yields the jobs in one state. The deadline is that of each page. */
export async function* listJobs(
  cluster: Cluster,
  topic: string,
  group: string,
  options: JobListOptions = {},
): AsyncGenerator<ListedJob, void> {
  checkList(options);
  const { state = "ready", key, order, ...call } = options;
  const path = groupPathOf(topic, group);
  const keyed = key === undefined ? "" : `&key=${escaped(bytesOf(contentOf(key)))}`;
  let after: string | undefined;
  do {
    const query = queryOf({ state, order, encoding: "b64", limit: 1000, after }) + keyed;
    const page = await cluster.json<Wire.JobPage>({
      ...call,
      path: `${path}/jobs${query}`,
    });
    for (const wire of page.jobs) yield new ListedJob(state, wire);
    after = page.next_after ?? undefined;
  } while (after !== undefined);
}

/** Reads the job at one place of its topic. */
export async function readJob(
  cluster: Cluster,
  path: string,
  partition: number,
  offset: number,
  options?: CallOptions,
): Promise<ListedJob> {
  if (![partition, offset].every((part) => Number.isSafeInteger(part) && part >= 0))
    throw new TypeError("partition and offset must be whole numbers, at least 0");
  const wire = await cluster.json<Wire.JobStatus>({
    ...options,
    path: `${path}/jobs/${partition}/${offset}?encoding=b64`,
  });
  return new ListedJob(wire.state, wire);
}

const escaped = (bytes: Uint8Array): string =>
  Array.from(bytes, (byte) => `%${byte.toString(16).padStart(2, "0")}`).join("");
