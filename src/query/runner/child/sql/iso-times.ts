// Recognizes dates and times in ISO 8601 by their bytes, since every string of a field with times passes here:
//
//   2024-05-01    2024-05-01T10:00    2024-05-01 10:00:00.123456789+02:00

const DATE_BYTES = 10;
const MICRO_DIGITS = 6;
const NANO_DIGITS = 9;
const DAYS_IN_MONTH = [31, 28, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
const SPACE = 32;
const PLUS = 43;
const MINUS = 45;
const DOT = 46;
const ZERO = 48;
const COLON = 58;
const LETTER_T = 84;
const LETTER_Z = 90;

/** The number of two digits; 100 if they are none. */
function pairAt(bytes: Uint8Array, at: number): number {
  const tens = ((bytes[at] as number) - ZERO) >>> 0;
  const ones = ((bytes[at + 1] as number) - ZERO) >>> 0;
  return tens < 10 && ones < 10 ? 10 * tens + ones : 100;
}

/** The year with which a date begins; 0 if it is none. */
export function yearAt(bytes: Uint8Array, start: number): number {
  const century = pairAt(bytes, start);
  const rest = pairAt(bytes, start + 2);
  return century < 100 && rest < 100 ? 100 * century + rest : 0;
}

function isDateAt(bytes: Uint8Array, start: number): boolean {
  const year = yearAt(bytes, start);
  if (year === 0 || bytes[start + 4] !== MINUS || bytes[start + 7] !== MINUS) return false;
  const month = pairAt(bytes, start + 5);
  const day = pairAt(bytes, start + 8);
  const hasLeapDay = month === 2 && year % 4 === 0 && (year % 100 !== 0 || year % 400 === 0);
  return day >= 1 && day <= (DAYS_IN_MONTH[month - 1] ?? 0) + Number(hasLeapDay);
}

/** Whether the bytes are nothing, `Z`, `+02`, `+0200` or `+02:00`. */
function isZone(bytes: Uint8Array, at: number, end: number): boolean {
  const size = end - at;
  if (size <= 1) return size === 0 || (size === 1 && bytes[at] === LETTER_Z);
  if ((bytes[at] !== PLUS && bytes[at] !== MINUS) || pairAt(bytes, at + 1) > 19) return false;
  const hasMinutes = size === 5 || (size === 6 && bytes[at + 3] === COLON);
  return size === 3 || (hasMinutes && pairAt(bytes, end - 2) < 60);
}

/** `nanos` is a time with more than six decimals. The byte at `end` must be a quote. */
export function isoKindOf(
  bytes: Uint8Array,
  start: number,
  end: number,
): "date" | "time" | "nanos" | undefined {
  if (end - start < DATE_BYTES || !isDateAt(bytes, start)) return undefined;
  let at = start + DATE_BYTES;
  if (at === end) return "date";
  if (bytes[at] !== LETTER_T && bytes[at] !== SPACE) return undefined;
  if (pairAt(bytes, at + 1) > 23 || bytes[at + 3] !== COLON || pairAt(bytes, at + 4) > 59)
    return undefined;
  at += 6;
  let decimals = 0;
  if (bytes[at] === COLON) {
    if (pairAt(bytes, at + 1) > 59) return undefined;
    at += 3;
    if (bytes[at] === DOT) {
      while (((bytes[++at] as number) - ZERO) >>> 0 < 10) decimals += 1;
      if (decimals === 0 || decimals > NANO_DIGITS) return undefined;
    }
  }
  if (!isZone(bytes, at, end)) return undefined;
  return decimals > MICRO_DIGITS ? "nanos" : "time";
}
