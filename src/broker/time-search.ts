// Searches the records of a topic by time: in memory for rocket (in-memory) topics, and in the log for all other topics.

import { partitionKey, TimeSearch } from "../log/mod.ts";
import type { Replica } from "../replica/mod.ts";
import type { RocketTopics } from "./rocket/rocket-topics.ts";
import type { BrokerTuning } from "./tuning.ts";

/** A search for the first records at or after a time. The caller calls `step` until `isDone`. */
interface RecordSearch {
  readonly isDone: boolean;
  /** The offset found in each partition; the partition's end offset if all its records are older than the time searched for. */
  readonly offsets: readonly number[];
  /** Continues the search by time with the next part of the log. Returns a promise if it has to read from the disk. */
  readonly step: () => undefined | Promise<void>;
}

/** Searches partitions of a topic for the first record that was appended at or after a time. */
export function findTime(
  parts: {
    readonly replica: Replica;
    readonly rocket: RocketTopics;
    readonly tuning: BrokerTuning;
  },
  topicId: number,
  partitions: readonly number[],
  timeMs: number,
): RecordSearch {
  const { log, state } = parts.replica;
  const topic = state.byId(topicId);
  if (topic?.mode === "rocket") {
    const offsets = partitions.map((at) => parts.rocket.offsetSince(topic, at, timeMs));
    return { isDone: true, offsets, step: () => undefined };
  }
  const ranges = partitions.map((partition) => ({
    key: partitionKey(topicId, partition),
    startOffset: topic?.startOffset[partition] ?? 0,
    endOffset: topic?.nextOffset[partition] ?? 0,
  }));
  const search = new TimeSearch(log.reader, log.segments, ranges, timeMs);
  return {
    get isDone() {
      return search.isDone;
    },
    get offsets() {
      return search.offsets;
    },
    step: () => search.step(parts.tuning.retentionStepBytes),
  };
}
