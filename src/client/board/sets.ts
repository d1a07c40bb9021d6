// Finds the sets of tasks among a cluster's queues, and adds up their figures.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { AyderError } from "../errors.ts";
import { queryOf } from "../paths.ts";
import { type Client, GROUP, PRIORITIES } from "../tasks/record.ts";

/** A worker with short tasks often holds no lease when it is polled, so it counts as working for this long. */
const WORKING_MS = 10_000;

type Counter = "done" | "retried" | "merged" | "runs" | "run_ms";
type Count = Counter | "ready" | "leased" | "delayed" | "dead" | "waiting_workers";

/** A set of tasks. What the leader does not know is undefined. */
export interface SetSummary {
  readonly set: string;
  readonly waiting: number;
  readonly running: number;
  /** Delayed tasks, and `timers`. */
  readonly scheduled: number;
  readonly timers: number;
  readonly dead: number;
  /** The time since the oldest waiting task was sent. */
  readonly oldestMs: number | undefined;
  readonly donePerSecond: number | undefined;
  readonly hasWorker: boolean;
  /** The priorities that are paused. */
  readonly paused: readonly string[];
  /** The topics whose queues are blocked. */
  readonly blocked: readonly string[];
  /** Number of `onDead` handlers that were given up. */
  readonly failedHooks: number;
  /** Since the start of the leader. */
  readonly counters: Readonly<Record<Counter, number>>;
}

/** The set that a queue belongs to by its names. @internal */
export function setOfQueue(queue: Pick<Wire.ListedQueue, "topic" | "group">): string | undefined {
  return queue.group === GROUP
    ? /^(.+)\.(?:high|normal|low|dead)$/.exec(queue.topic)?.[1]
    : undefined;
}

/** Whether workers finish so many tasks that a search could slow them down. */
export const isBusy = ({ donePerSecond = 0 }: SetSummary): boolean => donePerSecond >= 100;

/** The request behind `listSets`. A node has no more queues than its limit. */
export const setsPath = (set?: string): string =>
  `/broker/queues${queryOf({ group: GROUP, prefix: set && `${set}.`, activity: 1, limit: 1000 })}`;

/** The sets whose three priorities the token may read, by name. */
export async function listSets(
  { cluster }: Client,
  only?: string,
  signal?: AbortSignal,
): Promise<SetSummary[]> {
  const { queues } = await cluster.json<Wire.QueuePage>({ path: setsPath(only), signal });
  return setsIn(queues).filter(({ set }) => (only ?? set) === set);
}

/** The sets among some queues. @internal */
export function setsIn(queues: readonly Wire.ListedQueue[]): SetSummary[] {
  const byTopic = new Map(queues.filter(setOfQueue).map((one) => [one.topic, one]));
  return [...new Set(queues.map(setOfQueue))].sort().flatMap((set) => {
    const live = PRIORITIES.flatMap((priority) => byTopic.get(`${set}.${priority}`) ?? []);
    const isSet = set !== undefined && live.length === PRIORITIES.length;
    return isSet && live.every((one) => one.dead_letter === `${set}.dead`)
      ? summaryOf(set, live, byTopic.get(`${set}.dead`))
      : [];
  });
}

/** Rejects with `not_found` if there is no such set. Unlike `ayder.tasks`, it creates none. */
export async function readSet(
  ayder: Client,
  set: string,
  signal?: AbortSignal,
): Promise<SetSummary> {
  const [found] = await listSets(ayder, set, signal);
  if (found !== undefined) return found;
  throw new AyderError("not_found", `This token sees no set of tasks named ${set}`, {
    status: 404,
  });
}

function summaryOf(
  set: string,
  live: readonly Wire.ListedQueue[],
  hooks: Wire.ListedQueue | undefined,
): SetSummary {
  const sum = (field: Count | "schedules" | "done_per_second"): number =>
    live.reduce((all, one) => all + (one[field] ?? 0), 0);
  const ages = live.filter((one) => one.ready > 0).map((one) => one.oldest_ready_ms ?? Number.NaN);
  const all = hooks ? [...live, hooks] : live;
  const hasRate = live.every((one) => one.done_per_second !== undefined);
  return {
    set,
    waiting: sum("ready"),
    running: sum("leased"),
    scheduled: sum("delayed") + sum("schedules"),
    timers: sum("schedules"),
    dead: sum("dead"),
    oldestMs: Number.isFinite(Math.max(...ages)) ? Math.max(...ages) : undefined,
    donePerSecond: hasRate ? Number(sum("done_per_second").toPrecision(3)) : undefined,
    hasWorker: all.some(
      (one) => one.waiting_workers + one.leased > 0 || (one.done_ago_ms ?? Infinity) < WORKING_MS,
    ),
    paused: PRIORITIES.filter((_, at) => live[at]?.paused),
    blocked: all.filter((one) => one.trouble !== null).map((one) => one.topic),
    counters: {
      done: sum("done"),
      retried: sum("retried"),
      merged: sum("merged"),
      runs: sum("runs"),
      run_ms: sum("run_ms"),
    },
    failedHooks: hooks?.dead ?? 0,
  };
}
