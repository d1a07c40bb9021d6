// The client as programs see it. Each method hands over to the file that does its work.

import { type ByKeyOptions, messagesByKey } from "./by-key.ts";
import { Cluster, type ClusterOptions } from "./cluster.ts";
import { type ConsumeOptions, Consumer, type PageHandler } from "./consumer.ts";
import { AyderError } from "./errors.ts";
import { Groups } from "./groups.ts";
import { type JoinOptions, type JoinPage, join } from "./join.ts";
import { Keys } from "./keys.ts";
import type { Message, Value } from "./messages.ts";
import { optionCheck } from "./options.ts";
import { Outbox } from "./outbox.ts";
import { type Produced, type ProduceOptions, Producer } from "./producer.ts";
import { QueueSet, type WorkTopics } from "./queue-set.ts";
import { Queues } from "./queues.ts";
import { Schedules } from "./schedules.ts";
import { type SqlOptions, type SqlResult, sql } from "./sql.ts";
import { Streams } from "./streams.ts";
import { type TailOptions, tail } from "./tail.ts";
import { Tasks, type TasksOptions } from "./tasks/tasks.ts";
import { Tokens } from "./tokens.ts";
import { Topics } from "./topics.ts";
import { type OpenTelemetryApi, Tracing } from "./tracing.ts";
import {
  store,
  Transaction,
  type TransactionResult,
  WRITE_OPTIONS,
  type WriteOptions,
} from "./transaction.ts";
import { type JobHandler, Worker, type WorkOptions } from "./worker.ts";

/** How a client works. */
export interface AyderOptions extends ClusterOptions {
  /** While the records that wait take more than this, `produce` rejects with `overloaded`. Default: 64 MiB. */
  readonly queueBytesMax?: number | undefined;
  /** The module `@opentelemetry/api`. With it, records and handlers take part in traces. Default: none. */
  readonly trace?: OpenTelemetryApi | undefined;
}

const checkClient = optionCheck<AyderOptions>("Ayder", {
  nodes: 1,
  token: 1,
  timeoutMs: 1,
  silenceMs: 1,
  queueBytesMax: 1,
  fetch: 1,
  onWarning: 1,
  trace: 1,
});
const checkTransact = optionCheck<WriteOptions>("transact", WRITE_OPTIONS);

/** A client of one cluster. It holds no connection that must be closed. */
export class Ayder {
  /** Calls any route of the HTTP API, with the client's failover and deadlines. */
  readonly cluster: Cluster;
  readonly topics: Topics;
  readonly streams: Streams;
  readonly keys: Keys;
  readonly groups: Groups;
  readonly queues: Queues;
  readonly schedules: Schedules;
  readonly tokens: Tokens;
  readonly outbox: Outbox;
  readonly #producer: Producer;
  readonly #tracing: Tracing | undefined;

  constructor(options: AyderOptions = {}) {
    checkClient(options);
    this.cluster = new Cluster(options);
    this.topics = new Topics(this.cluster);
    this.streams = new Streams(this.cluster);
    this.keys = new Keys(this.cluster);
    this.groups = new Groups(this.cluster);
    this.queues = new Queues(this.cluster);
    this.schedules = new Schedules(this.cluster);
    this.tokens = new Tokens(this.cluster);
    this.#tracing = options.trace ? new Tracing(options.trace) : undefined;
    this.#producer = new Producer(this.cluster, this.#tracing, options.queueBytesMax);
    this.outbox = new Outbox(this.cluster, this.#tracing);
  }

  /** Appends a record, and resolves when it is durable. The records of one client for one topic are stored in the order of the calls. */
  produce(topic: string, value: Value, options?: ProduceOptions): Promise<Produced> {
    return this.#producer.produce(topic, value, options);
  }

  /** Resolves when the records that wait take at most half of `queueBytesMax`. Await it between calls of `produce`. */
  ready(): Promise<void> {
    return this.#producer.backlog.ready();
  }

  /** Resolves when all earlier calls of `produce` have ended. Each call reports its own failure. */
  flush(): Promise<void> {
    return this.#producer.backlog.flush();
  }

  /** Yields the records of a topic as they arrive, each once, also across a lost node, until the topic is closed. */
  tail(topic: string, options?: TailOptions): AsyncGenerator<Message, void> {
    return tail(this.cluster, topic, options);
  }

  /** Yields the records that a key has in a topic so far. The node searches the topic for them. */
  messagesByKey(
    topic: string,
    key: string | Uint8Array,
    options?: ByKeyOptions,
  ): AsyncGenerator<Message, void> {
    return messagesByKey(this.cluster, topic, key, options);
  }

  /** Runs one `select`, in which each topic is a table. */
  sql<Row = Record<string, unknown>>(
    statement: string,
    options?: SqlOptions,
  ): Promise<SqlResult<Row>> {
    return sql(this.cluster, statement, options);
  }

  /** Yields the pages of a join of two topics. `request` is the body of `POST /broker/join`. */
  join<Left = Record<string, unknown>, Right = Record<string, unknown>>(
    request: Readonly<Record<string, unknown>>,
    options?: JoinOptions,
  ): AsyncGenerator<JoinPage<Left, Right>, void> {
    return join(this.cluster, request, options);
  }

  /** Runs a handler for each job of a work queue, or of several by priority. Creates the queues and topics that are missing. */
  work(topics: WorkTopics, group: string, handler: JobHandler, options?: WorkOptions): Worker {
    return new Worker(new QueueSet(this.cluster, topics, group), this.#tracing, handler, options);
  }

  /** A set of named tasks. Its topics and its keys have names that begin with `name` and a dot. */
  tasks(name: string, options?: TasksOptions): Tasks {
    return new Tasks(this, name, this.#tracing, options);
  }

  /** Joins a group whose members share the partitions of a topic. What the handler adds to `txn` is stored exactly once. */
  consume(topic: string, group: string, handler: PageHandler, options?: ConsumeOptions): Consumer {
    return new Consumer(this.cluster, this.#tracing, topic, group, handler, options);
  }

  /** Stores everything that `build` adds to a transaction, or nothing. */
  async transact(
    build: (txn: Transaction) => unknown,
    options?: WriteOptions,
  ): Promise<TransactionResult> {
    checkTransact(options);
    const txn = new Transaction(this.#tracing?.stamp());
    try {
      await build(txn);
    } finally {
      Transaction.seal(txn);
    }
    if (!txn.isEmpty) return store(this.cluster, txn, options);
    // The node takes no transaction without a change, so a read checks the conditions.
    const entries = await this.keys.getMany(
      txn.conditions.map(({ kv }) => kv),
      this.cluster.limits(options),
    );
    for (const [at, { kv, cas }] of txn.conditions.entries()) {
      const current = entries[at]?.cas ?? 0;
      if (current === cas) continue;
      const reply = { expected: cas, current, failed: { expect: at } };
      throw new AyderError("cas_mismatch", `Key ${kv} has cas ${current}, not ${cas}`, {
        status: 409,
        reply,
      });
    }
    return { produced: [], kv: [], duplicate: false };
  }
}
