// Replaces a node of the healed cluster while a member is down. The new node leads, and so many old ones die that the majority
// needs the member that returns. No node's list names a spare other than itself, also during the faults.

import type { Result } from "../../../src/base/lib/result.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import { type ClusterNode, urlOf } from "./node.ts";
import type { ClusterPlan } from "./plan.ts";
import type { ClusterWorld } from "./world.ts";

const NEVER = Number.POSITIVE_INFINITY;
const WAIT_MS_MAX = 90_000;
const EVENTS_MAX = 5 * WAIT_MS_MAX;
const PAUSE_MS = 150;

/** The replacement needs a spare, and three voters. */
export const withNewcomers = (plan: ClusterPlan): ClusterPlan => ({
  ...plan,
  spares: Math.max(plan.spares, 1),
  votersMin: 3,
});

/** Runs and checks the replacement of one simulation. */
export class Newcomers {
  isDone = false;
  readonly #world: ClusterWorld;
  readonly #prng: Prng;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  run(): void {
    const world = this.#world;
    const { clients, nodes, plan } = world;
    const voters = world.voters().map((id) => world.nodeOf(id));
    const added = nodes.slice(plan.voters).find((node) => !world.members.has(node));
    // A node that finds damage stops, and the scene leaves no voter to spare.
    const isSound = nodes.every(({ hasRot, isLossy }) => !hasRot && !isLossy);
    if (!plan.features.newcomers || added === undefined || voters.length < 3 || !isSound) return;
    const [away, removed, ...others] = this.#shuffled(voters) as [ClusterNode, ClusterNode];
    this.#stop(away, "and misses a replacement");
    this.#add(added);
    this.#load();
    this.#ask(`remove ${removed.id}`, ({ members }) => members.remove(removed.id));
    this.#ask(`transfer to ${added.id}`, ({ handOver }) => handOver.request(added.id));
    // With the smallest thresholds, a member would catch up more slowly than a client writes.
    clients.isClosing = true;
    // Until a node has applied the removal, it needs a majority of the larger membership.
    const knows = ({ epoch }: ClusterNode): boolean => epoch === world.ledger.membership?.epoch;
    this.#until(() => [added, ...others].every(knows), "A voter does not learn of the removal");
    if (this.#prng.chance(0.5)) this.#stop(removed, "after its removal");
    const dead = others.slice(0, Math.floor((voters.length - 1) / 2));
    // With the others dead, the new node needs the vote of the member that returns. Otherwise it is that member's leader.
    if (this.#prng.chance(0.5)) this.#return(away, added);
    for (const node of dead) this.#stop(node, "and leaves a bare majority");
    if (this.#prng.chance(0.5)) this.#pause(10 * plan.quickTicks * plan.tickMs);
    this.#return(away, added);
    this.#until(() => clients.isIdle, "A client gets no answer");
    this.#load();
    const { acknowledged } = clients;
    const { records } = world.ledger;
    const hasWritten = (): boolean =>
      clients.acknowledged > acknowledged && world.ledger.records > records;
    // The concern `all` waits for the dead.
    if (plan.writeConcern !== "all") this.#until(hasWritten, "A bare majority takes no write");
    for (const node of [removed, ...dead]) if (!node.isUp) node.startMs = world.now;
    world.close();
    claim(removed.replica?.isLeading !== true, `${removed.id} leads after its removal`);
    this.isDone = true;
  }

  #load(): void {
    const { clients } = this.#world;
    clients.reopen({ count: 1, pauseMs: PAUSE_MS, begin: (client) => clients.write(client, 0) });
  }

  #shuffled(nodes: readonly ClusterNode[]): ClusterNode[] {
    const left = [...nodes];
    return nodes.flatMap(() => left.splice(this.#prng.below(left.length), 1));
  }

  #stop(node: ClusterNode, why: string): void {
    this.#world.processDies(node, why);
    node.startMs = NEVER;
  }

  #return(away: ClusterNode, added: ClusterNode): void {
    const { ledger, now } = this.#world;
    const { lastIndex } = ledger;
    if (!away.isUp) away.startMs = now;
    this.#until(
      () => away.replica?.isReady === true && away.replica.appliedIndex >= lastIndex,
      `${away.id} does not find the new member ${added.id}`,
    );
  }

  #add(node: ClusterNode): void {
    const { id: nodeId, priority } = node;
    // The level may have risen without it.
    const { upgrade } = this.#world.plan;
    if (upgrade !== undefined && node.featureLevelMax < this.#world.ledger.featureLevel) {
      node.featureLevelMax = upgrade.to;
      this.#world.processDies(node, "to be upgraded");
    }
    const request = { nodeId, address: `${nodeId}:7000`, httpUrl: urlOf(nodeId), priority };
    this.#ask(`add ${nodeId}`, ({ members }) => members.add(request));
    this.#until(() => node.replica?.isReady === true, `${nodeId} does not join`);
    this.#ask(`promote ${nodeId}`, ({ members }) => members.promote(nodeId));
  }

  /** Repeats a request at the leader until it has taken effect. */
  #ask<T>(what: string, send: (broker: Broker) => Promise<Result<T, Refusal>>): void {
    const world = this.#world;
    const endMs = world.now + WAIT_MS_MAX;
    const leaderNow = (): ClusterNode | undefined =>
      world.nodes.find(({ replica }) => replica?.isLeading === true);
    for (; ; this.#pause(PAUSE_MS)) {
      this.#until(() => leaderNow() !== undefined, `No leader is there to ${what}`);
      const leader = leaderNow() as ClusterNode;
      world.trace.about(leader, "change", what);
      let answer: Promise<Result<T, Refusal>> | undefined;
      world.guard(leader, () => {
        answer = send(leader.broker as Broker);
      });
      const result = world.wait(leader, answer);
      if (result?.ok === true) return;
      // An earlier attempt with an unknown outcome has removed the node.
      if (result?.error.code === "not_found") return;
      claim(world.now < endMs, `The leader refuses to ${what}: ${result?.error.message}`);
    }
  }

  #pause(elapsedMs: number): void {
    const endMs = this.#world.now + elapsedMs;
    this.#until(() => this.#world.now >= endMs, "Time stands still");
  }

  #until(isDone: () => boolean, complaint: string): void {
    this.#world.until(isDone, WAIT_MS_MAX, complaint, EVENTS_MAX);
  }
}
