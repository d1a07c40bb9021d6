// The refusals of batches.

import type { UnpackErrors } from "../../../base/lib/codecs/unpacked.ts";
import { CODE } from "../codes.ts";

/** Thrown for a batch that is not stored. The connection stays open. */
export class BatchRefused extends Error {
  /** Kafka's error number. */
  readonly code: number;
  /** The places in the batch of the records that are at fault, if it is known. */
  readonly culprits: readonly number[];

  constructor(code: number, message: string, culprits: readonly number[] = []) {
    super(message);
    this.code = code;
    this.culprits = culprits;
  }
}

/** The refusal of compressed data that is not valid. */
export const damaged = (codec: string, why: string): BatchRefused =>
  new BatchRefused(CODE.corruptMessage, `Batch is not valid ${codec}: ${why}`);

/** The refusal of compressed data that is too large. */
export const tooLarge = (bytesMax: number): BatchRefused =>
  new BatchRefused(
    CODE.messageTooLarge,
    `Batch is too large after decompression: RF_BODY_BYTES_MAX is ${bytesMax}`,
  );

/** The refusals of a codec's decoder. */
export const errorsOf = (codec: string): UnpackErrors => ({
  damaged: (why) => damaged(codec, why),
  tooLarge,
});
