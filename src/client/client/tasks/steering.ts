// Finds and steers tasks without a handle: those of one id, or a whole set.

import type { Limits } from "../cluster.ts";
import { unless } from "../errors.ts";
import type { Entry } from "../keys.ts";
import type { ListedJob } from "../listed-jobs.ts";
import {
  type Client,
  DAY_MS,
  GROUP,
  type Outcome,
  type Place,
  PRIORITIES,
  type Priority,
  stateOf,
  stemOf,
  type TaskState,
  throttleKeyOf,
  timersOf,
} from "./record.ts";
import type { Results } from "./results.ts";
import { deleteKeys } from "./setup.ts";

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

/** A search by key reads the whole backlog. A cancellation goes on without its result after this time. */
const SEARCH_MS = 1000;
const REDRIVE_MAX = 1000;
const sum = (counts: readonly number[]): number => counts.reduce((all, one) => all + one, 0);

/** Does something with the topic of each priority. */
export const eachTopic = <T>(
  { set }: Shared,
  act: (topic: string, priority: Priority) => Promise<T>,
): Promise<T[]> => Promise.all(PRIORITIES.map((priority) => act(`${set}.${priority}`, priority)));

/** The oldest unfinished send of a key. The states are asked in the order in which a job passes them, so that none is missed. */
async function oldestOf(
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

/** Cancels the send at a place; with an id, all unfinished sends of its priority. Resolves to whether there was any. */
export async function cancelAt({ ayder, set, results }: Shared, place: Place): Promise<boolean> {
  const { priority, offset, name, id } = place;
  const [topic, key] = [`${set}.${priority}`, `${name}/${id}`];
  const oldest =
    id === undefined
      ? undefined
      : await oldestOf(ayder, topic, key, AbortSignal.timeout(SEARCH_MS)).catch(() => undefined);
  const { partition } = oldest ?? place;
  const end =
    id === undefined ? 0 : ((await ayder.topics.get(topic)).partitions[partition]?.nextOffset ?? 0);
  let count = 0;
  for (let more = true; more; ) {
    const reply = await ayder.queues.cancel(
      topic,
      GROUP,
      id === undefined ? { partition, offset } : { key },
    );
    count += reply.discarded + reply.cancelled;
    more = reply.more;
  }
  if (count === 0) return false;
  // Only afterwards: a throttle in between would lose its task, and still hold back the next.
  if (id !== undefined) await ayder.keys.delete(throttleKeyOf(set, name, id));
  // At the last offset, it is the first outcome for each send that had none, and for no later one.
  const last = { ...place, partition, offset: Math.max(offset, end - 1) };
  const error = { code: "cancelled", message: `The task ${name} was cancelled` } as const;
  const taken = oldest && { from: oldest.mergedFrom ?? oldest.offset, begun: oldest.attempts > 0 };
  // Without room for that, the task is `ended`.
  await results
    .put("r", last, { error, ...taken }, DAY_MS, id === undefined)
    .catch(unless("overloaded"));
  return true;
}

/** Cancels the timers and the sends of an id. Timers go first, since they become sends. */
export async function cancelId(shared: Shared, name: string, id: string): Promise<boolean> {
  const { schedules, keys } = shared.ayder;
  const taken = await eachTopic(shared, async (topic, priority) => {
    const { debounce, schedule } = timersOf(name, id);
    const [timer, wasScheduled] = await Promise.all([
      schedules.cancel(topic, debounce),
      schedules.delete(topic, schedule),
    ]);
    const wasSent = await cancelAt(shared, { priority, partition: 0, offset: 0, name, id });
    return timer === "cancelled" || wasScheduled || wasSent;
  });
  // The task of a throttle may have been discarded by other means.
  if (!taken.includes(true)) await keys.delete(throttleKeyOf(shared.set, name, id));
  return taken.includes(true);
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

/** Drops debounces and waiting tasks, and resolves to their number. */
export async function emptySet(shared: Shared): Promise<number> {
  const { schedules, queues } = shared.ayder;
  const counts = await eachTopic(shared, async (topic) => {
    let count = 0;
    for await (const { name, nextMs } of schedules.list(topic, { prefix: "/" }))
      if (nextMs.length > 0 && (await schedules.cancel(topic, name)) === "cancelled") count += 1;
    for (let more = true; more; ) {
      const reply = await queues.empty(topic, GROUP);
      count += reply.discarded;
      more = reply.more;
    }
    return count;
  });
  await deleteKeys(shared.ayder, shared.set, "t/");
  return sum(counts);
}

/** Runs the dead tasks again. It ends at the number that it found, because they may die again at once. */
export async function retryDead(shared: Shared): Promise<number> {
  const { queues } = shared.ayder;
  const counts = await eachTopic(shared, async (topic) => {
    const { dead } = await queues.get(topic, GROUP);
    let count = 0;
    for (let more = true; more && count < dead; ) {
      const reply = await queues.redrive(topic, GROUP, {
        limit: Math.min(REDRIVE_MAX, dead - count),
      });
      count += reply.redriven;
      more = reply.more;
    }
    return count;
  });
  return sum(counts);
}
