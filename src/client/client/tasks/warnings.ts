// Tells a program where a task's arguments would change in silence, or its delay would hold the disk.

import type { Cluster, Limits } from "../cluster.ts";
import type { Warn } from "../options.ts";
import { endsWithin } from "../waiting.ts";
import { RETENTION_MS } from "./setup.ts";

/** A shorter delay is not worth a request. */
const DELAY_MS_MIN = 1000;
const CHECK_MS = 2000;

/** @param json The arguments as they are stored. */
export function warnOfNonFinite(name: string, args: unknown, json: string, warn: Warn): void {
  // A replacer is slow, so it runs only if something may be lost.
  if (!json.includes("null")) return;
  JSON.stringify(args, (_, value) => {
    if (typeof value === "number" && !Number.isFinite(value))
      warn(
        `NaN and Infinity in the arguments of the task ${name} arrive as null: send them as strings`,
      );
    return value;
  });
}

/** Warns of an integer that `JSON.parse` rounds. */
export function warnOfRounding(name: string, json: string, warn: Warn): void {
  if (!/\d{16}/.test(json)) return;
  const bare = json.replace(/\\./g, "").replace(/"[^"]*"/g, "");
  const isRounded = (digits: string): boolean =>
    digits.length > 308 || BigInt(Number(digits)) !== BigInt(digits);
  if (bare.match(/(?<![\d.])\d{16,}(?![\d.eE])/g)?.some(isRounded))
    warn(
      `An integer in the arguments of the task ${name} is rounded, since a number cannot hold it: send it as a string`,
    );
}

/** Returns a check of delays, which asks for each topic's retention once. It never rejects, and ends within a call's limits. */
export function delayCheck(
  cluster: Cluster,
): (topic: string, delayMs: number, limits: Limits) => Promise<unknown> | undefined {
  const known = new Map<string, Promise<number>>();
  const read = (topic: string): Promise<number> =>
    cluster
      .json<{ retention: { ttl_ms: number } }>({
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
