// A task as lists show it, and the short address by which people name it.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { unless } from "../errors.ts";
import { Content } from "../messages.ts";
import { segmentOf } from "../paths.ts";
import {
  type Client,
  errorKeyOf,
  keyOf,
  type Outcome,
  type Priority,
  type SendAddress,
  stateOf,
} from "../tasks/record.ts";

/** Names one send within its set. */
export type TaskRef = Pick<SendAddress, "priority" | "partition" | "offset">;
/** A place in the set's dead-letter topic. */
export type Letter = Pick<SendAddress, "partition" | "offset">;

/** The name of a record that is no task is empty. */
export interface ListedTask extends SendAddress {
  /** `ended`: it is over, and no outcome is known. `failed`: its stored outcome is an error. */
  readonly state:
    | "waiting"
    | "running"
    | "cancelling"
    | "scheduled"
    | "dead"
    | "done"
    | "failed"
    | "cancelled"
    | "ended";
  /** JSON, or with `isCut` its beginning. */
  readonly args: string;
  readonly isCut: boolean;
  /** When it was sent, or when a dead one died. */
  readonly timeMs: number | undefined;
  /** A queue forgets those of a finished task. */
  readonly attempts: number | undefined;
  /** Why it is dead, or why it is scheduled: `delay`, `backoff` or `key`. */
  readonly reason: string | undefined;
  readonly cause: string | undefined;
  /** Of an unfinished task: why its last attempt has failed. */
  readonly error?: string | undefined;
  readonly dueMs: number | undefined;
  readonly letter: Letter | undefined;
}

/** A job, or the newest one of a cause, of which a search shows only some members. */
type Shown = Partial<Wire.FoundJob> & Pick<Wire.FoundJob, "topic" | "partition" | "offset">;

const SHOWN_BYTES = 1024;
const STATES = {
  ready: "waiting",
  leased: "running",
  delayed: "scheduled",
  dead: "dead",
  settled: "ended",
} as const;
/** The keys of one request must fit into its address. */
const QUERY_CHARS_MAX = 4000;
const KEYS_MAX = 100;
const OUTCOME_START_BYTES = 64;
const ERROR_BYTES = 4000;
/** No outcome has a longer key. */
const KEY_CHARS_MAX = 1000;

/** `normal:17`, or with a partition other than 0 `normal:2:17`. */
export const refText = ({ priority, partition, offset }: TaskRef): string =>
  [priority, ...(partition === 0 ? [] : [partition]), offset].join(":");

/** The reverse of `refText`. It also takes the string of a handle of this set. */
export function refIn(set: string, text: string): TaskRef | undefined {
  const [, priority, partition = 0, offset] =
    (text.startsWith(`${set}/`)
      ? /^[^/]+\/(high|normal|low)\/(\d{1,3})\/.*\/(\d{1,15})$/.exec(text)
      : /^(high|normal|low):(?:(\d{1,3}):)?(\d{1,15})$/.exec(text)) ?? [];
  if (offset === undefined) return undefined;
  return { priority: priority as Priority, partition: Number(partition), offset: Number(offset) };
}

/** The id in the key of a task. */
export const idIn = (name: string, key: string | null | undefined): string | undefined =>
  key?.startsWith(`${name}/`) ? key.slice(name.length + 1) : undefined;

/** The task of a job. @internal */
export function listedOf(state: keyof typeof STATES, job: Shown): ListedTask {
  const { topic, partition, offset, header_value: name = "", reason, cause, letter } = job;
  return {
    priority: topic.slice(topic.lastIndexOf(".") + 1) as Priority,
    partition,
    offset,
    name,
    id: idIn(name, job.key),
    state: job.cancelled ? "cancelling" : STATES[state],
    args: job.value ?? "",
    isCut: (job.value_bytes ?? 0) > SHOWN_BYTES,
    timeMs: job.timestamp_ms ?? undefined,
    attempts: state === "settled" ? undefined : job.attempts,
    reason,
    cause,
    dueMs: state === "delayed" ? job.until_ms : undefined,
    letter,
  };
}

/** Whether a record's name and id fit into the key of an outcome. */
export const mayHaveOutcome = (task: SendAddress): boolean =>
  task.name !== "" && keyOf("r", task).length <= KEY_CHARS_MAX;

/** The beginnings of some keys of a set; none if the token may not read them. */
async function startsOf(
  { cluster }: Client,
  set: string,
  keys: readonly string[],
  bytes: number,
  signal: AbortSignal | undefined,
): Promise<Map<string, string>> {
  const starts = new Map<string, string>();
  const left = [...new Set(keys)];
  while (left.length > 0) {
    let path = `/kv/${segmentOf(`${set}.results`)}?values=1&value_bytes=${bytes}`;
    for (
      let count = 0;
      count < KEYS_MAX && left.length > 0 && path.length < QUERY_CHARS_MAX;
      count++
    )
      path += `&key=${encodeURIComponent(left.pop() ?? "")}`;
    const page = await cluster.json<Wire.KeyEntryPage>({ path, signal }).catch(unless("forbidden"));
    for (const { key, value } of page?.keys ?? []) starts.set(key, new Content(value, true).text());
  }
  return starts;
}

/** Gives finished tasks the states of their own stored outcomes. */
export async function withOutcomes(
  ayder: Client,
  set: string,
  tasks: readonly ListedTask[],
  signal?: AbortSignal,
): Promise<ListedTask[]> {
  const keys = tasks.filter(mayHaveOutcome).map((task) => keyOf("r", task));
  const starts = await startsOf(ayder, set, keys, OUTCOME_START_BYTES, signal);
  return tasks.map((task) => {
    const start = starts.get(keyOf("r", task));
    if (start === undefined) return task;
    const [, code] = /^\{"error": ?\{"code": ?"(\w+)"/.exec(start) ?? [];
    return { ...task, state: stateOf({ error: code && { code } } as Outcome) };
  });
}

function isRetrying(task: ListedTask): boolean {
  const { state, attempts = 0 } = task;
  const failures = state === "running" ? attempts - 1 : attempts;
  return (
    failures > 0 && ["waiting", "scheduled", "running"].includes(state) && mayHaveOutcome(task)
  );
}

/** Gives unfinished tasks the errors of their last attempts. */
export async function withErrors(
  ayder: Client,
  set: string,
  tasks: readonly ListedTask[],
  signal?: AbortSignal,
): Promise<ListedTask[]> {
  const keys = tasks.filter(isRetrying).map(errorKeyOf);
  const errors = await startsOf(ayder, set, keys, ERROR_BYTES, signal);
  return tasks.map((task) =>
    isRetrying(task) ? { ...task, error: errors.get(errorKeyOf(task)) } : task,
  );
}
