// Simulated transactional producers of Kafka, of both versions of the protocol. Each transaction has some batches and the position
// of a group. A producer repeats unanswered requests, sends them to nodes that may no longer lead, and sometimes restarts in the
// middle of a transaction. Some requests arrive long after it has given up on them. The producers may be teams with one
// name for their ids, whose tokens get wider.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../src/base/lib/result.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import { type EncodedBatch, emptyEncodedBatch } from "../../../src/base/model/produce.ts";
import { encodeHeaders } from "../../../src/base/model/record.ts";
import { ALL_TOPICS, scopeOf } from "../../../src/base/model/scopes.ts";
import {
  decodeIdState,
  isSameRun,
  type ProducerEpoch,
} from "../../../src/base/model/transactional-id.ts";
import type { Broker, TransactionError, Transactor } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";
import type { BatchBody } from "../../support/sim/batches.ts";
import type { SimDirectory } from "../../support/sim/directory.ts";
import { SimDisk } from "../../support/sim/disk.ts";
import { SimNode } from "../../support/sim/node.ts";
import { claim } from "../shadow.ts";
import { drawCodec, recordOf } from "./codecs.ts";
import { COMPACTED, TRANSACTION_HEADER } from "./compacted-ledger.ts";
import type { LedgerTopic } from "./ledger.ts";
import { observeApplied } from "./ledger.ts";
import type { ClusterNode } from "./node.ts";
import { Produce } from "./operations.ts";
import type { Transaction } from "./transaction-ledger.ts";
import type { ClusterWorld } from "./world.ts";

/** The waiters of transactional batches count down from here. */
export const TRANSACTION_WAITERS = -(2 ** 24);

const NEVER = Number.POSITIVE_INFINITY;
const PAUSE_MS_MAX = 600;
const NO_BYTES = new Uint8Array(0);
/** A request with one of these errors is sent again, on a new connection to any node. */
const REPEATED = [
  "notCoordinator",
  "coordinatorLoading",
  "connectionTooOld",
  "redirect_to_leader",
  "not_leader",
  "not_ready",
  "no_quorum",
  "timeout",
];

type Answer = Result<unknown, TransactionError | string>;

/** One request. Batches have a connection of their own. */
interface Request {
  readonly name: "init" | "open" | "batch" | "position" | "commit" | "abort";
  /** Whether the protocol is safe against a late copy of it. */
  readonly mayBeLate: boolean;
  send(broker: Broker, connectedMs: number): Promise<Answer>;
}

/** The life of a producer: it yields requests, or milliseconds to wait, and gets their answers. */
type Script<T = void> = Generator<Request | number, T, Answer>;

interface Connection {
  readonly node: ClusterNode;
  readonly startNumber: number;
  /** By the node's clock; undefined until the node has accepted it. */
  connectedMs?: number;
}

interface Client {
  nextMs: number;
  readonly script: Script;
  request: Request | number | undefined;
  /** Counts the sendings. Only the answer to the last one is read. */
  attempt: number;
  /** By whether it is for batches. */
  readonly connections: Map<boolean, Connection>;
  /** Requests that are held up on connections that it has left. */
  readonly late: (() => void)[];
}

/** A producer in one epoch. */
interface Run {
  /** That of its client. */
  readonly number: number;
  readonly sender: Transactor;
  readonly group: string;
  readonly timeoutMs: number;
  readonly sequences: Map<string, number>;
  /** Whether a repeated InitProducerId may still arrive, and fence it. */
  readonly mayBeFenced: boolean;
  /** A batch of its last committed transaction. */
  committed?: Request | undefined;
}

