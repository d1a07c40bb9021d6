// The clock from which the leader timestamps log entries, kept close to the wall clocks of the cluster. Timestamps never go back.

import type { Consensus } from "../consensus.ts";
import type { Clock } from "../ports.ts";
import { PeerClocks } from "./peer-clocks.ts";

/** The clock for log timestamps runs faster or slower by at most this fraction, to approach the wall clock. */
const SLEW = 0.1;
/**
 * Faster corrections, used when the log's clock is far from a trusted wall clock. Keys and locks expire by the log's clock: at
 * these rates, each lasts at least half and at most twice its time to live.
 */
const CATCH_UP = 1;
const FALL_BACK = 0.5;

/** The clock for log timestamps: the last entry's timestamp plus the time that has passed since, slewed towards the wall clock. */
export class LogTime {
  /** Whether this node's wall clock is trusted: it is the only clock, or a majority of the nodes agrees with it. */
  isClockTrusted = false;
  readonly #clock: Clock;
  readonly #farMs: number;
  #lastMs: number;
  #lastMonotonicMs: number;
  #lastSuspendedMs: number;

  /**
   * Starts the log's clock at the timestamp of the last log entry.
   * @param farMs When the log's clock is further than this from a trusted wall clock, it is corrected fast.
   */
  constructor(clock: Clock, lastEntryMs: number, farMs = Number.POSITIVE_INFINITY) {
    this.#clock = clock;
    this.#farMs = farMs;
    this.#lastMs = lastEntryMs;
    this.#lastMonotonicMs = clock.monotonicMs();
    this.#lastSuspendedMs = this.#suspendedMs();
  }

  /** Milliseconds by which the clock for log timestamps is ahead of the wall clock; negative if it is behind. */
  get offsetMs(): number {
    return (
      this.#lastMs +
      this.#elapsedMs(this.#clock.monotonicMs(), this.#suspendedMs()) -
      this.#clock.wallMs()
    );
  }

