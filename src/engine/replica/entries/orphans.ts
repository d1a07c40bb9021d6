// The writes that were in the log, but not answered, when this node lost the lead. It learns their outcome as a follower.
//
// An index and a term identify an entry. It is stored if the committed log has that term at that index. It can never be stored if
// the committed log has another term there, or ends before it with a later term: terms never fall along a log.
// A node whose disk hangs cannot answer the new leader, and so hears of no commit. So each leader also tells where its term begins.

import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { type RaftState, termAt } from "../../raft/mod.ts";
import type { RunningClock } from "../time/running-clock.ts";
import type { ReplicaTuning } from "../tuning.ts";

/** What orphans need of their replica. */
interface Consensus {
  readonly raft: RaftState;
  readonly running: RunningClock;
  readonly tuning: ReplicaTuning;
  readonly proposedIndex: number;
  readonly proposedTerm: number;
}
type Gate = { readonly refusalOfOthers: Refusal };
type LeaderChange = { readonly hearsMajority: boolean };

/** The answer to a write whose outcome this node will not learn. */
export const UNKNOWN: Refusal = refuse(
  "timeout",
  "The node stopped leading before the write was confirmed: it may have been stored or not",
  { outcome: "unknown" },
);

/** A request that waits for an entry of a former term. */
export interface Orphan {
  readonly index: number;
  /** Whether its caller goes on with the state, so that the entry must be applied here whatever the disk does. */
  readonly needsState: boolean;
  /** False if parts of it may be in earlier entries. It is then never said to be unstored. */
  readonly isWhole: boolean;
  /** Whether its client can safely send it to another node, and so should not wait at one that is cut off. */
  readonly isRepeatable: boolean;
  readonly stored: () => void;
  readonly refused: (refusal: Refusal) => void;
}

/** The orphans of one replica. */
export class Orphans {
  readonly #consensus: Consensus;
  readonly #gate: Gate;
  readonly #change: LeaderChange;
  readonly #waiting: {
    readonly orphan: Orphan;
    readonly term: number;
    readonly untilMs: number;
  }[] = [];
  /** What they were last judged by. */
  #judgedBy = "";
  /** The first entry of the newest term that is known to be committed. */
  #termStart = { index: 0, term: 0 };

  constructor(consensus: Consensus, gate: Gate, change: LeaderChange) {
    this.#consensus = consensus;
    this.#gate = gate;
    this.#change = change;
  }

  /** Takes a request of the term that has just ended. One whose entry got no index is refused at once. */
  readonly adopt = (orphan: Orphan): void => {
    const { proposedIndex, proposedTerm: term, running, tuning } = this.#consensus;
    if (orphan.index > proposedIndex) this.#drop(orphan);
    else this.#waiting.push({ orphan, term, untilMs: running.nowMs + tuning.orphanMs });
    this.#judgedBy = "";
  };

  /** Takes a leader's report of the committed entry with which its term begins. */
  noteTermStart(index: number, term: number): void {
    if (term > this.#termStart.term) this.#termStart = { index, term };
  }

  /**
   * Answers those whose outcome is known by now, or whose clients have given up.
   * @param isLagging Whether this node's disk has kept it waiting too long to let a client read its own write here.
   */
  turn(appliedIndex: number, isLagging: boolean): void {
    const [first] = this.#waiting;
    if (first === undefined) return;
    const { raft, running } = this.#consensus;
    const start = this.#termStart;
    // Logs that share an entry are equal up to it.
    const commitIndex = Math.max(
      raft.commitIndex,
      termAt(raft, start.index) === start.term ? start.index : 0,
    );
    const isCutOff = !this.#change.hearsMajority;
    const judgedBy = [commitIndex, appliedIndex, start.term, isLagging, isCutOff].join();
    if (this.#judgedBy === judgedBy && running.nowMs < first.untilMs) return;
    this.#judgedBy = judgedBy;
    for (const waiting of this.#waiting.splice(0)) {
      const { orphan, term, untilMs } = waiting;
      const committedTerm = termAt(raft, Math.min(orphan.index, commitIndex));
      const isReached = orphan.index <= commitIndex;
      const isStored = isReached && committedTerm === term;
      const isReplaced =
        committedTerm !== undefined && (isReached ? !isStored : committedTerm > term);
      const isDropped = isReplaced || (start.term > term && start.index <= orphan.index);
      const mayAnswer = orphan.index <= appliedIndex || (isLagging && !orphan.needsState);
      if (isStored && mayAnswer) orphan.stored();
      else if (isDropped) this.#drop(orphan);
      else if (running.nowMs >= untilMs || (isCutOff && orphan.isRepeatable))
        orphan.refused(UNKNOWN);
      else this.#waiting.push(waiting);
    }
  }

  #drop(orphan: Orphan): void {
    orphan.refused(orphan.isWhole ? this.#gate.refusalOfOthers : UNKNOWN);
  }

  /** This replica closes, so it learns no more. */
  close(): void {
    for (const { orphan } of this.#waiting.splice(0)) orphan.refused(UNKNOWN);
  }
}
