// The consensus state of one node: the variables of Raft figure 2, and those for timeouts, flow control and reads. Only
// `step` changes it; all other code only reads it.

import { assert } from "../../base/lib/assert.ts";
import { type Configuration, isVoter, membersOf } from "./configuration.ts";
import type { RaftMessage, TermRun } from "./messages.ts";
import { Progress } from "./progress.ts";
import { RAFT_TUNING, type RaftTuning } from "./tuning.ts";

/** Role of a node in its term. A pre-candidate asks whether it would be elected, and has not changed its term or vote yet. */
export type RaftRole = "follower" | "preCandidate" | "candidate" | "leader";

/** A linearizable read. `from` is the node that received it: this node or a follower. */
export interface AskedRead {
  readonly from: string;
  readonly context: number;
}

/** What a node's Raft state machine starts with: the state that was read from its disk, and its settings. */
export interface RaftOptions extends Partial<RaftTuning> {
  readonly nodeId: string;
  readonly configuration: Configuration;
  /** Index of the log entry that set the current Raft configuration. */
  readonly configurationIndex: number;
  readonly term: number;
  /** The node that this node voted for in `term`; empty if it has not voted. */
  readonly vote: string;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly lastIndex: number;
  /**
   * Terms of the log's entries as runs of equal terms, ascending; empty for an empty log. If the first run begins above
   * index 1, it begins at the last compacted entry: the term of that entry is known, but the entry itself can no longer be
   * sent.
   */
  readonly runs: readonly TermRun[];
  /** For so many ticks a silent leader keeps its followers, and silent followers their leader. */
  readonly electionTicks: number;
  /**
   * The same once their connection has closed, and the length of a round of an election; by default `electionTicks`.
   * A node waits a random number of ticks more, fewer than these, before it stands.
   */
  readonly quickTicks?: number;
  /** The longest transfer of leadership; by default `electionTicks`. */
  readonly transferTicks?: number;
  readonly heartbeatTicks: number;
  /** A random number in [0, 1), from which the first election timeout is drawn. */
  readonly random: number;
  /** Whether this node's log or vote was lost or damaged, so that it must not vote or be a candidate. */
  readonly isFenced: boolean;
  /** Whether a node asks for pre-votes before it stands for election. Only test scenarios turn this off. */
  readonly isPreVote?: boolean;
  /** Whether a leader steps down when it hears from no majority. Only test scenarios turn this off. */
  readonly isCheckQuorum?: boolean;
  /** Whether a leader that is no longer a voter steps down. Only test scenarios turn this off. */
  readonly isStepDownOnRemoval?: boolean;
}

/** The whole consensus state of one node. */
export class RaftState {
  readonly options: Required<RaftOptions>;
  readonly nodeId: string;
  role: RaftRole = "follower";
  term: number;
  vote: string;
  /** Whether the Raft term and vote are durable. Until they are, messages that depend on them are held back. */
  isStateSaved = true;
  leaderId: string | undefined = undefined;
  isFenced: boolean;
  isStopping = false;

  configuration: Configuration;
  configurationIndex: number;
  /** Index of the last log entry that may change the membership. No other membership change may be appended until it is applied. */
  pendingConfigurationIndex = 0;

  readonly terms: TermRuns;
  /** Log entries up to this index are durable on this node. */
  durableIndex: number;
  commitIndex: number;
  appliedIndex: number;
  /** Log entries up to this index are compacted, and can no longer be sent to followers. */
  compactedIndex: number;

  /** On a follower: log entries up to this index are known to equal those of the current term's leader. */
  matchedIndex = 0;
  /** On a follower: the highest log index that it has acknowledged as durable to the current term's leader. */
  answeredIndex = 0;

