// The state of tasks without a handle: of one id, or of a whole set. `board/` has the actions.

import type { Limits } from "../cluster.ts";
import type { Entry } from "../keys.ts";
import type { ListedJob } from "../listed-jobs.ts";
import {
  type Client,
  GROUP,
  type Outcome,
  PRIORITIES,
  type Priority,
  stateOf,
  stemOf,
  type TaskState,
  timersOf,
} from "./record.ts";
import type { Results } from "./results.ts";

/** What the handles of one set share. */
export interface Shared {
  readonly ayder: Client;
  readonly set: string;
  readonly results: Results;
}

/** How many tasks of a set are in which state. */
export interface TaskCounts {
  readonly waiting: number;
  readonly running: number;
  /** Tasks in a delay, a backoff, or behind one with their id. Timers do not count. */
  readonly scheduled: number;
  readonly dead: number;
  /** Whether all three priorities are paused. */
  readonly isPaused: boolean;
}

const sum = (counts: readonly number[]): number => counts.reduce((all, one) => all + one, 0);

/** Does something with the topic of each priority. */
export const eachTopic = <T>(
  { set }: Shared,
  act: (topic: string, priority: Priority) => Promise<T>,
): Promise<T[]> => Promise.all(PRIORITIES.map((priority) => act(`${set}.${priority}`, priority)));

/** The oldest unfinished send of a key. The states are asked in the order in which a job passes them, so that none is missed. */
export async function oldestOf(
  { queues }: Client,
  topic: string,
  key: string,
  signal?: AbortSignal,
): Promise<ListedJob | undefined> {
  let oldest: ListedJob | undefined;
  for (const state of ["delayed", "ready", "leased", "delayed"] as const) {
    const { value: job } = await queues.jobs(topic, GROUP, { state, key, signal }).next();
    if (job && job.offset <= (oldest?.offset ?? Infinity)) oldest = job;
  }
  return oldest;
}

/** The state of an id's unfinished sends and timers, or else of its newest outcome. */
export async function stateOfId(shared: Shared, name: string, id: string): Promise<TaskState> {
  const { ayder, results } = shared;
  const states = await eachTopic(shared, async (topic) => {
    const timers = await Promise.all(
      Object.values(timersOf(name, id)).map((timer) => ayder.schedules.get(topic, timer)),
    );
    const job = await oldestOf(ayder, topic, `${name}/${id}`);
    return job?.state ?? (timers.some((timer) => timer?.nextMs.length) ? "delayed" : undefined);
  });
  if (states.some(Boolean)) return states.includes("leased") ? "running" : "waiting";
  let newest: { readonly sentMs: number; readonly outcome: Outcome } | undefined;
  await eachTopic(shared, async (topic, priority) => {
    for (const partition of (await ayder.topics.get(topic)).partitions.keys()) {
      const stem = stemOf({ priority, partition, offset: 0, name, id });
      let last: Entry | undefined;
      for await (last of ayder.keys.list(`${results.namespace}/r/${stem}`));
      if (last === undefined) continue;
      // Offsets of different topics have no order, but the times of their records do.
      const { timestampMs: sentMs = 0 } = await ayder.queues.job(
        topic,
        GROUP,
        partition,
        Number(/\d+$/.exec(last.key)),
      );
      if (sentMs >= (newest?.sentMs ?? 0)) newest = { sentMs, outcome: last.json() };
    }
  });
  return newest === undefined ? "ended" : stateOf(newest.outcome);
}

/** Adds up the queues of a set. */
export async function countsOf(shared: Shared, limits: Limits): Promise<TaskCounts> {
  const queues = await eachTopic(shared, (topic) => shared.ayder.queues.get(topic, GROUP, limits));
  const all = (field: "ready" | "leased" | "delayed" | "dead") =>
    sum(queues.map((queue) => queue[field]));
  const isPaused = queues.every((queue) => queue.isPaused);
  return {
    waiting: all("ready"),
    running: all("leased"),
    scheduled: all("delayed"),
    dead: all("dead"),
    isPaused,
  };
}
