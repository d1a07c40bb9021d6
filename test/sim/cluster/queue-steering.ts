// A simulated operator of work queues, who gives them limits, pauses them, and discards, cancels and revives their jobs.

import type { Result } from "../../../src/base/lib/result.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import type { QueueSettings } from "../../../src/base/model/queue.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import type { Client, Clients } from "./clients.ts";
import type { ClusterNode } from "./node.ts";
import type { LedgerQueue } from "./queue-ledger.ts";
import type { ClusterWorld } from "./world.ts";

type Limits = Pick<QueueSettings, "timeoutMs" | "rate" | "leasedMax">;

/** Leases that a node has granted at some moment between two times. */
interface Grant {
  readonly broker: unknown;
  readonly queue: LedgerQueue;
  readonly askedAt: number;
  readonly answeredAt: number;
  readonly count: number;
}

interface Together<T> {
  readonly what: string;
  readonly ask: (broker: Broker) => Promise<Result<T, Refusal>>[];
  readonly judge: (reply: T) => void;
}

/** Sends and checks the requests that steer work queues. */
export class QueueSteering {
  readonly counts = { paused: 0, atRate: 0 };
  readonly #world: ClusterWorld;
  readonly #clients: Clients;
  readonly #prng: Prng;
  readonly #limits: Limits;
  readonly #grants: Grant[] = [];

  constructor(world: ClusterWorld, clients: Clients, prng: Prng) {
    this.#world = world;
    this.#clients = clients;
    this.#prng = prng;
    const rate = { max: this.#pick([2, 10]), perMs: this.#pick([200, 1000]) };
    this.#limits = {
      timeoutMs: this.#pick([undefined, 150, 600]),
      rate: this.#pick([undefined, rate, rate]),
      leasedMax: this.#pick([undefined, 1, 3]),
    };
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)] as T;
  }

  get #isOn(): boolean {
    return this.#world.plan.features.steering > 0;
  }

  /** The time limit and the rate of every queue of this seed. */
  get limits(): Limits {
    return this.#isOn ? this.#limits : {};
  }

  /** Sometimes starts a request of the operator. @returns whether it did. */
  begin(client: Client, queue: LedgerQueue): boolean {
    if (!this.#isOn || !this.#prng.chance(0.2)) return false;
    client.feature = "steering";
    const { key } = this.#drawJob(queue);
    const act = this.#prng.below(10);
    if (act < 2) this.#pause(client, queue, queue.group === "keyed" ? key : undefined, true);
    else if (act < 6) {
      const [paused] = queue.settings.at(-1)?.pausedKeys ?? [];
      this.#pause(client, queue, paused ? Uint8Array.fromBase64(paused) : undefined, false);
    } else this.#discard(client, queue, act === 9);
    return true;
  }

  /** A place near the queue's position, and the key of its record. */
  #drawJob(queue: LedgerQueue) {
    const partition = this.#prng.below(queue.topic.partitions.length);
    const offset = Math.max(0, (queue.next[partition] ?? 0) + this.#prng.below(12) - 6);
    return {
      place: { partition, offset },
      key: queue.topic.partitions[partition]?.records[offset]?.produce.key,
    };
  }

  #discard(client: Client, queue: LedgerQueue, isDead: boolean): void {
    const { unwanted, discards } = this.#world.ledger.queues;
    const [topic, { group }] = [queue.topic.name, queue];
    const state = isDead ? "dead" : this.#pick(["waiting", "leased", "unsettled"] as const);
    const first = this.#drawJob(queue);
    const targets = Array.from({ length: this.#pick([1, 2, 4]) }, () => {
      const { key, place } = this.#prng.chance(0.5) ? first : this.#drawJob(queue);
      if (this.#prng.chance(0.07)) return { name: "*", key: undefined, place: undefined };
      return key !== undefined && this.#prng.chance(0.6)
        ? { name: key.toBase64(), key, place: undefined }
        : { name: `${place.partition}/${place.offset}`, key: undefined, place };
    });
    // A late request may reach a new topic or queue of the same name.
    for (const { name } of targets) unwanted.add(`${topic} ${group} ${name}`);
    const request = {
      topic,
      group,
      state,
      max: this.#pick([1, 100]),
      refusalOf: () => undefined,
    } as const;
    this.askTogether(client, {
      what: `discard ${state} ${topic} ${group} ${targets.map(({ name }) => name)}`,
      ask: ({ queues }) => targets.map((one) => queues.admin.discard({ ...request, ...one })),
      judge: (reply) =>
        isDead ? discards.reportedDead(reply.discarded) : discards.reported(queue, reply),
    });
  }

  /** Sends requests at the same moment. None may be refused because another one runs. The client waits for the first. */
  askTogether<T>(client: Client, { what, ask, judge }: Together<T>): void {
    const check = (reply: Result<T, Refusal>): void => {
      if (reply.ok) judge(reply.value);
      else claim(reply.error.code !== "change_in_progress", `${what} is refused beside another`);
    };
    this.#clients.ask(client, {
      what,
      isRepeatable: true,
      ask: (node) => {
        const replies = node.broker === undefined ? [] : ask(node.broker);
        for (const reply of replies) this.#world.later(node, reply, check);
        return replies[0];
      },
    });
  }

  #pause(client: Client, queue: LedgerQueue, key: Uint8Array | undefined, isPaused: boolean): void {
    const request = { topic: queue.topic.name, group: queue.group, key, isPaused };
    const known = queue.settings.length;
    const name = key?.toBase64() ?? "";
    this.#clients.ask(client, {
      what: `${isPaused ? "pause" : "resume"} ${request.topic} ${request.group} ${name}`,
      isRepeatable: true,
      ask: ({ broker }) => broker?.queues.admin.pause(request),
      judge: () => {
        if (isPaused && this.#world.ledger.queues.paused(queue, name, known))
          this.counts.paused += 1;
      },
    });
  }

  /** Checks that a node keeps a queue's rate. So a change of leader lets at most one more `max` through. */
  granted(node: ClusterNode, queue: LedgerQueue, askedAt: number, count: number): void {
    const { rate } = this.#limits;
    if (rate === undefined || queue.settings.some((settings) => !settings.rate)) return;
    const { broker } = node;
    const answeredAt = this.#world.now;
    this.#grants.push({ broker, queue, askedAt, answeredAt, count });
    const sinceMs = answeredAt - rate.perMs / node.rate;
    const within = this.#grants
      .filter((one) => one.broker === broker && one.queue === queue && one.askedAt > sinceMs)
      .reduce((sum, one) => sum + one.count, 0);
    claim(within <= rate.max, `Queue ${queue.id} hands out ${within} jobs in ${rate.perMs} ms`);
    if (within === rate.max) this.counts.atRate += 1;
  }

  /** Takes one limit or pause off a queue, so that it can be drained. Undefined if it has none. */
  lift({ broker }: ClusterNode, queue: LedgerQueue): Promise<unknown> | undefined {
    const {
      isPaused,
      pausedKeys: [key] = [],
      timeoutMs,
      rate,
      leasedMax,
    } = queue.settings.at(-1) ?? {};
    const name = { topic: queue.topic.name, group: queue.group };
    if (isPaused || key !== undefined) {
      const resumed = key === undefined ? undefined : Uint8Array.fromBase64(key);
      return broker?.queues.admin.pause({ ...name, key: resumed, isPaused: false });
    }
    if ((timeoutMs ?? rate ?? leasedMax) === undefined) return undefined;
    const settings = { timeoutMs: undefined, rate: undefined, leasedMax: undefined };
    return broker?.queues.set({ ...name, settings, from: "earliest" });
  }
}