  /** On the leader: index of the first entry of its term. Only entries from here on commit by counting replicas (Raft §5.4.2). */
  termStartIndex = 0;
  /** On the leader: the replication progress of every member, itself included, in the order of their ids. Empty on other nodes. */
  progress = new Map<string, Progress>();
  /** On the leader: the node to which it is transferring leadership. */
  transferee: string | undefined = undefined;
  /** On a candidate: the replies of the voters. Its own vote is added once it is durable. */
  readonly votes = new Map<string, boolean>();
  /** On a pre-candidate: the replies about the next term. If it stood in this one, late `votes` can still elect it. */
  readonly preVotes = new Map<string, boolean>();
  /** The peers that have closed their connection, and not opened another. */
  readonly cutOff = new Set<string>();
  /** Whether the leader's connection has closed since its last message. A new one may be that of a restarted process. */
  isLeaderCutOff = false;

  /** Below 0 while other nodes get time to save their votes. */
  electionElapsedTicks = 0;
  heartbeatElapsedTicks = 0;
  transferElapsedTicks = 0;
  /** `quickTicks` with the random part; 0: a new timeout is drawn at the next tick. */
  electionTimeoutTicks: number;

  /** On the leader: number of the last heartbeat round that it began, to confirm its leadership for linearizable reads. */
  round = 0;
  /** On the leader: linearizable reads that wait for the next heartbeat round. */
  waitingReads: AskedRead[] = [];
  /** On the leader: the linearizable reads of the current heartbeat round, and the index that must be applied before they are answered. */
  roundReads: AskedRead[] = [];
  roundIndex = 0;
  /**
   * On a follower: linearizable reads that it forwarded to the leader and that are not answered yet. Every election
   * timeout they move on to `forwardedReadsBefore`; those that are still there one timeout later fail.
   */
  forwardedReads: number[] = [];
  forwardedReadsBefore: number[] = [];
  forwardedTicks = 0;

  /** Raft messages that are held back until the term and vote they depend on are durable. */
  held: RaftMessage[] = [];

  constructor(options: Required<RaftOptions>) {
    const terms = new TermRuns(options.runs, options.lastIndex);
    this.options = options;
    this.nodeId = options.nodeId;
    // Log entries of a later term may have become durable before that term was saved. The saved vote belongs to the earlier term.
    this.term = Math.max(options.term, terms.lastTerm);
    this.vote = options.term === this.term ? options.vote : "";
    this.isFenced = options.isFenced;
    this.configuration = options.configuration;
    this.configurationIndex = options.configurationIndex;
    this.terms = terms;
    this.durableIndex = options.lastIndex;
    this.commitIndex = Math.min(options.commitIndex, options.lastIndex);
    this.appliedIndex = options.appliedIndex;
    this.compactedIndex = terms.firstIndex > 1 ? terms.firstIndex : 0;
    this.electionTimeoutTicks = drawTimeout(options.quickTicks, options.random);
  }

  get lastIndex(): number {
    return this.terms.lastIndex;
  }

  get lastTerm(): number {
    return this.terms.lastTerm;
  }

  /** Whether this leader is no longer a voter. It then leads only until a majority of the voters has been sent the new configuration. */
  get isLeaving(): boolean {
    return (
      this.role === "leader" &&
      this.options.isStepDownOnRemoval &&
      !isVoter(this.configuration, this.nodeId)
    );
  }
}

/** Creates the Raft state of a node whose log ends at `lastIndex` and is durable up to there. */
export function createRaft(options: RaftOptions): RaftState {
  assert(options.nodeId !== "", "A node must have an id");
  assert(options.heartbeatTicks > 0, "The heartbeat interval must be at least one tick");
  assert(
    options.electionTicks > options.heartbeatTicks,
    "An election timeout of %s ticks is not longer than the heartbeat interval",
    options.electionTicks,
  );
  const { inflightBytesMax, inflightMessagesMax } = { ...RAFT_TUNING, ...options };
  assert(
    inflightBytesMax > 0 && inflightMessagesMax > 0,
    "The limits of a follower's window must be above 0",
  );
  assert(
    options.appliedIndex <= options.lastIndex,
    "Applied up to %s, but the log ends at %s",
    options.appliedIndex,
    options.lastIndex,
  );
  return new RaftState({
    quickTicks: options.electionTicks,
    transferTicks: options.electionTicks,
    isPreVote: true,
    isCheckQuorum: true,
    isStepDownOnRemoval: true,
    ...RAFT_TUNING,
    ...options,
  });
}

