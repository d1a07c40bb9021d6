// A producer's batch as Kafka's listener hands it to the broker.

import type { EncodedBatch } from "../../../src/base/model/produce.ts";
import { readHeader } from "../../../src/server/kafka/batches/batch-check.ts";
import { StoredForm } from "../../../src/server/kafka/batches/stored-form.ts";
import { encodeBatch, type KafkaRecord } from "../kafka-batch.ts";
import { portablePack } from "../kafka-codecs.ts";

/** The records of an encoded batch, and what describes them. */
export type BatchBody = Pick<EncodedBatch, "body" | "count"> &
  Partial<Pick<EncodedBatch, "eventMsMin" | "eventMsMax" | "isTimed">>;

const form = new StoredForm();

/**
 * Compresses records by `packedCodec`. The body is that batch if the listener would keep it whole with no least size, and otherwise its records.
 * @param codec The codec that is stored with each record; 0 for none.
 */
export function storedBatch(
  records: readonly KafkaRecord[],
  packedCodec: number,
  codec: number,
): BatchBody {
  let unpacked: Uint8Array | undefined;
  const pack = (bytes: Buffer): Uint8Array => {
    if (packedCodec !== 0) unpacked = bytes;
    return portablePack(packedCodec, bytes);
  };
  const header = readHeader(encodeBatch(records, { attributes: packedCodec, pack }));
  const rules = { recordBytesMax: Infinity, keepsEventTime: true, needsKeys: false, codec };
  const body = new Uint8Array(form.of(header, unpacked, { ...rules, wholeBytesMin: 0 }));
  const { eventMsMin, eventMsMax, isTimed } = form.check;
  return { body, count: records.length, eventMsMin, eventMsMax, isTimed };
}
