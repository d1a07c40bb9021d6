// Keeps a repair from bringing a deleted key back. It would if it joined one node's record with another node's hole in place of
// the record's tombstone. The leader's scan rules that out among the members that it has asked, but an old copy of a
// directory, or that of a removed member, was not asked. So the two nodes of each repair compare how far they are clean.
// That also keeps out the aborted records whose ranges a node has forgotten.

import { agreedEndOf } from "../../../base/model/compaction-marks.ts";
import type { SegmentLog } from "../../log/mod.ts";
import type { PartitionOffsets } from "../partition-offsets.ts";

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
  readonly #keys: SegmentLog["keys"];
  readonly #offsets: PartitionOffsets;
  readonly #isReady: () => boolean;

  /** @param isReady Until then, the applied marks may be older than the files. */
  constructor(log: SegmentLog, offsets: PartitionOffsets, isReady: () => boolean) {
    this.#keys = log.keys;
    this.#offsets = offsets;
    this.#isReady = isReady;
  }

  /** Asks for no more than all members have reached, so that two damaged nodes do not wait for each other's pass. */
  ask(key: number): Cleanness {
    const agreedTo = agreedEndOf(this.#offsets.marksOf(key));
    if (this.#isReady()) this.#keys.limitClean(key, agreedTo);
    const cleanTo = this.#keys.cleanTo(key);
    return { cleanTo, wantedTo: Math.max(cleanTo, agreedTo) };
  }

  /** Whether this node may send its records of `[offset, endOffset)` to the node that said `asked`. */
  judge(key: number, offset: number, endOffset: number, asked: Cleanness): Verdict {
    const cleanTo = this.#keys.cleanTo(key);
    if (offset < asked.wantedTo && cleanTo < asked.wantedTo) return "later";
    const isReady = this.#isReady();
    const purgedTo = isReady ? Math.min(cleanTo, this.#offsets.marksOf(key).purgeTo) : cleanTo;
    if (Math.max(offset, asked.cleanTo) >= Math.min(endOffset, purgedTo)) return "serve";
    return isReady ? "never" : "later";
  }
}
