// What a person does to tasks. Each action takes only what was shown: one offset, or a range that ends at the last one counted.

import { unless } from "../errors.ts";
import { groupPathOf } from "../paths.ts";
import {
  type Client,
  DAY_MS,
  GROUP,
  type Place,
  PRIORITIES,
  recordOf,
  stemOf,
  throttleKeyOf,
} from "../tasks/record.ts";
import { Results } from "../tasks/results.ts";
import { deleteKeys } from "../tasks/setup.ts";
import type { Counted } from "./causes.ts";
import { jobOf } from "./detail.ts";
import { type Letter, type ListedTask, mayHaveOutcome } from "./listed.ts";
import { searchTasks } from "./search.ts";

/** The most offsets of one redrive, and jobs of one discard. */
const REDRIVE_STEP = 1000;
const DISCARD_STEP = 10_000;

/** Gets the number of tasks that an action has taken so far. */
type OnCount = (count: number) => void;

/** What retries have done. */
export interface Retried {
  redriven: number;
  /** Tasks that have a new address, because their records were deleted. */
  copied: number;
  /** Letters that are damaged, or whose queue the token may not change. */
  skipped: number;
  /** False after a lost reply, whose tasks are back too but not counted. */
  exact: boolean;
}

/** Adds up the replies to several redrives. */
async function redrive(
  { cluster }: Client,
  set: string,
  requests: Iterable<object>,
  onCount?: OnCount,
): Promise<Retried> {
  const sum = { redriven: 0, copied: 0, skipped: 0, exact: true };
  for (const which of requests) {
    const call = {
      path: "/broker/redrive",
      body: { from: `${set}.dead`, group: GROUP, ...which },
      headers: { "ayder-forward": "1" },
      isRepeatable: true,
    };
    // Even a refusal can follow some of the work, if the leader has changed in its middle.
    const reply = await cluster.json<Retried>({ ...call, attemptsMax: 1 }).catch(() => {
      sum.exact = false;
      return cluster.json<Retried>(call);
    });
    for (const name of ["redriven", "copied", "skipped"] as const) sum[name] += reply[name];
    onCount?.(sum.redriven);
  }
  return sum;
}

/** What a person is told of retries. */
export function retriedText({ redriven, copied, skipped, exact }: Retried): string {
  if (exact && redriven + skipped === 0) return "Nothing was left to run again";
  const tasks = `${redriven.toLocaleString("en-US")} ${redriven === 1 ? "task is" : "tasks are"}`;
  return [
    `${exact ? "" : "A request was repeated, so at least "}${tasks} back in the queue`,
    ...(copied > 0 ? [`${copied} under a new address`] : []),
    ...(skipped > 0 ? [`${skipped} skipped`] : []),
  ].join("; ");
}

/** Runs the tasks of some letters again. */
export const retryTasks = (
  ayder: Client,
  set: string,
  letters: readonly Letter[],
): Promise<Retried> => redrive(ayder, set, letters);

/** Runs the tasks again that a search has counted. One that dies again has a later letter, and stays dead. */
export function retryCauses(
  ayder: Client,
  set: string,
  counted: Counted,
  onCount?: OnCount,
): Promise<Retried> {
  const { name, cause, priority, letters } = counted;
  const named = name !== undefined && { header: "task", header_value: name };
  const which = { ...named, cause, topic: priority && `${set}.${priority}`, limit: REDRIVE_STEP };
  const requests: object[] = [];
  for (const [partition, [first, last]] of letters)
    for (let offset = first; offset <= last; offset += REDRIVE_STEP) {
      // The first request begins at the oldest letter, so that the node can free its marks of earlier redrives.
      const range = {
        offset: offset === first ? undefined : offset,
        last_offset: Math.min(last, offset + REDRIVE_STEP - 1),
      };
      requests.push({ ...which, partition, ...range });
    }
  return redrive(ayder, set, requests, onCount);
}

