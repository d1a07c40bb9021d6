// Binds `crc32c.c`.

import { dlopen } from "bun:ffi";
import { readFileSync } from "node:fs";
import { assert } from "../../base/lib/assert.ts";
import { crc32cPath } from "./embedded.ts";
import { firstLoaded, type Loaded, waysToLoad } from "./load-library.ts";

/** The CRC-32C of `bytes[start, end)`, as a signed number. */
export type Crc32c = (bytes: Uint8Array, start: number, end: number) => number;

const SYMBOLS = { ayder_crc32c: { args: ["buffer", "u32", "u32"], returns: "i32" } } as const;

function open(path: string): Crc32c {
  if (!/\b(?:sse4_2|crc32)\b/.test(readFileSync("/proc/cpuinfo", "latin1")))
    throw new Error("The processor has no instruction for it");
  const { ayder_crc32c: native } = dlopen(path, SYMBOLS).symbols;
  return (bytes, start, end) => {
    assert(start >= 0 && start <= end && end <= bytes.length, "A checksum must stay in its buffer");
    return native(bytes, start, end);
  };
}

/** Loads the native checksum. @param directory See `waysToLoad`. */
export const loadCrc32c = (directory: string): Loaded<Crc32c> =>
  firstLoaded(waysToLoad({ name: "crc32c", embedded: crc32cPath, directory, open }));
