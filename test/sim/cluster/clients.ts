// The clients of a simulated cluster. Each runs one request at a time on any node, follows redirects, repeats requests
// that certainly had no effect, and repeats requests with an unknown outcome only if they have an idempotency key. Every
// reply is checked at once against a model of the committed log, and all replies form a history that is checked at the
// end.

import { fail, type Result, succeed } from "../../../src/base/lib/result.ts";
import type { ErrorCode, Refusal } from "../../../src/base/model/errors.ts";
import type { RecordSlice } from "../../../src/base/model/record.ts";
import type { Operation } from "../../support/judge/history.ts";
import type { Prng } from "../../support/prng.ts";
import { commitOne } from "../../support/sim/commit.ts";
import { pickByWeight } from "../features.ts";
import type { Produced } from "../outcomes.ts";
import { claim } from "../shadow.ts";
import { isColdFault, searchByTime } from "./cold-reads.ts";
import { ConsumerCalls } from "./consumers.ts";
import { KEY_WAITERS, KeyCalls } from "./keys.ts";
import type { LedgerTopic } from "./ledger.ts";
import { type ClusterNode, urlOf } from "./node.ts";
import { Produce } from "./operations.ts";
import { copyId, QueueCalls } from "./queues.ts";
import { checkedRead, stableEndOf } from "./readable.ts";
import { RocketCalls } from "./rockets.ts";
import type { ClusterWorld } from "./world.ts";

const NEVER = Number.POSITIVE_INFINITY;
const TOPIC_NAMES = ["orders", "events", "logs"];
const GROUPS = ["g1", "billing"];
/** Consumer groups that simulated clients also delete. Their offsets are not predicted, but must be the same on all nodes. */
const VISITORS = ["v1", "v2"];
/** Retention settings that specify no rule. A request to create a topic with them is valid whatever rule the topic already has. */
const NO_RULES = { ttlMs: undefined, maxBytes: undefined };
/** Errors after which a request certainly had no effect, so that it can be sent to another node. */
const ELSEWHERE: readonly ErrorCode[] = [
  "redirect_to_leader",
  "not_leader",
  "not_ready",
  "no_quorum",
  "overloaded",
  "disk_full",
  "change_in_progress",
];
/** Errors that a node must not return for a stored produce request. */
const REVEALING: readonly ErrorCode[] = ["offset_mismatch"];
/** States in which a produce request may be sent again. */
const AGAIN: readonly Produce["fate"][] = ["stored", "weak", "unknown"];
const BACK_OFF_MS_MAX = 60;
const NOT_READY_MS_MAX = 300;
const HURRY_MS = 500;

/** The final outcome of a client's request, after all retries. */
export type Outcome =
  | { readonly kind: "ok" }
  | { readonly kind: "refused"; readonly code: ErrorCode }
  | { readonly kind: "unknown" };

/** A request of a simulated client, which is retried until it succeeds or the client gives up. */
export interface Call {
  readonly what: string;
  /** Sequence number of the simulation event in which the client began the request. */
  readonly calledAt: number;
  giveUpMs: number;
  /** Whether the request may be repeated if its outcome is unknown. */
  readonly isRepeatable: boolean;
  /** Sends one attempt of a client's request. The reply arrives through `answered` or `refusedBy`, or never. */
  readonly send: (node: ClusterNode, attempt: number, call: Call) => void;
  readonly end: (outcome: Outcome, call: Call) => void;
  attempts: number;
  /** Whether an earlier attempt of this request may have taken effect. */
  isUncertain: boolean;
  /** The node that got the request's current attempt, and how often that node had started; undefined between two attempts. */
  at: { readonly node: ClusterNode; readonly startNumber: number } | undefined;
}

/** A simulated client, which has at most one request in flight. */
export interface Client {
  readonly id: number;
  nextMs: number;
  call: Call | undefined;
  /** The feature that its request uses. */
  feature?: string | undefined;
  /** The node that the client considers the leader. */
  target: ClusterNode | undefined;
}

/** What some clients do in a healed cluster, in place of their usual requests. */
interface Errand {
  /** How many clients take part. */
  readonly count: number;
  /** Pause of a client between two requests, in milliseconds. */
  readonly pauseMs: number;
  /** Starts a client's next request. */
  readonly begin: (client: Client) => void;
}

