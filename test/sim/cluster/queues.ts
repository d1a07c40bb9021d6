// Simulated workers of work queues. They lease messages, abandon some, settle others too late or twice, and redrive dead letters. Every reply must
// agree with the committed log entries.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import { succeed } from "../../../src/base/lib/result.ts";
import type { Settlement } from "../../../src/base/model/queue.ts";
import { safeSettingsOf } from "../../../src/engine/broker/mod.ts";
import type { AppendOperation } from "../../support/judge/history.ts";
import type { Prng } from "../../support/prng.ts";
import { COLLIDING } from "../../support/sim/jobs.ts";
import { BusyWorker } from "../fairness/busy-worker.ts";
import { FairnessJudge } from "../fairness/judge.ts";
import { claim } from "../shadow.ts";
import type { Client, Clients } from "./clients.ts";
import type { Ledger, LedgerTopic } from "./ledger.ts";
import type { ClusterNode } from "./node.ts";
import { DEAD_LETTERS, type LedgerQueue } from "./queue-ledger.ts";
import { QueueSteering } from "./queue-steering.ts";
import type { ClusterWorld } from "./world.ts";

const GROUPS = ["work", "keyed"];
/** Milliseconds after which the worker that drains the queues at the end retries an unanswered request. */
const AGAIN_MS = 2000;
/** For how long that worker meets the queues' rates and pauses. */
const STEERED_MS = 3000;
/** Number of leases after which a busy worker lets its client do something else. */
const BUSY_ROUNDS = 12;

/** A queue message that a simulated worker has leased. */
interface Taken {
  readonly queueId: number;
  readonly topic: string;
  readonly group: string;
  readonly lease: string;
}

/** The name of a record that a redrive has appended, in the history of the clients. */
export const copyId = (topicId: number, partition: number, offset: number): string =>
  `copy ${topicId}.${partition}.${offset}`;

/** The records that redrives have appended, as appends of which no client learned the outcome. */
export function* copiesOf({ topics }: Ledger): Generator<AppendOperation> {
  for (const { id, partitions } of topics.values())
    for (const [partition, { records }] of partitions.entries())
      for (const [offset, { copiedFor }] of records.entries()) {
        if (copiedFor === undefined) continue;
        const unknown = { calledAt: 0, returnedAt: undefined, outcome: "unknown" } as const;
        const place = { partition: `${id}/${partition}`, id: copyId(id, partition, offset) };
        yield { kind: "append", count: 1, ...place, ...unknown };
      }
}

/** Sends and checks the work queue requests of simulated clients. */
export class QueueCalls {
  readonly steering: QueueSteering;
  readonly #world: ClusterWorld;
  readonly #clients: Clients;
  readonly #prng: Prng;
  readonly #taken: Taken[] = [];
  readonly #busyWorker: BusyWorker | undefined;
  /** Whether no request says how a queue keeps its jobs. */
  readonly #keepsDefaults: boolean;
  #busyUntilMs = 0;
  #liftMs: number | undefined;
  /** The waiting requests of the worker that drains the queues, by queue. It asks only once, so only an event ends its wait. */
  readonly #drains = new Map<string, { readonly broker: unknown; readonly leave: () => void }>();

