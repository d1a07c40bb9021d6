// Makes the commands that raise the start offset of a partition, which is its *floor*.
//
// Not every offset is a record: aborted transactions, compaction and repairs leave *holes*. A reader below the floor has lost
// something only if retention deleted a record that it had not read, and after the deletion nobody can tell records from holes. So
// `recordsEndOf` first finds where the records end, and `floorCommands` stores that in the partition's deletion marks:
//
//   offset   0  1  2  3  4  5      R is a record, and - a hole
//            R  R  R  -  -  R      retention raises the floor from 0 to 5; the records below it end at 3
//
// The marks become `{ knownFrom: 0, expiredTo: 3 }`. A reader at offset 2 has lost a record, and one at 3 has lost nothing.

import { DiskFailure } from "../../base/lib/fatal.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { ColdFailure } from "../../base/model/cold-reads.ts";
import type { ControlCommand } from "../../base/model/command-codec.ts";
import { deletionMarksSet } from "../../base/model/deletion-marks.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { FEATURE } from "../../base/model/features.ts";
import { FileError } from "../log/mod.ts";
import type { Term } from "../replica/mod.ts";
import { recordCountOf, type Topic, type TopicsState } from "../topics/mod.ts";
import { rangeOf } from "./queues/record-range.ts";
import type { RecordReads } from "./record-reads.ts";

/** A new start offset of a partition. */
interface Floor {
  readonly partition: number;
  readonly startOffset: number;
  /** The stored bytes of all records that the partition ever had below `startOffset`. */
  readonly bytesBelow: number;
}

/**
 * The commands that raise a start offset. They must share an entry.
 * @param recordsEnd The offset after the last record that retention deletes with it. 0 for an operator's deletion.
 */
export function floorCommands(
  state: TopicsState,
  topic: Topic,
  floor: Floor,
  recordsEnd: number,
): readonly ControlCommand[] {
  const { partition } = floor;
  const raised = { kind: "floorRaised", topicId: topic.id, ...floor } as const;
  const start = topic.startOffset[partition] ?? 0;
  const marks = state.deletionMarksOf(topic.id, partition);
  const hasExpired = recordsEnd > start;
  if (state.featureLevel < FEATURE.deletionMarks) return [raised];
  // Marks begin with the first deletion of any kind. After that, they change only when a record expires.
  if (marks !== undefined && !hasExpired) return [raised];
  const next = { knownFrom: marks?.knownFrom ?? start, expiredTo: hasExpired ? recordsEnd : 0 };
  return [raised, deletionMarksSet(topic.id, partition, next)];
}

/**
 * The offset after a partition's last record below `end`; its start offset if there is none.
 *
 * It bisects, asking whether a range has a record. Usually the state can answer, since it lists the holes of aborted transactions
 * and of repairs. That lets whole packs expire without a request to the bucket. Records must be read in two cases: the topic may
 * have been compacted, or the last record lies at a place within the packs that the state does not know.
 *
 * If a read meets damaged or missing data, that counts as a record, and `isGuess` is set. It fails only for trouble that may pass:
 * a bucket that does not answer, or a lack of file descriptors.
 */
export async function recordsEndOf(
  term: Term,
  state: TopicsState,
  records: Pick<RecordReads, "read">,
  topic: Topic,
  partition: number,
  end: number,
): Promise<Result<{ readonly offset: number; readonly isGuess: boolean }, Refusal>> {
  const bound = state.recordsBoundOf(topic, partition, end);
  const stateKnowsHoles = !topic.settings.mayHaveHoles && bound !== undefined;
  const hasRecord = async (first: number, to: number): Promise<boolean> => {
    if (stateKnowsHoles) return recordCountOf(topic, partition, first, to) > 0;
    for (let offset = first; offset < to; ) {
      const batch = records.read({
        topicId: topic.id,
        partition,
        offset,
        maxRecords: 1,
        maxBytes: 1,
      });
      // The bytes of a read are valid only until the next `await`.
      const range = rangeOf(batch instanceof Promise ? await batch : batch, offset, to, () => 0);
      // A read that does not advance proves no hole, so it counts as a record.
      if (range.offsets.length > 0 || range.to === offset) return true;
      offset = range.to;
    }
    return false;
  };
  // The answer lies from `low` to `high`. The first probe is the last offset, which is nearly always a record.
  let low = topic.startOffset[partition] ?? 0;
  let high = Math.min(end, Math.max(low, bound ?? end));
  try {
    for (let probe = high - 1; low < high; probe = Math.floor((low + high) / 2))
      if (await term.after(hasRecord(probe, high))) low = probe + 1;
      else high = probe;
  } catch (error) {
    if (!(error instanceof DiskFailure)) throw error;
    if (error instanceof ColdFailure && error.nextOffset === undefined) return fail(error.refusal);
    if (error instanceof FileError && error.kind === "io")
      return fail(refuse("not_ready", error.message));
    return succeed({ offset: high, isGuess: true });
  }
  return succeed({ offset: high, isGuess: false });
}
