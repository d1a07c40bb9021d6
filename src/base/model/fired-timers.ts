// The short form of a timer that has fired, which only recognises a repeat. It stays in the table of schedules.
//
//   key: 255, which begins no name | 11 bytes of the SHA-256 of the name      value: the first 16 bytes of its row

import { getU64, viewOf } from "../lib/codecs/bytes.ts";
import { sha256Into } from "../lib/codecs/checksum.ts";
import { encodeRow, firedRow } from "./schedule.ts";

const MARK = 255;
const DIGEST_BYTES = 11;
const SHORT_BYTES = 16;
/** The lengths of the key and the value of a short form. */
export const SHORT_LENGTHS = [1 + DIGEST_BYTES, SHORT_BYTES] as const;
const digest = new Uint32Array(8);

/** The key of a timer's short form. */
export function shortKeyOf(name: Uint8Array): Uint8Array {
  sha256Into(name, digest);
  return Uint8Array.of(MARK, ...new Uint8Array(digest.buffer, 0, DIGEST_BYTES));
}

/** Whether a key is that of a short form. Those follow all names. */
export const isShortKey = (key: Uint8Array): boolean => key[0] === MARK;

/** The short form of a fired timer's row. */
export const shortened = (row: Uint8Array): Uint8Array => row.slice(0, SHORT_BYTES);

/** The inverse of `shortened`. */
export const lengthened = (short: Uint8Array): Uint8Array =>
  encodeRow(firedRow(getU64(viewOf(short), 8) - 1, getU64(viewOf(short), 0)));

const FIRED_BYTES = encodeRow(firedRow(0, 0)).length;

/** Whether a row is that of a fired timer in its long form: it has no end and no field, not even an empty value. */
export const isFired = (row: Uint8Array): boolean =>
  row.length === FIRED_BYTES && row[FIRED_BYTES - 4] === 0;
