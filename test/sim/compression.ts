// The compression of sealed files as a feature of the simulators.

import type { LogLimits } from "../../src/engine/log/mod.ts";
import type { Prng } from "../support/prng.ts";
import type { Weights } from "./features.ts";

/** Most seeds compress their files, because the product does so by default. */
export const COMPRESSION = { zstd: 0.8 } as const;

/** The limits of a seed's compression, with blocks and times in proportion to the small logs. */
export function drawCompression(seed: Prng, { zstd }: Weights<"zstd">): Partial<LogLimits> {
  if (zstd === 0) return {};
  const prng = seed.fork("compression");
  const pick = (choices: readonly number[]): number =>
    choices[prng.below(choices.length)] as number;
  return {
    compresses: true,
    compressAgeMs: pick([0, 0, 300]),
    compressCheckMs: pick([0, 100]),
    compressBytesPerSecond: pick([1 << 18, 1 << 30]),
    compressBlockBytes: pick([700, 4096, 65_536]),
    compressPieceBytes: pick([8000, 1 << 20]),
    // The two tables take half of the smallest segments.
    compressShareMax: pick([0.8, 9, 9, 9, 9]),
  };
}
