// Rebuilds sealed segments that were found damaged on disk from the entries of a peer, while the node is running. Meanwhile
// only reads of the damaged segment are refused. The entries of the peer must continue the chain of checksums and end with the
// same checksum as the damaged segment, so that wrong data is never accepted.

import type { Logger } from "../../../base/lib/runtime/logger.ts";
import { DiskBytes, type LiveSegment, type SegmentLog, type SegmentRepair } from "../../log/mod.ts";
import type { Intake } from "../peers/intake.ts";
import type { ControlMessage } from "../peers/peer-codec.ts";
import type { ReplicaTuning } from "../tuning.ts";
import { AnswerWait } from "./answer-wait.ts";
import type { RecordRepairs } from "./record-repairs.ts";

/** Dependencies of the repair of damaged segments from peers. */
interface RepairOptions {
  readonly tuning: ReplicaTuning;
  readonly log: SegmentLog;
  readonly logger: Logger;
  readonly intake: Intake;
  readonly nowMs: () => number;
  readonly sendControl: (to: string, message: ControlMessage) => void;
  readonly sendEntries: (to: string, firstIndex: number, parts: readonly Uint8Array[]) => void;
  /** The other connected cluster members, in the order in which a repair should ask them. */
  readonly peers: () => readonly string[];
  /** The fallback for damaged segments whose log entries no peer has: it fetches only their records. */
  readonly records: RecordRepairs;
  /** Called with the number of log entries that a repair has restored from a peer. */
  readonly repaired: (entries: number) => void;
}