/** Term of the log entry at `index`: 0 at index 0, undefined if the entry is compacted or beyond the end of the log. */
export const termAt = (state: RaftState, index: number): number | undefined =>
  state.terms.at(index);

/** Draws an election timeout, in ticks. It is random so that two nodes seldom start an election at the same time (Raft §5.2). */
export const drawTimeout = (electionTicks: number, random: number): number =>
  electionTicks + Math.floor(random * electionTicks);

/** Whether a node that does not lead has no leader to wait for. Mere silence does not say so: a leader may only be paused. */
export const isLeaderGone = ({ configuration, isLeaderCutOff, leaderId }: RaftState): boolean =>
  leaderId === undefined || isLeaderCutOff || !isVoter(configuration, leaderId);

/**
 * Whether the leader may append a change of the configuration now. The previous change must be applied, and the leader must
 * have committed an entry of its own term: otherwise two leaders could change the same configuration in two ways.
 */
export const mayChangeConfiguration = (state: RaftState): boolean =>
  state.role === "leader" &&
  !state.isLeaving &&
  state.pendingConfigurationIndex <= state.appliedIndex &&
  state.commitIndex >= state.termStartIndex;

/**
 * Whether this node may stand for election. A node that has not applied all entries it knows to be committed may lack a
 * change of the configuration, and would count the wrong majority.
 */
export const mayStand = (state: RaftState): boolean =>
  isVoter(state.configuration, state.nodeId) &&
  !state.isFenced &&
  !state.isStopping &&
  state.appliedIndex >= state.commitIndex;

/** Updates the leader's replication progress to the configuration's members. Members that stay keep theirs; new ones begin at `nextIndex`. */
export function trackMembers(state: RaftState, nextIndex: number, isActive: boolean): void {
  const { inflightBytesMax, inflightMessagesMax } = state.options;
  const before = state.progress;
  state.progress = new Map();
  for (const nodeId of membersOf(state.configuration)) {
    const progress =
      before.get(nodeId) ??
      new Progress({ nextIndex, isActive, inflightBytesMax, inflightMessagesMax });
    state.progress.set(nodeId, progress);
  }
}

/** Moves the commit index forward. It never goes back, and never beyond the log. */
export function commitTo(state: RaftState, index: number): void {
  assert(index <= state.lastIndex, "Cannot commit %s: the log ends at %s", index, state.lastIndex);
  state.commitIndex = Math.max(state.commitIndex, index);
}

/**
 * The terms of the log's entries, from the last compacted entry on, which is all that Raft knows of the log. Terms never
 * fall as the index rises. Consecutive entries of one term are one run, so a log of millions of entries has only a few
 * runs.
 */
export class TermRuns {
  readonly #runs: TermRun[];
  #lastIndex: number;

  /** @param runs The first index of each term, ascending, from the first entry whose term is known. Empty for an empty log. */
  constructor(runs: readonly TermRun[], lastIndex: number) {
    assert(runs.length > 0 || lastIndex === 0, "A log that ends at %s must have terms", lastIndex);
    for (const [i, run] of runs.entries()) {
      const before = runs[i - 1];
      assert(run.index > (before?.index ?? 0), "A run of terms cannot begin at %s", run.index);
      assert(run.term >= (before?.term ?? 0), "Term %s comes after %s", run.term, before?.term);
      assert(
        run.index <= lastIndex,
        "A run begins at %s, the log ends at %s",
        run.index,
        lastIndex,
      );
    }
    this.#runs = [...runs];
    this.#lastIndex = lastIndex;
  }

  /** Index of the last entry in the Raft log, durable or not; 0 for an empty log. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  /** Term of the last entry in the Raft log; 0 for an empty log. */
  get lastTerm(): number {
    return this.#runs.at(-1)?.term ?? 0;
  }

  /** The first Raft log index whose term is known; 0 for an empty log. */
  get firstIndex(): number {
    return this.#runs[0]?.index ?? 0;
  }

