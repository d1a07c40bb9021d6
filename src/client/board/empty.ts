// Drops the waiting, delayed and debounced tasks of a set.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { unless } from "../errors.ts";
import { groupPathOf } from "../paths.ts";
import { type Client, GROUP, PRIORITIES } from "../tasks/record.ts";
import { deleteKeys } from "../tasks/setup.ts";
import type { OnCount } from "./dead.ts";

const DISCARD_STEP = 10_000;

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

/** What a topic had at one moment: the ends of its partitions, and the time of each debounce. */
interface Bounds {
  readonly ends: readonly number[];
  readonly timers: ReadonlyMap<string, number | undefined>;
}

/** Resolves to their number. @param bounds By topic. What has come since stays. */
export async function emptySet(
  ayder: Client,
  set: string,
  bounds?: ReadonlyMap<string, Bounds>,
  onCount?: OnCount,
): Promise<number> {
  let count = 0;
  for (const topic of PRIORITIES.map((priority) => `${set}.${priority}`)) {
    const { ends, timers } = bounds?.get(topic) ?? {};
    for await (const [name, atMs] of debouncesOf(ayder, topic)) {
      const isMeant = timers === undefined || (timers.has(name) && timers.get(name) === atMs);
      if (isMeant && (await ayder.schedules.cancel(topic, name)) === "cancelled") count += 1;
      onCount?.(count);
    }
    const body = { all: true, end_offsets: ends, limit: DISCARD_STEP };
    const call = { path: `${groupPathOf(topic, GROUP)}/discard`, body };
    for (let more = true; more; onCount?.(count)) {
      const reply = await ayder.cluster.json<Wire.Discarded>(call);
      count += reply.discarded;
      more = reply.more;
    }
  }
  // Throttles, and the errors of tasks that waited for a retry.
  for (const prefix of ["t/", "e/"])
    await deleteKeys(ayder, set, prefix).catch(unless("forbidden"));
  return count;
}

/** Counts what `tasks.empty` would drop. Tasks and debounces from later on stay. */
export async function planEmptying(ayder: Client, set: string): Promise<Emptying> {
  const parts = await Promise.all(
    PRIORITIES.map(async (priority) => {
      const topic = `${set}.${priority}`;
      const { partition_details: partitions } = await ayder.cluster.json<Wire.Topic>({
        path: `/broker/topics/${topic}?consistency=linearizable`,
      });
      const { ready, delayed } = await ayder.queues.get(topic, GROUP);
      const timers = new Map<string, number | undefined>();
      for await (const [name, atMs] of debouncesOf(ayder, topic)) timers.set(name, atMs);
      return {
        topic,
        ends: partitions.map((one) => one.next_offset),
        timers,
        jobs: ready + delayed,
      };
    }),
  );
  return {
    count: parts.reduce((sum, { jobs, timers }) => sum + jobs + timers.size, 0),
    run: (onCount) =>
      emptySet(ayder, set, new Map(parts.map((part) => [part.topic, part])), onCount),
  };
}
