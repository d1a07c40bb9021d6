// Repairs a damaged segment or archive whose log entries no node has any more. Its records are fetched from a peer,
// partition by partition, and stored as an archive that replaces the file. The records carry their own checksums and must
// cover every live offset. The log's chain of checksums does not cover them any more.

import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import type { Logger } from "../../../base/lib/runtime/logger.ts";
import {
  type ArchiveRepair,
  encodeKept,
  type Gap,
  gapsOf,
  type LiveSegment,
  partitionKey,
  type SegmentLog,
  type StoredSlice,
  stretchesOf,
} from "../../log/mod.ts";
import type { PartitionOffsets } from "../entries/partition-offsets.ts";
import type { ControlMessage } from "../peers/peer-codec.ts";
import type { ReplicaTuning } from "../tuning.ts";
import { AnswerWait } from "./answer-wait.ts";
import type { TombstoneGuard } from "./tombstone-guard.ts";

/** Dependencies of the repair of damaged log files with records from peers (`RecordRepairs`). */
export interface RecordRepairOptions {
  readonly tuning: ReplicaTuning;
  readonly log: SegmentLog;
  readonly logger: Logger;
  readonly nowMs: () => number;
  readonly sendControl: (to: string, message: ControlMessage) => void;
  readonly sendRecords: (to: string, repair: number, floor: number, kept: Uint8Array) => void;
  readonly peers: () => readonly string[];
  readonly offsets: PartitionOffsets;
  readonly guard: TombstoneGuard;
}

/** Reads the next records of a range. `done` gets none if that fails; the reader has then reported the damage. */
export function readForRepair(
  { log, tuning }: Pick<RecordRepairOptions, "log" | "tuning">,
  { key, offset, endOffset }: Gap,
  done: (slices: readonly StoredSlice[]) => void,
): void {
  const partitions = partitionKey(1, 0);
  const read = () =>
    log.reader.read({
      topicId: Math.floor(key / partitions),
      partition: key % partitions,
      offset,
      endOffset,
      maxRecords: Number.MAX_SAFE_INTEGER,
      maxBytes: tuning.repairAnswerBytes,
      // A peer asks for one piece at a time, and each would wait for the whole crowd of consumers.
      skipsQueue: true,
    });
  const found = orDamage(read);
  if (found instanceof Promise) found.then(done, () => done([]));
  else done(found instanceof DamagedRecords ? [] : found);
}

/** Repairs damaged log files with records fetched from peers, one file at a time. */
export class RecordRepairs {
  readonly #options: RecordRepairOptions;
  #repair: ArchiveRepair | undefined;
  readonly #wait: AnswerWait;
  #isBusy = false;
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(options: RecordRepairOptions) {
    this.#options = options;
    this.#wait = new AnswerWait(options);
  }

