// What other programs mean by their own type names, where the plain reading of a value would be a wrong number or time.

import { Decimal } from "../../../base/lib/text/decimal.ts";
import type { Fields } from "../compare.ts";
import { isFields } from "../path.ts";
import type { Logical, Primitive } from "./avro-logical.ts";

/** Largest decimal in bytes that is converted to digits: conversion takes quadratic time. */
const DECIMAL_BYTES_MAX = 512;
/** Maximum scale, in both directions. Each unit of it adds a digit to the text. */
const SCALE_MAX = 1000;

const signedInteger = (bytes: Uint8Array): bigint =>
  bytes.length === 0 ? 0n : BigInt.asIntN(8 * bytes.length, BigInt(`0x${bytes.toHex()}`));

/**
 * The number `unscaled` × 10^-`scale`, as Java's `BigDecimal` stores it. Undefined: it is too long.
 * @param unscaled A big-endian two's complement integer.
 */
export function decimalOf(unscaled: Uint8Array, scale: number): Decimal | undefined {
  if (unscaled.length > DECIMAL_BYTES_MAX || Math.abs(scale) > SCALE_MAX) return undefined;
  const digits = signedInteger(unscaled);
  return scale < 0
    ? new Decimal(digits * 10n ** BigInt(-scale), 0, true)
    : new Decimal(digits, scale, true);
}

/** Whether a scale is Debezium's for a negative one of PostgreSQL: `numeric(5, -2)` has 2,046 zeros after its point. */
export const isPaddedScale = (scale: number): boolean => scale > SCALE_MAX && scale < 2048;
const PADDED_BYTES_MAX = 1024;

/** Returns the conversion of integers that have such a scale. It gives undefined for any other number. */
export function paddedDecimalOf(scale: number): (unscaled: Uint8Array) => Decimal | undefined {
  let one: bigint | undefined;
  return (unscaled) => {
    if (unscaled.length > PADDED_BYTES_MAX) return undefined;
    one ??= 10n ** BigInt(scale);
    const digits = signedInteger(unscaled);
    return digits % one === 0n ? new Decimal(digits / one, 0, true) : undefined;
  };
}

const DAYS = "is in days since 1970";
const since1970 = (unit: string): string => `is in ${unit} since 1970`;

/** Types that stay as they were written, with what a reader should know. Programs compute with the numbers of dates and times. */
const CAVEATS = new Map([
  ["org.apache.kafka.connect.data.Date", DAYS],
  ["io.debezium.time.Date", DAYS],
  ["io.debezium.time.Timestamp", since1970("milliseconds")],
  ["io.debezium.time.MicroTimestamp", since1970("microseconds")],
  ["io.debezium.time.NanoTimestamp", since1970("nanoseconds")],
  ["io.debezium.time.Time", "is in milliseconds since midnight"],
  ["io.debezium.time.MicroTime", "is in microseconds since midnight"],
  ["io.debezium.time.NanoTime", "is in nanoseconds since midnight"],
  [
    "io.debezium.time.MicroDuration",
    "is in microseconds, and Debezium counts a month as 30.4375 days where PostgreSQL counts 30",
  ],
  [
    "io.debezium.time.ZonedTime",
    "is a string in UTC, which can sort otherwise than in the database",
  ],
]);

/** What Kafka Connect's converters say about a primitive Avro type, in its attributes `connect.name` and `connect.parameters`. */
export function connectLogical(source: Fields, kind: Primitive): Logical | undefined {
  const { "connect.name": name, "connect.parameters": parameters } = source;
  if (typeof name !== "string") return undefined;
  if (name === "org.apache.kafka.connect.data.Decimal") {
    // Unlike Avro's scale, this one may be negative or above the precision.
    const { scale } = isFields(parameters) ? parameters : { scale: undefined };
    const isValid = kind === "bytes" && typeof scale === "string" && /^-?\d{1,9}$/.test(scale);
    return isValid ? { kind: "decimal", scale: Number(scale) } : undefined;
  }
  const caveat = CAVEATS.get(name);
  return caveat === undefined ? undefined : { kind: "caveat", caveat };
}

/** Whether a type is Debezium's record for a decimal whose column has no scale. */
export function isVariableDecimal(type: {
  readonly kind: string;
  readonly name?: string;
  readonly fields?: readonly { readonly name: string; readonly type: { readonly kind: string } }[];
}): boolean {
  if (type.name !== "io.debezium.data.VariableScaleDecimal") return false;
  const fields = type.fields?.map((field) => `${field.name} ${field.type.kind}`);
  return fields?.join() === "scale int,value bytes";
}
