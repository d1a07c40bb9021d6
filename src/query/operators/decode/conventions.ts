// What other programs mean by their own type names, where the plain reading of a value would be a wrong number or time.

import { Decimal } from "../../../base/lib/decimal.ts";

/** Largest decimal in bytes that is converted to digits: conversion takes quadratic time. */
const DECIMAL_BYTES_MAX = 512;
/** Maximum scale, in both directions. Each unit of it adds a digit to the text. */
const SCALE_MAX = 1000;

/**
 * The number `unscaled` × 10^-`scale`, as Java's `BigDecimal` stores it. Undefined: it is too long.
 * @param unscaled A big-endian two's complement integer.
 */
export function decimalOf(unscaled: Uint8Array, scale: number): Decimal | undefined {
  if (unscaled.length > DECIMAL_BYTES_MAX || Math.abs(scale) > SCALE_MAX) return undefined;
  const digits =
    unscaled.length === 0
      ? 0n
      : BigInt.asIntN(8 * unscaled.length, BigInt(`0x${unscaled.toHex()}`));
  return scale < 0
    ? new Decimal(digits * 10n ** BigInt(-scale), 0, true)
    : new Decimal(digits, scale, true);
}
