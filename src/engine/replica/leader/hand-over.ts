// Passes the lead to another voter: on request, when this node stops, when its disk is full or stalls, and for a higher priority.
//
// An attempt passes the same phases for every cause:
//
// 1. `probing`: the leader probes the disks of its peers while writes go on.
// 2. `paused`: a successor and a majority have answered. Writes pause, and Raft lets the successor stand.
// 3. `electing`: this node no longer leads. The attempt ends when the next leader is known.
//
// A disk is *stuck* once the leader has waited for it as long as it may (`#untilStuckMs`). Then, or if a full disk has no room
// for them, the last entries are never written, and the successor stands without them (`isAtOnce`).
//
// A peer is *fit* if it reports no trouble, *proven* if it has also answered the last probe, and *trusted* if it has been fit for
// long (`health.ts`). `tick` decides when an attempt begins, and `CAUSES` how its cause changes its course. Only availability
// depends on this file: Raft is safe whoever is told to stand. DESIGN.md states the rules.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Consensus } from "../consensus.ts";
import type { Writes } from "../entries/writes.ts";
import type { Gate } from "../gate.ts";
import type { DiskWatch } from "../time/disk-watch.ts";
import type { Health } from "./health.ts";

type Cause = "request" | "stop" | "full" | "stall" | "priority";

/** What the cause of an attempt changes. */
interface Rules {
  /** The cause, as the log names it. */
  readonly why: string;
  /** This node's disk is in trouble. That is logged as a warning, and nobody waits for the outcome: attempts go on while it lasts. */
  readonly isDiskTrouble?: true;
  /** This node cannot store a vote, so the others must be a majority without it. It yields only once it is stuck. */
  readonly isStalled?: true;
  /** A voter that has failed to take over gets no second try. */
  readonly triesOnce?: true;
}

const CAUSES: Readonly<Record<Cause, Rules>> = {
  request: { why: "requested" },
  stop: { why: "the node stops", triesOnce: true },
  full: { why: "the disk is full", isDiskTrouble: true },
  stall: { why: "the disk does not answer", isDiskTrouble: true, isStalled: true },
  priority: { why: "priority" },
};

/** Writes are paused for a successor. */
interface Paused {
  readonly kind: "paused";
  readonly to: string;
  /** Whether it stands without the last entries, which this node's disk cannot finish. */
  readonly isAtOnce: boolean;
}

type Phase = { readonly kind: "probing" } | Paused | { readonly kind: "electing" };

/** The id of the next leader. */
type Outcome = Result<string, Refusal>;

/** One try to hand over. Its times are those of the running clock. */
interface Attempt {
  readonly cause: Cause;
  /** The only successor that will do. */
  readonly wanted: string | undefined;
  readonly term: number;
  /** What a successor must have before writes pause for it. */
  readonly index: number;
  readonly beganMs: number;
  readonly answer: ((outcome: Outcome) => void) | undefined;
  phase: Phase;
  /** Since when there has been a successor. */
  provenMs?: number | undefined;
  /** The last moment at which this node led. */
  ledMs: number;
}

interface Replica {
  readonly consensus: Consensus;
  readonly gate: Gate;
  readonly writes: Writes;
  readonly diskWatch: DiskWatch;
  readonly health: Health;
}

const failure = (message: string): Outcome =>
  fail(refuse("timeout", message, { outcome: "unknown" }));

/** The hand-overs of one node. */
export class HandOver {
  readonly #replica: Replica;
  #attempt: Attempt | undefined;
  /** When the lead or the last attempt began. */
  #lastMs = 0;
  /** The voters that did not take over when they should have. They come last, and a stop does not try them again. */
  readonly #failed = new Set<string>();

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Called when this node has become the leader, or begins to stop. */
  reset(): void {
    this.#lastMs = this.#replica.consensus.running.nowMs;
    this.#failed.clear();
  }

  /** Whether a stop should wait, because this leader is handing over or can. */
  get delaysStop(): boolean {
    const { consensus, health } = this.#replica;
    if (!health.isStopping || consensus.raft.role !== "leader") return false;
    return this.#attempt?.phase.kind === "paused" || this.#mayWork("stop");
  }

