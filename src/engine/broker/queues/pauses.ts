// Which keys of a work queue are paused. The settings have the keys themselves, and jobs only their hashes.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { QueueSettings } from "../../../base/model/queue.ts";
import type { Queue } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import { keyHashOf } from "./unread-record.ts";

const hashes = new WeakMap<readonly string[], ReadonlySet<number>>();
const NONE: ReadonlySet<number> = new Set();

/** Whether the jobs whose key has this hash are paused. */
export const isKeyPaused = (queue: Queue, keyHash: number): boolean =>
  pausedHashesOf(queue).has(keyHash);

/** The hashes of a queue's paused keys. */
export function pausedHashesOf(queue: Queue): ReadonlySet<number> {
  const { pausedKeys } = queue.settings;
  if (pausedKeys === undefined) return NONE;
  const paused =
    hashes.get(pausedKeys) ??
    new Set(pausedKeys.map((key) => keyHashOf(queue, Uint8Array.fromBase64(key))));
  hashes.set(pausedKeys, paused);
  return paused;
}

/** The settings of a queue after it, or one of its keys, is paused or resumed. */
export function withPause(
  { group, settings }: Queue,
  key: Uint8Array | undefined,
  isPaused: boolean,
  { pausedKeysMax, pausedKeyCharsMax }: BrokerTuning,
): Result<QueueSettings, Refusal> {
  if (key === undefined) return succeed({ ...settings, isPaused: isPaused || undefined });
  if (!settings.isOrderedByKey) {
    const message = `Queue ${group} does not tell jobs apart by their keys: only a queue with "order":"key" can pause one`;
    return fail(refuse("invalid_parameter", message, { parameter: "key" }));
  }
  const keys = new Set(settings.pausedKeys);
  if (isPaused) keys.add(key.toBase64());
  else keys.delete(key.toBase64());
  const pausedKeys = [...keys].sort();
  if (isPaused && (keys.size > pausedKeysMax || pausedKeys.join("").length > pausedKeyCharsMax)) {
    const message = `Cannot pause another key of queue ${group}: the limits are ${pausedKeysMax} keys, and ${(3 * pausedKeyCharsMax) / 4} bytes in all`;
    return fail(refuse("limit_exceeded", message, { limit: "paused_keys", max: pausedKeysMax }));
  }
  return succeed({ ...settings, pausedKeys: keys.size === 0 ? undefined : pausedKeys });
}
