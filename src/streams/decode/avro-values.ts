// Converts Avro values without a JSON equivalent: bytes to base64, decimals to exact texts, dates and times to ISO 8601.

import { Decimal } from "../../lib/decimal.ts";
import type { Value } from "../compare.ts";
import { isoDay, isoMoment } from "../time.ts";
import type { Logical } from "./avro-schema.ts";
import type { Integer, Tap } from "./avro-tap.ts";

/** Reads an Avro `bytes` or `fixed` value. */
type ReadBytes = (tap: Tap) => Uint8Array;

const hex = (bytes: Uint8Array): string => bytes.toHex();

/** Decodes a big-endian two's complement integer. */
export function signedInteger(bytes: Uint8Array): bigint {
  if (bytes.length === 0) return 0n;
  return BigInt.asIntN(8 * bytes.length, BigInt(`0x${hex(bytes)}`));
}

/** Largest Avro decimal in bytes that is converted to digits. Larger decimals become base64: conversion takes quadratic time. */
const DECIMAL_BYTES_MAX = 512;

/** Creates the reader of an Avro `bytes` or `fixed` value, according to its logical type. */
export function bytesReader(read: ReadBytes, logical: Logical | undefined): (tap: Tap) => Value {
  switch (logical?.kind) {
    case "decimal": {
      const { scale } = logical;
      return (tap) => {
        const bytes = read(tap);
        return bytes.length > DECIMAL_BYTES_MAX
          ? bytes.toBase64()
          : new Decimal(signedInteger(bytes), scale, true);
      };
    }
    case "uuid":
      return (tap) => {
        const text = hex(read(tap));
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

/** Creates the reader of an Avro integer, according to its logical type. */
export function integerReader(
  read: (tap: Tap) => Integer,
  logical: Logical | undefined,
): (tap: Tap) => Value {
  switch (logical?.kind) {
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
