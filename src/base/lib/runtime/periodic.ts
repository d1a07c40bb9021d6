// Runs periodic work. Work that shares a timer wakes an idle process only once, and each wake-up costs processor time.

/**
 * Calls `run` every `periodMs`, or a little more often. `lateMs` is the longest delay of the timer since the last call.
 * @returns a function that ends the calls.
 */
export type Every = (periodMs: number, run: (lateMs: number) => void) => () => void;

/** Gives each work a timer of its own, which does not keep the process alive. */
export const ownTimer: Every = (periodMs, run) => {
  const timer = startTimer(periodMs, run).unref();
  return () => clearInterval(timer);
};

/**
 * Starts one timer for all work whose period is at least `tickMs`. It runs until the process ends, and keeps it alive.
 * @param strideOf How many ticks may run together at the next wake-up.
 */
export function sharedTimer(tickMs: number, strideOf: () => number = () => 1): Every {
  const steps = new Set<(lateMs: number) => void>();
  const start = (stride: number): void => {
    const timer = startTimer(stride * tickMs, (lateMs) => {
      for (let tick = 0; tick < stride; tick++) for (const step of steps) step(lateMs);
      const next = strideOf();
      if (next === stride) return;
      clearInterval(timer);
      start(next);
    });
  };
  start(1);
  return (periodMs, run) => {
    if (periodMs < tickMs) return ownTimer(periodMs, run);
    const ticksPerRun = Math.floor(periodMs / tickMs);
    let ticks = 0;
    let worstMs = 0;
    const step = (lateMs: number): void => {
      worstMs = ticks === 0 ? lateMs : Math.max(worstMs, lateMs);
      ticks = (ticks + 1) % ticksPerRun;
      if (ticks === 0) run(worstMs);
    };
    steps.add(step);
    return () => void steps.delete(step);
  };
}

function startTimer(periodMs: number, run: (lateMs: number) => void) {
  let lastMs = performance.now();
  return setInterval(() => {
    const nowMs = performance.now();
    const lateMs = Math.max(0, nowMs - lastMs - periodMs);
    lastMs = nowMs;
    run(lateMs);
  }, periodMs);
}
