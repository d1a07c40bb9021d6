// Calls the Kafka listener's handlers on a simulated node, without a connection.

import { succeed } from "../../../src/base/lib/result.ts";
import type { EncodedBatch } from "../../../src/base/model/produce.ts";
import type { ConnectionCall } from "../../../src/server/kafka/api.ts";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { LIST_OFFSETS } from "../../../src/server/kafka/list-offsets.ts";
import { PRODUCE } from "../../../src/server/kafka/produce.ts";
import { SharedRanges } from "../../../src/server/kafka/shared-ranges.ts";
import { KafkaStats } from "../../../src/server/kafka/stats.ts";
import type { WaitingWrite } from "../../../src/server/kafka/writes.ts";
import type { Serving } from "../../../src/server/serving/serving.ts";
import { ADMIN_GRANT } from "../grant.ts";
import { only } from "../kafka.ts";
import { SimNode, type SimNodeOptions, simDisk } from "./node.ts";

type Wanted = { index: number; offset: number; maxBytes: number };
type Reply<Part> = { topics: { partitions: Part[] }[] };
const partOf = <Part>({ topics }: Reply<Part>): Part => only(only(topics).partitions);

/** A node with the topic `t`. */
export class KafkaNode {
  node: SimNode;
  readonly topicId: number;
  readonly stats = new KafkaStats();
  /** Whether time passes during a request, which a simulated bucket needs. */
  isTicking = false;
  readonly #serving: Serving;
  readonly #options: SimNodeOptions;
  readonly #writes = new Map<number, WaitingWrite>();
  #waiter = 1 << 24;

  /** @param serving That of any node, which is then pointed at this one. */
  constructor(serving: Serving, options: SimNodeOptions = {}, partitions = 1) {
    this.#serving = serving;
    this.#options = options;
    this.node = SimNode.ready(simDisk(), options);
    this.topicId = this.node.topic("t", partitions);
  }

  restart(): void {
    this.node = this.node.restarted(this.#options);
  }

  set(name: string, value: string): void {
    const changesOf = () => succeed(new Map([[name, value]]));
    const outcome = only(
      this.node.good(this.node.broker.topicChanges.configure([{ name: "t", changesOf }])),
    );
    if (!outcome.ok) throw new Error(`Refused: ${outcome.error.message}`);
  }

  /** Submits a copy of a batch without running the node, so that the next one shares its entry. Throws if it is refused. */
  async send(index: number, batch: Uint8Array, transactionalId: string | null = null) {
    const submitted = Promise.withResolvers<void>();
    const submit = (_: string, write: WaitingWrite, __: unknown, encoded: EncodedBatch) => {
      this.#writes.set(++this.#waiter, write);
      return this.node.broker.encoded.produce(this.#waiter, encoded);
    };
    const { size } = this.#writes;
    let reply: unknown;
    const call = this.#call(12, {
      writes: { submit },
      letNextBegin: () => submitted.resolve(),
      answer: (given: unknown) => {
        reply = given;
      },
      fail: submitted.reject,
    });
    const topics = [{ name: "t", partitions: [{ index, records: Buffer.from(batch) }] }];
    PRODUCE.handle({ transactionalId, acks: -1, timeoutMs: 0, topics }, call);
    await submitted.promise;
    if (reply !== undefined || this.#writes.size === size)
      throw new Error(`Refused: ${JSON.stringify(reply, ["topics", "partitions", "message"])}`);
  }

  /** Runs the node until all submitted batches are stored. */
  commit(): void {
    for (const waiter of this.#writes.keys()) {
      const outcome = this.node.outcome(waiter);
      if ("refused" in outcome) throw new Error(`Refused: ${outcome.refused.code}`);
    }
    this.#writes.clear();
  }

  async fetch(index: number, offset: number, maxBytes = 1 << 24, version = 12) {
    return only(await this.fetchSet([{ index, offset, maxBytes }], maxBytes, version));
  }

  async fetchSet(wanted: readonly Wanted[], maxBytes: number, version = 12) {
    const topics = [{ name: "t", partitions: wanted.map((one) => ({ ...one, leaderEpoch: -1 })) }];
    const request = { sessionId: 0, waitMs: 0, minBytes: 0, maxBytes, isolation: 1, topics };
    const reply = await this.#run(FETCH.handle(request as never, this.#call(version)));
    type Part = { index: number; error: number; records?: Uint8Array };
    return only((reply as Reply<Part>).topics).partitions;
  }

  /** Lets this node answer the requests that `ask` sends to the HTTP server of its `serving`. */
  serve<T>(ask: () => Promise<T>): Promise<T> {
    this.#serving.liveBroker = this.node.broker;
    return this.#run(ask()) as Promise<T>;
  }

  async search(index: number, timeMs: number) {
    const topics = [{ name: "t", partitions: [{ index, timeMs, leaderEpoch: -1 }] }];
    const reply = await this.#run(LIST_OFFSETS.handle({ topics } as never, this.#call(7)));
    return partOf(reply as Reply<{ offset: number; timeMs: number }>);
  }

  #call(version: number, more: object = {}): ConnectionCall {
    const { broker } = this.node;
    this.#serving.liveBroker = broker;
    const { signal } = new AbortController();
    const afterReply = (): void => undefined;
    const parts = { serving: this.#serving, stats: this.stats, ranges: new SharedRanges() };
    return {
      version,
      broker,
      grant: ADMIN_GRANT,
      signal,
      connectedMs: 0,
      afterReply,
      turn: () => Promise.resolve(),
      ...parts,
      ...more,
    } as never;
  }

  /** Runs the node, and the real event loop for work in other threads. */
  async #run(answer: unknown): Promise<unknown> {
    const { node } = this;
    const promise = Promise.resolve(answer);
    let isDone = false;
    const end = (): void => {
      isDone = true;
    };
    promise.then(end, end);
    for (;;) {
      let steps = Number(this.isTicking);
      node.until(() => isDone || (steps-- <= 0 && !node.isTurnRequested && !node.disk.pending));
      if (isDone) return promise;
      await new Promise(setImmediate);
    }
  }
}
