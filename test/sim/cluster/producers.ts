// Simulated idempotent producers. Each keeps up to five batches in flight on one connection, and sends all unanswered ones
// again on the next. Every batch must be stored exactly once, in order, at the offset that was answered. As the listener
// does, a node closes a connection when it refuses a batch. The nodes also advertise addresses, which are checked.

import { UNNAMED_LISTENER } from "../../../src/base/model/cluster.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import { type EncodedBatch, emptyEncodedBatch } from "../../../src/base/model/produce.ts";
import type { Prng } from "../../support/prng.ts";
import type { Produced } from "../outcomes.ts";
import { claim } from "../shadow.ts";
import { drawCodec } from "./codecs.ts";
import type { LedgerTopic } from "./ledger.ts";
import { type ClusterNode, urlOf } from "./node.ts";
import { Produce } from "./operations.ts";
import type { ClusterWorld } from "./world.ts";

const NEVER = Number.POSITIVE_INFINITY;
const IN_FLIGHT_MAX = 5;
/** Producers pause between bursts: work queues must drain all their records at the end, which makes a simulation slow. */
const PAUSE_MS_MAX = 600;
/** Each start of a node has another subset of these. */
const LISTENERS = [UNNAMED_LISTENER, "inside", "outside"];
const listenersAt = (startNumber: number): string[] =>
  LISTENERS.filter((_, i) => ((7 * startNumber) >> i) & 1);
const SEQUENCES = 2 ** 31;

interface Batch {
  readonly produce: Produce;
  readonly encoded: EncodedBatch;
}

/** The batches of one producer to one partition. */
interface Stream {
  readonly topic: LedgerTopic;
  readonly partition: number;
  readonly producerId: number;
  epoch: number;
  sequence: number;
  /** The first offset of the last answered batch. */
  lastOffset: number;
  readonly unanswered: Batch[];
}

interface Connection {
  readonly node: ClusterNode;
  readonly startNumber: number;
  /** The batches that were sent on it, and the first offsets that were answered. */
  readonly sent: Map<Batch, number | undefined>;
  giveUpMs: number;
  /** Whether the node has closed it. A node still reads what was sent on a connection that only the producer has left. */
  isClosed: boolean;
}

interface Producer {
  nextMs: number;
  stream: Stream | undefined;
  connection: Connection | undefined;
  target: ClusterNode | undefined;
}

