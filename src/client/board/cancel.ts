// Cancels tasks: one send, the sends of a handle, or all of an id.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { unless } from "../errors.ts";
import { groupPathOf } from "../paths.ts";
import { LastErrors } from "../tasks/last-errors.ts";
import {
  type Client,
  DAY_MS,
  GROUP,
  type SendAddress,
  throttleKeyOf,
  timersOf,
} from "../tasks/record.ts";
import { Results } from "../tasks/results.ts";
import { eachTopic, oldestOf, type Shared } from "../tasks/set-state.ts";
import { jobOf } from "./detail.ts";
import { type ListedTask, mayHaveOutcome } from "./listed.ts";

/** A search by key reads the whole backlog. A cancellation goes on without its result after this time. */
const SEARCH_MS = 1000;

/** What a cancellation changes besides the queue. */
interface Effects {
  readonly endsThrottle: boolean;
  /** Whether a task that it takes may have stored the error of an attempt. */
  readonly mayHaveFailed: boolean;
  /** Where its outcome is stored, if anywhere, and the oldest send that this stands for. */
  readonly outcome?:
    | { readonly offset: number; readonly from?: number; readonly begun?: boolean }
    | undefined;
}

/** Cancels the send at a place, or with `key` all of that key. Resolves to whether there was any. */
async function cancel(
  ayder: Client,
  set: string,
  place: SendAddress,
  key: string | undefined,
  effects: Effects,
): Promise<boolean> {
  const { priority, partition, offset, name, id } = place;
  let count = 0;
  for (let more = true; more; ) {
    const reply = await ayder.queues.cancel(
      `${set}.${priority}`,
      GROUP,
      key === undefined ? { partition, offset } : { key },
    );
    count += reply.discarded + reply.cancelled;
    more = reply.more;
  }
  if (count === 0 || !mayHaveOutcome(place)) return count > 0;
  // Only afterwards: a throttle in between would lose its task, and still hold back the next.
  if (id !== undefined && effects.endsThrottle)
    await ayder.keys.delete(throttleKeyOf(set, name, id)).catch(unless("forbidden"));
  if (effects.outcome !== undefined) {
    const { offset: at, ...taken } = effects.outcome;
    const error = { code: "cancelled", message: `The task ${name} was cancelled` };
    // Without room for that, the task is `ended`.
    await new Results(ayder, set)
      .put(
        "r",
        { ...place, offset: at },
        { error, ...taken, ended_ms: Date.now() },
        DAY_MS,
        key === undefined,
      )
      .catch(unless("overloaded", "forbidden"));
  }
  if (effects.mayHaveFailed) await new LastErrors(ayder.cluster, set).forget(place);
  return true;
}

/** Cancels one send, and no other with its id. Resolves to false if it had ended. */
export async function cancelTask(ayder: Client, set: string, task: ListedTask): Promise<boolean> {
  const { offset, id } = task;
  // The status makes the leader read the keys of new records, so that it knows which wait behind another.
  const path = `${groupPathOf(`${set}.${task.priority}`, GROUP)}?members=1`;
  const { uncounted } = await ayder.cluster.json<Wire.QueueInfo>({ path });
  const job = await jobOf(ayder, set, task);
  // A topic that was created again has another record there.
  if (job.timestamp_ms !== task.timeMs) return false;
  const begun = job.attempts > 0;
  // A handle takes the first outcome from its send on, so this one would hide the result of an earlier send that is merged past it.
  const mayFollowAnother = job.reason === "key" || (id !== undefined && !begun && uncounted > 0);
  return cancel(ayder, set, task, undefined, {
    // A throttle lasts as long as the delay of its send.
    endsThrottle: (job.timestamp_ms ?? 0) + Number(job.headers?.["delay-ms"]) > Date.now(),
    mayHaveFailed: begun,
    outcome: mayFollowAnother ? undefined : { offset, from: job.merged_from ?? offset, begun },
  });
}

/** Cancels the send at a place; with an id, all unfinished sends of its priority. Resolves to whether there was any. */
export async function cancelAt({ ayder, set }: Shared, place: SendAddress): Promise<boolean> {
  const { priority, offset, name, id } = place;
  if (id === undefined)
    return cancel(ayder, set, place, undefined, {
      endsThrottle: false,
      mayHaveFailed: true,
      outcome: { offset },
    });
  const topic = `${set}.${priority}`;
  const key = `${name}/${id}`;
  const oldest = await oldestOf(ayder, topic, key, AbortSignal.timeout(SEARCH_MS)).catch(
    () => undefined,
  );
  const { partition } = oldest ?? place;
  const end = (await ayder.topics.get(topic)).partitions[partition]?.nextOffset ?? 0;
  const taken = oldest && { from: oldest.mergedFrom ?? oldest.offset, begun: oldest.attempts > 0 };
  return cancel(ayder, set, { ...place, partition }, key, {
    endsThrottle: true,
    mayHaveFailed: taken?.begun ?? true,
    // At the last offset, it is the first outcome for each send that had none, and for no later one.
    outcome: { ...taken, offset: Math.max(offset, end - 1) },
  });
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