  /** Hands over to one voter, or to any. Resolves with the id of the next leader, if that is the wanted one. */
  request(wanted?: string): Promise<Outcome> {
    const { consensus, gate } = this.#replica;
    const { refusal } = gate;
    if (refusal !== undefined) return Promise.resolve(fail(refusal));
    if (wanted !== undefined && !consensus.membership.voters.includes(wanted))
      return Promise.resolve(
        fail(refuse("not_found", `Node ${wanted} is no voter of the cluster`)),
      );
    if (wanted === consensus.raft.nodeId) return Promise.resolve(succeed(wanted));
    this.turn();
    if (this.#attempt?.answer !== undefined)
      return Promise.resolve(fail(refuse("change_in_progress")));
    return new Promise((answer) => this.#begin("request", wanted, answer));
  }

  /** Begins an attempt if this leader has a cause. Call it regularly. */
  tick(): void {
    const attempt = this.#attempt;
    if (this.#replica.consensus.raft.role !== "leader") return;
    // Only a probe that nobody has requested gives way to another cause.
    if (attempt !== undefined && (attempt.phase.kind !== "probing" || attempt.answer)) return;
    const cause = this.#urgentCause();
    if (cause !== undefined) {
      if (cause !== attempt?.cause && this.#isDue(cause)) this.#begin(cause);
    } else if (attempt === undefined) {
      const wanted = this.#isDue("priority") ? this.#outranking() : undefined;
      if (wanted !== undefined) this.#begin("priority", wanted);
    } else if (CAUSES[attempt.cause].isDiskTrouble) {
      // The disk has recovered, and nobody awaits this attempt.
      this.#attempt = undefined;
    }
  }

  /** Why this node cannot go on leading; undefined if it can. */
  #urgentCause(): "stop" | "full" | "stall" | undefined {
    const { consensus, gate, health } = this.#replica;
    if (health.isStopping) return "stop";
    if (consensus.log.isFull && gate.isEstablished) return "full";
    // The probe begins early, so that a successor is proven by the time that the disk is stuck.
    return this.#untilStuckMs <= this.#fitMsMin ? "stall" : undefined;
  }

  /**
   * For how long a successor must be fit before a stalled leader yields. After a stall of all disks, a peer may recover just before
   * this node, which is no reason to hand over.
   */
  get #fitMsMin(): number {
    return this.#replica.consensus.tuning.yieldMs / 2;
  }

  /** Whether an attempt may begin now. */
  #isDue(cause: Exclude<Cause, "request">): boolean {
    const { running, tuning } = this.#replica.consensus;
    const restedMs = running.nowMs - this.#lastMs;
    switch (cause) {
      case "stop":
        return this.#mayWork(cause);
      case "full":
        // A new leader must first hear which of its peers are full.
        return restedMs >= tuning.fullIntervalMs && this.#mayWork(cause);
      case "stall":
        return true;
      case "priority":
        return this.#replica.gate.isLeading && restedMs >= tuning.transferIntervalMs;
    }
  }

  /** The voter of the highest priority above this node's. One that keeps stalling would hand the lead back. */
  #outranking(): string | undefined {
    const { consensus, health } = this.#replica;
    const { membership, raft } = consensus;
    if (consensus.isChangingMembers) return undefined;
    const own = membership.members.find(({ nodeId }) => nodeId === raft.nodeId)?.priority ?? 0;
    return membership.members
      .filter(({ nodeId, priority }) => priority > own && membership.voters.includes(nodeId))
      .filter(({ nodeId }) => health.isTrusted(nodeId) && this.#matchOf(nodeId) >= raft.commitIndex)
      .sort((left, right) => right.priority - left.priority)[0]?.nodeId;
  }

  #begin(cause: Cause, wanted?: string, answer?: Attempt["answer"]): void {
    const { raft, running } = this.#replica.consensus;
    const [{ term, commitIndex: index }, { nowMs }] = [raft, running];
    const phase: Phase = { kind: "probing" };
    this.#attempt = { cause, wanted, answer, phase, term, index, beganMs: nowMs, ledMs: nowMs };
    this.#lastMs = nowMs;
    this.#replica.health.probe();
  }

