// Passes the lead to another voter: on request, when this node stops, when its disk is full or stalls, and for a higher priority.
//
// Every cause takes the same steps. The leader probes the disks of its peers while writes go on. Once a successor and a majority
// have answered, writes pause, and Raft lets the successor stand. The attempt ends when the next leader is known.
// Only availability depends on this file: Raft is safe whoever is told to stand. DESIGN.md states the rules.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Consensus } from "../consensus.ts";
import type { Writes } from "../entries/writes.ts";
import type { Gate } from "../gate.ts";
import type { DiskWatch } from "../time/disk-watch.ts";
import type { Health } from "./health.ts";

/** The causes, as the log names them. */
const CAUSES = {
  request: "requested",
  stop: "the node stops",
  full: "the disk is full",
  stall: "the disk does not answer",
  priority: "priority",
} as const;
type Cause = keyof typeof CAUSES;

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
  /** Since when there has been a successor. */
  provenMs?: number | undefined;
  /** Set once writes are paused. */
  offer?: { readonly to: string; readonly isAtOnce: boolean };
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
  get isOwed(): boolean {
    const { consensus, health } = this.#replica;
    if (!health.isStopping || consensus.raft.role !== "leader") return false;
    return (
      this.#attempt?.offer !== undefined || this.#mayWork({ cause: "stop", wanted: undefined })
    );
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
    const { consensus, gate, health } = this.#replica;
    const { log, raft, running, tuning } = consensus;
    const attempt = this.#attempt;
    if (raft.role !== "leader" || attempt?.offer !== undefined || attempt?.answer !== undefined)
      return;
    const restedMs = running.nowMs - this.#lastMs;
    if (health.isStopping) {
      if (attempt?.cause !== "stop" && this.isOwed) this.#begin("stop");
    } else if (log.isFull && gate.isEstablished) {
      // A new leader must first hear which of its peers are full.
      const isDue = attempt?.cause !== "full" && restedMs >= tuning.fullIntervalMs;
      if (isDue && this.#mayWork({ cause: "full", wanted: undefined })) this.#begin("full");
    } else if (this.#untilStuckMs <= tuning.yieldMs / 2) {
      if (attempt?.cause !== "stall") this.#begin("stall");
    } else if (attempt?.cause === "full" || attempt?.cause === "stall") this.#attempt = undefined;
    else if (attempt === undefined && gate.isLeading && restedMs >= tuning.transferIntervalMs) {
      const wanted = this.#outranking();
      if (wanted !== undefined) this.#begin("priority", wanted);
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
    this.#attempt = { cause, wanted, answer, term, index, beganMs: nowMs, ledMs: nowMs };
    this.#lastMs = nowMs;
    this.#replica.health.probe();
  }

  /** How much longer this leader may wait for its disk. A new segment takes several fsyncs, so a wait for one gets more time. */
  get #untilStuckMs(): number {
    const { log, tuning } = this.#replica.consensus;
    return (log.isIdle ? tuning.hungMs : tuning.yieldMs) - this.#replica.diskWatch.overdueMs;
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
    const isStuck = cause === "stall" || (this.#untilStuckMs <= 0 && !log.isFull);
    if (able.length + Number(!isStuck) <= membership.voters.length / 2) return undefined;
    const hasFailed = (nodeId: string): boolean => this.#failed.has(nodeId);
    return able
      .filter((id) => id === (wanted ?? id) && this.#matchOf(id) >= index)
      .filter((id) => cause !== "stop" || !hasFailed(id))
      .sort(
        (a, b) =>
          Number(hasFailed(a)) - Number(hasFailed(b)) || this.#matchOf(b) - this.#matchOf(a),
      )[0];
  }

  #mayWork(attempt: Pick<Attempt, "cause" | "wanted">): boolean {
    return this.#successor(attempt, (id) => this.#replica.health.mayBeFitSoon(id), 0) !== undefined;
  }

  /** Takes the present attempt one step further. */
  turn(): void {
    const attempt = this.#attempt;
    if (attempt === undefined) return;
    const { raft, running, tuning } = this.#replica.consensus;
    if (raft.role === "leader" && raft.term === attempt.term) {
      attempt.ledMs = running.nowMs;
      const given = this.#givenUp(attempt);
      if (given === undefined) this.#offer(attempt);
      else this.#end(failure(given));
      return;
    }
    const { leaderId } = raft;
    if (leaderId === undefined) {
      if (running.nowMs - attempt.ledMs > tuning.changeMs)
        this.#end(failure("No leader was elected in time"));
    } else if (leaderId !== raft.nodeId && leaderId === (attempt.wanted ?? leaderId))
      this.#end(succeed(leaderId));
    else this.#end(failure(`Node ${leaderId} was elected instead`));
  }

  /** Why an attempt cannot go on; undefined if it can. */
  #givenUp(attempt: Attempt): string | undefined {
    const { consensus, health } = this.#replica;
    const { membership, raft, running, tuning } = consensus;
    const { cause, offer, wanted } = attempt;
    if (offer !== undefined) {
      // A successor that stalls may be saving its vote. If writes resumed, it would depose this node and then lose for its shorter log.
      const isGone = !health.hears(offer.to) || health.of(offer.to) === "stopping";
      if (raft.transferee !== undefined && !isGone) return undefined;
      consensus.drive({ kind: "abortTransfer" });
      this.#failed.add(offer.to);
      return `Node ${offer.to} did not take over in time`;
    }
    // Nobody waits for these. They begin again while their cause lasts, so that no proof gets old.
    if (cause === "full" || cause === "stall")
      return running.nowMs - attempt.beganMs > 2 * tuning.changeMs
        ? "No voter is better off"
        : undefined;
    if (!this.#mayWork(attempt))
      return wanted === undefined || health.mayBeFitSoon(wanted)
        ? "Too few voters are fit to elect another leader"
        : `Node ${wanted} cannot take over: it is ${health.of(wanted)}`;
    if (running.nowMs - attempt.beganMs <= tuning.changeMs) return undefined;
    if (cause === "stop") for (const nodeId of membership.voters) this.#failed.add(nodeId);
    return "The successor did not catch up and prove its disk in time";
  }

  /** Pauses writes for a proven successor. If this disk cannot finish them, the successor stands without the last entries. */
  #offer(attempt: Attempt): void {
    const { consensus, diskWatch, health, writes } = this.#replica;
    const { log, logger, raft, running, tuning } = consensus;
    const { cause, offer } = attempt;
    const lacksSegment = log.isIdle && raft.lastIndex > log.placedEnd.index;
    const isAtOnce =
      this.#untilStuckMs <= 0 || (log.isFull && (lacksSegment || diskWatch.isStalling));
    if (offer !== undefined && (offer.isAtOnce || !isAtOnce)) return;
    const index = isAtOnce ? raft.commitIndex : attempt.index;
    const to = this.#successor(attempt, (id) => health.isProven(id), index);
    attempt.provenMs = to === undefined ? undefined : (attempt.provenMs ?? running.nowMs);
    if (to === undefined) return;
    // When a stall of all disks ends, some disk is the first. So the others must be better off for a while.
    const isEarly = running.nowMs - (attempt.provenMs ?? 0) < tuning.yieldMs / 2;
    if (cause === "stall" && (isEarly || !isAtOnce)) return;
    const level = cause === "full" || cause === "stall" ? "warn" : "info";
    logger[level]("leadership_offered", { node: to, why: CAUSES[cause] });
    attempt.offer = { to, isAtOnce };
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
