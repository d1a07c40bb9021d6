// Keeps a repair from bringing a deleted key back. It would if it joined one node's record with another node's hole in place of
// the record's tombstone. The leader's scan rules that out among the members that it has asked, but an old copy of a
// directory, or that of a removed member, was not asked. So the two nodes of each repair compare how far they are clean.
// That also keeps out the aborted records whose ranges a node has forgotten. A gap may have had tombstones, so files are clean
// only up to their first gap, whatever the manifest says: versions up to 0.8.0 counted past it.

import { agreedEndOf } from "../../../base/model/compaction-marks.ts";
import { gapsOf, type SegmentLog } from "../../log/mod.ts";
import type { PartitionOffsets } from "../entries/partition-offsets.ts";

/** What a node that asks for records says about its files of that partition. */
export interface Cleanness {
  /** Its files have no record that a tombstone below this offset has deleted. */
  readonly cleanTo: number;
  /** The peer's files must be clean up to this offset, because tombstones below it may be removed. */
  readonly wantedTo: number;
}

/** `later`: this node cannot tell yet, or must make a pass first. `never`: it lacks tombstones that the asking node needs. */
type Verdict = "serve" | "later" | "never";

/** Decides which records of compacted partitions may cross between this node and a peer. */
export class TombstoneGuard {
  readonly #log: SegmentLog;
  readonly #offsets: PartitionOffsets;
  readonly #isReady: () => boolean;

  /** @param isReady Until then, the applied marks may be older than the files. */
  constructor(log: SegmentLog, offsets: PartitionOffsets, isReady: () => boolean) {
    this.#log = log;
    this.#offsets = offsets;
    this.#isReady = isReady;
  }

  /**
   * Asks for no more than all members have reached, so that two damaged nodes do not wait for each other's pass.
   * @param wholeTo Where the gap begins that the records are to fill.
   */
  ask(key: number, wholeTo = Infinity): Cleanness {
    const { keys } = this.#log;
    const marks = this.#offsets.marksOf(key);
    const agreedTo = agreedEndOf(marks);
    // The tombstones that fill a gap need a pass. The mark also says how far this node may have purged.
    if (this.#isReady()) keys.limitClean(key, Math.min(agreedTo, Math.max(wholeTo, marks.purgeTo)));
    const cleanTo = keys.cleanTo(key);
    return { cleanTo: Math.min(cleanTo, wholeTo), wantedTo: Math.max(cleanTo, agreedTo) };
  }

  /** Whether this node may send its records of `[offset, endOffset)` to the node that said `asked`. */
  judge(key: number, offset: number, endOffset: number, asked: Cleanness): Verdict {
    const cleanTo = this.#log.keys.cleanTo(key);
    if (offset < asked.wantedTo && Math.min(cleanTo, this.#wholeTo(key, offset)) < asked.wantedTo)
      return "later";
    const isReady = this.#isReady();
    const purgedTo = isReady ? Math.min(cleanTo, this.#offsets.marksOf(key).purgeTo) : cleanTo;
    if (Math.max(offset, asked.cleanTo) >= Math.min(endOffset, purgedTo)) return "serve";
    return isReady ? "never" : "later";
  }

  /** Where the next gap begins. An earlier one does not matter: a tombstone deletes only records before it. */
  #wholeTo(key: number, from: number): number {
    return gapsOf(this.#log.segments, key, from, this.#offsets.endOf(key))[0]?.offset ?? Infinity;
  }
}
