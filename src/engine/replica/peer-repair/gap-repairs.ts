// Fills the gaps of a member's log with the records of its peers. A round has two parts:
//
// 1. It asks the peers about each gap, until one has all of it; otherwise a part will do, and the next round asks for the
//    rest. That writes nothing, so a gap that nobody can fill costs little.
// 2. It rewrites one neighbouring file as an archive, with its own records and those of the gaps that fit there.
//
// A repair only adds records. A gap that cannot be filled safely stays, and is logged: a re-sync could destroy the last copy
// of another member's gap, or the majority. Each question is asked once. Any failure in the second part discards the archive, so no late reply is taken for another.

import { Complaints } from "../../../base/lib/runtime/complaints.ts";
import type { ArchiveRepair, LiveSegment } from "../../log/mod.ts";
import { DiskBytes, encodeKept, type FileError, type Gap, hostOf } from "../../log/mod.ts";
import type { ControlMessage } from "../peers/peer-codec.ts";
import { answerWaitMs } from "./answer-wait.ts";
import type { Gaps, KnownGap } from "./gaps.ts";
import { type RecordRepairOptions, readForRepair } from "./record-repairs.ts";

/** Records in the format of an archive, with the first offset that their sender still has. */
interface Sent {
  readonly floor: number;
  readonly kept: Uint8Array;
}

/** What a peer has of the wanted offsets. */
type Answer =
  | ({ readonly kind: "records" } & Sent)
  | { readonly kind: "part"; readonly part: Gap }
  | { readonly kind: "lacks" | "lacksTombstones" | "silent" };

/** Work that waits: it yields a function that starts a step, and goes on when the step calls back. */
type Steps<T = void> = Generator<(resume: () => void) => void, T, void>;

function* resultOf<T>(start: (done: (result: T) => void) => void): Steps<T> {
  let result: T | undefined;
  yield (resume) =>
    start((value) => {
      result = value;
      resume();
    });
  return result as T;
}

const WHY = {
  silent: "is silent about a gap, or has a later gap in that compacted partition",
  lacksTombstones: "has removed tombstones that may have been in a gap",
} as const;

/** The id of the questions in the first part. A repair has the number of its archive, which is never 0. */
const SURVEY = 0;

/** Repairs the gaps of one log. */
export class GapRepairs {
  /** Whether an archive is being written. */
  isBusy = false;
  readonly #options: RecordRepairOptions;
  readonly #gaps: Gaps;
  readonly #complaints: Complaints;
  /** Unanswered questions since the last repair. Each doubles the wait: on a busy link, records queue behind the log. */
  #silences = 0;
  #round: Steps | undefined;
  #roundMs = Number.NEGATIVE_INFINITY;
  /** The open question. */
  #asked:
    | (Gap & { peer: string; id: number; atMs: number; done: (answer: Answer) => void })
    | undefined;
  /** What to do at the next tick. */
  #onTick: (() => void) | undefined;
  /** By member: since when it has waited for a snapshot, without progress of a repair. */
  readonly #withheldMs = new Map<string, number>();

  constructor(options: RecordRepairOptions, gaps: Gaps) {
    this.#options = options;
    this.#gaps = gaps;
    this.#complaints = new Complaints(options.logger);
  }

  /**
   * Whether a member may get a snapshot. That replaces its files, which may have the last copy of the records of a gap.
   * A member may never answer, so the wait has a limit.
   */
  mayOffer(to: string): boolean {
    const { nowMs, tuning } = this.#options;
    const gaps = this.#gaps;
    if (gaps.isKnown && gaps.all().every(({ lackedBy }) => lackedBy.has(to))) {
      this.#withheldMs.delete(to);
      return true;
    }
    // A leader that cannot get ready may need this very member for its majority.
    const waitMs = gaps.isReady() ? tuning.gapOfferWaitMs : tuning.unreadyOfferWaitMs;
    return nowMs() - this.#withheldMs.getOrInsert(to, nowMs()) >= waitMs;
  }