  /** Starts to repair the file `damaged` when no repair is in progress, or asks another peer when the last one has not answered. */
  tick(damaged: LiveSegment | undefined): void {
    if (this.#isBusy) return;
    const { log, nowMs, offsets } = this.#options;
    if (this.#repair !== undefined) {
      if (this.#repair.dropDeleted()) this.#goOn(this.#repair);
      else if (this.#wait.expire()) this.#ask();
      return;
    }
    if (damaged === undefined || nowMs() < this.#notBeforeMs) return;
    if (!log.mayKeepRecordsAlone(damaged)) {
      // The damaged segment's log entries are needed until a full state snapshot includes their state changes. If the segment's
      // file of state changes was never written or is lost, no snapshot can include them, so the repair is impossible.
      if (damaged.isDerived && damaged.isDeltaLost !== true) log.reclaimer.wantsBase = true;
      else log.giveUp(damaged, "no peer has its entries");
      return;
    }
    const repair = log.repairRecords(damaged, offsets.floorOf);
    this.#repair = repair;
    this.#wait.reset();
    this.#isBusy = true;
    repair.begin((error) => {
      this.#isBusy = false;
      if (error === undefined) this.#goOn(repair);
      else this.#startOver(error.message);
    });
  }

  #goOn(repair: ArchiveRepair): void {
    if (repair.wanted.length > 0) this.#ask();
    else this.#finish(repair);
  }

  #ask(): void {
    const peer = this.#wait.nextPeer();
    if (peer !== undefined) this.#askPeer(peer);
  }

  #askPeer(peer: string): void {
    const { guard, sendControl } = this.#options;
    const [wanted] = this.#repair?.wanted ?? [];
    if (this.#repair === undefined || wanted === undefined) return;
    this.#wait.begin(peer);
    const { key, offset, endOffset } = wanted;
    sendControl(peer, {
      kind: "wantRecords",
      index: this.#repair.sequence,
      key,
      offset,
      endOffset,
      ...guard.ask(key),
    });
  }

  /** Answers a peer's request for records that it lost. If this node lacks some, it says so only to a peer that expects that. */
  serve(to: string, asked: Extract<ControlMessage, { kind: "wantRecords" }>): void {
    const { guard, log, offsets, sendControl, sendRecords } = this.#options;
    const { index: repair, key, offset, endOffset } = asked;
    const floor = Math.min(offsets.floorOf(key), Number.MAX_SAFE_INTEGER);
    const from = Math.max(offset, floor);
    const isApplied = offsets.knows(key) && (floor >= endOffset || offsets.endOf(key) >= endOffset);
    if (asked.tellsLack && (!isApplied || gapsOf(log.segments, key, from, endOffset).length > 0)) {
      const end = offsets.knows(key) ? Math.min(endOffset, offsets.endOf(key)) : from;
      const held = stretchesOf(log.segments, key, from, end);
      const [hasFrom = 0, hasTo = 0] = (held[0]?.[0] === offset ? held[0] : held.at(-1)) ?? [];
      sendControl(to, { kind: "lacksRecords", index: repair, key, offset, hasFrom, hasTo });
      return;
    }
    if (!isApplied) return;
    if (from >= endOffset) {
      sendRecords(to, repair, endOffset, new Uint8Array(0));
      return;
    }
    const verdict = guard.judge(key, from, endOffset, asked);
    if (verdict === "never") sendControl(to, { kind: "lacksTombstones", index: repair });
    if (verdict !== "serve") return;
    // Without a reply, the peer asks another node.
    readForRepair(this.#options, { key, offset: from, endOffset }, (slices) => {
      if (slices.length > 0) sendRecords(to, repair, floor, encodeKept(key, slices));
    });
  }

  /** Handles a peer's reply that it has removed tombstones for records which this node may still have in other files. */
  lacksTombstones(from: string, sequence: number): void {
    const repair = this.#repair;
    if (repair?.sequence !== sequence || this.#isBusy || this.#wait.peer !== from) return;
    this.#isBusy = true;
    this.#options.log.giveUp(repair.damaged, "the other nodes have removed its tombstones");
  }

  /** Handles records that a peer has sent for the repair of a damaged file. */
  take(from: string, sequence: number, floor: number, kept: Uint8Array): void {
    const repair = this.#repair;
    if (repair === undefined || repair.sequence !== sequence) return;
    // Records name their partition and offsets, so a late answer is as good. An empty one, for deleted records, names
    // nothing and may belong to an earlier question. This node applies the same deletion soon.
    if (this.#isBusy || kept.length === 0) return;
    this.#isBusy = true;
    const isTaken = repair.add(kept, floor, (error) => {
      this.#isBusy = false;
      if (error !== undefined) this.#startOver(error.message);
      else if (repair.wanted.length > 0) this.#askPeer(from);
      else this.#finish(repair);
    });
    if (isTaken) return;
    this.#isBusy = false;
    if (this.#wait.peer === from) this.#ask();
  }

  #finish(repair: ArchiveRepair): void {
    const { log, logger } = this.#options;
    this.#isBusy = true;
    log.repairedRecords(repair, (error) => {
      if (error !== undefined) {
        this.#startOver(error.message);
        return;
      }
      this.#isBusy = false;
      this.#repair = undefined;
      const { sequence: segment } = repair.damaged;
      logger.info("segment_repaired", { segment, by: repair.sequence, entries: 0 });
    });
  }

  #startOver(message: string): void {
    this.#options.logger.warn("repair_failed", { message });
    this.#repair?.discard();
    this.#repair = undefined;
    this.#notBeforeMs = this.#options.nowMs() + this.#options.tuning.repairAgainMs;
    this.#isBusy = false;
  }
}
