// Parses durations such as `500ms`, `15m`, `1h30m` or `7 days`.

const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(ms|msec|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1000],
  // A capital M alone is refused: it often stands for a month.
  [/^m$/, 60_000],
  [/^(mins?|minutes?)$/i, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, 86_400_000],
];
const PART = /(\d{1,9}(?:\.\d{1,9})?) ?([a-z]+) ?/giy;

/** The end of the error message for an invalid duration. The caller adds the subject. */
export const DURATION_RULE = "must be a number with a unit: ms, s, m, h or d, like 15m or 1h30m";

/** The whole milliseconds of a duration, whose units go from large to small; undefined if the text is not a duration. */
export function durationMs(text: string): number | undefined {
  const trimmed = text.trim();
  let [sumMs, chars, lastUnitMs] = [0, 0, Infinity];
  for (const [part, count, unit = ""] of trimmed.matchAll(PART)) {
    const unitMs = UNITS.find(([name]) => name.test(unit))?.[1];
    if (unitMs === undefined || unitMs >= lastUnitMs) return undefined;
    sumMs += Number(count) * unitMs;
    chars += part.length;
    lastUnitMs = unitMs;
  }
  // Less than a millisecond must not become 0, which often means "no limit".
  const isTooShort = sumMs > 0 && sumMs < 1;
  return chars === 0 || chars < trimmed.length || isTooShort ? undefined : Math.round(sumMs);
}
