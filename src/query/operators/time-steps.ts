// Bounds the times of a partition's older records with a few numbers, so that a join's cursor can judge expired records.

/** No record below `offset` has a later time than `timeMs`. */
export type TimeStep = readonly [offset: number, timeMs: number];

/** Each step takes room in a cursor, for each partition. */
const STEPS_MAX = 8;

/**
 * Appends a step. Beyond the limit it removes the one whose neighbours are nearest in time, so the step before a long
 * pause stays. Fewer steps only make a bound later, never wrong.
 */
export function addStep(steps: TimeStep[], step: TimeStep): void {
  if (steps.push(step) <= STEPS_MAX) return;
  let [nearest, nearestMs] = [1, Infinity];
  for (let i = 1; i < STEPS_MAX; i++) {
    const spanMs = (steps[i + 1] as TimeStep)[1] - (steps[i - 1] as TimeStep)[1];
    if (spanMs >= nearestMs) continue;
    nearest = i;
    nearestMs = spanMs;
  }
  steps.splice(nearest, 1);
}

/** A time that no record below `end` exceeds; undefined if the steps do not reach that far. */
export const newestBelow = (steps: readonly TimeStep[], end: number): number | undefined =>
  steps.find(([offset]) => offset >= end)?.[1];
