// Searches the records of a topic by time: in memory for rocket (in-memory) topics, and in the log and the packs for all others.

import { coldWait } from "../../base/model/cold-reads.ts";
import { partitionKey, TimeSearch } from "../log/mod.ts";
import type { Replica } from "../replica/mod.ts";
import type { RecordReads } from "./record-reads.ts";
import type { RocketTopics } from "./rocket/rocket-topics.ts";
import type { BrokerTuning } from "./tuning.ts";

/** A search for the first records at or after a time. The caller calls `step` until `isDone`. */
interface RecordSearch {
  readonly isDone: boolean;
  /** The offset found in each partition; its written end if all its records are older. It may be aborted, or beyond the stable end. */
  readonly offsets: readonly number[];
  /** Continues the search by time with the next part of the log. Returns a promise if it has to read from the disk, a `ColdWait` if from the bucket. */
  readonly step: () => undefined | Promise<void>;
}

interface Dependencies {
  readonly replica: Replica;
  readonly rocket: RocketTopics;
  readonly records: RecordReads;
  readonly tuning: BrokerTuning;
}

/** Searches partitions of a topic for the first record that was appended at or after a time. */
export function findTime(
  deps: Dependencies,
  topicId: number,
  partitions: readonly number[],
  timeMs: number,
): RecordSearch {
  const topic = deps.replica.state.byId(topicId);
  if (topic?.mode !== "rocket") return new StoredSearch(deps, topicId, partitions, timeMs);
  const offsets = partitions.map((at) => deps.rocket.offsetSince(topic, at, timeMs));
  return { isDone: true, offsets, step: () => undefined };
}

/** Searches the log, and then the packs of the partitions whose packed records reach up to the time. */
class StoredSearch implements RecordSearch {
  isDone = false;
  offsets: readonly number[] = [];
  readonly #deps: Dependencies;
  readonly #topicId: number;
  readonly #partitions: readonly number[];
  readonly #timeMs: number;
  /** Where the search of the log began in each partition. */
  #starts: readonly number[] = [];
  #local: TimeSearch;

  constructor(deps: Dependencies, topicId: number, partitions: readonly number[], timeMs: number) {
    this.#deps = deps;
    this.#topicId = topicId;
    this.#partitions = partitions;
    this.#timeMs = timeMs;
    this.#local = this.#searchLog();
  }

  step(): undefined | Promise<void> {
    if (!this.#local.isDone) return this.#local.step(this.#deps.tuning.retentionStepBytes);
    // Records have moved to packs meanwhile, so the search of the log may have ended early.
    const hasMoved = (partition: number, i: number): boolean =>
      this.#hasMoved(partition, this.#starts[i] ?? 0);
    if (this.offsets.length > 0 || !this.#partitions.some(hasMoved)) return this.#searchPacks();
    this.#local = this.#searchLog();
    return undefined;
  }

  /** Goes on with the next partitions. A node refuses too many waits for the bucket, and each has a time limit. */
  #searchPacks(): undefined | Promise<void> {
    const { length } = this.#partitions;
    const next: (number | Promise<number>)[] = [];
    let waits = 0;
    for (let i = this.offsets.length; i < length; i++) {
      const offset = this.#withPacks(this.#partitions[i] ?? 0, this.#local.offsets[i] ?? 0);
      next.push(offset);
      if (offset instanceof Promise && ++waits >= this.#deps.tuning.packedSearchesMax) break;
    }
    const end = (found: readonly number[]): undefined => {
      this.offsets = [...this.offsets, ...found];
      this.isDone = this.offsets.length === length;
    };
    return waits > 0 ? coldWait(Promise.all(next)).then(end) : end(next as number[]);
  }

  /** @param offset What the search of the log has found. */
  #withPacks(partition: number, offset: number): number | Promise<number> {
    const { records, replica } = this.#deps;
    const topicId = this.#topicId;
    const topic = replica.state.byId(topicId);
    const start = topic?.startOffset[partition] ?? 0;
    const isPacked = (topic?.packedMs[partition] ?? 0) >= this.#timeMs;
    if (!isPacked || !records.isCold(topicId, partition, start)) return offset;
    return records.cold
      .offsetSince(topicId, partition, start, this.#timeMs)
      .then((packed) => Math.min(packed ?? offset, offset));
  }

  #hasMoved(partition: number, start: number): boolean {
    return (this.#deps.replica.state.byId(this.#topicId)?.packedEnd[partition] ?? 0) > start;
  }

  #searchLog(): TimeSearch {
    const { log, state } = this.#deps.replica;
    const topicId = this.#topicId;
    const ranges = this.#partitions.map((partition) => ({
      key: partitionKey(topicId, partition),
      startOffset: this.#deps.records.localStart(topicId, partition),
      // Records that an open transaction holds back may be older than the time, too.
      endOffset: state.byId(topicId)?.writtenOffset[partition] ?? 0,
    }));
    this.#starts = ranges.map(({ startOffset }) => startOffset);
    return new TimeSearch(log.reader, log.segments, ranges, this.#timeMs);
  }
}
