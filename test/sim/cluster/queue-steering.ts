// A simulated operator of work queues, who gives them limits, pauses them, and discards, cancels and revives their jobs.

import type { Prng } from "../../../src/base/lib/prng.ts";
import { FEATURE } from "../../../src/base/model/features.ts";
import type { QueueSettings } from "../../../src/base/model/queue.ts";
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
    const { plan, ledger } = this.#world;
    return plan.features.steering > 0 && ledger.featureLevel >= FEATURE.queueSteering;
  }

  /** The time limit and the rate of every queue of this seed. */
  get limits(): Limits {
    return this.#isOn ? { ...this.#limits, ...(!this.hasVerbs && { leasedMax: undefined }) } : {};
  }

  get hasVerbs(): boolean {
    return this.#world.ledger.featureLevel >= FEATURE.queueVerbs;
  }

  /** Sometimes starts a request of the operator. @returns whether it did. */
  begin(client: Client, queue: LedgerQueue): boolean {
    if (!this.#isOn || !this.#prng.chance(0.2)) return false;
    client.feature = "steering";
    const partition = this.#prng.below(queue.topic.partitions.length);
    const { records = [] } = queue.topic.partitions[partition] ?? {};
    const offset = Math.max(0, (queue.next[partition] ?? 0) + this.#prng.below(12) - 6);
    const key = records[offset]?.produce.key;
    const act = this.#prng.below(10);
    if (act < 2) this.#pause(client, queue, queue.group === "keyed" ? key : undefined, true);
    else if (act < 6) {
      const [paused] = queue.settings.at(-1)?.pausedKeys ?? [];
      this.#pause(client, queue, paused ? Uint8Array.fromBase64(paused) : undefined, false);
    } else {
      const isByKey = key !== undefined && this.#prng.chance(0.6);
      const isAll = this.#prng.chance(0.15);
      const request = {
        ...{ topic: queue.topic.name, group: queue.group, max: this.#pick([1, 100]) },
        ...(isByKey ? { key, place: undefined } : { key: undefined, place: { partition, offset } }),
        ...(isAll && { key: undefined, place: undefined }),
        state:
          act === 9 ? ("dead" as const) : this.#pick(["waiting", "leased", "unsettled"] as const),
        refusalOf: () => undefined,
      };
      // A late request may reach a new topic or queue of the same name.
      this.#world.ledger.queues.unwanted.add(
        `${request.topic} ${request.group} ${isAll ? "*" : isByKey ? key.toBase64() : `${partition}/${offset}`}`,
      );
      this.#clients.ask(client, {
        what: `discard ${request.state} ${request.topic} ${request.group} ${partition}/${offset} by ${isAll ? "all" : isByKey ? "key" : "place"}`,
        isRepeatable: true,
        ask: ({ broker }) => broker?.queues.steering.discard(request),
      });
    }
    return true;
  }

  #pause(client: Client, queue: LedgerQueue, key: Uint8Array | undefined, isPaused: boolean): void {
    const request = { topic: queue.topic.name, group: queue.group, key, isPaused };
    const known = queue.settings.length;
    const name = key?.toBase64() ?? "";
    this.#clients.ask(client, {
      what: `${isPaused ? "pause" : "resume"} ${request.topic} ${request.group} ${name}`,
      isRepeatable: true,
      ask: ({ broker }) => broker?.queues.steering.pause(request),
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
      return broker?.queues.steering.pause({ ...name, key: resumed, isPaused: false });
    }
    if ((timeoutMs ?? rate ?? leasedMax) === undefined) return undefined;
    const settings = { timeoutMs: undefined, rate: undefined, leasedMax: undefined };
    return broker?.queues.set({ ...name, settings, from: "earliest" });
  }
}