  #suspendedMs(): number {
    return this.#clock.suspendedMs?.() ?? 0;
  }

  /** Milliseconds since the last log entry, including the time for which the machine was suspended. */
  #elapsedMs(monotonicMs: number, suspendedMs: number): number {
    const runMs = Math.max(0, monotonicMs - this.#lastMonotonicMs);
    return runMs + Math.max(0, suspendedMs - this.#lastSuspendedMs);
  }

  /** The timestamp for a new log entry, in whole milliseconds. */
  now(): number {
    // Each system clock is read only once: this function is called for every record and key.
    const monotonicMs = this.#clock.monotonicMs();
    const suspendedMs = this.#suspendedMs();
    const elapsedMs = this.#elapsedMs(monotonicMs, suspendedMs);
    const driftMs = this.#clock.wallMs() - (this.#lastMs + elapsedMs);
    const isFar = this.isClockTrusted && Math.abs(driftMs) > this.#farMs;
    const fastest = elapsedMs * (isFar ? CATCH_UP : SLEW);
    const slowest = elapsedMs * (isFar ? FALL_BACK : SLEW);
    const slewedMs = Math.min(Math.max(driftMs, -slowest), fastest);
    this.#set(this.#lastMs + elapsedMs + slewedMs, monotonicMs, suspendedMs);
    return Math.floor(this.#lastMs);
  }

  #set(
    timeMs: number,
    monotonicMs = this.#clock.monotonicMs(),
    suspendedMs = this.#suspendedMs(),
  ): void {
    this.#lastMs = timeMs;
    this.#lastMonotonicMs = monotonicMs;
    this.#lastSuspendedMs = suspendedMs;
  }

  /** Makes the log's clock continue from the timestamp of a log entry that another node has written. */
  follow(entryMs: number): void {
    if (entryMs > this.#lastMs) this.#set(entryMs);
  }

  /** Steps the log's clock forward to the wall clock if that is ahead. Called on a new leader whose clock a majority agrees with. */
  stepForward(): void {
    const wallMs = this.#clock.wallMs();
    if (wallMs > this.#lastMs) this.#set(wallMs);
  }
}

/** The clock for log timestamps on one node. Only the leader advances it; followers adopt the timestamps of the entries they receive. */
export class LogClock {
  readonly #consensus: Consensus;
  readonly #time: LogTime;
  readonly #peers: PeerClocks;
  /** The deadline until which a new leader may step the clock for log timestamps forward to its own wall clock. */
  #stepUntilMs = Number.NEGATIVE_INFINITY;
  /** When the node last warned that the log's timestamps are far from the wall clock; undefined while they are close. */
  #warnedMs: number | undefined;

  /** @param lastEntryMs Timestamp of the last entry of the log. */
  constructor(consensus: Consensus, lastEntryMs: number) {
    const { clock, tuning } = consensus;
    this.#consensus = consensus;
    this.#time = new LogTime(clock, lastEntryMs, tuning.clockFarMs);
    this.#peers = new PeerClocks(clock, tuning.clocksAgreeMs);
  }

  /** The timestamp for a new log entry. */
  readonly now = (): number => this.#time.now();

  /** Makes the log's clock continue from the timestamp of a log entry that another node has written. */
  follow(entryMs: number): void {
    this.#time.follow(entryMs);
  }

  /** Records that a message from a peer has arrived, and that the peer's wall clock showed `wallMs`. */
  notePeerTime(nodeId: string, wallMs: number): void {
    this.#peers.notePeerTime(nodeId, wallMs);
  }

  /** Milliseconds since the last message from a peer; `Infinity` when there was none. */
  silentMs(nodeId: string): number {
    return this.#peers.silentMs(nodeId);
  }

  /** Milliseconds by which the clock for log timestamps is ahead of this node's wall clock; 0 on nodes that are not the leader. */
  get offsetMs(): number {
    return this.#consensus.raft.role === "leader" ? this.#time.offsetMs : 0;
  }

  /** `offsetMs` if the log's clock is far ahead; otherwise 0. */
  get aheadMs(): number {
    const { offsetMs } = this;
    return offsetMs > this.#consensus.tuning.clockFarMs ? offsetMs : 0;
  }

  /** Called when this node has become the leader: for a while it may step the clock for log timestamps forward to its own wall clock. */
  lead(): void {
    const { clock, tuning } = this.#consensus;
    this.#stepUntilMs = clock.monotonicMs() + tuning.clocksWaitMs;
    this.#stepForward();
  }

  /** Steps the clock for log timestamps forward to this new leader's wall clock, once, if a majority of the voters' clocks agrees. */
  #stepForward(): void {
    const { clock, raft } = this.#consensus;
    const isOver = raft.role !== "leader" || clock.monotonicMs() > this.#stepUntilMs;
    if (isOver || !this.#isTrusted()) return;
    this.#stepUntilMs = Number.NEGATIVE_INFINITY;
    this.#time.stepForward();
  }

  #isTrusted(): boolean {
    const { membership, self } = this.#consensus;
    return this.#peers.agree(membership.voters, self.nodeId);
  }

  /** Decides whether the clock for log timestamps may trust this leader's wall clock, and warns while the two are far apart. */
  tick(now: number): void {
    this.#stepForward();
    const { logger, raft, tuning } = this.#consensus;
    if (raft.role !== "leader") return;
    const isTrusted = this.#isTrusted();
    this.#time.isClockTrusted = isTrusted;
    const { offsetMs } = this;
    if (Math.abs(offsetMs) <= tuning.clockFarMs) {
      if (this.#warnedMs !== undefined) logger.info("log_clock_right");
      this.#warnedMs = undefined;
      return;
    }
    if (this.#warnedMs !== undefined && now - this.#warnedMs < tuning.clockWarnMs) return;
    this.#warnedMs = now;
    logger.warn("log_clock_off", {
      offset_s: Math.round(offsetMs / 1000),
      is_node_clock_trusted: isTrusted,
      message: clockAdvice(offsetMs, isTrusted),
    });
  }
}

/** Returns the text that explains why the log's timestamps are far from the wall clock, and what corrects that. */
function clockAdvice(offsetMs: number, isTrusted: boolean): string {
  const where = offsetMs < 0 ? "behind" : "ahead of";
  const what = `Timestamps of new records are ${where} this node's clock`;
  if (!isTrusted)
    return `${what}, and no majority of the nodes agrees with that clock: set the clocks of all nodes by NTP`;
  return offsetMs < 0
    ? `${what}. The time of the log runs up to twice as fast until it is right; a restart of a single node sets it at once`
    : `${what}. The time of the log never goes back: it runs at half speed until the clock has caught up`;
}