/** Cancels one send, and no other with its id. Resolves to false if it had ended. */
export async function cancelTask(ayder: Client, set: string, task: ListedTask): Promise<boolean> {
  const { partition, offset, name, id } = task;
  // The status makes the leader read the keys of new records, so that it knows which wait behind another.
  const path = `${groupPathOf(`${set}.${task.priority}`, GROUP)}?members=1`;
  const { uncounted } = await ayder.cluster.json<{ uncounted: number }>({ path });
  const job = await jobOf(ayder, set, task);
  // A topic that was created again has another record there.
  if (job.timestamp_ms !== task.timeMs) return false;
  const { discarded, cancelled } = await ayder.queues.cancel(job.topic, GROUP, {
    partition,
    offset,
  });
  if (discarded + cancelled === 0) return false;
  if (!mayHaveOutcome(task)) return true;
  // A throttle lasts as long as the delay of its send.
  const isThrottling = (job.timestamp_ms ?? 0) + Number(job.headers?.["delay-ms"]) > Date.now();
  if (id !== undefined && isThrottling)
    await ayder.keys.delete(throttleKeyOf(set, name, id)).catch(unless("forbidden"));
  // A handle takes the first outcome from its send on, so this one would hide the result of an earlier send that is merged past it.
  const isUnsure = id !== undefined && job.attempts === 0 && uncounted > 0;
  if (job.reason === "key" || isUnsure) return true;
  const error = { code: "cancelled", message: `The task ${name} was cancelled` };
  const outcome = { error, from: job.merged_from ?? offset, begun: job.attempts > 0 };
  await new Results(ayder, set)
    .put("r", task, outcome, DAY_MS, true)
    .catch(unless("overloaded", "forbidden"));
  return true;
}

/** A task whose arguments are JSON text, which is stored as it is. */
interface TextTask extends Pick<Place, "priority" | "name" | "id"> {
  readonly args: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly delayMs?: number | undefined;
}

/** Returns what sends a task, and resolves to its handle's string. Throws `TypeError` for a wrong part. */
export function sendText(set: string, { priority, name, id, args, headers, delayMs }: TextTask) {
  const value = args.trim() || "{}";
  let parsed: unknown;
  try {
    parsed = JSON.parse(value);
  } catch (cause) {
    throw new TypeError(`The arguments are not JSON: ${(cause as Error).message}`, { cause });
  }
  const record = recordOf(name, parsed, id, priority);
  const parts = { key: record.key, headers: { ...headers, ...record.headers } };
  const topic = `${set}.${priority}`;
  return {
    /** The same as one request. */
    call: {
      path: `/broker/topics/${topic}/produce-batch`,
      body: { records: [{ ...parts, value, delay_ms: delayMs }] },
    },
    async send(ayder: Client): Promise<Place & { readonly handle: string }> {
      const { partition, offset } = await ayder.produce(topic, value, { ...parts, delayMs });
      const place = { priority, partition, offset, name, id };
      return { ...place, handle: `${set}/${stemOf(place)}${offset}` };
    },
  };
}

/** The waiting, delayed and debounced tasks of a set at one moment. */
interface Emptying {
  readonly count: number;
  /** Drops all that were sent before that moment and wait now, and resolves to their number. */
  run(onCount?: OnCount): Promise<number>;
}

async function* debouncesOf(
  { schedules }: Client,
  topic: string,
): AsyncGenerator<[string, number | undefined]> {
  for await (const { name, atMs, nextMs } of schedules.list(topic, { prefix: "/" }))
    if (nextMs.length > 0) yield [name, atMs];
}

/** Counts what `tasks.empty` would drop. Tasks and debounces from later on stay. */
export async function planEmptying(ayder: Client, set: string): Promise<Emptying> {
  // An older leader would refuse only after the timers are gone.
  await searchTasks(ayder, set, "running", {}, 1).next();
  const parts = await Promise.all(
    PRIORITIES.map(async (priority) => {
      const topic = `${set}.${priority}`;
      const { partition_details: partitions } = await ayder.cluster.json<{
        partition_details: { next_offset: number }[];
      }>({
        path: `/broker/topics/${topic}?consistency=linearizable`,
      });
      const { ready, delayed } = await ayder.queues.get(topic, GROUP);
      const timers = new Map(await Array.fromAsync(debouncesOf(ayder, topic)));
      return {
        topic,
        ends: partitions.map((one) => one.next_offset),
        timers,
        jobs: ready + delayed,
      };
    }),
  );
  const run = async (onCount?: OnCount): Promise<number> => {
    let count = 0;
    for (const { topic, ends, timers } of parts) {
      for await (const [name, atMs] of debouncesOf(ayder, topic)) {
        const isShown = timers.has(name) && timers.get(name) === atMs;
        if (isShown && (await ayder.schedules.cancel(topic, name)) === "cancelled") count += 1;
        onCount?.(count);
      }
      const body = { all: true, end_offsets: ends, limit: DISCARD_STEP };
      const call = { path: `${groupPathOf(topic, GROUP)}/discard`, body };
      for (let more = true; more; onCount?.(count)) {
        const reply = await ayder.cluster.json<{ discarded: number; more: boolean }>(call);
        [count, more] = [count + reply.discarded, reply.more];
      }
    }
    await deleteKeys(ayder, set, "t/").catch(unless("forbidden"));
    return count;
  };
  return { count: parts.reduce((sum, { jobs, timers }) => sum + jobs + timers.size, 0), run };
}