  /** Term of the log entry at `index`: 0 at index 0, undefined if the entry is compacted or beyond the end of the log. */
  at(index: number): number | undefined {
    if (index === 0) return 0;
    if (index > this.#lastIndex) return undefined;
    return this.#runs[this.#find(index)]?.term;
  }

  /** Records that the Raft log has grown to `lastIndex`, with entries of `term`. */
  append(lastIndex: number, term: number): void {
    assert(lastIndex > this.#lastIndex, "The log has an entry %s already", lastIndex);
    assert(term >= this.lastTerm, "Term %s cannot follow term %s", term, this.lastTerm);
    if (this.#runs.length === 0 || term > this.lastTerm)
      this.#runs.push({ index: this.#lastIndex + 1, term });
    this.#lastIndex = lastIndex;
  }

  /** Records that the Raft log was truncated after `lastIndex`. */
  truncate(lastIndex: number): void {
    assert(
      lastIndex >= this.firstIndex || lastIndex === 0,
      "Cannot truncate to %s: it is compacted",
      lastIndex,
    );
    while ((this.#runs.at(-1)?.index ?? 0) > lastIndex) this.#runs.pop();
    this.#lastIndex = Math.min(this.#lastIndex, lastIndex);
  }

  /** Forgets the terms of the compacted log entries below `index`. The term at `index` itself stays known. */
  compact(index: number): void {
    const at = this.#find(index);
    const term = this.#runs[at]?.term;
    if (term !== undefined) this.#runs.splice(0, at + 1, { index, term });
  }

  /** Records that the Raft log was replaced by an empty one that begins after `index`. Only the term at `index` is known. */
  replace(index: number, term: number): void {
    this.#runs.splice(0, this.#runs.length, { index, term });
    this.#lastIndex = index;
  }

  /** The terms of the log entries `(prevIndex, lastIndex]`, run-length encoded. */
  slice(prevIndex: number, lastIndex: number): TermRun[] {
    assert(lastIndex <= this.#lastIndex, "There is no entry %s yet", lastIndex);
    if (prevIndex === lastIndex) return [];
    const from = this.#find(prevIndex + 1);
    assert(from >= 0, "Entry %s is compacted", prevIndex + 1);
    const slice: TermRun[] = [];
    for (let i = from; i < this.#runs.length; i += 1) {
      const run = this.#runs[i] as TermRun;
      if (run.index > lastIndex) break;
      slice.push(i === from ? { index: prevIndex + 1, term: run.term } : run);
    }
    return slice;
  }

  /** The highest log index, up to `lastIndex`, for which the entries after `prevIndex` span at most `runsMax` terms. */
  limit(prevIndex: number, lastIndex: number, runsMax: number): number {
    if (this.#runs.length <= runsMax) return lastIndex;
    const behind = this.#runs[this.#find(prevIndex + 1) + runsMax];
    return behind === undefined ? lastIndex : Math.min(lastIndex, behind.index - 1);
  }

  /** The first index in `[from, to]` where this log has no entry, or an entry whose term is not `term`; undefined if there is none. */
  firstDifference(from: number, to: number, term: number): number | undefined {
    for (let index = from; index <= to; ) {
      if (this.at(index) !== term) return index;
      index = this.#runs[this.#find(index) + 1]?.index ?? this.#lastIndex + 1;
    }
    return undefined;
  }

  /**
   * The highest index, up to `index`, whose term is at most `term`. A log that has `term` at `index` cannot match this log
   * beyond it. A result with term 0 and an index above 0 means that the term there is not known, so the logs may match.
   */
  highestMatch(index: number, term: number): TermRun {
    for (let at = index; at > 0; ) {
      const here = this.at(at);
      if (here === undefined) return { index: at, term: 0 };
      if (here <= term) return { index: at, term: here };
      at = (this.#runs[this.#find(at)] as TermRun).index - 1;
    }
    return { index: 0, term: 0 };
  }

  /** Position in `#runs` of the term that contains `index`, or -1. Checks the newest term first, as the most common case. */
  #find(index: number): number {
    let low = -1;
    let high = this.#runs.length - 1;
    if (high >= 0 && (this.#runs[high] as TermRun).index <= index) return high;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if ((this.#runs[middle] as TermRun).index <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}
