// Encoded records of simulated producers, which may name the codec of their batch. The ledger and every read compare it.

import {
  CODEC,
  putRecord,
  RECORD_HAS_CODEC,
  recordSize,
  traitsOf,
} from "../../../src/base/model/record.ts";
import type { ClusterWorld } from "./world.ts";

/** Draws the codec of a batch; 0 unless the plan has codecs. */
export const drawCodec = ({ plan, codecPrng }: ClusterWorld): number =>
  plan.features.codecs ? codecPrng.below(CODEC.zstd + 1) : 0;

/** Encodes a record as Kafka's listener does. */
export function recordOf(
  key: Uint8Array | undefined,
  headers: Uint8Array | undefined,
  value: Uint8Array | null,
  codec: number,
): Uint8Array {
  const source = value ?? new Uint8Array();
  const at = codec === 0 ? 0 : 1;
  const bytes = new Uint8Array(
    at + recordSize(key?.length ?? -1, headers?.length ?? -1, source.length),
  );
  putRecord(bytes, at, key, headers, source, 0, source.length, traitsOf(value === null, false, -1));
  if (codec !== 0) bytes.set([(bytes[1] as number) | RECORD_HAS_CODEC, codec]);
  return bytes;
}
