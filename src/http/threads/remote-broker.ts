// What write routes need of the broker, on a thread that has none: it hands writes of records and keys to the thread of the log,
// and knows the ids of topics. The thread of the log decides everything else.

import type { TopicView } from "../../broker/mod.ts";
import { limits } from "../../config/mod.ts";
import { fail } from "../../lib/result.ts";
import type { QueueWriter } from "../../lib/shared-queue.ts";
import { refuse } from "../../model/errors.ts";
import type { KvWrite } from "../../model/kv.ts";
import type { ProduceRequest } from "../../model/produce.ts";
import type { WriteBroker } from "../services.ts";
import { type SharedNumbers, TO_LOG, writeKeyWrite, writeProduce } from "./frames.ts";

/** A topic, and the state of the topics for which its id is right. */
interface KnownTopic {
  readonly view: TopicView;
  readonly state: number;
}

/** The thread of the log knows how many partitions a topic has, and refuses a number that is too large. */
const PARTITIONS_UNKNOWN = Number.MAX_SAFE_INTEGER;

const TOPIC_CHANGED = refuse("not_ready", "The topic changed while the request arrived");

/** Hands writes to the thread of the log. */
export class RemoteBroker implements WriteBroker {
  readonly #out: QueueWriter;
  readonly #send: () => void;
  readonly #shared: SharedNumbers;
  readonly #topics = new Map<string, KnownTopic>();

  /** @param send Schedules `out.publish()`, so that all frames of a moment are published together. */
  constructor(out: QueueWriter, send: () => void, shared: SharedNumbers) {
    this.#out = out;
    this.#send = send;
    this.#shared = shared;
  }

  /** Whether the id of a topic is known and right. */
  knows(name: string): boolean {
    return this.#topics.get(name)?.state === this.#shared.topicsState;
  }

  /** Asks for the id of a topic. The answer comes with `learn`, or never if there is no such topic. */
  ask(name: string): void {
    const bytes = Buffer.from(name);
    this.#out.begin(TO_LOG.topic, bytes.length);
    this.#out.bytes.set(bytes, this.#out.from);
    this.#send();
  }

  learn(name: string, id: number, state: number): void {
    // Topics that are created and deleted for ever do not fill the memory.
    if (this.#topics.size >= limits.TOPICS_MAX) this.#topics.clear();
    const view = {
      id,
      name,
      partitions: PARTITIONS_UNKNOWN,
      mode: "sealed",
      createdMs: 0,
    } as const;
    this.#topics.set(name, { view, state });
  }

  topic(name: string): TopicView | undefined {
    return this.#topics.get(name)?.view;
  }

  produce(waiter: number, request: ProduceRequest): undefined {
    writeProduce(this.#out, waiter, request);
    this.#send();
  }

  writeKey(waiter: number, write: KvWrite): undefined {
    writeKeyWrite(this.#out, waiter, write);
    this.#send();
  }

  writeGate(): undefined {
    return undefined;
  }

  // A request gets here only when its topic was known at first and is not any more.
  createTopic() {
    return Promise.resolve(fail(TOPIC_CHANGED));
  }

  readBarrier() {
    return Promise.resolve(fail(TOPIC_CHANGED));
  }
}
