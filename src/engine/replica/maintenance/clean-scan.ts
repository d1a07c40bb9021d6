// Finds out whether there was a moment at which no member had a record that a tombstone has deleted. One answer from each
// member is not enough: a member that has answered could then repair a file from one that is not clean yet. So the leader asks
// twice, the second time after all first answers, and each member must answer with the same epoch both times.

import type { Consensus } from "../consensus.ts";
import type { PeerRepair } from "../peer-repair/peer-repair.ts";
import type { ControlMessage } from "../peers/peer-codec.ts";

/** A partition key, and the offset up to which the partition must be clean. */
type Mark = readonly [key: number, cleanTo: number];
type Answer = Extract<ControlMessage, { kind: "clean" }>;

/** One question to all members. */
interface Round {
  readonly id: string;
  /** The term and the membership in which it was asked. */
  readonly view: string;
  readonly marks: readonly Mark[];
  readonly answers: Map<string, Answer>;
  /** The answers of the first round, if this is the second. */
  readonly earlier: ReadonlyMap<string, Answer> | undefined;
}

/** Asks the members as the leader, and answers as a member. */
export class CleanScan {
  readonly #consensus: Consensus;
  readonly #peerRepair: PeerRepair;
  readonly #randomId: () => string;
  #runId: string | undefined;
  #round: Round | undefined;
  #rounds = 0;
  /** Where among the waiting partitions the next scan begins. */
  #rotation = 0;
  #clean = new Map<number, number>();

  constructor(consensus: Consensus, peerRepair: PeerRepair, randomId: () => string) {
    this.#consensus = consensus;
    this.#peerRepair = peerRepair;
    this.#randomId = randomId;
  }

  /** Differs after every start and re-sync. */
  get #run(): string {
    this.#runId ??= this.#randomId();
    return this.#runId;
  }

  /** Whether the last complete scan has found the partition clean up to this offset on every member. */
  isClean(key: number, cleanTo: number): boolean {
    return this.#clean.get(key) === cleanTo;
  }

  /** Continues to ask about the `waiting` marks, at most `marksMax` of them in one scan. */
  step(waiting: readonly Mark[], marksMax: number): void {
    const { membership, raft, self, isSavingMembership } = this.#consensus;
    if (waiting.length === 0 || isSavingMembership) {
      this.#round = undefined;
      return;
    }
    const view = `${raft.term} ${membership.epoch} ${raft.configurationIndex}`;
    const members = membership.members.map(({ nodeId }) => nodeId);
    let round = this.#round?.view === view ? this.#round : undefined;
    const answers = round?.answers;
    if (round !== undefined && members.every((nodeId) => answers?.has(nodeId)))
      round = this.#conclude(round);
    if (round === undefined) {
      const from = this.#rotation < waiting.length ? this.#rotation : 0;
      this.#rotation = from + marksMax;
      round = this.#newRound(view, waiting.slice(from, from + marksMax), undefined);
    }
    this.#round = round;
    const question = { kind: "askClean", round: round.id, marks: round.marks } as const;
    for (const nodeId of members) {
      if (round.answers.has(nodeId)) continue;
      if (nodeId === self.nodeId) round.answers.set(nodeId, this.#answer(question));
      else this.#consensus.sendControl(nodeId, question);
    }
  }

  /** Handles a peer's question or answer; ignores all other messages. */
  handle(from: string, message: ControlMessage): void {
    if (message.kind === "askClean") this.#consensus.sendControl(from, this.#answer(message));
    if (message.kind === "clean" && message.round === this.#round?.id)
      this.#round.answers.set(from, message);
  }

  #newRound(view: string, marks: readonly Mark[], earlier: Round["earlier"]): Round {
    return { id: `${this.#run} ${++this.#rounds}`, view, marks, answers: new Map(), earlier };
  }

  /** Ends a round that all members have answered. Returns the second round, if one follows. */
  #conclude({ view, marks, answers, earlier }: Round): Round | undefined {
    const sets = [...answers.values()].map(({ keys }) => new Set(keys));
    const clean = marks.filter(([key]) => sets.every((keys) => keys.has(key)));
    if (clean.length === 0) return undefined;
    if (earlier === undefined) return this.#newRound(view, clean, answers);
    if ([...answers].every(([nodeId, { epoch }]) => earlier.get(nodeId)?.epoch === epoch))
      this.#clean = new Map(clean);
    return undefined;
  }

  #answer({ round, marks }: Extract<ControlMessage, { kind: "askClean" }>): Answer {
    const { keys } = this.#consensus.log;
    // A repair or a transfer may hold records that no file of the log has any more.
    const clean = this.#peerRepair.isBusy
      ? []
      : marks.filter(([key, cleanTo]) => keys.cleanTo(key) >= cleanTo);
    const epoch = `${this.#run} ${keys.epoch}`;
    return { kind: "clean", round, epoch, keys: clean.map(([key]) => key) };
  }
}
