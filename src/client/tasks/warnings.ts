// Tells a program where a task's delay would hold the disk.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import type { Cluster, Limits } from "../cluster.ts";
import { endsWithin } from "../waiting.ts";
import { RETENTION_MS } from "./setup.ts";

/** A shorter delay is not worth a request. */
const DELAY_MS_MIN = 1000;
const CHECK_MS = 2000;

/** Returns a check of delays, which asks for each topic's retention once. It never rejects, and ends within a call's limits. */
export function delayCheck(
  cluster: Cluster,
): (topic: string, delayMs: number, limits: Limits) => Promise<unknown> | undefined {
  const known = new Map<string, Promise<number>>();
  const read = (topic: string): Promise<number> =>
    cluster
      .json<Wire.Topic>({
        path: `/broker/topics/${topic}`,
        timeoutMs: CHECK_MS,
        attemptsMax: 2,
      })
      .then(({ retention }) => retention.ttl_ms || Infinity)
      .catch(() => RETENTION_MS);
  return (topic, delayMs, limits) => {
    if (delayMs < DELAY_MS_MIN) return undefined;
    if (!known.has(topic)) known.set(topic, read(topic));
    const checked = known.get(topic)?.then((keptMs) => {
      if (delayMs > keptMs)
        cluster.warn(
          `A task is due beyond the retention of ${topic}, so all later tasks stay on the disk until it runs: use a timer, as debounce does`,
        );
    });
    return checked && endsWithin(checked, limits.timeoutMs, limits.signal);
  };
}
