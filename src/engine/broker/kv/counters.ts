// Counters are ordinary keys whose value is a whole number in decimal text. The leader computes each sum and logs it as a put.

import { decodeLatin1, decodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { cutText } from "../../../base/model/invalid-parameter.ts";

/** The size of a counter's text: a sign, 16 digits and some white space. A longer value is not read as a number. */
const COUNTER_BYTES_MAX = 32;
const WHOLE_NUMBER = /^[ \t\r\n]*[+-]?\d+[ \t\r\n]*$/;

/** The whole number in a value, which may have white space around it; undefined for any other value. */
export function counterIn(value: Uint8Array): number | undefined {
  // Most values show in their first byte that they are no number.
  if (value.length > COUNTER_BYTES_MAX || (value[0] ?? 0) > 57) return undefined;
  const text = decodeLatin1(value);
  return WHOLE_NUMBER.test(text) ? Number(text) : undefined;
}

/** The exact sum, or why there is none. @param counter Undefined: the key's value is no whole number. */
export function sumOf(
  key: Uint8Array,
  counter: number | undefined,
  by: number,
): Result<number, Refusal> {
  if (counter !== undefined && Number.isSafeInteger(counter) && Number.isSafeInteger(counter + by))
    return succeed(counter + by + 0);
  const start = `Cannot add ${by} to key ${cutText(decodeText(key))}`;
  return fail(
    counter === undefined
      ? refuse("not_a_counter", `${start}: its value is not a whole number`)
      : refuse("limit_exceeded", `${start}: a counter stays within ±${Number.MAX_SAFE_INTEGER}`),
  );
}