/** Sends and checks the batches of simulated idempotent producers. Their waiters are negative. */
export class IdempotentProducers {
  /** Numbers of answers: all, and those to batches that were stored already. */
  readonly counts = { answered: 0, repeated: 0 };
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #producers: Producer[];
  readonly #waiters: { producer: Producer; connection: Connection; batch: Batch }[] = [];
  readonly #nodeOfNumber = new Map<number, string>();

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    const length = Math.min(3, world.plan.features.producers);
    this.#producers = Array.from({ length }, () => ({
      nextMs: prng.below(500),
      stream: undefined,
      connection: undefined,
      target: undefined,
    }));
  }

  get nextMs(): number {
    return this.#producers.reduce((next, { nextMs }) => Math.min(next, nextMs), NEVER);
  }

  /** Whether every producer has ended, with an answer for each of its batches. */
  get isIdle(): boolean {
    return this.nextMs === NEVER;
  }

  /** Runs the next step of a producer that is due. */
  act(): void {
    const { now, clients } = this.#world;
    const producer = this.#producers.find(({ nextMs }) => nextMs <= now);
    if (producer === undefined) return;
    const isBurst = this.#prng.chance(0.75);
    producer.nextMs = now + 1 + (isBurst ? 0 : this.#prng.below(PAUSE_MS_MAX));
    if (producer.stream?.topic.isAlive !== true) this.#begin(producer);
    const { stream } = producer;
    if (clients.isClosing && (stream?.unanswered.length ?? 0) === 0) {
      producer.nextMs = NEVER;
      return;
    }
    const connection = this.#connect(producer);
    if (stream === undefined || connection === undefined) {
      producer.nextMs += this.#prng.below(100);
      return;
    }
    const hasRoom = stream.unanswered.length < IN_FLIGHT_MAX && !clients.isClosing;
    const batch =
      stream.unanswered.find((one) => !connection.sent.has(one)) ??
      (hasRoom ? this.#newBatch(stream) : undefined);
    if (batch === undefined) producer.nextMs += this.#prng.below(30);
    else this.#send(producer, connection, batch);
  }

  /** Gives a producer a new id and partition. The batches to its deleted topic get no answer. */
  #begin(producer: Producer): void {
    const { clients, ledger } = this.#world;
    for (const { produce } of producer.stream?.unanswered ?? [])
      clients.ended(produce, { kind: "unknown" });
    if (producer.stream !== undefined) producer.connection = undefined;
    producer.stream = undefined;
    const alive = [...ledger.topics.values()].filter(({ isAlive }) => isAlive);
    if (alive.length === 0) return;
    const topic = alive[this.#prng.below(alive.length)] as LedgerTopic;
    producer.stream = {
      topic,
      partition: this.#prng.below(topic.partitions.length),
      producerId: this.#prng.u32() * 2 ** 21 + this.#producers.indexOf(producer),
      epoch: 0,
      sequence: this.#prng.chance(0.5) ? 0 : SEQUENCES - 1 - this.#prng.below(30),
      lastOffset: -1,
      unanswered: [],
    };
  }

  /** Returns the producer's connection, or a new one if that has broken. Undefined: the chosen node is down. */
  #connect(producer: Producer): Connection | undefined {
    const { now, nodes, plan, isHealed } = this.#world;
    const old = producer.connection;
    if (old !== undefined) {
      const isAlive = old.node.isUp && old.node.startNumber === old.startNumber;
      if (isAlive && now < old.giveUpMs) {
        if (isHealed || !this.#prng.chance(0.05)) return old;
        producer.target = old.node;
      }
    }
    const node = producer.target ?? (nodes[this.#prng.below(nodes.length)] as ClusterNode);
    producer.target = undefined;
    producer.connection = undefined;
    if (node.broker === undefined) return undefined;
    if (!node.isPaused && !isHealed) this.#world.guard(node, () => this.#advertise(node));
    const { startNumber } = node;
    const giveUpMs = now + plan.timeoutMs;
    producer.connection = { node, startNumber, sent: new Map(), giveUpMs, isClosed: false };
    return producer.connection;
  }

  #advertise({ id, broker, startNumber }: ClusterNode): void {
    if (broker === undefined) return;
    const own = listenersAt(startNumber).map((name) => ({
      name,
      host: name + id,
      port: startNumber,
    }));
    broker.kafkaBrokers.advertise({
      ...(own.find(({ name }) => name === UNNAMED_LISTENER) ?? { host: "", port: 0 }),
      listeners: own.filter(({ name }) => name !== UNNAMED_LISTENER),
    });
    for (const name of LISTENERS)
      for (const { id: number, nodeId, host, port } of broker.kafkaBrokers.list(name).brokers) {
        const owner = this.#nodeOfNumber.get(number) ?? nodeId;
        claim(
          owner === nodeId && host === name + nodeId,
          `Broker ${number} of ${owner} is now ${host}`,
        );
        claim(listenersAt(port).includes(name), `${host} has outlasted its listener`);
        this.#nodeOfNumber.set(number, nodeId);
      }
  }

  #newBatch(stream: Stream): Batch {
    const { batches, clients, plan, trace } = this.#world;
    if (stream.unanswered.length === 0 && this.#prng.chance(0.05)) {
      stream.epoch += 1;
      stream.sequence = 0;
    }
    const { topic, partition, producerId, epoch, sequence } = stream;
    const count = 1 + this.#prng.below(3);
    const bytesMax = Math.min(200, plan.valueBytesMax);
    const drawn = batches.drawSizes(bytesMax);
    const produce = new Produce({
      id: clients.produces.length + 1,
      topicId: topic.id,
      topic: topic.name,
      asked: partition,
      sizes: drawn ?? Array.from({ length: count }, () => 8 + this.#prng.below(bytesMax)),
      hasKey: false,
      idempotencyKey: undefined,
      rival: undefined,
      expectedOffset: -1,
      ack: "configured",
      delayMs: 0,
    });
    produce.calledAt = trace.step;
    clients.produces.push(produce);
    produce.codec = drawCodec(this.#world);
    const body = batches.bodyOf(produce, drawn !== undefined);
    const fields = { topicId: topic.id, partition, ...body, producerId, epoch, sequence };
    const batch = { produce, encoded: { ...emptyEncodedBatch(), ...fields } };
    stream.sequence = (sequence + body.count) % SEQUENCES;
    stream.unanswered.push(batch);
    return batch;
  }

  #send(producer: Producer, connection: Connection, batch: Batch): void {
    const { node } = connection;
    const { epoch, sequence } = batch.encoded;
    connection.sent.set(batch, undefined);
    const waiter = -this.#waiters.push({ producer, connection, batch });
    this.#world.trace.about(node, "batch", `${batch.produce.id}: ${epoch}/${sequence}`);
    const hand = (): void =>
      this.#world.guard(node, () => {
        if (connection.isClosed) return;
        const refusal: Refusal | undefined =
          node.broker === undefined
            ? { code: "not_ready" }
            : node.broker.encoded.produce(waiter, batch.encoded);
        if (refusal !== undefined) this.refused(waiter, refusal);
      });
    if (node.isPaused) node.deferred.push(hand);
    else hand();
  }

  #sentAs(waiter: number) {
    const sent = this.#waiters[-waiter - 1];
    claim(sent !== undefined, `Waiter ${waiter} is nobody`);
    return sent;
  }

  /** Handles a node's success reply. Whatever the write concern, the batch must be committed by then. */
  produced(waiter: number, { firstOffset, partition, duplicate }: Produced): void {
    const { clients, now, plan, trace } = this.#world;
    const { producer, connection, batch } = this.#sentAs(waiter);
    trace.about(connection.node, "answered", `${batch.produce.id}: ${firstOffset} ${duplicate}`);
    this.counts.answered += 1;
    this.counts.repeated += duplicate;
    clients.said(batch.produce, { partition, firstOffset }, 1, connection.node);
    batch.produce.checkStored();
    const { stream } = producer;
    if (producer.connection !== connection || stream === undefined) return;
    connection.sent.set(batch, firstOffset);
    connection.giveUpMs = now + plan.timeoutMs;
    // Replies leave a connection in the order of its requests.
    for (let first = stream.unanswered[0]; first !== undefined; first = stream.unanswered[0]) {
      const offset = connection.sent.get(first);
      if (offset === undefined) return;
      claim(
        offset > stream.lastOffset,
        `Produce ${first.produce.id} is at ${offset}, before the earlier batch at ${stream.lastOffset}`,
      );
      stream.lastOffset = offset;
      stream.unanswered.shift();
    }
  }

  /** Handles a node's refusal. Only a batch on a connection that the producer has left can be out of sequence. */
  refused(waiter: number, { code, fields }: Refusal): void {
    const { producer, connection, batch } = this.#sentAs(waiter);
    this.#world.trace.about(connection.node, "refused", `${batch.produce.id}: ${code}`);
    connection.isClosed = true;
    if (producer.connection !== connection) return;
    claim(
      code !== "out_of_sequence" && code !== "stale_epoch",
      `Produce ${batch.produce.id} continues its sequence, and is refused with ${code}`,
    );
    producer.connection = undefined;
    producer.target = this.#world.nodes.find(({ id }) => urlOf(id) === fields?.["leader_url"]);
    producer.nextMs += this.#prng.below(60);
  }
}
