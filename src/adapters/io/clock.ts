// The clocks of this machine. Timers and the monotonic clock stand still while the machine is suspended, so the time in suspension is
// measured separately.

import { loadLibc } from "./ffi-libc.ts";

/** Returns the clocks of this machine, all in milliseconds. */
export const systemClock = () => ({
  wallMs: Date.now,
  monotonicMs: (): number => performance.now(),
  suspendedMs: suspensionClock(),
});

/** Returns a clock: the milliseconds for which the machine was suspended since it booted; 0 where libc cannot be called. */
function suspensionClock(): () => number {
  try {
    return loadLibc().suspendedMs;
  } catch {
    return () => 0;
  }
}
