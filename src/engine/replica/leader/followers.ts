// Replicates the leader's log to its followers. Reads the entries that each follower lacks, from memory at once or
// from disk, and passes them to the transport as far as flow control allows. A slow follower does not delay the others.

import type { EntrySpan } from "../../log/mod.ts";
import { makeAppend, nextAppend } from "../../raft/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { Writes } from "../entries/writes.ts";
import type { PeerRepair } from "../peer-repair/peer-repair.ts";
import { encodeRaft } from "../peers/peer-codec.ts";

/** Sends the leader's log entries (AppendEntries) to every follower. */
export class Followers {
  readonly #consensus: Consensus;
  readonly #writes: Writes;
  readonly #peerRepair: PeerRepair;
  readonly #catchUpBytes: number;
  /** The followers for which the leader is currently reading log entries from disk. */
  readonly #reading = new Set<string>();
  /** For each follower whose place is being probed: the term and index after which it was last sent entries. */
  readonly #probed = new Map<string, string>();
  /** For each follower that has not caught up since it was offered files: the index at which they end. */
  readonly #copiedTo = new Map<string, number>();
  /** The commit index, and the number of turns since it has changed. */
  #news = { index: 0, turns: 0 };

  /** @param catchUpBytes A follower that lags by more bytes of the log than this gets a snapshot instead of entries. */
  constructor(consensus: Consensus, writes: Writes, peerRepair: PeerRepair, catchUpBytes: number) {
    this.#consensus = consensus;
    this.#writes = writes;
    this.#peerRepair = peerRepair;
    this.#catchUpBytes = catchUpBytes;
  }

  /** Sends each follower the entries that it lacks, as far as flow control allows. */
  replicate(): void {
    const { raft } = this.#consensus;
    if (raft.role !== "leader") return;
    if (this.#news.index === raft.commitIndex) this.#news.turns += 1;
    else this.#news = { index: raft.commitIndex, turns: 0 };
    for (const to of raft.progress.keys()) if (to !== raft.nodeId) this.#serve(to);
  }

  #serve(to: string): void {
    const { raft, log, transport, tuning } = this.#consensus;
    if (this.#reading.has(to) || !transport.link(to).isConnected) return;
    // Only log entries that were submitted to this node's disk can be read from the in-memory tail of the log and sent.
    const placedIndex = log.placedEnd.index;
    for (let i = 0; i < tuning.appendsPerTurnMax; i++) {
      const next = nextAppend(raft, to);
      if (next === undefined) return;
      if (next.kind === "snapshot") {
        this.#offer(to, raft.progress.get(to)?.nextIndex ?? 1, Number.POSITIVE_INFINITY);
        return;
      }
      const { prevIndex, lastIndex } = next;
      if (lastIndex === prevIndex) {
        const isNewsAlone = raft.progress.get(to)?.state === "replicate";
        if (isNewsAlone) this.#copiedTo.delete(to);
        if (!isNewsAlone || this.#isNewsDue()) this.#send(to, prevIndex, undefined);
        return;
      }
      if (prevIndex >= placedIndex) return;
      const missingBytes = i === 0 ? log.segments.bytesAfter(prevIndex) : 0;
      // What is written during a copy may be too much again, so a second copy could be followed by a third, and so on.
      const isCopied = prevIndex >= (this.#copiedTo.get(to) ?? Number.POSITIVE_INFINITY);
      const isFar = missingBytes > this.#catchUpBytes && !isCopied;
      if (isFar && this.#offer(to, prevIndex + 1, missingBytes)) return;
      // A follower whose entries must be read from disk gets one message at a time, which limits the load on its disk and the leader's.
      const isWaitedFor = (raft.progress.get(to)?.inflightMessages ?? 0) > 0;
      // Each heartbeat allows another probe. With entries in each, a slow link would carry nothing but copies.
      const isProbed =
        this.#probed.size > 0 && this.#probed.get(to) === this.#probeOf(to, prevIndex);
      if (isProbed || (isWaitedFor && !log.entries.isInMemory(prevIndex + 1, to))) {
        // The follower may have missed the entries in flight. The reply to an empty AppendEntries tells whether it did.
        if (raft.progress.get(to)?.isAppendDue === true) this.#send(to, prevIndex, undefined);
        return;
      }
      const span = log.entries.read(
        prevIndex + 1,
        Math.min(lastIndex, placedIndex),
        tuning.appendBytes,
        to,
      );
      if (span instanceof Promise) {
        this.#readingFor(to, prevIndex, raft.term, span);
        return;
      }
      if (!this.#send(to, prevIndex, span)) return;
    }
  }

  /**
   * Whether to send the commit index without entries. A pending write's AppendEntries carries it too, and so do heartbeats
   * if the write takes long. After many clients have got their replies, the next write is only a few turns away.
   */
  #isNewsDue(): boolean {
    const { tuning } = this.#consensus;
    if (!this.#writes.batcher.isEmpty) return false;
    if (this.#writes.expected < tuning.crowdMin || this.#news.turns >= tuning.newsTurnsMax)
      return true;
    this.#consensus.wantTurn();
    return false;
  }

  /** Returns whether the follower gets files now. */
  #offer(to: string, nextIndex: number, entryBytes: number): boolean {
    this.#peerRepair.offer(to, nextIndex, entryBytes);
    const progress = this.#consensus.raft.progress.get(to);
    if (progress?.state !== "snapshot") return false;
    this.#copiedTo.set(to, progress.pendingSnapshot);
    return true;
  }

  #probeOf(to: string, prevIndex: number): string {
    const { raft } = this.#consensus;
    return `${raft.progress.get(to)?.state} ${raft.term} ${prevIndex}`;
  }

  #readingFor(to: string, prevIndex: number, term: number, reading: Promise<EntrySpan>): void {
    const { raft, log } = this.#consensus;
    this.#reading.add(to);
    const done = (span: EntrySpan | undefined): void => {
      this.#reading.delete(to);
      if (span === undefined) return;
      // Raft's state may have changed during the disk read: the follower may no longer need these entries.
      const next = raft.role === "leader" && raft.term === term ? nextAppend(raft, to) : undefined;
      const isWanted = next?.kind === "append" && next.prevIndex === prevIndex;
      const isRefused = isWanted && !this.#send(to, prevIndex, span);
      log.entries.release(span);
      // While the follower's queue is full, another turn would only read the same entries again.
      if (!isRefused) this.#consensus.wantTurn();
    };
    // Ignore a failed read of entries here: the log reader reports damage itself, which stops the node or starts a repair.
    reading.then(done, () => done(undefined));
  }

  #send(to: string, prevIndex: number, span: EntrySpan | undefined): boolean {
    const { clock, raft, transport } = this.#consensus;
    const lastIndex = span === undefined ? prevIndex : span.lastIndex;
    const parts = [encodeRaft(makeAppend(raft, to, prevIndex, lastIndex), clock.wallMs())];
    for (const { bytes, start, end } of span?.slices ?? []) parts.push(bytes.subarray(start, end));
    // All AppendEntries messages use one send priority, so that they stay in order: one without entries must not overtake earlier entries.
    if (!transport.send(to, "bulk", parts)) return false;
    if (raft.progress.get(to)?.state !== "probe") this.#probed.delete(to);
    else if (span !== undefined) this.#probed.set(to, this.#probeOf(to, prevIndex));
    this.#consensus.drive({ kind: "sent", to, prevIndex, lastIndex, bytes: span?.bytes ?? 0 });
    return true;
  }
}