  /** How much longer this leader may wait for its disk. */
  get #untilStuckMs(): number {
    const { log, tuning } = this.#replica.consensus;
    // With no write in flight, entries can only wait for a new segment. That takes several fsyncs, and so gets more time.
    const patienceMs = log.isIdle ? tuning.hungMs : tuning.yieldMs;
    return patienceMs - this.#replica.diskWatch.overdueMs;
  }

  #matchOf(nodeId: string): number {
    return this.#replica.consensus.raft.progress.get(nodeId)?.matchIndex ?? 0;
  }

  /**
   * Picks the able voter with the longest log, if the able ones can elect it. This node votes too, unless its disk is stuck.
   * @param index What its log must reach.
   */
  #successor(
    { cause, wanted }: Pick<Attempt, "cause" | "wanted">,
    isAble: (nodeId: string) => boolean,
    index: number,
  ): string | undefined {
    const { log, membership, raft } = this.#replica.consensus;
    const able = membership.voters.filter((nodeId) => nodeId !== raft.nodeId && isAble(nodeId));
    const { isStalled, triesOnce } = CAUSES[cause];
    // A vote overwrites a file in place, so a disk that waits only for room can store it.
    const canStoreVote = !isStalled && (this.#untilStuckMs > 0 || log.isFull);
    const votes = able.length + (canStoreVote ? 1 : 0);
    if (votes <= membership.voters.length / 2) return undefined;
    const hasFailed = (nodeId: string): boolean => this.#failed.has(nodeId);
    return able
      .filter((id) => (wanted === undefined || id === wanted) && this.#matchOf(id) >= index)
      .filter((id) => !(triesOnce && hasFailed(id)))
      .sort(
        (a, b) =>
          Number(hasFailed(a)) - Number(hasFailed(b)) || this.#matchOf(b) - this.#matchOf(a),
      )[0];
  }

  /** Whether enough voters are fit, or may soon be, to elect a successor. */
  #mayWork(cause: Cause, wanted?: string): boolean {
    const isAble = (nodeId: string): boolean => this.#replica.health.mayBeFitSoon(nodeId);
    return this.#successor({ cause, wanted }, isAble, 0) !== undefined;
  }

  /** Takes the present attempt one step further. */
  turn(): void {
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    const { raft, running } = this.#replica.consensus;
    if (raft.role === "leader" && raft.term === attempt.term) attempt.ledMs = running.nowMs;
    else attempt.phase = { kind: "electing" };
    const { phase } = attempt;
    const outcome =
      phase.kind === "probing"
        ? this.#whileProbing(attempt)
        : phase.kind === "paused"
          ? this.#whilePaused(attempt, phase)
          : this.#whileElecting(attempt);
    if (outcome !== undefined) this.#end(outcome);
  }

  /** Like the two after it, returns the outcome if the attempt is over. */
  #whileProbing(attempt: Attempt): Outcome | undefined {
    const { consensus, health } = this.#replica;
    const { membership, running, tuning } = consensus;
    const { cause, wanted } = attempt;
    const ageMs = running.nowMs - attempt.beganMs;
    if (CAUSES[cause].isDiskTrouble) {
      // The next attempt probes again, so that no proof gets old.
      if (ageMs > 2 * tuning.changeMs) return failure("No voter is better off");
    } else if (!this.#mayWork(cause, wanted)) {
      return failure(
        wanted === undefined || health.mayBeFitSoon(wanted)
          ? "Too few voters are fit to elect another leader"
          : `Node ${wanted} cannot take over: it is ${health.of(wanted)}`,
      );
    } else if (ageMs > tuning.changeMs) {
      if (CAUSES[cause].triesOnce) for (const id of membership.voters) this.#failed.add(id);
      return failure("The successor did not catch up and prove its disk in time");
    }
    this.#offer(attempt);
    return undefined;
  }

  #whilePaused(attempt: Attempt, { to, isAtOnce }: Paused): Outcome | undefined {
    const { consensus, health } = this.#replica;
    // A successor that stalls may be saving its vote. If writes resumed, it would depose this node and then lose for its shorter log.
    const isGone = !health.hears(to) || health.of(to) === "stopping";
    if (isGone || consensus.raft.transferee === undefined) {
      consensus.drive({ kind: "abortTransfer" });
      this.#failed.add(to);
      return failure(`Node ${to} did not take over in time`);
    }
    // The successor waits for entries that will not come any more.
    if (!isAtOnce && this.#cannotFinishWrites) this.#offer(attempt);
    return undefined;
  }

  #whileElecting({ ledMs, wanted }: Attempt): Outcome | undefined {
    const { raft, running, tuning } = this.#replica.consensus;
    const { leaderId } = raft;
    if (leaderId === undefined)
      return running.nowMs - ledMs > tuning.changeMs
        ? failure("No leader was elected in time")
        : undefined;
    const isWanted = leaderId !== raft.nodeId && (wanted === undefined || leaderId === wanted);
    return isWanted ? succeed(leaderId) : failure(`Node ${leaderId} was elected instead`);
  }

  /** Whether this node's disk is too stuck or too full for the entries that Raft has accepted. */
  get #cannotFinishWrites(): boolean {
    const { consensus, diskWatch } = this.#replica;
    const { log, raft } = consensus;
    // No write is in flight, although Raft has entries that have no place in a file yet.
    const lacksSegment = log.isIdle && raft.lastIndex > log.placedEnd.index;
    return this.#untilStuckMs <= 0 || (log.isFull && (lacksSegment || diskWatch.isStalling));
  }

  /** Pauses writes for a proven successor, if there is one. */
  #offer(attempt: Attempt): void {
    const { consensus, health, writes } = this.#replica;
    const { logger, raft, running } = consensus;
    const { why, isDiskTrouble, isStalled } = CAUSES[attempt.cause];
    const isAtOnce = this.#cannotFinishWrites;
    const index = isAtOnce ? raft.commitIndex : attempt.index;
    const to = this.#successor(attempt, (id) => health.isProven(id), index);
    if (to === undefined) {
      attempt.provenMs = undefined;
      return;
    }
    attempt.provenMs ??= running.nowMs;
    const isFitLongEnough = running.nowMs - attempt.provenMs >= this.#fitMsMin;
    if (isStalled && !(isAtOnce && isFitLongEnough)) return;
    logger[isDiskTrouble ? "warn" : "info"]("leadership_offered", { node: to, why });
    attempt.phase = { kind: "paused", to, isAtOnce };
    if (!isAtOnce && writes.batcher.isOpen) writes.batcher.seal();
    consensus.drive({ kind: "transfer", to, isAtOnce });
    consensus.wantTurn();
  }

  #end(outcome: Outcome): void {
    const answer = this.#attempt?.answer;
    this.#attempt = undefined;
    answer?.(outcome);
  }

  /** Ends the present attempt, because this replica closes. */
  close(): void {
    this.#end(failure("The node stopped before the next leader was known"));
  }
}