/** Repairs damaged segments with log entries fetched from peers, one segment at a time. */
export class Repairs {
  readonly #options: RepairOptions;
  readonly #damaged: LiveSegment[] = [];
  /** Damaged segments whose log entries a peer has reported that it no longer has. */
  readonly #lacking = new Set<LiveSegment>();
  #repair: SegmentRepair | undefined;
  readonly #wait: AnswerWait;
  #isBusy = false;
  #notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(options: RepairOptions) {
    this.#options = options;
    this.#wait = new AnswerWait(options);
  }

  /** Number of damaged segments, including the one that is being repaired. */
  get size(): number {
    return this.#damaged.length;
  }

  /** The disk space for which a repair waits, with the reserve. */
  get lacking(): DiskBytes {
    const { log, peers } = this.#options;
    const waiting = this.#damaged.find((damaged) => !this.#hasRoomFor(damaged));
    if (waiting === undefined || peers().length === 0) return DiskBytes.NONE;
    return new DiskBytes(waiting.position).plus(log.space.reserve).minus(log.space.free);
  }

  /** The copy is plain at first. It may use the reserve: on a short disk it is compressed at once. */
  #hasRoomFor({ isRepairing, position }: LiveSegment): boolean {
    return isRepairing || this.#options.log.space.has(new DiskBytes(position));
  }

  /** Queues a damaged segment for repair. */
  add(segment: LiveSegment, message: string): void {
    if (this.#damaged.includes(segment)) return;
    this.#options.logger.error("segment_damaged", {
      segment: segment.sequence,
      first_index: segment.firstIndex,
      last_index: segment.chain.index,
      message,
    });
    this.#damaged.push(segment);
  }

  /** Starts the repair of the next damaged segment, or asks another peer when the last one has not answered. */
  tick(): void {
    this.#forgetGone();
    // Without a connected peer, no damaged segment can be repaired.
    if (this.#options.peers().length === 0) return;
    this.#options.records.tick(
      this.#damaged.find((damaged) => !this.#hasEntries(damaged) && this.#hasRoomFor(damaged)),
    );
    if (this.#isBusy || this.#damaged.length === 0) return;
    if (this.#repair === undefined) {
      if (this.#options.nowMs() >= this.#notBeforeMs) this.#begin();
    } else if (this.#wait.expire()) this.#ask();
  }

  /** Takes damaged segments off the repair queue if they were compacted or replaced meanwhile. */
  #forgetGone(): void {
    for (const gone of this.#damaged.filter((damaged) => !this.#options.log.has(damaged))) {
      if (gone === this.#repair?.damaged) continue;
      this.#damaged.splice(this.#damaged.indexOf(gone), 1);
      this.#lacking.delete(gone);
    }
  }

  /** Whether a peer may still have the log entries of a damaged segment. */
  #hasEntries(damaged: LiveSegment): boolean {
    const isOfLog = damaged.kind === "log" && damaged.firstIndex >= this.#options.log.firstIndex;
    return isOfLog && !this.#lacking.has(damaged);
  }

  /** Handles a peer's reply that it no longer has the log entries which a repair asked for. */
  lacks(from: string): void {
    const repair = this.#repair;
    if (repair === undefined || this.#isBusy || this.#wait.peer !== from) return;
    this.#lacking.add(repair.damaged);
    this.#startOver("the peer no longer has the entries of the segment");
  }

  #begin(): void {
    const segment = this.#damaged.find(
      (damaged) =>
        this.#hasEntries(damaged) &&
        this.#hasRoomFor(damaged) &&
        this.#options.log.mayRepair(damaged),
    );
    if (segment === undefined) return;
    const repair = this.#options.log.repair(segment);
    this.#repair = repair;
    this.#wait.reset();
    this.#isBusy = true;
    repair.begin((error) => {
      this.#isBusy = false;
      if (error !== undefined) this.#startOver(error.message);
      // A damaged segment without log entries can be rebuilt without asking a peer.
      else if (repair.isComplete) this.#finish(repair);
      else this.#ask();
    });
  }

  #ask(): void {
    const repair = this.#repair;
    const peer = this.#wait.nextPeer();
    if (repair === undefined || peer === undefined) return;
    this.#askPeer(repair, peer);
  }

  #askPeer(repair: SegmentRepair, peer: string): void {
    this.#wait.begin(peer);
    const index = repair.fresh.chain.index + 1;
    this.#options.sendControl(peer, {
      kind: "wantEntries",
      index,
      lastIndex: repair.damaged.chain.index,
    });
  }

  /** Answers a peer's request for log entries that it has lost. */
  serve(to: string, index: number, lastIndex: number): void {
    const { log, sendEntries, sendControl } = this.#options;
    if (index < log.firstIndex) {
      sendControl(to, { kind: "lacksEntries", index });
      return;
    }
    if (index > lastIndex || lastIndex > log.syncedIndex) return;
    const span = log.entries.read(index, lastIndex, this.#options.tuning.repairAnswerBytes);
    const answer = (found: Awaited<typeof span>): void => {
      const parts = found.slices.map(({ bytes, start, end }) => bytes.subarray(start, end));
      sendEntries(to, found.firstIndex, parts);
      log.entries.release(found);
    };
    // If reading the log entries fails, send no reply: the reader reports the damage, and the peer asks another node.
    if (span instanceof Promise) span.then(answer, () => undefined);
    else answer(span);
  }

  /** Handles log entries that a peer has sent for the repair of a damaged segment. */
  take(from: string, bytes: Uint8Array, start: number): void {
    const repair = this.#repair;
    if (repair === undefined || this.#isBusy || this.#wait.peer !== from) return;
    const found = this.#options.intake.chainFrom(repair.fresh.chain, bytes, start);
    if (found === undefined || found.end.index > repair.damaged.chain.index) {
      this.#ask();
      return;
    }
    this.#isBusy = true;
    repair.add(bytes.subarray(start), found.count, found.end, (error) => {
      this.#isBusy = false;
      if (error !== undefined) this.#startOver(error.message);
      else if (found.end.index < repair.damaged.chain.index) this.#askPeer(repair, from);
      else if (repair.isComplete) this.#finish(repair);
      else this.#startOver("the entries of the peer end with another checksum");
    });
  }

  #finish(repair: SegmentRepair): void {
    const { log, logger, repaired } = this.#options;
    this.#isBusy = true;
    repair.verify((error) => {
      if (error !== undefined) {
        this.#startOver(error.message);
        return;
      }
      if (!log.has(repair.damaged)) {
        this.#startOver("the segment was reclaimed meanwhile");
        return;
      }
      log.repaired(repair, () => {
        const { damaged, fresh } = repair;
        this.#damaged.splice(this.#damaged.indexOf(damaged), 1);
        this.#repair = undefined;
        this.#isBusy = false;
        const entries = fresh.chain.index - fresh.firstIndex + 1;
        logger.info("segment_repaired", { segment: damaged.sequence, by: fresh.sequence, entries });
        repaired(entries);
      });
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
