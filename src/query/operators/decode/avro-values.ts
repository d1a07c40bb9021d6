// Converts Avro values without a JSON equivalent: bytes to base64, decimals to exact texts, dates and times to ISO 8601.

import { isoDay } from "../../../base/lib/text/calendar.ts";
import type { Value } from "../compare.ts";
import { isoMoment } from "../time.ts";
import type { Logical } from "./avro-logical.ts";
import { type Integer, Tap } from "./avro-tap.ts";
import { decimalOf, isPaddedScale, paddedDecimalOf } from "./conventions.ts";
import { DecodeError } from "./decoder.ts";

/** Reads an Avro `bytes` or `fixed` value. */
type ReadBytes = (tap: Tap) => Uint8Array;

const isDecimal = (logical: Logical | undefined): boolean =>
  logical?.kind === "decimal" || logical?.kind === "big-decimal";

/** Decodes a `big-decimal`, whose bytes contain the unscaled value as Avro `bytes`, and then the scale as an Avro `int`. */
function bigDecimal(bytes: Uint8Array): Value {
  const tap = new Tap(bytes);
  const digits = tap.bytesField();
  const scale = tap.int();
  if (!tap.isAtEnd) throw new DecodeError("A big-decimal has extra bytes at its end");
  return decimalOf(digits, scale) ?? bytes.toBase64();
}

/** Reads Debezium's `VariableScaleDecimal`. One that is too long stays a record. */
export function variableDecimal(tap: Tap): Value {
  const scale = tap.int();
  const digits = tap.bytesField();
  return decimalOf(digits, scale) ?? { scale, value: digits.toBase64() };
}

/** Creates the reader of an Avro `bytes` or `fixed` value, according to the logical types of the writer and the reader. */
export function bytesReader(
  read: ReadBytes,
  written: Logical | undefined,
  wanted: Logical | undefined,
): (tap: Tap) => Value {
  // Only the writer's scale gives the number that was written.
  const logical = isDecimal(written) && isDecimal(wanted) ? written : wanted;
  switch (logical?.kind) {
    case "big-decimal":
      return (tap) => bigDecimal(read(tap));
    case "decimal": {
      const { scale } = logical;
      const convert = isPaddedScale(scale) ? paddedDecimalOf(scale) : decimalOf;
      return (tap) => {
        const bytes = read(tap);
        return convert(bytes, scale) ?? bytes.toBase64();
      };
    }
    case "uuid":
      return (tap) => {
        const text = read(tap).toHex();
        return [0, 8, 12, 16, 20].map((at, i, all) => text.slice(at, all[i + 1])).join("-");
      };
    case "duration":
      return (tap) => {
        const bytes = read(tap);
        const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
        const [months, days, millis] = [0, 4, 8].map((at) => view.getUint32(at, true));
        return { months: months ?? 0, days: days ?? 0, millis: millis ?? 0 };
      };
    default:
      return (tap) => read(tap).toBase64();
  }
}

/** Nanoseconds in one unit of each logical type for dates and times. */
const UNIT_NANOS: Readonly<Partial<Record<Logical["kind"], bigint>>> = {
  date: 86_400_000_000_000n,
  "time-millis": 1_000_000n,
  "time-micros": 1000n,
  "timestamp-millis": 1_000_000n,
  "timestamp-micros": 1000n,
  "timestamp-nanos": 1n,
  "local-timestamp-millis": 1_000_000n,
  "local-timestamp-micros": 1000n,
  "local-timestamp-nanos": 1n,
};

type ReadInteger = (tap: Tap) => Integer;

/** Converts a time from the writer's unit to the reader's, and rounds it down. */
function inUnit(
  read: ReadInteger,
  written: Logical | undefined,
  wanted: Logical | undefined,
): ReadInteger {
  const from = written && UNIT_NANOS[written.kind];
  const to = wanted && UNIT_NANOS[wanted.kind];
  if (from === undefined || to === undefined || from === to) return read;
  return (tap) => {
    const nanos = BigInt(read(tap)) * from;
    const units = nanos / to - (nanos % to < 0n ? 1n : 0n);
    return Number.isSafeInteger(Number(units)) ? Number(units) : units;
  };
}

/** Creates the reader of an Avro integer, according to the logical types of the writer and the reader. */
export function integerReader(
  readWritten: ReadInteger,
  written: Logical | undefined,
  wanted: Logical | undefined,
): (tap: Tap) => Value {
  const read = inUnit(readWritten, written, wanted);
  switch (wanted?.kind) {
    case "date":
      return (tap) => isoDay(Number(read(tap)));
    case "timestamp-micros":
      return (tap) => `${isoMoment(BigInt(read(tap)), 1_000_000n, 6)}Z`;
    case "timestamp-nanos":
      return (tap) => `${isoMoment(BigInt(read(tap)), 1_000_000_000n, 9)}Z`;
    case "local-timestamp-micros":
      return (tap) => isoMoment(BigInt(read(tap)), 1_000_000n, 6);
    case "local-timestamp-nanos":
      return (tap) => isoMoment(BigInt(read(tap)), 1_000_000_000n, 9);
    default:
      return read;
  }
}
