// The backlog of a queue fills the disks of a healed cluster, and some of its oldest jobs die. Nobody makes room: their letters must
// be written from the reserve, so that retention frees the disks and records are accepted again.

import type { Settlement } from "../../../src/base/model/queue.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";
import type { Client } from "./clients.ts";
import type { LedgerTopic } from "./ledger.ts";
import { type ClusterNode, DISK_BYTES } from "./node.ts";
import type { ClusterPlan } from "./plan.ts";
import { DEAD_LETTERS } from "./queue-ledger.ts";
import type { ClusterWorld } from "./world.ts";

const QUEUE = { topic: "backlog", group: "work" };
const SEGMENT_BYTES = 32 * 1024;
const RECOVERY_MS_MAX = 60_000;
const EVENTS_MAX = 600_000;
/** The disks count as full when they have been so for this long. Until then, reclaiming may find older garbage. */
const FULL_MS = 700;
/** Tiering can keep the disks from filling. */
const WRITES_MAX = 400;
const PAUSE_MS = 30;

/** Segments that hold many leases and acknowledgements, as those of production do, records that fill them soon, and the three segments that production keeps in reserve. */
export const withDyingJobs = (plan: ClusterPlan): ClusterPlan => ({
  ...plan,
  valueBytesMax: 4000,
  voters: 3,
  latencyMsMax: Math.min(plan.latencyMsMax, 5),
  limits: { ...plan.limits, segmentBytes: SEGMENT_BYTES, reserveBytes: 3 * SEGMENT_BYTES },
});

/** Runs and checks that course of events. */
export class DyingJobs {
  /** Number of jobs that were rejected while records were refused. */
  deaths = 0;
  readonly #world: ClusterWorld;
  readonly #prng: Prng;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  get #leader(): ClusterNode | undefined {
    return this.#world.nodes.find(({ replica }) => replica?.isLeading === true);
  }

  get #isFull(): boolean {
    return this.#leader?.replica?.gate.diskRefusal !== undefined;
  }

  run(): void {
    const world = this.#world;
    if (world.plan.features.dying === 0) return;
    const topic = this.#setUp();
    if (topic === undefined) return;
    const voters = world.voters().map((id) => world.nodeOf(id));
    // The leader may have room, while no majority has.
    const spared = voters.length > 2 && this.#prng.chance(0.3) ? this.#leader : undefined;
    const small = voters.filter((node) => node !== spared);
    for (const node of small) {
      const room = (2 + this.#prng.below(100) / 100) * SEGMENT_BYTES;
      node.disk.files.freeBytesLimit = Math.floor(
        room + (node.replica?.log.space.reserve.count ?? 0),
      );
    }
    if (this.#fill(topic)) this.#drain(topic);
    for (const { disk } of small) disk.files.freeBytesLimit += DISK_BYTES;
    world.close();
  }

  /** Undefined if the limits of this seed have no room for the topic or the queue. */
  #setUp(): LedgerTopic | undefined {
    const { ledger } = this.#world;
    const { topic: name } = QUEUE;
    const shape = { partitions: 1, mode: "sealed", ttlMs: 0, maxBytes: 0 } as const;
    const partitions = 1 + this.#prng.below(3);
    const settings = { leaseMs: 2000, attemptsMax: 2, backoffMs: [0], isRetaining: true } as const;
    const queue = { ...QUEUE, settings: { ...settings, deadLetter: DEAD_LETTERS } };
    ledger.losses.ruled.add(name);
    const steps: ((broker: Broker) => Promise<{ readonly ok: boolean }>)[] = [
      (broker) => broker.createTopic({ ...shape, name: DEAD_LETTERS }),
      (broker) => broker.createTopic({ ...shape, name, partitions }),
      (broker) => broker.queues.set({ ...queue, from: "earliest" }),
      ({ controls }) =>
        controls.setRetention({ topic: name, partition: undefined, ttlMs: 0, maxBytes: 500 }),
    ];
    for (const step of steps) {
      const leader = this.#leader;
      if (!leader?.broker || !this.#world.wait(leader, step(leader.broker))?.ok) return undefined;
    }
    return ledger.topics.values().find((topic) => topic.isAlive && topic.name === name);
  }

  /** Returns whether the disks are full. */
  #fill(topic: LedgerTopic): boolean {
    const world = this.#world;
    const { clients } = world;
    const endCount = clients.acknowledged + WRITES_MAX;
    const begin = (client: Client): void => {
      if (this.#isFull) client.nextMs = world.now + PAUSE_MS;
      else clients.produce(client, topic);
    };
    // Followers report a full disk once a tick. No real producer writes a whole reserve in that time, but here one
    // request can have a whole segment.
    clients.reopen({ count: 1, pauseMs: 2 * world.plan.tickMs, begin });
    let roomMs = world.now;
    const isOver = (): boolean => {
      if (!this.#isFull) roomMs = world.now;
      return world.now >= roomMs + FULL_MS || clients.acknowledged >= endCount;
    };
    world.until(
      isOver,
      10 * RECOVERY_MS_MAX,
      "The disks neither fill nor take records",
      EVENTS_MAX,
    );
    // A follower whose disk was the first to fill may lag now, so the cluster need not be at rest.
    clients.isClosing = true;
    world.until(() => clients.isIdle, RECOVERY_MS_MAX, "A client gets no answer");
    return this.#isFull;
  }

  #drain(topic: LedgerTopic): void {
    const world = this.#world;
    const { clients } = world;
    // Each partition's first job dies, often with those behind it.
    const diesBelow = topic.partitions.map(() => 1 + this.#prng.below(3));
    const leader = this.#leader;
    if (leader && this.#prng.chance(0.25)) world.processDies(leader, "on a full disk");
    const { records } = world.ledger;
    const begin = (client: Client): void => {
      // Background work can find a little room, so retention must also have passed a dead job, unless tiering has moved it.
      const packedEnds = world.ledger.state.byId(topic.id)?.packedEnd ?? [];
      const hasPassed = topic.partitions.some(({ floor }, at) => floor > 0 || packedEnds[at] > 0);
      const hasRoom = hasPassed && this.#leader !== undefined && !this.#isFull;
      if (client.id === 0) this.#work(client, diesBelow);
      else if (hasRoom) clients.produce(client, topic);
      else client.nextMs = world.now + PAUSE_MS;
    };
    clients.reopen({ count: 2, pauseMs: PAUSE_MS, begin });
    const isWell = (): boolean => world.ledger.records > records;
    world.until(isWell, RECOVERY_MS_MAX, "Dead jobs keep the disks full", EVENTS_MAX);
  }

  #work(client: Client, diesBelow: readonly number[]): void {
    const request = { ...QUEUE, limit: 1000, leaseMs: undefined, isWaiting: false };
    const work = async ({ queues }: Broker) => {
      const leased = await queues.lease(request).leased;
      if (!leased.ok) return leased;
      const settlements = leased.value.messages.map(({ lease, partition, offset }): Settlement => {
        if (offset >= (diesBelow[partition] ?? 0)) return { kind: "ack", lease };
        if (this.#isFull) this.deaths += 1;
        return { kind: "reject", lease, reason: "reject" };
      });
      return queues.settle({ ...QUEUE, settlements });
    };
    this.#world.clients.ask<unknown>(client, {
      what: "work beside a full disk",
      isRepeatable: true,
      ask: ({ broker }) => broker && work(broker),
    });
  }
}