  /** Called when a member connects, which it may do with other files than before. */
  met(nodeId: string): void {
    this.#withheldMs.delete(nodeId);
    for (const { lackedBy } of this.#gaps.all()) lackedBy.delete(nodeId);
    this.#roundMs = Number.NEGATIVE_INFINITY;
  }

  tick(): void {
    const { nowMs, peers, tuning } = this.#options;
    const onTick = this.#onTick;
    this.#onTick = undefined;
    onTick?.();
    const waitMs = answerWaitMs(tuning, this.#silences);
    if (this.#asked !== undefined && nowMs() - this.#asked.atMs >= waitMs) {
      this.#silences += 1;
      this.#answer({ kind: "silent" });
    }
    if (this.#round !== undefined || this.#gaps.isEmpty || !this.#gaps.isKnown) return;
    if (nowMs() < this.#roundMs || peers().length === 0) return;
    this.#round = this.#run();
    this.#resume();
  }

  /** Handles records from a peer. */
  take(from: string, id: number, sent: Sent): void {
    if (this.#asked?.peer === from && this.#asked.id === id)
      this.#answer({ kind: "records", floor: sent.floor, kept: sent.kept });
  }

  /** Handles a peer's reply that it cannot give the records. */
  refused(
    from: string,
    reply: Extract<ControlMessage, { kind: "lacksRecords" | "lacksTombstones" }>,
  ): void {
    const asked = this.#asked;
    if (asked?.peer !== from || asked.id !== reply.index) return;
    if (reply.kind === "lacksTombstones") this.#answer({ kind: "lacksTombstones" });
    else if (reply.key === asked.key && reply.offset === asked.offset) {
      const { key, hasFrom: offset, hasTo: endOffset } = reply;
      const isPart = asked.offset <= offset && offset < endOffset && endOffset <= asked.endOffset;
      this.#answer(isPart ? { kind: "part", part: { key, offset, endOffset } } : { kind: "lacks" });
    }
  }

  #answer(answer: Answer): void {
    const asked = this.#asked;
    this.#asked = undefined;
    asked?.done(answer);
  }

  readonly #resume = (): void => {
    // A re-sync is about to close the log.
    if (this.#options.log.jobs.isEnding) return;
    const step = this.#round?.next();
    if (step?.done === false) step.value(this.#resume);
    else this.#round = undefined;
  };

  *#run(): Steps {
    const { log, nowMs, offsets, tuning } = this.#options;
    const holders = yield* this.#survey();
    const place = hostOf(log.segments, [...holders.keys()], offsets.floorOf);
    const isFilled =
      place !== undefined &&
      (yield* this.#prepare(place.host)) &&
      (yield* this.#rewrite(place.host, place.gaps, holders));
    this.#roundMs = nowMs() + (isFilled ? 0 : tuning.repairAgainMs);
  }

  /** Returns a peer for each gap that one can fill, or for a part of it. */
  *#survey(): Steps<ReadonlyMap<Gap, string>> {
    const holders = new Map<Gap, string>();
    let last: string | undefined;
    for (const gap of this.#gaps.all()) {
      const peers = this.#options.peers();
      let best: readonly [Gap, string] | undefined;
      const why: string[] = [];
      for (const peer of peers.toSorted(
        (one, other) => Number(other === last) - Number(one === last),
      )) {
        const answer = yield* this.#ask(peer, SURVEY, gap);
        if (answer.kind === "lacks") gap.lackedBy.add(peer);
        else if (answer.kind !== "silent") gap.lackedBy.delete(peer);
        if (answer.kind === "records") {
          best = [gap, peer];
          this.#withheldMs.clear();
          last = peer;
          break;
        }
        if (answer.kind === "part") {
          const { part } = answer;
          // Only a part at an end of the gap is sure to fit a file.
          const isAtEnd = part.offset === gap.offset || part.endOffset === gap.endOffset;
          if (best === undefined || isAtEnd) best = [part, peer];
        } else if (answer.kind !== "lacks") why.push(`${peer} ${WHY[answer.kind]}`);
      }
      if (best !== undefined) holders.set(...best);
      else if (why.length > 0) this.#complain(gap, why.join("; "));
    }
    return holders;
  }

  #complain(gap: KnownGap, message: string): void {
    const { nowMs } = this.#options;
    const [{ topic, partition } = {}] = this.#gaps.ranges([gap]);
    const fields = { message, topic, partition, offset: gap.offset };
    this.#complaints.log("warn", "repair_failed", `${gap.key} ${message}`, fields, nowMs());
  }

  #ask(peer: string, id: number, { key, offset, endOffset }: Gap): Steps<Answer> {
    const { guard, nowMs, sendControl } = this.#options;
    return resultOf((done) => {
      const range = { key, offset, endOffset };
      this.#asked = { ...range, peer, id, atMs: nowMs(), done };
      sendControl(peer, {
        kind: "wantRecords",
        index: id,
        ...range,
        ...guard.ask(key, offset),
        tellsLack: true,
      });
    });
  }

  /** Waits until a file may become an archive. Returns false if it has left the log or is damaged. */
  *#prepare(host: LiveSegment): Steps<boolean> {
    const { log } = this.#options;
    while (log.has(host) && !host.isDamaged) {
      if (log.mayKeepRecordsAlone(host)) return log.space.has(new DiskBytes(host.position));
      if (log.segments.hasActive && host === log.segments.active) log.keys.seal();
      log.reclaimer.wantsBase = true;
      yield (resume) => {
        this.#onTick = resume;
      };
    }
    return false;
  }

  *#rewrite(
    host: LiveSegment,
    gaps: readonly Gap[],
    holders: ReadonlyMap<Gap, string>,
  ): Steps<boolean> {
    const { log, logger, offsets } = this.#options;
    const repair = log.repairRecords(host, offsets.floorOf, gaps);
    this.isBusy = true;
    const message = yield* this.#write(repair, holders);
    this.isBusy = false;
    if (message !== undefined) {
      logger.warn("repair_failed", { message });
      repair.discard();
      return false;
    }
    this.#silences = 0;
    for (const { key } of gaps) this.#gaps.findIn(key);
    const records = gaps.reduce((sum, { offset, endOffset }) => sum + endOffset - offset, 0);
    logger.info("gap_repaired", { records, by: repair.sequence });
    // A peer that has deleted the records sends none, and the gap stays until this node has applied that.
    return this.#gaps.isEmpty;
  }

  /** Returns why it has failed. */
  *#write(repair: ArchiveRepair, holders: ReadonlyMap<Gap, string>): Steps<string | undefined> {
    const { log } = this.#options;
    let error = yield* resultOf<FileError | undefined>((done) => repair.begin(done));
    for (let [wanted] = repair.wanted; wanted && !error; [wanted] = repair.wanted) {
      const peer = wanted.gap && holders.get(wanted.gap);
      const answer = yield* peer ? this.#ask(peer, repair.sequence, wanted) : this.#readOwn(wanted);
      if (answer.kind !== "records") return `${peer ?? "this node"} has not given the records`;
      const outcome = yield* resultOf<FileError | "invalid" | undefined>((done) => {
        if (!repair.add(answer.kept, answer.floor, done)) done("invalid");
      });
      if (outcome === "invalid") return `${peer ?? "this node"} has given other records`;
      this.#withheldMs.clear();
      error = outcome;
    }
    error ??= yield* resultOf<FileError | undefined>((done) => log.repairedRecords(repair, done));
    return error?.message;
  }

  #readOwn(range: Gap): Steps<Answer> {
    return resultOf((done) =>
      readForRepair(this.#options, range, (slices) =>
        done(
          slices.length === 0
            ? { kind: "lacks" }
            : { kind: "records", floor: 0, kept: encodeKept(range.key, slices) },
        ),
      ),
    );
  }
}
