// Knows the gaps of this node's log: offsets of durable topics that are neither deleted nor packed, and that no file has. They are
// remembered only while the node is ready. Before that, its files may lack records whose deletion it has yet to apply.

import { MissingOffsets } from "../../../base/lib/fatal.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import { type Gap, gapsOf, type MissingRecords } from "../../log/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { PartitionOffsets } from "../entries/partition-offsets.ts";

/** A gap, and the members that have said that they lack it too. */
export interface KnownGap extends Gap {
  readonly lackedBy: Set<string>;
}

/** Finds gaps by a search of all partitions, in steps, and when a read meets one. */
export class Gaps {
  /** Whether a search of all partitions has ended, and no read has found a gap that it missed. */
  isKnown = false;
  readonly #consensus: Consensus;
  readonly #offsets: PartitionOffsets;
  readonly isReady: () => boolean;
  readonly #byKey = new Map<number, readonly KnownGap[]>();
  /** The partitions that the present search has yet to look at. */
  #search: Iterator<number> | undefined;
  #searchMs = Number.NEGATIVE_INFINITY;
  #loggedCount = 0;

  constructor(consensus: Consensus, offsets: PartitionOffsets, isReady: () => boolean) {
    this.#consensus = consensus;
    this.#offsets = offsets;
    this.isReady = isReady;
  }

  get isSearching(): boolean {
    return this.#search !== undefined;
  }

  get isEmpty(): boolean {
    return this.#byKey.size === 0;
  }

  /** Whether a partition is known to have a gap. */
  has(key: number): boolean {
    return this.#byKey.has(key);
  }

  all(): readonly KnownGap[] {
    return [...this.#byKey.values()].flat();
  }

  /** The number of offsets in all gaps. */
  get count(): number {
    return this.all().reduce((sum, { offset, endOffset }) => sum + endOffset - offset, 0);
  }

  /** Searches all partitions at once, for a backup before the node is ready, or a command that has opened the log of a single node. */
  findAll(): readonly MissingRecords[] {
    return this.ranges([...this.#offsets.durableKeys()].flatMap((key) => this.findIn(key)));
  }

  ranges(gaps = this.all()): readonly MissingRecords[] {
    return gaps.map(({ key, offset, endOffset }) => ({
      topicId: Math.floor(key / PARTITIONS_PER_TOPIC_MAX),
      topic: this.#offsets.topicNameOf(key),
      partition: key % PARTITIONS_PER_TOPIC_MAX,
      offset,
      endOffset,
    }));
  }

  /** Throws `MissingOffsets` if an offset lies in a gap. A read that has found nothing must ask this. */
  refuse(key: number, offset: number): void {
    if (offset < this.#offsets.floorOf(key)) return;
    const isNew = !this.#byKey.has(key);
    const gap = this.findIn(key).find((one) => one.offset <= offset && offset < one.endOffset);
    if (gap === undefined) return;
    // The file that had these records may have had those of other partitions.
    if (isNew && this.isKnown) [this.isKnown, this.#search] = [false, undefined];
    const { membership, self } = this.#consensus;
    // A client that is told of a loss may skip the records, so every member must have confirmed it.
    const mayReturn = membership.members.some(
      ({ nodeId }) => nodeId !== self.nodeId && !gap.lackedBy.has(nodeId),
    );
    throw new MissingOffsets(gap.offset, gap.endOffset, mayReturn);
  }

  /** Judges a partition anew, and returns its gaps. */
  findIn(key: number): readonly KnownGap[] {
    const { floorOf, endOf } = this.#offsets;
    const known = this.#byKey.get(key);
    const gaps = gapsOf(this.#consensus.log.segments, key, floorOf(key), endOf(key)).map((gap) => ({
      ...gap,
      lackedBy:
        known?.find((one) => one.endOffset === gap.endOffset)?.lackedBy ?? new Set<string>(),
    }));
    if (gaps.length === 0) this.#byKey.delete(key);
    else if (this.isReady()) this.#byKey.set(key, gaps);
    return gaps;
  }

  /** Takes a step of the search. Once the gaps are known, a search covers only the known gaps, which a deletion may have ended. */
  tick(): void {
    const { clock, log, tuning } = this.#consensus;
    const isOver = this.isKnown && this.isEmpty && this.#loggedCount === 0 && !this.isSearching;
    if (isOver || !this.isReady()) return;
    if (clock.monotonicMs() < this.#searchMs) return;
    this.#search ??= this.isKnown ? this.#byKey.keys() : this.#offsets.durableKeys();
    for (let left = tuning.gapRangesPerStepMax; left > 0; ) {
      const next = this.#search.next();
      if (next.done === true) {
        this.#ended();
        return;
      }
      this.findIn(next.value);
      left -= 1 + log.segments.of(next.value).length;
    }
  }

  #ended(): void {
    const { clock, logger, tuning } = this.#consensus;
    this.#search = undefined;
    this.#searchMs = clock.monotonicMs() + tuning.repairAgainMs;
    this.isKnown = true;
    const { count } = this;
    const [first] = count > this.#loggedCount ? this.ranges() : [];
    this.#loggedCount = count;
    if (first === undefined) return;
    const { topic, partition, offset, endOffset } = first;
    logger.error("records_missing", {
      records: count,
      topic,
      partition,
      offset,
      end_offset: endOffset,
    });
  }
}
