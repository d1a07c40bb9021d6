// Writes entries to the log, one disk write at a time. A leader builds entries from requests; a follower receives them
// complete. Entries stay in memory until they are applied.

import { assert, InvariantError } from "../../../base/lib/assert.ts";
import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { Histogram } from "../../../base/lib/collections/histogram.ts";
import type { Membership } from "../../../base/model/cluster.ts";
import { type ControlCommand, encodeCommand } from "../../../base/model/command-codec.ts";
import {
  type ChainEnd,
  newEntryHeader,
  type RecoveredLog,
  readEntryHeader,
} from "../../log/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { Clock } from "../ports.ts";
import type { LogClock } from "../time/log-clock.ts";
import { REPLICA_TUNING, type ReplicaTuning } from "../tuning.ts";
import { UnappliedEntries } from "./apply.ts";
import { Batcher, type LoneRecord } from "./batcher.ts";

/** From 0.02 ms to over a minute, in steps of 4 %. */
const LATENCY_BOUNDS = Array.from({ length: 350 }, (_, i) => 0.02 * 2 ** (i / 16));

/** Submits one node's log entries to the disk, and keeps them in memory until they are applied. */
export class Writes {
  readonly batcher: Batcher;
  readonly unapplied = new UnappliedEntries();
  /** When the last disk write with log entries was submitted. */
  submittedMs = 0;
  /** Milliseconds from the first request of an entry until the entry is applied, counted once for each of its requests. */
  readonly latencyMs = new Histogram(LATENCY_BOUNDS);
  /** The unapplied entries with requests: when the first one came, and how many requests came before it. */
  #begun: { readonly index: number; readonly atMs: number; readonly before: number }[] = [];
  #begunIndex = 0;
  readonly #consensus: Consensus;
  readonly #time: LogClock;
  readonly #gathering: Gathering;

  constructor(consensus: Consensus, time: LogClock, recovered: RecoveredLog) {
    const { log, tuning } = consensus;
    this.#consensus = consensus;
    this.#time = time;
    this.#gathering = new Gathering(tuning);
    const header = newEntryHeader();
    for (const bytes of recovered.unapplied) {
      const view = viewOf(bytes);
      readEntryHeader(view, 0, header);
      this.unapplied.add({ index: header.index, bytes, view, at: 0, slab: undefined });
    }
    this.batcher = new Batcher({
      tail: log.tail,
      chain: recovered.active.chain,
      writeBytesMax: log.writeBytesMax,
      entryDataBytesMax: tuning.entryDataBytesMax,
      consensus,
      now: time.now,
      sealed: this.unapplied,
    });
  }

  /** Index of the log entry being built, or of the next entry if none is being built. */
  get openIndex(): number {
    return this.#consensus.raft.lastIndex + 1;
  }

  /** Index of the newest log entry that a request waits for; equal to the applied index when nothing is in flight. */
  get pendingIndex(): number {
    return this.batcher.isOpen ? this.openIndex : this.#consensus.raft.lastIndex;
  }

  /** Number of requests that were in progress when the last disk write ended. */
  get expected(): number {
    return this.#gathering.expected;
  }

  /** Timestamp of the log entry being built, or the current log time if none is being built. */
  get entryMs(): number {
    return this.batcher.isOpen ? this.batcher.timestampMs : this.#time.now();
  }

  /** The only record of the open entry, if no other entry is unapplied. */
  get loneRecord(): LoneRecord | undefined {
    return this.unapplied.isEmpty ? this.batcher.loneRecord : undefined;
  }

  /** Adds commands to one log entry, which other changes may share, and schedules its write. Returns the entry's index. */
  add(...commands: readonly ControlCommand[]): number {
    this.#put(commands);
    this.wantSubmit();
    return this.openIndex;
  }

  /**
   * Puts all that `fill` adds into one log entry, the one at `openIndex`, and schedules its write. Returns the result of
   * `fill`. The node stops if `fill` throws, adds more than `bytes` (see `Batcher.open`) or begins another change.
   */
  together<T>(bytes: number, fill: () => T): T {
    this.batcher.open(bytes);
    try {
      const result = fill();
      this.batcher.close();
      this.wantSubmit();
      return result;
    } catch (cause) {
      if (cause instanceof InvariantError) throw cause;
      throw new InvariantError(`A change failed in the middle of an entry: ${cause}`, { cause });
    }
  }

