// Writes the `chunk` command in place, on the hot path. `CommandCursor` reads it.

import { putU64 } from "../lib/codecs/bytes.ts";
import {
  BATCH_FIELD_BYTES,
  BATCH_GUARD,
  CHUNK_BODY_BYTES,
  CHUNK_COMMAND_BYTES,
  COMMAND,
  COMMAND_HEADER_BYTES,
} from "./command-codec.ts";

/**
 * Encodes a `chunk` command, which describes a record batch, at `at` of a buffer that has room for it. Returns its size.
 * @param batchBytes For a whole batch, the size of its opened records, with or without `BATCH_GUARD`.
 */
export function putChunk(
  view: DataView,
  at: number,
  topicId: number,
  partition: number,
  baseOffset: number,
  count: number,
  dataBytes: number,
  checksum: number,
  batchBytes = 0,
): number {
  const bodyBytes = CHUNK_BODY_BYTES + (batchBytes === 0 ? 0 : BATCH_FIELD_BYTES);
  view.setUint32(at, COMMAND.chunk | (bodyBytes << 8), true);
  view.setUint32(at + 4, topicId, true);
  view.setUint32(at + 8, partition, true);
  putU64(view, at + 12, baseOffset);
  view.setUint32(at + 20, count, true);
  view.setUint32(at + 24, dataBytes, true);
  view.setUint32(at + 28, batchBytes < BATCH_GUARD ? checksum : ~checksum, true);
  if (batchBytes > 0) view.setUint32(at + CHUNK_COMMAND_BYTES, batchBytes, true);
  return COMMAND_HEADER_BYTES + bodyBytes;
}