/** Runs transactions, and checks what their producers are told. */
export class Transactors {
  /** Numbers of transactions: committed, aborted, and committed by another leader than the one that began them; and of late requests. */
  readonly counts = { committed: 0, aborted: 0, carried: 0, late: 0 };
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #tokens: Prng;
  /** Whether the producers are teams. It is drawn with the first id. */
  #hasTenants: boolean | undefined;
  readonly #clients: Client[];
  readonly #waiters: ((answer: Answer) => void)[] = [];

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.#tokens = prng.fork("tokens");
    this.#clients = Array.from({ length: 1 + prng.below(3) }, (_, i) => ({
      nextMs: prng.below(500),
      script: this.#live(i),
      request: undefined,
      attempt: 0,
      connections: new Map(),
      late: [],
    }));
  }

  get nextMs(): number {
    return this.#clients.reduce((next, { nextMs }) => Math.min(next, nextMs), NEVER);
  }

  /** Whether every producer has ended its last transaction. */
  get isIdle(): boolean {
    return this.nextMs === NEVER;
  }

  /** Sends the request of a producer that is due, for the first time or again. */
  act(): void {
    const world = this.#world;
    const client = this.#clients.find(({ nextMs }) => nextMs <= world.now);
    if (client === undefined) return;
    const { request, connections, late } = client;
    if (this.#prng.chance(0.2)) late.shift()?.();
    if (typeof request !== "object") {
      this.#proceed(client, fail("waited"));
      return;
    }
    const isBatch = request.name === "batch";
    const old = connections.get(isBatch);
    const node = old?.node ?? this.#any(world.nodes);
    const { startNumber } = node;
    const connection = old?.startNumber === startNumber ? old : { node, startNumber };
    connections.delete(isBatch);
    const attempt = ++client.attempt;
    client.nextMs = world.now + (node.broker === undefined ? 20 : world.plan.timeoutMs);
    const take = (answer: Answer): void => {
      world.trace.about(node, request.name, answer.ok ? "ok" : answer.error);
      if (client.attempt !== attempt) return;
      client.attempt += 1;
      client.nextMs = world.now + 1 + this.#prng.below(40);
      // One answer in ten is lost on its way.
      if ((!answer.ok && REPEATED.includes(answer.error)) || this.#prng.chance(0.1)) return;
      connections.set(isBatch, connection);
      this.#proceed(client, answer);
    };
    const accept = (): number | undefined => {
      if (node.startNumber !== startNumber) return undefined;
      connection.connectedMs ??= node.replica?.clock.monotonicMs() ?? 0;
      return connection.connectedMs;
    };
    const hand = (): void =>
      world.guard(node, () => {
        const connectedMs = accept();
        if (node.isPaused) node.deferred.push(hand);
        else if (node.broker !== undefined && connectedMs !== undefined)
          world.later(node, request.send(node.broker, connectedMs), take);
      });
    if (request.mayBeLate && !node.isPaused && this.#prng.chance(0.1)) {
      accept();
      late.push(hand);
      this.counts.late += 1;
      client.nextMs = world.now + 20;
    } else if (node.isPaused) node.deferred.push(hand);
    else hand();
  }

  /** Takes the outcome of a batch that went into the log. */
  answered(waiter: number, outcome: { readonly firstOffset: number } | Refusal): void {
    const answer = "code" in outcome ? fail(outcome.code) : succeed(outcome.firstOffset);
    this.#waiters[TRANSACTION_WAITERS - waiter]?.(answer);
  }

  /** Starts a node on a restore to an index. The producers go on with transactions that it lacks, also beside successors. */
  resume(files: SimDirectory, index: number): void {
    const { ledger, plan } = this.#world;
    const torn = ledger.transactions.endedAfter(index).slice(0, 8);
    if (torn.length === 0) return;
    const before = observeApplied(() => undefined);
    try {
      const disk = new SimDisk({ prng: this.#prng.fork(`restored ${index}`) }, files);
      const node = SimNode.ready(disk, { tuning: plan.tuning, limits: plan.limits });
      const { kafkaTransactions: coordinator } = node.broker;
      for (const { number, sender: old } of torn) {
        const sender = { ...old, connectedMs: NEVER };
        if (this.#prng.chance(0.3))
          node.wait(coordinator.init({ ...sender, producerId: -1 }, 60_000, this.#freshId()));
        if (this.#prng.chance(0.7)) node.wait(coordinator.open(sender));
        const { ok } = node.wait(coordinator.end(sender, true, this.#freshId()));
        claim(!ok, `Transaction ${number} commits after a restore to ${index}`);
      }
    } finally {
      observeApplied(before);
    }
  }

  #proceed(client: Client, answer: Answer): void {
    const { done, value } = client.script.next(answer);
    client.request = done ? undefined : value;
    const waitMs = typeof value === "number" ? value : 1 + this.#prng.below(20);
    client.nextMs = done ? NEVER : this.#world.now + waitMs;
  }

  #any<T>(items: readonly T[]): T {
    return items[this.#prng.below(items.length)] as T;
  }

  #freshId(): number {
    return this.#prng.u32() * 2 ** 21 + 1000;
  }

  /** Teams that wrote the same topic under their one name would fence each other. */
  #mayWrite(number: number | undefined, topicId: number): boolean {
    return this.#hasTenants !== true || topicId % this.#clients.length === number;
  }

  *#live(number: number): Script {
    const { clients, ledger } = this.#world;
    let run: Run | undefined;
    while (!clients.isClosing) {
      yield 1 + this.#prng.below(PAUSE_MS_MAX);
      const alive = [...ledger.topics.values()].filter(({ isAlive }) => isAlive);
      if (alive.length === 0) continue;
      run ??= yield* this.#init(number);
      const topics = alive.filter(({ id }) => this.#mayWrite(run?.number, id));
      if (topics.length === 0) continue;
      const one = ledger.transactions.begin(run.sender);
      const ended: { isCommitted: boolean; next: Run } | undefined = yield* this.#transact(
        run,
        one,
        topics,
      );
      // The next epoch ends a transaction that a restart or an error has left behind.
      run = ended?.next ?? (yield* this.#init(number, run));
      ledger.transactions.judge(one, ended?.isCommitted ?? false);
      this.counts[ended?.isCommitted === true ? "committed" : "aborted"] += 1;
      for (const produce of one.produces)
        if (produce.fate === "open") clients.ended(produce, { kind: "unknown" });
    }
    // A late request may have opened a transaction.
    if (run !== undefined) yield* this.#init(number, run);
  }

  *#init(number: number, last?: Run): Script<Run> {
    this.#hasTenants ??= this.#tokens.chance(0.5);
    const hasTenants = this.#hasTenants;
    const group = `txn-${number}`;
    const name = hasTenants ? "app" : group;
    const pattern = `team${number}.${this.#tokens.below(6)}`;
    const scope = hasTenants ? scopeOf([pattern, ...(last?.sender.scope.split("+") ?? [])]) : "";
    const isVersionTwo = this.#prng.chance(0.5);
    const sender = {
      name,
      scope,
      scopeName: scope,
      produced: ALL_TOPICS,
      producerId: -1,
      epoch: -1,
      connectedMs: 0,
      isVersionTwo,
    };
    const timeoutMs = this.#any([300, 60_000, 60_000]);
    const freshId = this.#freshId();
    const before = this.#clients[number]?.attempt ?? 0;
    const answer = yield {
      name: "init",
      mayBeLate: false,
      async send({ kafkaTransactions }) {
        const id = kafkaTransactions.keyOf(name, sender);
        const given = await kafkaTransactions.init({ ...sender, id }, timeoutMs, freshId);
        return given.ok ? succeed({ ...given.value, id }) : given;
      },
    };
    claim(answer.ok, `${group} gets no epoch: ${JSON.stringify(answer)}`);
    const { id, producerId, epoch } = answer.value as Transactor;
    const stored = last && this.#world.ledger.state.ids.get(encodeText(last.sender.id));
    claim(
      !stored || !isSameRun(last.sender, decodeIdState(stored)),
      `${group} does not fence its predecessor`,
    );
    const mayBeFenced = this.#clients[number]?.attempt !== before + 2;
    return {
      number,
      sender: { ...sender, id, producerId, epoch },
      group,
      timeoutMs,
      mayBeFenced,
      sequences: new Map(),
    };
  }

  /** Returns what the producer was told at the end, and how it goes on; undefined if it must take its id again. */
  *#transact(
    run: Run,
    one: Transaction,
    topics: LedgerTopic[],
  ): Script<{ isCommitted: boolean; next: Run } | undefined> {
    const { sender } = run;
    const { ledger } = this.#world;
    const began = { nowMs: this.#world.now, entry: ledger.at(ledger.lastIndex) };
    let answer: Answer = succeed(undefined);
    if (!sender.isVersionTwo)
      answer = yield {
        name: "open",
        mayBeLate: false,
        send: (broker, connectedMs) => broker.kafkaTransactions.open({ ...sender, connectedMs }),
      };
    if (answer.ok && run.committed !== undefined && this.#prng.chance(0.2)) yield run.committed;
    let batch: Request | undefined;
    for (let left = this.#prng.below(5); answer.ok && left > 0; left--) {
      const { id } = ledger.compacted;
      const isKeyed = id !== undefined && this.#mayWrite(run.number, id) && this.#prng.chance(0.4);
      batch = isKeyed ? this.#keyed(run, one) : this.#batch(run, one, this.#any(topics));
      answer = yield batch;
      if (this.#prng.chance(0.15)) yield 1 + this.#prng.below(PAUSE_MS_MAX);
    }
    one.positioned = this.#any(topics);
    if (answer.ok) answer = yield positioning(run, one.positioned, one.number);
    const error = answer.ok ? "" : answer.error;
    claim(
      !/^invalid[PT]|^outOfOrder|^out_of_seq/.test(error),
      `Transaction ${one.number} gets ${error}`,
    );
    if (!answer.ok || this.#prng.chance(0.05)) return undefined;
    const isCommitted = this.#prng.chance(0.75);
    one.isCommitSent = isCommitted;
    const freshId = this.#freshId();
    answer = yield {
      name: isCommitted ? "commit" : "abort",
      mayBeLate: true,
      send: (broker, connectedMs) =>
        broker.kafkaTransactions.end({ ...sender, connectedMs }, isCommitted, freshId),
    };
    const last = ledger.at(ledger.lastIndex);
    if (!answer.ok) {
      const logMs = (last?.timestampMs ?? 0) - (began.entry?.timestampMs ?? 0);
      const isOverdue = 1.1 * Math.max(logMs, this.#world.now - began.nowMs) >= run.timeoutMs;
      claim(
        answer.error === "producerFenced" && (isOverdue || run.mayBeFenced),
        `Transaction ${one.number} cannot end: ${answer.error}`,
      );
      return undefined;
    }
    if (isCommitted && last?.term !== began.entry?.term) this.counts.carried += 1;
    if (!sender.isVersionTwo)
      return { isCommitted, next: { ...run, committed: isCommitted ? batch : undefined } };
    const { producerId, epoch } = answer.value as ProducerEpoch;
    const next = { ...run, sender: { ...sender, producerId, epoch }, sequences: new Map() };
    return { isCommitted, next };
  }

  #batch(run: Run, one: Transaction, topic: LedgerTopic): Request {
    const { batches, clients, plan, trace } = this.#world;
    const partition = this.#prng.below(topic.partitions.length);
    const bytesMax = Math.min(this.#any([200, 2000]), plan.valueBytesMax);
    const drawn = batches.drawSizes(bytesMax);
    const produce = new Produce({
      id: clients.produces.length + 1,
      topicId: topic.id,
      topic: topic.name,
      asked: partition,
      sizes:
        drawn ??
        Array.from({ length: 1 + this.#prng.below(3) }, () => 8 + this.#prng.below(bytesMax)),
      hasKey: false,
      idempotencyKey: undefined,
      rival: undefined,
      expectedOffset: -1,
      ack: "configured",
      delayMs: 0,
    });
    produce.calledAt = trace.step;
    produce.transaction = one;
    produce.codec = drawCodec(this.#world);
    clients.produces.push(produce);
    one.produces.push(produce);
    const body = batches.bodyOf(produce, drawn !== undefined);
    return this.#writing(run, topic.id, partition, body, (firstOffset) => {
      if (produce.fate !== "stored") produce.returnedAt = trace.step;
      produce.fate = "stored";
      produce.said = { partition, firstOffset };
      produce.checkStored();
    });
  }

  /** A value or a tombstone for a key of the compacted topic that other clients use too. */
  #keyed(run: Run, one: Transaction): Request {
    const { compacted } = this.#world.ledger;
    const partition = this.#prng.below(2);
    const records = compacted.recordsOf(partition);
    const { key } = this.#any([{ key: COMPACTED }, ...records.slice(-20)]);
    const value = this.#prng.chance(0.3) ? null : encodeText(`t${one.number}`.padEnd(99, "."));
    const headers = encodeHeaders([[TRANSACTION_HEADER, `${one.number}`]]);
    const codec = drawCodec(this.#world);
    const { batches } = this.#world;
    const sent = Array.from({ length: batches.drawCount() }, (_, place) => ({
      key: records.at(-1 - batches.prng.below(20))?.key ?? key,
      value: batches.prng.chance(0.3) ? null : `t${one.number}/${place}`,
      headers: [[TRANSACTION_HEADER, `${one.number}`] as const],
    }));
    const body =
      sent.length > 0
        ? batches.encode(sent, codec)
        : { body: recordOf(encodeText(key), headers, value, codec), count: 1 };
    return this.#writing(run, compacted.id ?? 0, partition, body, (offset) =>
      claim(
        records[offset]?.transaction === one && compacted.has(partition, offset, sent, codec),
        `Transaction ${one.number} is not at ${offset}`,
      ),
    );
  }

  #writing(
    { sender, sequences }: Run,
    topicId: number,
    partition: number,
    body: BatchBody,
    stored: (firstOffset: number) => void,
  ): Request {
    const { producerId, epoch } = sender;
    const sequence = sequences.get(`${topicId} ${partition}`) ?? 0;
    sequences.set(`${topicId} ${partition}`, sequence + body.count);
    const fields = { topicId, partition, ...body, producerId, epoch, sequence };
    const send = async (broker: Broker): Promise<Answer> => {
      const batch: EncodedBatch = { ...emptyEncodedBatch(), ...fields };
      const decided = broker.kafkaTransactions.admit(sender, batch);
      if (decided instanceof Promise) return decided;
      const { promise, resolve } = Promise.withResolvers<Answer>();
      const waiter = TRANSACTION_WAITERS - this.#waiters.push(resolve) + 1;
      const refusal = decided ?? broker.encoded.produce(waiter, batch);
      const answer = refusal === undefined ? await promise : fail(refusal.code);
      if (answer.ok) stored(answer.value as number);
      return answer;
    };
    return { name: "batch", mayBeLate: sender.isVersionTwo, send };
  }
}

const positioning = ({ sender, group }: Run, { name }: LedgerTopic, offset: number): Request => ({
  name: "position",
  mayBeLate: sender.isVersionTwo,
  async send(broker) {
    const caller = { group, generation: -1, memberId: "", instanceId: undefined };
    const position = { topic: name, partition: 0, nextOffset: offset + 1 };
    const added = await broker.kafkaTransactions.addPositions(sender, caller, [
      { ...position, leaderEpoch: -1, metadata: NO_BYTES },
    ]);
    const error = added.ok ? added.value[0] : undefined;
    return error === undefined ? added : fail(error);
  },
});