export class Clients {
  readonly produces: Produce[] = [];
  /** The clients' reads and offset commits with their results, for the linearizability check. Produce requests are in `produces`. */
  readonly seen: Operation[] = [];
  /** Attempts of produce requests. The position in this list is the attempt's request id (`waiter`). */
  readonly #waiters: {
    readonly produce: Produce;
    readonly client: Client;
    readonly call: Call;
    readonly attempt: number;
    readonly node: ClusterNode;
    readonly generation: number;
    readonly startNumber: number;
    /** Whether the produce request was already stored when this attempt was sent. */
    readonly wasStored: boolean;
    isOver: boolean;
  }[] = [];
  readonly #clients: Client[];
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly keys: KeyCalls;
  readonly #rockets: RocketCalls;
  readonly queues: QueueCalls;
  readonly consumers: ConsumerCalls;
  /** Whether the simulated clients have stopped starting new requests. */
  isClosing = false;
  acknowledged = 0;
  /** The features of which a request has succeeded. */
  readonly served = new Set<string>();
  #errand: Errand | undefined;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.keys = new KeyCalls(world, this, world.keyPrng);
    this.#rockets = new RocketCalls(world, this, world.rocketPrng);
    this.queues = new QueueCalls(world, this, world.queuePrng);
    this.consumers = new ConsumerCalls(world, this, world.consumerPrng);
    this.#clients = Array.from({ length: world.plan.clients }, (_, id) => ({
      id,
      nextMs: prng.below(200),
      call: undefined,
      target: undefined,
    }));
  }

  /** Whether nodes may forget idempotency keys that clients still use. */
  get hasSmallWindow(): boolean {
    return (
      this.#world.pools !== undefined ||
      this.#world.plan.settings.some(({ idempotencyKeysMax }) => idempotencyKeysMax < 100)
    );
  }

  get nextMs(): number {
    return this.#clients.reduce((next, client) => Math.min(next, client.nextMs), NEVER);
  }

  /** Whether no simulated client has a request in progress. */
  get isIdle(): boolean {
    return this.#clients.every(({ call }) => call === undefined);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)] as T;
  }

  /** Finds a simulated client whose next step is due, and runs that step. */
  act(): void {
    const { now } = this.#world;
    const client = this.#clients.find(({ nextMs }) => nextMs <= now);
    if (client === undefined) return;
    const { call } = client;
    if (call === undefined) this.#begin(client);
    else if (call.at === undefined) this.#try(client, call);
    else this.#lost(client, call, "in time");
  }

  /** Handles the exit of a node's process, which breaks the connections of its clients. */
  nodeEnded(node: ClusterNode): void {
    for (const client of this.#clients) {
      const { call } = client;
      if (call?.at?.node === node) this.#lost(client, call, "its connection");
    }
  }

  /** Makes all simulated clients give up their current requests soon and send new ones. */
  hurry(): void {
    const soonMs = this.#world.now + HURRY_MS;
    for (const client of this.#clients) {
      client.nextMs = Math.min(client.nextMs, soonMs);
      if (client.call !== undefined) client.call.giveUpMs = Math.min(client.call.giveUpMs, soonMs);
    }
  }

  /** Makes clients that have stopped begin again, with an errand. */
  reopen(errand: Errand): void {
    this.isClosing = false;
    this.#errand = errand;
    for (const client of this.#clients)
      client.nextMs = client.id < errand.count ? this.#world.now : NEVER;
  }

  /** Starts a produce request to any topic, or with the chance `deleteShare` a deletion of its old records. */
  write(client: Client, deleteShare: number): void {
    const alive = [...this.#world.ledger.topics.values()].filter((topic) => topic.isAlive);
    if (alive.length === 0) this.#create(client);
    else if (this.#prng.chance(deleteShare)) this.#deleteBefore(client, this.#pick(alive));
    else this.#produce(client, this.#pick(alive));
  }

  /** Starts a produce request to this topic. */
  produce(client: Client, topic: LedgerTopic): void {
    this.#produce(client, topic);
  }

  // -- Sending, retrying and completing a client's request

  /** Starts a client's request, which is retried until it succeeds or the client gives up. */
  start(
    client: Client,
    fields: Omit<Call, "calledAt" | "giveUpMs" | "attempts" | "isUncertain" | "at">,
  ): void {
    const { now, trace, plan } = this.#world;
    const call: Call = {
      ...fields,
      calledAt: trace.step,
      giveUpMs: now + plan.timeoutMs * (fields.isRepeatable ? 4 : 2),
      attempts: 0,
      isUncertain: false,
      at: undefined,
    };
    client.call = call;
    trace.event("call", `c${client.id} ${call.what}`);
    this.#try(client, call);
  }

  #try(client: Client, call: Call): void {
    const { now, nodes, plan } = this.#world;
    if (now >= call.giveUpMs) {
      this.#end(
        client,
        call.isUncertain ? { kind: "unknown" } : { kind: "refused", code: "no_quorum" },
      );
      return;
    }
    const node = client.target ?? this.#pick(nodes);
    client.target = undefined;
    if (!node.isUp || node.broker === undefined) {
      this.#later(client);
      return;
    }
    call.attempts += 1;
    const { attempts } = call;
    call.at = { node, startNumber: node.startNumber };
    client.nextMs = Math.min(now + plan.timeoutMs, Math.max(call.giveUpMs, now + 1));
    const send = (): void => this.#world.guard(node, () => call.send(node, attempts, call));
    if (node.isPaused) node.deferred.push(send);
    else send();
  }

  #later(client: Client, elapsedMsMax = BACK_OFF_MS_MAX): void {
    client.nextMs = this.#world.now + 1 + this.#prng.below(elapsedMsMax);
  }

  /** Handles an attempt that got no reply, so that the client cannot know whether the request took effect. */
  #lost(client: Client, call: Call, what: string): void {
    this.#world.trace.event("lost", `c${client.id} ${call.what}: no answer (${what})`);
    call.at = undefined;
    call.isUncertain = true;
    if (call.isRepeatable) this.#later(client);
    else this.#end(client, { kind: "unknown" });
  }

  /** Whether a reply belongs to the attempt that the client still waits for, rather than to an earlier one. */
  #isAwaited(client: Client, call: Call, attempt: number): boolean {
    return client.call === call && call.at !== undefined && call.attempts === attempt;
  }

  /** Handles a node's success reply to a simulated client's request. */
  answered(client: Client, call: Call, attempt: number, node: ClusterNode): void {
    if (!this.#isAwaited(client, call, attempt)) return;
    client.target = node;
    if (client.feature !== undefined) this.served.add(client.feature);
    this.#end(client, { kind: "ok" });
  }

  /** Handles a node's error reply to a simulated client's request. */
  refusedBy(client: Client, call: Call, attempt: number, refusal: Refusal): void {
    const { trace } = this.#world;
    trace.event("refused", `c${client.id} ${call.what}: ${refusal.code}`);
    if (!this.#isAwaited(client, call, attempt)) return;
    if (refusal.code === "timeout") {
      this.#lost(client, call, "unknown");
      return;
    }
    call.at = undefined;
    if (!ELSEWHERE.includes(refusal.code)) {
      this.#end(
        client,
        call.isUncertain ? { kind: "unknown" } : { kind: "refused", code: refusal.code },
      );
      return;
    }
    const url = refusal.fields?.["leader_url"];
    client.target = this.#world.nodes.find(({ id }) => urlOf(id) === url);
    this.#later(client, refusal.code === "not_ready" ? NOT_READY_MS_MAX : BACK_OFF_MS_MAX);
  }

  #end(client: Client, outcome: Outcome): void {
    const { call } = client;
    claim(call !== undefined, "What ends has begun");
    client.call = undefined;
    const detail = outcome.kind === "refused" ? outcome.code : "";
    this.#world.trace.event("done", `c${client.id} ${call.what}: ${outcome.kind} ${detail}`);
    const pauseMs = this.#errand?.pauseMs ?? this.#prng.below(this.#world.plan.thinkMsMax + 1);
    client.nextMs = this.#world.now + pauseMs;
    call.end(outcome, call);
    if (this.isClosing) client.nextMs = NEVER;
  }

  /** Starts a client's request to a broker method that returns a promise. */
  ask<T>(
    client: Client,
    fields: {
      readonly what: string;
      readonly isRepeatable: boolean;
      readonly ask: (node: ClusterNode) => Promise<Result<T, Refusal>> | undefined;
      /** Checks a successful reply, even if it arrives late. */
      readonly judge?: (value: T, node: ClusterNode, call: Call) => void;
      readonly end?: (outcome: Outcome) => void;
    },
  ): void {
    const { ask, judge, end } = fields;
    this.start(client, {
      what: fields.what,
      isRepeatable: fields.isRepeatable,
      end: (outcome) => end?.(outcome),
      send: (node, attempt, call) => {
        const answer = ask(node);
        if (answer === undefined) {
          this.refusedBy(client, call, attempt, { code: "not_ready" });
          return;
        }
        const refused = (error: unknown): Result<T, Refusal> => {
          if (isColdFault(this.#world, error)) return { ok: false, error: error.refusal };
          throw error;
        };
        this.#world.later(node, this.#world.bucket ? answer.catch(refused) : answer, (result) => {
          if (!result.ok) return this.refusedBy(client, call, attempt, result.error);
          // A paused node may carry out a request after the client gave up, so check such a late reply, too.
          judge?.(result.value, node, call);
          this.answered(client, call, attempt, node);
        });
      },
    });
  }

  // -- Choosing a client's next request; requests for topics and consumer groups

  #begin(client: Client): void {
    const { ledger } = this.#world;
    client.feature = undefined;
    if (this.isClosing) {
      client.nextMs = NEVER;
      return;
    }
    if (this.#errand !== undefined) {
      this.#errand.begin(client);
      return;
    }
    const alive = [...ledger.topics.values()].filter((topic) => topic.isAlive);
    if (alive.length === 0) {
      this.#create(client);
      return;
    }
    const topic = this.#pick(alive);
    if (this.#world.isHealed) this.#produce(client, topic);
    else this.#mix(client, topic);
  }

  /** Starts a request of any feature, by their weights. */
  #mix(client: Client, topic: LedgerTopic): void {
    const world = this.#world;
    const workloads = {
      records: { begin: () => this.#records(client, topic) },
      keys: this.keys,
      queues: this.queues,
      groups: this.consumers,
      rockets: this.#rockets,
      limits: world.hoarders,
      compaction: world.compaction,
      schedules: world.schedules,
      hooks: world.hooks,
      ends: world.ends,
    };
    const names = Object.keys(workloads) as (keyof typeof workloads)[];
    const name = pickByWeight(this.#prng, world.plan.features, names);
    client.feature = name;
    workloads[name as keyof typeof workloads]?.begin(client, topic);
  }

  #records(client: Client, topic: LedgerTopic): void {
    const { plan, ledger } = this.#world;
    const count = [...ledger.topics.values()].filter(({ isAlive }) => isAlive).length;
    if (plan.features.retention && this.#prng.chance(0.05)) this.#retain(client, topic);
    else if (this.#prng.chance(plan.controlShare)) this.#control(client, topic, count);
    else if (this.#prng.chance(plan.readShare)) this.#read(client, topic, this.#prng.chance(0.6));
    else this.#produce(client, topic);
  }

  #control(client: Client, topic: LedgerTopic, count: number): void {
    const { plan } = this.#world;
    const act = this.#prng.below(100);
    if (plan.isWasteful && act % 2 === 0) this.#deleteBefore(client, topic);
    else if (act < 45) this.#commit(client, topic);
    else if (act < 60) this.#deleteBefore(client, topic);
    else if (act < 75 && count < plan.topics) this.#create(client);
    else if (act < 80) this.#delete(client, topic);
    else if (act >= 95) this.#visit(client, topic);
    // If the randomly chosen action started no request, the simulated client tries again shortly.
    if (client.call === undefined) client.nextMs = this.#world.now + 1 + this.#prng.below(20);
  }

  #create(client: Client): void {
    const name = this.#pick(TOPIC_NAMES.slice(0, this.#world.plan.topics));
    const partitions = 1 + this.#prng.below(this.#world.plan.partitionsMax);
    const request = { name, partitions, mode: "sealed" as const, ...NO_RULES };
    this.ask(client, {
      what: `create ${name} ${partitions}`,
      isRepeatable: true,
      ask: (node) => node.broker?.createTopic(request),
      judge: ({ topicId, partitions: got, warning }) => {
        const topic = this.#world.ledger.topics.get(topicId);
        // A topic with a queue that is ordered by key, or a compacted one, says that it does not grow.
        const promised = warning === undefined ? partitions : got;
        claim(
          topic?.name === name && topic.partitions.length >= promised,
          `Topic ${topicId} is said to be ${name} with ${partitions} partitions`,
        );
      },
    });
  }

  #delete(client: Client, topic: LedgerTopic): void {
    this.ask(client, {
      what: `delete ${topic.name} ${topic.id}`,
      isRepeatable: false,
      ask: (node) => node.broker?.deletions.deleteTopic(topic),
      judge: () => claim(!topic.isAlive, `Topic ${topic.id} is said to be deleted`),
    });
  }

  #commit(client: Client, topic: LedgerTopic): void {
    const partition = this.#prng.below(topic.partitions.length);
    const group = this.#pick(GROUPS);
    const length = stableEndOf(topic.partitions[partition]?.records ?? []);
    if (length === 0) return;
    const offset = this.#prng.below(length);
    const calledAt = this.#world.trace.step;
    const register = `${group} of ${topic.id}/${partition}`;
    if (this.#prng.chance(0.4)) {
      this.#committed(client, topic, partition, group);
      return;
    }
    this.ask(client, {
      what: `commit ${topic.id}/${partition} ${group} ${offset}`,
      isRepeatable: true,
      ask: ({ broker }) => {
        // The topic may have been deleted and recreated under the same name.
        if (broker?.writeGate() === undefined && broker?.topic(topic.name)?.id !== topic.id)
          return Promise.resolve(fail({ code: "topic_not_found" }));
        const committing =
          broker && commitOne(broker, { topic: topic.name, group, partition, offset });
        // A commit reply without a committed offset means that the topic does not exist.
        return committing?.then((answer) =>
          answer.ok && answer.value.committedOffset === undefined
            ? fail({ code: "topic_not_found" })
            : answer,
        );
      },
      judge: () => {
        const committed = topic.groups.get(`${partition}/${group}`) ?? -1;
        claim(
          committed >= offset || !topic.isAlive,
          `Group ${group} of ${topic.id}/${partition} is said to be at ${offset}, and is at ${committed}`,
        );
      },
      end: (ended) => {
        claim(
          ended.kind !== "refused" || ended.code !== "invalid_parameter" || !topic.isAlive,
          `Group ${group} cannot commit ${offset} of ${topic.id}/${partition}, which had ${length} records`,
        );
        const outcome = ended.kind === "ok" ? "stored" : ended.kind;
        const returnedAt = this.#world.trace.step;
        this.seen.push({ kind: "raise", register, value: offset, calledAt, returnedAt, outcome });
      },
    });
  }

  #visit(client: Client, topic: LedgerTopic): void {
    const group = this.#pick(VISITORS);
    const act = this.#pick(["commit", "delete", "reset"] as const);
    const partition = this.#prng.below(topic.partitions.length);
    const to = this.#pick(["earliest", "latest", 2] as const);
    const place = { topic: topic.name, group };
    this.ask<unknown>(client, {
      what: `${act} ${topic.id}/${partition} ${group}`,
      isRepeatable: true,
      ask: ({ broker }) => {
        if (act === "delete") return broker?.deleteGroup(place);
        return act === "commit"
          ? broker && commitOne(broker, { ...place, partition, offset: 0 })
          : broker?.groupChanges.reset({ topic, group, partition: undefined, to, isDryRun: false });
      },
    });
  }

  /** Starts a client's read of a consumer group's committed offset. */
  #committed(client: Client, topic: LedgerTopic, partition: number, group: string): void {
    client.target = this.#pick(this.#world.nodes);
    this.ask<undefined>(client, {
      what: `committed ${topic.id}/${partition} ${group}`,
      isRepeatable: true,
      ask: (node) => node.broker?.readBarrier(this.#world.plan.timeoutMs),
      judge: (_value, { broker }, { calledAt }) => {
        if (broker?.topic(topic.name)?.id !== topic.id) return;
        this.seen.push({
          kind: "registerRead",
          register: `${group} of ${topic.id}/${partition}`,
          isLinearizable: true,
          value: broker.committedOffset(topic.id, partition, group) ?? -1,
          calledAt,
          returnedAt: this.#world.trace.step,
        });
      },
    });
  }

  #deleteBefore(client: Client, topic: LedgerTopic): void {
    const partition = this.#prng.below(topic.partitions.length);
    const known = topic.partitions[partition];
    if (known === undefined) return;
    const beforeOffset = this.#prng.below(known.records.length + 3);
    const request = { topic: topic.name, partition, beforeOffset };
    const floor = Math.min(beforeOffset, stableEndOf(known.records));
    this.#world.ledger.losses.asked(topic.name, partition, beforeOffset);
    this.ask<number>(client, {
      what: `delete-before ${topic.id}/${partition} ${beforeOffset}`,
      isRepeatable: true,
      ask: ({ broker }) =>
        broker?.deletions
          .deleteBefore(request)
          .then((result) => (result.ok ? succeed(floor) : result)),
      judge: (floor) =>
        claim(
          known.floor >= floor || !topic.isAlive,
          `The floor of ${topic.id}/${partition} is said to be ${floor}, and is ${known.floor}`,
        ),
    });
  }

  #retain(client: Client, topic: LedgerTopic): void {
    client.feature = "retention";
    const limits = { ttlMs: this.#pick([0, 300, 5000]), maxBytes: this.#pick([0, 500, 20_000]) };
    const { features } = this.#world.plan;
    // The topics of these features have models that expect no rule for all topics.
    const isGeneral =
      features.schedules + features.hooks + features.compaction + features.rockets === 0 &&
      this.#prng.chance(0.3);
    const request = { topic: isGeneral ? "*" : topic.name, partition: undefined, ...limits };
    this.#world.ledger.losses.ruled.add(request.topic);
    this.ask(client, {
      what: `retention ${request.topic} ${JSON.stringify(limits)}`,
      isRepeatable: true,
      ask: (node) => node.broker?.controls.setRetention(request),
    });
  }

  // -- Reading records and checking the replies

  #read(client: Client, topic: LedgerTopic, isLinearizable: boolean): void {
    const { plan, trace } = this.#world;
    const partition = this.#prng.below(topic.partitions.length);
    const lookBack = this.#pick([1, 10, 1000]);
    const known = topic.partitions[partition] ?? { records: [], floor: 0 };
    const end = stableEndOf(known.records);
    const from = Math.max(0, end - this.#prng.below(lookBack) - 1);
    const maxBytes = this.#pick([200, 4000, 1 << 18]);
    const isAliveBefore = topic.isAlive;
    client.target = this.#pick(this.#world.nodes);
    this.ask<undefined>(client, {
      what: `read ${isLinearizable ? "now" : "here"} ${topic.id}/${partition} from ${from}`,
      isRepeatable: true,
      ask: (node) => {
        const { broker } = node;
        if (isLinearizable) return broker?.readBarrier(plan.timeoutMs);
        return broker?.status().ready === true
          ? Promise.resolve({ ok: true, value: undefined })
          : undefined;
      },
      judge: (_value, node, call) => {
        const { broker } = node;
        if (broker === undefined) return;
        this.#world.sets.read(node);
        this.#world.watches.resume(node);
        if (broker.topic(topic.name)?.id !== topic.id) {
          claim(
            !isLinearizable || !isAliveBefore || !topic.isAlive,
            `A linearizable read at ${node.id} does not find topic ${topic.id}`,
          );
          return;
        }
        const { calledAt } = call;
        const { startOffset, nextOffset } = broker.records.range(topic.id, partition);
        const where = `${topic.id}/${partition} at ${node.id}`;
        claim(
          nextOffset <= stableEndOf(known.records) && (!isLinearizable || nextOffset >= end),
          `${where} ends at ${nextOffset}, and its stable end was ${end}`,
        );
        const offset = Math.max(from, startOffset);
        const see = (records: readonly string[]): void => {
          this.seen.push({
            kind: "read",
            // An open transaction holds back records that are acknowledged.
            isLinearizable: isLinearizable && !known.records.some((one) => one.transaction),
            partition: `${topic.id}/${partition}`,
            calledAt,
            returnedAt: trace.step,
            from: offset,
            startOffset,
            // A read that has waited may get records that were committed meanwhile.
            nextOffset: Math.max(nextOffset, records.length > 0 ? offset + records.length : 0),
            records,
            source: node.id,
          });
          trace.event(
            "read",
            `c${client.id} ${node.id} ${topic.id}/${partition} ${startOffset}-${nextOffset}: ${records.length}`,
          );
        };
        if (offset >= nextOffset) {
          see([]);
          return;
        }
        const timeMs = topic.partitions[partition]?.records[offset]?.timeMs ?? 0;
        if (this.#world.bucket !== undefined)
          this.#world.later(node, searchByTime(node, topic, timeMs), () => undefined);
        const { batches } = this.#world;
        const request = {
          topicId: topic.id,
          partition,
          offset,
          maxRecords: 50,
          maxBytes,
          ...batches.drawKeeping(),
        };
        const judge = (found: {
          readonly slices: readonly RecordSlice[];
          readonly startOffset: number;
        }): void => {
          const records = checkedRead(
            known,
            batches.open(request, found.slices, where),
            offset,
            where,
          );
          // Retention may have deleted the requested records while the simulated client was reading them.
          const isGone = offset < found.startOffset || broker.topic(topic.name)?.id !== topic.id;
          claim(
            records.length > 0 || isGone,
            `Reading ${topic.id}/${partition} at ${node.id} ends at ${offset} of ${nextOffset}`,
          );
          see(
            records.map(({ copiedFor, produce, place }, i) =>
              copiedFor === undefined
                ? `${produce.id}/${place}`
                : `${copyId(topic.id, partition, offset + i)}/0`,
            ),
          );
        };
        const found = broker.records.read(request);
        if (found instanceof Promise) this.#world.later(node, found, judge);
        else judge(found);
      },
    });
  }

  // -- Sending produce requests and checking the replies

  #produce(client: Client, topic: LedgerTopic): void {
    const { plan } = this.#world;
    const hasOld = this.#prng.chance(0.15) && this.produces.length > 0;
    const old = hasOld ? this.#pick(this.produces) : undefined;
    const isAgain =
      old?.idempotencyKey !== undefined && old.topicId === topic.id && !this.hasSmallWindow;
    if (isAgain && this.#prng.chance(0.7) && !old.isOpen && AGAIN.includes(old.fate)) {
      this.#send(client, old);
      return;
    }
    const owner = isAgain && old.fate === "stored" ? old : undefined;
    const id = this.produces.length + 1;
    const isBatch = this.#prng.chance(0.3);
    const count = isBatch ? 1 + this.#prng.below(this.#pick([3, 20])) : 1;
    const bytesMax = Math.max(1, Math.floor(plan.valueBytesMax / count));
    let asked = this.#prng.chance(0.85) ? this.#prng.below(topic.partitions.length) : -1;
    // In another partition, the same idempotency key creates a new record. Reuse each key like this only once, so that the test knows
    // which request a retry duplicates.
    const isSecond =
      owner !== undefined &&
      asked >= 0 &&
      asked !== owner.said?.partition &&
      !this.produces.some(
        (other) =>
          other !== owner &&
          other.rival === undefined &&
          other.idempotencyKey === owner.idempotencyKey,
      );
    const rival = isSecond ? undefined : owner;
    if (rival !== undefined) asked = rival.said?.partition ?? -1;
    const present = topic.partitions[asked]?.records.length ?? 0;
    const isExpecting = asked >= 0 && this.#prng.chance(0.15);
    const isKeyed = this.#prng.chance(plan.keyedShare);
    const produce = new Produce({
      id,
      topicId: topic.id,
      topic: topic.name,
      asked,
      sizes: Array.from({ length: count }, () => 8 + this.#prng.below(bytesMax)),
      hasKey: this.#prng.chance(plan.recordKeyShare),
      idempotencyKey: owner?.idempotencyKey ?? (isKeyed ? `key-${id}` : undefined),
      rival,
      expectedOffset: isExpecting ? Math.max(0, present + this.#pick([0, 0, 0, 1, -1])) : -1,
      ack: this.#prng.chance(0.85)
        ? "configured"
        : this.#pick(["leader", "majority", "all"] as const),
      delayMs: this.queues.delay(),
    });
    produce.closes = this.#world.ends?.drawsClosing(topic.id) === true;
    this.produces.push(produce);
    this.#send(client, produce);
  }

  #send(client: Client, produce: Produce): void {
    const { trace } = this.#world;
    const { id, topicId, asked, sizes, idempotencyKey, expectedOffset, ack } = produce;
    if (produce.fate === "open") produce.calledAt = trace.step;
    produce.isOpen = true;
    this.start(client, {
      what: `produce ${id} to ${topicId}/${asked} count ${sizes.length} key ${idempotencyKey ?? "-"} expect ${expectedOffset} ack ${ack}`,
      isRepeatable: idempotencyKey !== undefined && !this.hasSmallWindow,
      send: (node, attempt, call) => this.#hand(client, call, produce, node, attempt),
      end: (outcome) => this.ended(produce, outcome),
    });
  }

  #hand(client: Client, call: Call, produce: Produce, node: ClusterNode, attempt: number): void {
    const { broker } = node;
    if (broker === undefined) {
      this.refusedBy(client, call, attempt, { code: "not_ready" });
      return;
    }
    const { generation, startNumber } = node;
    const waiter = this.#waiters.length + 1;
    const wasStored = produce.fate === "stored";
    const sent = { produce, client, call, attempt, node, generation, startNumber, wasStored };
    this.#waiters.push({ ...sent, isOver: false });
    const refusal = broker.writeGate() ?? broker.produce(waiter, produce.request());
    if (refusal !== undefined) this.refused(node, generation, waiter, refusal);
  }

  /** Handles a success reply to a produce request. */
  produced(node: ClusterNode, generation: number, waiter: number, outcome: Produced): void {
    if (waiter >= KEY_WAITERS) {
      this.keys.produced(node, generation, waiter, outcome);
      return;
    }
    const found = this.#waiters[waiter - 1];
    claim(found !== undefined, `${node.id} answers waiter ${waiter}, who is nobody`);
    const { produce, client, call, attempt } = found;
    const { firstOffset, count, partition, synced, duplicate } = outcome;
    const isLater = synced === 2;
    claim(
      found.node === node &&
        found.generation === generation &&
        found.startNumber === node.startNumber &&
        !found.isOver,
      `${node.id} answers produce ${produce.id} twice, or after its end`,
    );
    found.isOver = !isLater;
    const { trace } = this.#world;
    trace.event(
      "produced",
      `c${client.id} produce ${produce.id} by ${node.id}: ${JSON.stringify(outcome)}`,
    );
    const { rival = produce } = produce;
    claim(
      count === rival.sizes.length,
      `Produce ${rival.id} has ${rival.sizes.length} records, not ${count}`,
    );
    const wanted = rival !== produce ? 2 : produce.idempotencyKey === undefined ? -1 : 0;
    claim(
      duplicate === wanted || (wanted === 0 && duplicate === 1),
      `Produce ${produce.id} has duplicate ${duplicate}, not ${wanted}`,
    );
    if (rival !== produce) {
      claim(
        partition === rival.said?.partition && firstOffset === rival.said.firstOffset,
        `Produce ${produce.id} is said to be produce ${rival.id}, at ${partition}/${firstOffset}`,
      );
      this.acknowledged += 1;
      this.answered(client, call, attempt, node);
      return;
    }
    this.said(produce, { partition, firstOffset }, synced, node);
    const isExpected = produce.expectedOffset < 0 || produce.expectedOffset === firstOffset;
    claim(
      isExpected,
      `Produce ${produce.id} expected ${produce.expectedOffset} and got ${firstOffset}`,
    );
    if (isLater) return;
    this.acknowledged += 1;
    this.answered(client, call, attempt, node);
  }

  /** Notes the offset that a node returned for a produce request. */
  said(
    produce: Produce,
    at: { readonly partition: number; readonly firstOffset: number },
    synced: number,
    node: ClusterNode,
  ): void {
    if (synced === 0) {
      if (produce.fate !== "stored") produce.fate = "weak";
      return;
    }
    if (produce.fate !== "stored") produce.returnedAt = this.#world.trace.step;
    produce.fate = "stored";
    produce.said = at;
    // Check after the current event: a node answers a committed write in the same event loop pass that applies it.
    // A former leader with a stalled disk answers before any node has applied the entry. Only the final check can judge that.
    this.#world.afterwards(node, () => {
      if (produce.stored !== undefined || node.replica?.diskWatch.overdueMs === 0)
        produce.checkStored();
    });
  }

  /** Handles an error reply to a produce request. */
  refused(node: ClusterNode, generation: number, waiter: number, refusal: Refusal): void {
    if (waiter >= KEY_WAITERS) {
      this.keys.refused(node, generation, waiter, refusal);
      return;
    }
    const found = this.#waiters[waiter - 1];
    claim(
      found?.node === node &&
        found.generation === generation &&
        found.startNumber === node.startNumber &&
        !found.isOver,
      `${node.id} refuses waiter ${waiter} twice, or after its end`,
    );
    found.isOver = true;
    const { produce, client, call, attempt, wasStored } = found;
    claim(
      !wasStored || !REVEALING.includes(refusal.code),
      `Produce ${produce.id} is stored and sent again, and refused with ${refusal.code}`,
    );
    this.refusedBy(client, call, attempt, refusal);
    if (refusal.code === "offset_mismatch") this.#mismatched(produce, call, refusal);
  }

  /** The error for a wrong expected offset contains the end offset, so it counts as a linearizable read. */
  #mismatched(produce: Produce, call: Call, refusal: Refusal): void {
    const nextOffset = Number(refusal.fields?.["next_offset"]);
    const { topicId, asked: partition } = produce;
    const { calledAt } = call;
    const present =
      this.#world.ledger.topics.get(topicId)?.partitions[partition]?.records.length ?? 0;
    claim(
      nextOffset !== produce.expectedOffset && nextOffset <= present,
      `Produce ${produce.id} expected ${produce.expectedOffset} and is told ${nextOffset} of ${present}`,
    );
    this.seen.push({
      kind: "read",
      isLinearizable: true,
      partition: `${topicId}/${partition}`,
      calledAt,
      returnedAt: this.#world.trace.step,
      from: nextOffset,
      nextOffset,
      records: [],
    });
  }

  /** Handles the final outcome of a produce request, after all retries. */
  ended(produce: Produce, outcome: Outcome): void {
    produce.isOpen = false;
    if (produce.fate === "stored" || produce.fate === "weak") return;
    produce.returnedAt = this.#world.trace.step;
    // An earlier attempt of the produce request may still be stored if its outcome is unknown.
    const isRefused = outcome.kind === "refused" && produce.fate === "open";
    produce.fate = isRefused ? "refused" : "unknown";
    claim(
      produce.fate !== "refused" || produce.stored === undefined,
      `Produce ${produce.id} is refused, and stored at ${produce.stored?.firstOffset}`,
    );
  }
}
