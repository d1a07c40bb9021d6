// Decides in which codec the records of a topic are served: by its `compression.type`, or else by `RF_KAFKA_COMPRESSION`.

import { CODEC } from "../../base/model/record.ts";
import type { Compression } from "../../engine/topics/mod.ts";
import type { Call } from "./api.ts";

/** The first version of Fetch whose clients read zstd. */
const ZSTD_FROM = 10;

const compressionOf = ({ broker, serving }: Call, topicId: number): Compression =>
  broker.topicSettings(topicId).compression ?? serving.config.kafka?.compression ?? "uncompressed";

/** The codec that is stored with the records of a producer's batch in this codec; 0 for none. */
export const storedCodec = (call: Call, topicId: number, codec: number): number =>
  codec !== CODEC.uncompressed && compressionOf(call, topicId) === "producer"
    ? codec
    : CODEC.uncompressed;

/**
 * From how many bytes of records a batch in this codec stays whole. Infinity if a Fetch would get another
 * codec. A compacted topic takes no compressed one: compaction would open it, and so need disk space where it should free some.
 */
export function wholeBytesMinOf(call: Call, topicId: number, codec: number): number {
  const { broker } = call;
  const compression = compressionOf(call, topicId);
  const mayStayWhole =
    (codec === CODEC.uncompressed || !broker.topicSettings(topicId).isCompacted) &&
    (compression === "producer" || CODEC[compression] === codec);
  return mayStayWhole ? broker.tuning.wholeBytesMin : Infinity;
}

/** The codec in which a Fetch gets a record of a topic, for each codec that can be stored with it. */
export function servedCodecs(call: Call, topicId: number): readonly number[] {
  const compression = compressionOf(call, topicId);
  return Object.values(CODEC).map((stored) => {
    const codec = compression === "producer" ? stored : CODEC[compression];
    return codec === CODEC.zstd && call.version < ZSTD_FROM ? CODEC.uncompressed : codec;
  });
}
