// Parses durations such as `30s`, `15m` or `7d`.

const UNITS_MS = { s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 } as const;

/** The end of the error message for an invalid duration. The caller adds the subject. */
export const DURATION_RULE = "must be a number with a unit: s, m, h or d, like 15m";

/** The milliseconds of a duration like `15m`; undefined if the text is not a duration. */
export function durationMs(text: string): number | undefined {
  const [, digits, unit] = /^(\d{1,9})([smhd])$/.exec(text) ?? [];
  return digits === undefined
    ? undefined
    : Number(digits) * UNITS_MS[unit as keyof typeof UNITS_MS];
}
