// The settings of a work queue under the names that users know: in replies, and in the report of a repair.

import { isUtf8 } from "node:buffer";
import { decodeText } from "../lib/codecs/bytes.ts";
import type { QueueSettings } from "./queue.ts";

/** All settings of a queue. */
export const shownSettings = (settings: QueueSettings) => ({
  mode: "queue",
  lease_ms: settings.leaseMs,
  max_attempts: settings.attemptsMax,
  backoff_ms: settings.backoffMs,
  order: settings.isOrderedByKey ? "key" : "none",
  dead_letter: settings.deadLetter === "" ? null : settings.deadLetter,
  retain: settings.isRetaining === true,
  timeout_ms: settings.timeoutMs ?? null,
  rate: settings.rate ? { max: settings.rate.max, per_ms: settings.rate.perMs } : null,
  ...shownPause(settings),
  coalesce: settings.isCoalescing === true,
  coalesce_header: settings.coalesceHeader,
  max_leased: settings.leasedMax ?? null,
});

/** What of a queue is paused, as replies show it. */
export const shownPause = ({ isPaused, pausedKeys = [] }: QueueSettings) => ({
  paused: isPaused === true,
  paused_keys: pausedKeys.map((base64) => {
    const key = Uint8Array.fromBase64(base64);
    return isUtf8(key) ? { key: decodeText(key) } : { key_b64: base64 };
  }),
});
