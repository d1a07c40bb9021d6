// A simulated operator who changes the cluster's membership through the leader: one change at a time, and none while a node
// lacks data.

import type { Result } from "../../../src/base/lib/result.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import { type ClusterNode, urlOf } from "./node.ts";
import type { ClusterWorld } from "./world.ts";

const NEVER = Number.POSITIVE_INFINITY;
const THINK_MS_MAX = 1500;
const TIMEOUT_MS = 4000;

export class MemberClient {
  nextMs: number;
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  /** Whether a membership change with an unknown outcome may still take effect. */
  #hasUnknown = false;
  /** Number of the current membership change, to ignore late replies to earlier ones. */
  #change = 0;
  #at: ClusterNode | undefined;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.nextMs = world.plan.faults.members ? 500 + prng.below(THINK_MS_MAX) : NEVER;
  }

  /** Whether the set of voters is certain, because no membership change can still take effect. */
  get isCalm(): boolean {
    return this.#at === undefined && !this.#hasUnknown;
  }

  /** Whether a node is a member of the cluster according to the committed log entries. */
  has({ id }: ClusterNode): boolean {
    const { ledger, addresses, plan } = this.#world;
    const { membership } = ledger;
    if (membership !== undefined) return membership.members.some(({ nodeId }) => nodeId === id);
    return addresses.slice(0, plan.voters).some(({ nodeId }) => nodeId === id);
  }

  #pick<T>(choices: readonly T[]): T | undefined {
    return choices.length === 0 ? undefined : choices[this.#prng.below(choices.length)];
  }

  /** Starts a membership change, or gives up one that takes too long. */
  act(): void {
    this.nextMs = this.#world.now + 1 + this.#prng.below(THINK_MS_MAX);
    if (this.#at !== undefined) {
      this.#ended("no answer");
      this.#hasUnknown = true;
      return;
    }
    const { nodes } = this.#world;
    const leader = nodes.find(({ replica, isPaused }) => replica?.isLeading === true && !isPaused);
    if (leader?.broker === undefined || nodes.some(({ isLossy }) => isLossy)) return;
    this.#ask(leader, leader.broker);
  }

  /** Handles the exit of a node's process: a membership change that was sent to that node gets no reply. */
  nodeEnded(node: ClusterNode): void {
    if (this.#at !== node) return;
    this.#ended("connection lost");
    this.#hasUnknown = true;
  }

  #ended(how: string): void {
    this.#world.trace.event("changed", how);
    this.#at = undefined;
    this.#change += 1;
    this.nextMs = this.#world.now + 1 + this.#prng.below(THINK_MS_MAX);
  }

  #ask(leader: ClusterNode, broker: Broker): void {
    const { nodes, plan } = this.#world;
    const known = broker.membership().nodes;
    const voters = known.filter(({ isVoter }) => isVoter).map(({ nodeId }) => nodeId);
    const draw = this.#prng.below(100);
    if (draw < 35) {
      const absent = this.#pick(
        nodes.filter(({ id }) => !known.some(({ nodeId }) => nodeId === id)),
      );
      if (absent === undefined) return;
      const { id: nodeId, priority } = absent;
      const request = { nodeId, address: `${nodeId}:7000`, httpUrl: urlOf(nodeId), priority };
      this.#send(leader, `add ${nodeId}`, () => broker.members.add(request));
      return;
    }
    if (draw < 60) {
      // A promoted node that has not caught up would delay every majority that needs it.
      const appliedIndex = leader.replica?.appliedIndex ?? 0;
      const hasCaughtUp = (nodeId: string): boolean => {
        const { replica } = this.#world.nodeOf(nodeId);
        return replica?.raft.isFenced === false && replica.appliedIndex >= appliedIndex - 3;
      };
      const learner = this.#pick(
        known.filter(({ nodeId, isLearner }) => isLearner && hasCaughtUp(nodeId)),
      );
      if (learner !== undefined)
        this.#send(leader, `promote ${learner.nodeId}`, () =>
          broker.members.promote(learner.nodeId),
        );
      return;
    }
    if (draw < 80) {
      const gone = this.#pick(known);
      const isTooFew = gone?.isVoter === true && voters.length <= plan.votersMin;
      if (gone !== undefined && !isTooFew)
        this.#send(leader, `remove ${gone.nodeId}`, () => broker.members.remove(gone.nodeId));
      return;
    }
    const heir = this.#pick(voters);
    if (heir !== undefined)
      this.#send(leader, `transfer to ${heir}`, () => broker.handOver.request(heir));
  }

  #send<T>(leader: ClusterNode, what: string, ask: () => Promise<Result<T, Refusal>>): void {
    const { ledger, trace } = this.#world;
    trace.about(leader, "change", what);
    this.#at = leader;
    this.nextMs = this.#world.now + TIMEOUT_MS;
    const change = this.#change;
    this.#world.guard(leader, () => {
      this.#world.later(leader, ask(), (result) => {
        const index = result.ok
          ? (result.value as { index?: number } | undefined)?.index
          : undefined;
        if (index !== undefined)
          claim(index <= ledger.lastIndex, `${what} is said to be done at ${index}`);
        if (this.#change !== change) return;
        if (!result.ok && result.error.code === "timeout") this.#hasUnknown = true;
        this.#ended(`${what}: ${result.ok ? "ok" : result.error.code}`);
      });
    });
  }
}
