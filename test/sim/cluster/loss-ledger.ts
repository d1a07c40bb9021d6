// What each deletion in a simulated cluster may take, and whom it must tell. The log does not say who has deleted, so the
// requests of the clients decide. Where both an operator and retention can have done it, either outcome is right.

import type { ControlCommand } from "../../../src/base/model/command-codec.ts";
import { FEATURE } from "../../../src/base/model/features.ts";
import { claim } from "../shadow.ts";
import type { Ledger, LedgerTopic } from "./ledger.ts";
import { isFor } from "./queue-ledger.ts";
import { isAborted } from "./readable.ts";
import { UNAPPLIED_MAX } from "./verb-ledger.ts";

type Floor = Extract<ControlCommand, { kind: "floorRaised" }>;

/** Judges every committed deletion. */
export class LossLedger {
  /** The deletions that have cost readers a record, those that have not, and those at which a queue kept its jobs. */
  readonly counts = { lossy: 0, harmless: 0, retained: 0 };
  /** The offsets that operators have asked to delete before, by `topic/partition`. */
  readonly #asked = new Map<string, number[]>();
  /** The topics that a client has tried to give a rule; `*` is all. */
  readonly ruled = new Set<string>();
  readonly #ledger: Ledger;
  /** The judged mark of each partition, by `topic id/partition`. */
  readonly #marks = new Map<string, number>();
  readonly #compactedFloors: number[] = [];
  #checks: (() => void)[] = [];
  /** Whether the level allows marks, and the entries that a leader may still have built before it applied that level. */
  #isMarking = false;
  #unmarkedLeft = UNAPPLIED_MAX;

  constructor(ledger: Ledger) {
    this.#ledger = ledger;
  }

  asked(topic: string, partition: number, beforeOffset: number): void {
    this.#asked.getOrInsert(`${topic}/${partition}`, []).push(beforeOffset);
  }

  /** Call it before the model's floor rises. */
  floorRaised(floor: Floor): void {
    const { deadLettersId, compacted, topics } = this.#ledger;
    claim(floor.topicId !== deadLettersId, "Retention has deleted dead letters");
    const topic = topics.get(floor.topicId);
    if (floor.topicId === compacted.id) this.#ofCompacted(floor);
    else if (topic?.isAlive === true) this.#ofTopic(topic, floor);
  }

  entryEnds(featureLevel: number): void {
    this.#isMarking = featureLevel >= FEATURE.deletionMarks;
    for (const check of this.#checks) check();
    this.#checks = [];
    if (this.#isMarking) this.#unmarkedLeft -= 1;
  }

  #ofTopic(topic: LedgerTopic, floor: Floor): void {
    const { partition, startOffset } = floor;
    const { records = [], floor: before = 0 } = topic.partitions[partition] ?? {};
    if (startOffset <= before) return;
    const mayBeAsked = (this.#asked.get(`${topic.name}/${partition}`) ?? []).some(
      (offset) => offset >= startOffset,
    );
    const mayExpire = this.ruled.has(topic.name) || this.ruled.has("*");
    claim(mayBeAsked || mayExpire, `Nobody has asked to delete in ${topic.name}/${partition}`);
    if (!mayBeAsked) this.#checkJobs(topic, partition, before, startOffset);
    const last = records.findLastIndex((record, at) => at < startOffset && !isAborted(record));
    const end = last < before ? 0 : last + 1;
    this.#expect(floor, (mark, old) => {
      const isExpired = mark === Math.max(end, old);
      return (mayBeAsked && mark === old) || (mayExpire && isExpired);
    });
  }

  /** Retention must leave the unfinished jobs of a queue that has always retained them. */
  #checkJobs(topic: LedgerTopic, partition: number, from: number, to: number): void {
    for (const queue of this.#ledger.queues.ofTopic(topic)) {
      if (!queue.settings.every(({ isRetaining }) => isRetaining)) continue;
      this.counts.retained += 1;
      for (let offset = from; offset < to; offset++)
        claim(
          !isFor(queue, topic.partitions[partition]?.records[offset]) ||
            queue.settled.has(`${partition}/${offset}`),
          `Retention has deleted the unfinished job ${partition}/${offset} of queue ${queue.id}`,
        );
    }
  }

  /** Each node compacts in its own time, so a replaced record or a tombstone may count as a record or as a hole. */
  #ofCompacted(floor: Floor): void {
    const { partition, startOffset } = floor;
    const records = this.#ledger.compacted.recordsOf(partition);
    const before = this.#compactedFloors[partition] ?? 0;
    if (startOffset <= before) return;
    this.#compactedFloors[partition] = startOffset;
    const isLive = (offset: number): boolean =>
      !isAborted(records[offset]) &&
      records[offset]?.value !== null &&
      !records.some(
        (one, at) => at > offset && one.key === records[offset]?.key && !isAborted(one),
      );
    let end = startOffset;
    while (end > before && !isLive(end - 1)) end--;
    this.#expect(floor, (mark, old) =>
      mark === old
        ? end === before
        : mark >= end && mark > before && mark <= startOffset && !isAborted(records[mark - 1]),
    );
  }

  /** Judges, at the end of the entry, below which offset readers are refused. */
  #expect(
    { topicId, partition, startOffset }: Floor,
    isRight: (mark: number, old: number) => boolean,
  ): void {
    this.#checks.push(() => {
      const name = `${topicId}/${partition}`;
      const marks = this.#ledger.state.deletionMarksOf(topicId, partition);
      if (marks === undefined && this.#unmarkedLeft > 0) return;
      claim(marks !== undefined && this.#isMarking, `${name} lacks marks, or has them too early`);
      const [mark, old] = [marks.expiredTo, this.#marks.get(name) ?? 0];
      claim(
        isRight(mark, old),
        `Readers of ${name} below ${mark} are told of a loss, after ${old} and a deletion up to ${startOffset}`,
      );
      this.#marks.set(name, mark);
      this.counts[mark > old ? "lossy" : "harmless"] += 1;
    });
  }
}