  constructor(world: ClusterWorld, clients: Clients, prng: Prng) {
    this.#world = world;
    this.#clients = clients;
    this.#prng = prng;
    this.steering = new QueueSteering(world, clients, prng.fork("steering"));
    this.#keepsDefaults = prng.fork("defaults").chance(0.5);
    const busy = prng.fork("busy");
    if (busy.chance(0.35)) this.#busyWorker = new BusyWorker(busy);
    const { ledger, plan, nodes } = world;
    new FairnessJudge(ledger, {
      workers: plan.clients,
      limitMax: Infinity,
      // A small pool can be the limit of tracked jobs at any time.
      tuning: { ...plan.tuning.broker, ...(plan.features.pool && { queueMessagesMax: 0 }) },
      mayStall: (topicId, partition) =>
        (ledger.state.byId(topicId)?.packedEnd[partition] ?? 0) > 0 ||
        nodes.some(
          (node) =>
            node.replica?.isLeading &&
            (node.hasRot || node.diskFactor > 1 || node.diskStalledUntilMs > world.now),
        ),
    }).watch();
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)] as T;
  }

  /** Picks the milliseconds by which work queues delay the delivery of a new record; 0: no delay. */
  delay(): number {
    return this.#world.plan.features.queues > 0 && this.#prng.chance(0.15)
      ? 1 + this.#prng.below(1500)
      : 0;
  }

  /** Starts a simulated client's request that creates a work queue, leases messages, or settles leased messages. */
  begin(client: Client, topic: LedgerTopic): void {
    const { ledger } = this.#world;
    const group = this.#pick(GROUPS);
    const queue = ledger.queues.byName(topic.id, group);
    if (queue !== undefined && this.steering.begin(client, queue)) return;
    const act = this.#prng.below(100);
    ledger.queues.verbs.mayForget =
      this.#world.pools !== undefined ||
      (this.#world.plan.tuning.broker?.deadJobsMax ?? Infinity) < 1000;
    if (ledger.deadLettersId === undefined) this.#createDeadLetters(client);
    else if (queue === undefined || act < 3) this.#set(client, topic, group);
    else if (act < 5) this.#delete(client, topic, group);
    else if (act < 15 && ledger.queues.hasLetters) this.#redrive(client, topic, group);
    else if (act < 40 && ledger.queues.verbs.hasKept(queue)) this.#revive(client, queue);
    else if (this.#busyWorker && this.#prng.chance(0.6)) this.#keepBusy(client, topic, group);
    else if (act < 55 || this.#taken.length === 0) this.#lease(client, queue);
    else this.#settle(client);
  }

  #keepBusy(client: Client, { name: topic }: LedgerTopic, group: string): void {
    this.#clients.ask(client, {
      what: `work ${topic} ${group}`,
      isRepeatable: false,
      ask: ({ broker }) => broker && this.#busyWorker?.work(broker, { topic, group }, BUSY_ROUNDS),
    });
  }

  #createDeadLetters(client: Client): void {
    const shape = { name: DEAD_LETTERS, partitions: 1, mode: "sealed" as const };
    this.#clients.ask(client, {
      what: `create ${DEAD_LETTERS}`,
      isRepeatable: true,
      ask: (node) => node.broker?.createTopic({ ...shape, ttlMs: 0, maxBytes: 0 }),
    });
  }

  #set(client: Client, { name: topic }: LedgerTopic, group: string): void {
    const settings = {
      leaseMs: this.#pick([100, 500, 2000]),
      attemptsMax: this.#pick([1, 2, 5]),
      backoffMs: this.#pick([[0], [50, 500]]),
      isOrderedByKey: group === "keyed",
      ...(!this.#keepsDefaults && {
        deadLetter: this.#pick([DEAD_LETTERS, ""]),
        isRetaining: this.#prng.chance(0.2) || undefined,
      }),
      isCoalescing: (group === "keyed" && this.#prng.chance(0.6)) || undefined,
      ...this.steering.limits,
    };
    // All queues share one dead-letter topic, which the ledger knows.
    const defaults = { ...safeSettingsOf(topic), deadLetter: DEAD_LETTERS };
    const request = { topic, group, settings, defaults, from: "earliest" } as const;
    this.#clients.ask(client, {
      what: `queue ${topic} ${group}`,
      isRepeatable: true,
      ask: (node) => node.broker?.queues.set(request),
    });
  }

  #redrive(client: Client, { name: topic }: LedgerTopic, group: string): void {
    const only = this.#pick([
      {},
      {},
      { topic, group },
      { partition: 0, offset: this.#prng.below(8) },
    ]);
    const request = { topic: DEAD_LETTERS, max: this.#pick([1, 100]), only, mayWrite: () => true };
    const length = this.#pick([1, 3]);
    this.steering.askTogether(client, {
      what: `redrive ${JSON.stringify(only)}, ${length} at once`,
      ask: ({ queues }) => Array.from({ length }, () => queues.resend(request)),
      judge: ({ redriven }) => this.#world.ledger.queues.discards.reportedDead(redriven),
    });
  }

  #revive(client: Client, { topic: { name: topic }, group }: LedgerQueue): void {
    const key = this.#pick([undefined, encodeText(COLLIDING[0] ?? "")]);
    const request = {
      topic,
      group,
      key,
      place: undefined,
      max: this.#pick([1, 100]),
      refusalOf: () => undefined,
    };
    const length = this.#pick([1, 3]);
    this.steering.askTogether(client, {
      what: `revive ${topic} ${group}, ${length} at once`,
      ask: ({ queues }) => Array.from({ length }, () => queues.admin.revive(request)),
      judge: ({ redriven }) => this.#world.ledger.queues.discards.reportedDead(redriven),
    });
  }

  #delete(client: Client, { name: topic }: LedgerTopic, group: string): void {
    this.#clients.ask(client, {
      what: `delete queue ${topic} ${group}`,
      isRepeatable: true,
      ask: (node) => node.broker?.deleteGroup({ topic, group }),
    });
  }

  #lease(client: Client, queue: LedgerQueue): void {
    const { queues } = this.#world.ledger;
    const other = queues.byName(queue.topic.id, GROUPS.find((one) => one !== queue.group) ?? "");
    const asked = other !== undefined && this.#prng.chance(0.3) ? [queue, other] : [queue];
    const [topic, { group }] = [queue.topic.name, queue];
    const askedAt = this.#world.now;
    const isWaiting = this.#prng.chance(0.3);
    const limit = this.#pick([1, 1, 3, 20]);
    const later = asked.slice(1).map((one) => ({ topic, group: one.group }));
    const request = { topic, group, later, limit, leaseMs: undefined, isWaiting };
    this.#clients.ask(client, {
      what: `lease ${topic} ${asked.map((one) => one.group)} ${limit}${isWaiting ? " waiting" : ""}`,
      isRepeatable: true,
      ask: ({ broker }) => broker?.queues.lease(request).leased,
      judge: (first, node) => {
        const portions = [first, ...first.later];
        claim(portions.flatMap((one) => one.messages).length <= limit, "A lease exceeds its limit");
        for (const [i, { topicId, messages }] of portions.entries()) {
          const its = asked[i] as LedgerQueue;
          // The topic or the work queue was deleted in the meantime. A new topic or queue may have the same name.
          if (queues.byName(topicId, its.group) !== its) continue;
          this.#took(its.id, topic, its.group, messages);
          this.steering.granted(node, its, askedAt, messages.length);
        }
      },
    });
  }

  #took(
    queueId: number,
    topic: string,
    group: string,
    messages: readonly { readonly lease: string }[],
  ): void {
    const { queues } = this.#world.ledger;
    for (const { lease } of messages) {
      claim(
        queues.hasLease(queueId, lease),
        `A worker got ${lease} of queue ${queueId}, and the log does not say so`,
      );
      this.#taken.push({ queueId, topic, group, lease });
    }
  }

  /** Settles (for example, acknowledges) a leased message. The lease may have expired or been settled before. */
  #settle(client: Client): void {
    const { length } = this.#taken;
    const place = this.#prng.chance(0.5) ? length - 1 : this.#prng.below(length);
    const taken = this.#taken[place] as Taken;
    if (this.#prng.chance(0.7)) this.#taken.splice(place, 1);
    const { topic, group, lease } = taken;
    const kind = this.#pick([
      "ack",
      "ack",
      "retry",
      "release",
      "reject",
      "reject",
      "extend",
    ] as const);
    const settlement: Settlement =
      kind === "retry"
        ? { kind, lease, delayMs: undefined, reason: "retry", stackTrace: "at é" }
        : kind === "extend"
          ? { kind, lease, leaseMs: undefined }
          : { kind, lease, reason: "reject", delayMs: this.#pick([undefined, 300]) };
    this.#clients.ask(client, {
      what: `${kind} ${topic} ${group} ${lease}`,
      isRepeatable: true,
      ask: ({ broker }) => broker?.queues.settle({ topic, group, settlements: [settlement] }),
      judge: ([outcome]) => {
        const queue = this.#world.ledger.queues.byId(taken.queueId);
        const [partition, offset] = lease.split(".");
        const name = `${partition}/${offset}`;
        if (outcome === "acked" && queue !== undefined && queue.topic.isAlive)
          claim(
            queue.settled.has(name) || queue.redriven.has(name),
            `${lease} is said to be acknowledged, and is not`,
          );
      },
    });
  }

  /** Whether every message of all work queues is settled. If not, workers lease and acknowledge more messages. */
  isDrained(): boolean {
    const { ledger, now } = this.#world;
    if (now < this.#busyUntilMs || !ledger.queues.isSettled()) {
      this.attend();
      return false;
    }
    for (const { leave } of this.#drains.values()) leave();
    return true;
  }

  /** Keeps a worker waiting at every queue. After a while, an operator lifts the rates and pauses. */
  attend(): void {
    const { ledger, nodes, now } = this.#world;
    const leader = nodes.find(({ replica }) => replica?.isLeading === true);
    if (now < this.#busyUntilMs || leader === undefined) return;
    this.#busyUntilMs = now + AGAIN_MS;
    this.#liftMs ??= now + STEERED_MS;
    for (const topic of ledger.topics.values())
      for (const group of topic.isAlive ? GROUPS : []) {
        const queue = ledger.queues.byName(topic.id, group);
        const lifted = queue && now >= this.#liftMs ? this.steering.lift(leader, queue) : undefined;
        if (lifted !== undefined) this.#againAfter(leader, lifted, () => 0);
        else if (queue !== undefined) this.#drain(leader, topic.name, group);
      }
  }

  #drain(node: ClusterNode, topic: string, group: string): void {
    const { broker } = node;
    const name = `${topic} ${group}`;
    if (broker === undefined || this.#drains.get(name)?.broker === broker) return;
    // Keep the lease short: if the leader changes before the messages are settled, they are delivered again only after it expires.
    const request = { topic, group, limit: 1000, leaseMs: 10_000, isWaiting: true };
    const asked = broker.queues.lease(request);
    const drain = { broker, leave: asked.leave };
    this.#drains.set(name, drain);
    let pauseMs = 100;
    const ended = asked.leased.finally(() => {
      if (this.#drains.get(name) === drain) this.#drains.delete(name);
    });
    const answer = ended.then((leased) => {
      if (!leased.ok || leased.value.messages.length === 0) return succeed([]);
      // Lease again without a pause: with the simulation's small random limits, a reply may hold only one queue message.
      pauseMs = 0;
      const settlements = leased.value.messages.map(
        ({ lease }) => ({ kind: "ack", lease }) as const,
      );
      return broker.queues.settle({ topic, group, settlements });
    });
    this.#againAfter(node, answer, () => pauseMs);
  }

  #againAfter(node: ClusterNode, answer: Promise<unknown>, pauseMs: () => number): void {
    this.#world.later(node, answer, () => {
      this.#busyUntilMs = Math.min(this.#busyUntilMs, this.#world.now + pauseMs());
    });
  }
}
