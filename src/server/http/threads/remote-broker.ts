// The broker's proxy on an HTTP thread: it forwards writes of records and keys to the main thread, and caches topic ids. The main
// thread decides everything else.

import { limits } from "../../../base/config/mod.ts";
import { fail } from "../../../base/lib/result.ts";
import type { QueueWriter } from "../../../base/lib/runtime/shared-queue.ts";
import { refuse } from "../../../base/model/errors.ts";
import type { KvWrite } from "../../../base/model/kv.ts";
import type { ProduceRequest } from "../../../base/model/produce.ts";
import type { TopicView } from "../../../engine/broker/mod.ts";
import type { SizedTopic } from "../../serving/mod.ts";
import type { WriteBroker } from "../services.ts";
import { type SharedNumbers, TO_LOG, writeKeyWrite, writeProduce } from "./frames.ts";

/** A topic in an HTTP thread's cache, with the `topicState` version for which the topic's id is valid. */
interface KnownTopic {
  readonly view: TopicView & SizedTopic;
  readonly state: number;
}

/** An HTTP thread does not know partition counts. It accepts any partition number, and the main thread checks it. */
const PARTITIONS_UNKNOWN = Infinity;

const TOPIC_CHANGED = refuse("not_ready", "The topic changed while the request arrived");

/** The broker's proxy on an HTTP thread: forwards writes of records and keys to the main thread. */
export class RemoteBroker implements WriteBroker {
  readonly #out: QueueWriter;
  readonly #send: () => void;
  readonly #shared: SharedNumbers;
  readonly #topics = new Map<string, KnownTopic>();

  /** @param send Schedules `out.publish()`, so that frames are published to the other thread in batches. */
  constructor(out: QueueWriter, send: () => void, shared: SharedNumbers) {
    this.#out = out;
    this.#send = send;
    this.#shared = shared;
  }

  /** Whether the id of a topic is cached and still valid. */
  knows(name: string): boolean {
    const known = this.#topics.get(name);
    return known !== undefined && known.state === this.#shared.topicState(known.view.id);
  }

  /** Asks the main thread for the id of a topic. The answer arrives through `learn`, or never if there is no such topic. */
  ask(name: string): void {
    const bytes = Buffer.from(name);
    this.#out.begin(TO_LOG.topic, bytes.length);
    this.#out.bytes.set(bytes, this.#out.from);
    this.#send();
  }

  learn(name: string, id: number, state: number, batchBytesMax: number, isRocket: boolean): void {
    // Bound the cache of topic ids, so that creating and deleting topics endlessly cannot fill the memory.
    if (this.#topics.size >= limits.THREAD_TOPICS_MAX) this.#topics.clear();
    const view = {
      id,
      name,
      partitions: PARTITIONS_UNKNOWN,
      mode: isRocket ? "rocket" : "sealed",
      createdMs: 0,
      settings: { batchBytesMax },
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

  // Always fails: an HTTP thread cannot create topics. It is called only if a cached topic id became stale while a request was handled.
  createTopic() {
    return Promise.resolve(fail(TOPIC_CHANGED));
  }

  readBarrier() {
    return Promise.resolve(fail(TOPIC_CHANGED));
  }
}
