// The refusals of compressed batches that cannot be unpacked.

import type { UnpackErrors } from "../../lib/unpacked.ts";
import { CODE } from "../codes.ts";
import { BatchRefused } from "./layout.ts";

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
