// Makes the bytes that the log stores of a checked batch: the batch itself, if no client could tell, or else its records (docs/design/decisions.md).

import { convertRecords } from "../../../base/model/batches/convert.ts";
import { AT, type Memory, memoryOf } from "../../../base/model/batches/layout.ts";
import { putMetadata, WHOLE_BYTES_MAX } from "../../../base/model/batches/whole.ts";
import { RECORD_BYTES_MIN } from "../../../base/model/record.ts";
import { WHOLE_RATIO_MAX } from "../tuning.ts";
import { putInt64 } from "../wire/writer.ts";
import { BatchCheck, type BatchHeader, type RecordRules } from "./batch-check.ts";
import { crc32c } from "./crc32c.ts";
import { isPortable } from "./portable.ts";

/** Size of the output buffer that is kept. It holds the default batches of all clients; larger ones get their own. */
const KEPT_BYTES = 1_572_864;

/** What a topic demands of a batch. */
export interface BatchRules extends RecordRules {
  /** A batch whose records have fewer bytes after decompression is converted. */
  readonly wholeBytesMin: number;
}

/** Prepares one batch at a time. */
export class StoredForm {
  /** Describes the last batch. */
  readonly check = new BatchCheck();
  #kept: Memory | undefined;

  /**
   * Checks a batch, whose header it may overwrite. The result is valid until the next call. Throws `BatchRefused`.
   * @param unpacked Its decompressed records; undefined if it is not compressed.
   */
  of(header: BatchHeader, unpacked: Uint8Array | undefined, rules: BatchRules): Uint8Array {
    const { check } = this;
    const { packed, count, baseTimeMs } = header;
    const start = unpacked === undefined ? AT.records : 0;
    check.run(header, unpacked ?? packed.bytes, start, rules);
    const unpackedBytes = (unpacked ?? packed.bytes).length - start;
    const { keepsEventTime, codec, wholeBytesMin } = rules;
    const hasSize = unpackedBytes >= wholeBytesMin && unpackedBytes <= WHOLE_BYTES_MAX;
    if (hasSize && this.#staysWhole(header, unpacked)) {
      const { valueBytes, plainBytes, eventMsMax } = check;
      showAsFetched(header, eventMsMax);
      putMetadata(packed.view, { codec, valueBytes, unpackedBytes, plainBytes });
      return packed.bytes;
    }
    this.#kept ??= memoryOf(new Uint8Array(KEPT_BYTES));
    const output =
      check.plainBytes <= KEPT_BYTES ? this.#kept : memoryOf(Buffer.allocUnsafe(check.plainBytes));
    const input = unpacked === undefined ? packed : memoryOf(unpacked);
    const conversion = { input, start, count, baseTimeMs, keepsEventTime, codec };
    return output.bytes.subarray(0, convertRecords(conversion, output));
  }

  #staysWhole({ codec, count, packed }: BatchHeader, unpacked: Uint8Array | undefined): boolean {
    const { isExact, isTimed, eventMsMin, plainBytes } = this.check;
    // Clients differ in how they read times before 1970.
    if (!isExact || !isTimed || eventMsMin < 0) return false;
    if (unpacked === undefined) return true;
    const { length } = packed.bytes;
    // A repair takes the lost bytes of a file for a bound on its lost offsets.
    const bytesMin = Math.max(count * RECORD_BYTES_MIN, plainBytes / WHOLE_RATIO_MAX);
    return (
      length >= bytesMin &&
      length < unpacked.length &&
      isPortable(codec, packed.bytes.subarray(AT.records), unpacked)
    );
  }
}

/** Gives a batch the header that a fetch builds: no producer, no flags, and its true latest time. */
function showAsFetched({ packed, codec }: BatchHeader, maxTimeMs: number): void {
  const { bytes, view } = packed;
  view.setInt16(AT.attributes, codec);
  putInt64(bytes, AT.maxTime, maxTimeMs);
  bytes.fill(255, AT.producerId, AT.count);
  view.setInt32(AT.checksum, crc32c(packed, AT.attributes, bytes.length));
}
