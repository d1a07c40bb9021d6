// Makes the commands that raise the start offset of a partition. They also mark where the records end that retention deletes,
// because afterwards nobody can tell whether a deleted offset was a record or a hole.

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

/** A new start offset, with the stored bytes of all records that its partition ever had below it. */
interface Floor {
  readonly partition: number;
  readonly startOffset: number;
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
  if (state.featureLevel < FEATURE.deletionMarks || (marks !== undefined && !hasExpired))
    return [raised];
  const next = { knownFrom: marks?.knownFrom ?? start, expiredTo: hasExpired ? recordsEnd : 0 };
  return [raised, deletionMarksSet(topic.id, partition, next)];
}

/**
 * The offset after a partition's last record below `end`; its start offset if there is none. The state knows the aborted ranges on
 * the disks and at the records bound of the packs, and a repair's holes are such ranges. So whole packs expire without the bucket.
 * Only a read shows the other holes in packs and those of compaction. A damaged or missing place counts as a record, which
 * makes the offset a guess. Fails for what may pass: a bucket that does not answer, or a lack of file descriptors.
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
  const isKnown = !topic.settings.mayHaveHoles && bound !== undefined;
  const hasRecord = async (first: number, to: number): Promise<boolean> => {
    if (isKnown) return recordCountOf(topic, partition, first, to) > 0;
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
      if (range.offsets.length > 0 || range.to === offset) return true;
      offset = range.to;
    }
    return false;
  };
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
