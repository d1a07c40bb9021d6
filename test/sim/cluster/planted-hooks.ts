// Planted bugs in the memory of webhooks' events.

import { Pending } from "../../../src/engine/replica/entries/pending.ts";
import { HookEvents } from "../../../src/engine/topics/hook-events.ts";
import { replace, type Stall } from "./replace.ts";

const { set } = Pending.prototype;
const { expired } = HookEvents.prototype;

/** The bugs by name. */
export const HOOK_BUGS = {
  /** The leader does not know an event until its entry is applied. */
  hook_pending_ignored: {
    plant: () => [
      replace(Pending.prototype, {
        set(key, ...rest) {
          if (!/^\d+ e\d+ +$/.test(key)) set.call(this, key, ...rest);
        },
      }),
    ],
  },
  /** Events are forgotten a second before their period ends. */
  hook_forgotten_early: {
    plant: () => [
      replace(HookEvents.prototype, {
        expired(nowMs, rowsMax) {
          return expired.call(this, nowMs + 1000, rowsMax);
        },
      }),
    ],
  },
} satisfies Record<string, Stall>;