  #put(commands: readonly ControlCommand[]): void {
    const { batcher } = this;
    const encoded = commands.map(encodeCommand);
    batcher.open(encoded.reduce((sum, { length }) => sum + length, 0));
    for (const bytes of encoded) batcher.addCommand((writer) => writer.raw(bytes));
    batcher.close();
  }

  /**
   * Puts control commands into a log entry of their own, so that they keep their place between earlier and later requests.
   * Returns the entry's index.
   */
  propose(commands: readonly ControlCommand[]): number {
    assert(commands.length > 0, "An entry must have commands");
    return this.#seal(commands, false);
  }

  /** Proposes a new cluster membership in a log entry of its own. Returns the entry's index. */
  proposeMembership(membership: Membership): number {
    return this.#seal([{ kind: "configured", membership }], true);
  }

  #seal(commands: readonly ControlCommand[], isConfiguration: boolean): number {
    const { batcher } = this;
    const { raft } = this.#consensus;
    assert(raft.role === "leader", "Only a leader may propose commands");
    if (batcher.isOpen) batcher.seal();
    this.#put(commands);
    batcher.seal(isConfiguration);
    this.#consensus.wantTurn();
    return raft.lastIndex;
  }

  /** Schedules the disk write of the log entry being built. If a write is in flight, its completion does that instead. */
  wantSubmit(): void {
    const index = this.openIndex;
    if (index !== this.#begunIndex && this.batcher.isOpen) {
      this.#begunIndex = index;
      const atMs = this.#consensus.clock.monotonicMs();
      this.#begun.push({ index, atMs, before: this.batcher.added - 1 });
    }
    if (this.#consensus.log.isIdle) this.#consensus.wantTurn();
  }

  /** Counts the latency of the entries up to `index`, which are applied now. */
  applied(index: number): void {
    const begun = this.#begun;
    for (let first = begun[0]; first !== undefined && first.index <= index; first = begun[0]) {
      begun.shift();
      const requests = (begun[0]?.before ?? this.batcher.added) - first.before;
      this.latencyMs.record(
        this.#consensus.clock.monotonicMs() - first.atMs,
        Math.max(1, requests),
      );
    }
  }

  /** Submits the log's next disk write, unless one is in flight. @param isOpen Whether this node accepts requests, which may still arrive. */
  submit(isOpen: boolean, appliedIndex: number): void {
    const { clock, log, raft } = this.#consensus;
    const { batcher } = this;
    if (!log.isIdle || batcher.isEmpty) return;
    // A Raft term must be durable before its log entries are: recovery takes a log with a higher term than the saved one as a sign of a lost vote.
    if (!raft.isStateSaved) return;
    // Only client requests wait to be batched. Log entries from a leader are written without delay.
    if (isOpen && batcher.queue.length === 0 && this.#gathering.isOn(batcher.added, clock)) {
      this.#consensus.wantTurn();
      return;
    }
    this.#gathering.end();
    const write = batcher.take();
    if (write === undefined) return;
    if (!log.append(write, raft.commitIndex)) {
      // No segment has space yet. The write is retried when the next segment is preallocated.
      log.maintain(appliedIndex);
      return;
    }
    batcher.queue.shift();
    this.#gathering.submitted(batcher.added);
    this.submittedMs = clock.monotonicMs();
  }

  /** Called when the log's disk write in flight has become durable. */
  synced(): void {
    this.#gathering.synced(this.batcher.added);
  }

  /** When the log has been idle for a while, appends a write without entries, which records that the last write is durable. */
  appendIdleFrame(now: number): void {
    const { log, raft, tuning } = this.#consensus;
    if (!this.batcher.isEmpty || !log.needsIdleFrame(raft.commitIndex)) return;
    if (now - this.submittedMs < tuning.idleFrameMs) return;
    log.appendIdleFrame(raft.commitIndex);
  }

  /** Whether no log write is queued or in flight. On a leader, all entries must be applied, too. */
  get isDrained(): boolean {
    const { log, raft } = this.#consensus;
    if (!this.batcher.isEmpty || !log.isIdle) return false;
    return raft.role !== "leader" || this.unapplied.isEmpty;
  }

  /** Truncates the log from `index` on, because a new leader has written other entries in their place. */
  truncate(index: number, applied: ChainEnd): void {
    const { log, logger } = this.#consensus;
    const { first, end } = this.unapplied.cutAt(index, applied);
    logger.warn("log_truncated", {
      after_index: end.index,
      last_index: this.batcher.chain.index,
    });
    this.batcher.cut(end, first);
    log.cut(end);
    this.unapplied.cut(index);
    this.#begun = [];
    this.#begunIndex = 0;
  }
}

/**
 * Group commit: decides at each pass of the event loop whether a disk write waits for requests that are still arriving. A
 * write of many requests costs little more than a write of one, and each write takes as much processor time as ten
 * requests. No timer runs. The methods' `added` parameter is the number of requests since startup.
 */
export class Gathering {
  #seen = 0;
  #emptyPasses = 0;
  /** Number of requests in all disk writes so far, and in the write in flight. */
  #submitted = 0;
  #inFlight = 0;
  /** Number of requests that the next group commit waits for: as many as were in progress when the last write ended. */
  expected = 0;
  #untilMs = 0;
  readonly #tuning: ReplicaTuning;

  constructor(tuning: ReplicaTuning = REPLICA_TUNING) {
    this.#tuning = tuning;
  }

  /**
   * Whether to delay a write further: until the expected requests arrive, several event-loop passes bring none, or time is up.
   */
  isOn(added: number, clock: Clock): boolean {
    // One request can make two changes, such as a record and its lease.
    if (this.expected <= 2 || added - this.#submitted >= this.expected) return false;
    this.#emptyPasses = added === this.#seen ? this.#emptyPasses + 1 : 0;
    if (this.#emptyPasses >= this.#tuning.emptyPassesMax) return false;
    this.#seen = added;
    const now = clock.monotonicMs();
    if (this.#untilMs === 0) this.#untilMs = now + this.#tuning.gatherMsMax;
    return now < this.#untilMs;
  }

  /** Stops waiting for more requests to batch into the current disk write. The next write may wait again. */
  end(): void {
    this.#untilMs = 0;
  }

  /** Records that all requests received so far have been submitted to the disk. */
  submitted(added: number): void {
    this.#inFlight = added - this.#submitted;
    this.#submitted = added;
  }

  /** Called when a disk write is durable. The next group commit expects one request per client just answered, plus those that arrived meanwhile. */
  synced(added: number): void {
    this.expected = this.#inFlight + added - this.#submitted;
  }
}
