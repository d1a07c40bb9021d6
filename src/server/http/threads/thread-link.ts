// The main thread's connection to one HTTP thread: submits that thread's writes to the broker, passes its other requests
// to the HTTP routes, and sends the outcomes back.

import { type Config, limits } from "../../../base/config/mod.ts";
import { FatalError } from "../../../base/lib/fatal.ts";
import {
  QueueReader,
  QueueWriter,
  queueMemory,
  type TakeFrame,
} from "../../../base/lib/runtime/shared-queue.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { KvWrite } from "../../../base/model/kv.ts";
import {
  emptyRequest,
  isRepeat,
  type ProduceRequest,
  SYNCED,
} from "../../../base/model/produce.ts";
import type { TopicTraffic, WriteOwner } from "../../serving/mod.ts";
import { whyNotCreated } from "../../serving/mod.ts";
import { confirmedRefusal, failed, revealsState } from "../failures.ts";
import type { Listening, ListenOptions } from "../listen.ts";
import { slotOf } from "../waiters.ts";
import {
  readKeyWrite,
  readProduce,
  type SharedNumbers,
  TO_HTTP,
  TO_LOG,
  textAt,
} from "./frames.ts";
import { IncomingRequests, type ThreadBackend } from "./incoming-requests.ts";
import { forNewTopic } from "./recreate-topic.ts";
import type { FromHttpThread, ToHttpThread } from "./thread-messages.ts";

/** Size of each shared-memory queue in bytes: enough for a few thousand requests. */
const QUEUE_BYTES = 1 << 20;
/** Maximum number of frames read from an HTTP thread at once, so that the main thread's log work waits about a millisecond at most. */
const FRAMES_PER_PASS = 512;

/** One HTTP thread, as the main thread sees it. */
export class ThreadLink implements WriteOwner {
  readonly number: number;
  readonly out: QueueWriter;
  readonly requests: IncomingRequests;
  readonly #in: QueueReader;
  readonly #worker: Worker;
  readonly #services: ThreadBackend["services"];
  readonly #shared: SharedNumbers;
  readonly #showState: () => void;
  readonly #sendContinue: (address: string, port: number) => void;
  readonly #request = emptyRequest();
  /** Topic counters and size of each waiting produce request, by slot, for the per-topic traffic metrics. */
  readonly #traffic: (TopicTraffic | undefined)[] = [];
  readonly #bytes: number[] = [];
  /** The names of the topics whose ids the thread has got, oldest first. Some may have been deleted. */
  readonly #names = new Map<number, string>();
  readonly #ownerBits: number;
  #submittedMs = 0;
  /** Milliseconds since the write was submitted to the disk. HTTP threads get an age, not a time, because each has its own clock. */
  #ageMs = 0;
  #hasListened = false;
  #hasEnded = false;
  #isSending = false;
  #isReading = false;
  #hasFrames = false;
  #listening = Promise.withResolvers<Listening>();
  #formerStopped = Promise.withResolvers<void>();
  #stopped = Promise.withResolvers<void>();

  constructor(
    number: number,
    deps: ThreadBackend & { readonly config: Config; readonly shared: SharedNumbers },
    died: (error: Error) => void,
    showState: () => void,
  ) {
    this.number = number;
    this.#services = deps.services;
    this.#ownerBits = deps.services.completions.register(this);
    this.#shared = deps.shared;
    this.#showState = showState;
    this.#sendContinue = deps.sendContinue;
    const [toLog, toHttp] = [queueMemory(QUEUE_BYTES), queueMemory(QUEUE_BYTES)];
    // The worker's path must be a URL: a plain string works when run from source, but fails in the compiled binary.
    this.#worker = new Worker(new URL("./http-worker.ts", import.meta.url).href);
    const wake = (): void => this.post(0);
    this.out = new QueueWriter(toHttp, wake);
    this.#in = new QueueReader(toLog, this.#take, wake);
    this.requests = new IncomingRequests(deps, this.out, this.send);
    this.#worker.onmessage = ({ data }: MessageEvent<FromHttpThread>) => this.#onMessage(data);
    const end = (why: string): void => {
      this.#hasEnded = true;
      this.#stopped.resolve();
      if (this.#hasListened)
        died(new FatalError("http_thread_failed", `HTTP thread ${number} has ended: ${why}`));
      else this.#giveUp(new Error(why));
    };
    this.#worker.onerror = (event) => {
      event.preventDefault();
      end(event.message);
    };
    this.#worker.addEventListener("close", () => end("it was closed"));
    this.post({
      kind: "start",
      start: {
        config: deps.config,
        thread: number,
        threads: deps.config.httpThreads,
        toLog,
        toHttp,
        shared: deps.shared.memory,
        admission: deps.services.admission.memory,
        memoryGate: deps.services.memoryGate.memory,
      },
    });
  }

  /** Sends the HTTP thread a message that needs no answer. */
  post(message: ToHttpThread): void {
    this.#worker.postMessage(message);
  }

  /** Tells the HTTP thread to listen, and resolves when it does. Port 0 selects a free port. Rejects if it cannot start. */
  listen(place: ListenOptions): Promise<Listening> {
    this.#listening = Promise.withResolvers();
    this.post({ kind: "listen", place });
    return this.#listening.promise;
  }

  /** Tells the HTTP thread to stop its server with an old certificate, and resolves when that no longer listens. */
  stopFormer(): Promise<void> {
    this.#formerStopped = Promise.withResolvers();
    this.post({ kind: "stopFormer" });
    return this.#formerStopped.promise;
  }

  /** Stops the HTTP thread's server. If `isForced`, then also terminates the thread. */
  async stop(isForced: boolean): Promise<void> {
    if (this.#hasEnded) return;
    this.#stopped = Promise.withResolvers();
    this.post({ kind: "stop", isForced });
    await this.#stopped.promise;
    if (isForced) this.#worker.terminate();
  }

  /** Schedules the frames written so far to be published to the HTTP thread in one batch. */
  readonly send = (): void => {
    if (this.#isSending) return;
    this.#isSending = true;
    queueMicrotask(() => {
      this.#isSending = false;
      // Update the state that the threads share before sending replies: a client must see the effect of its request on every thread.
      this.#showState();
      this.out.publish();
    });
  };

  /** Tells the HTTP thread that one of its writes is refused. */
  refused(waiter: number, refusal: Refusal): void {
    const text = Buffer.from(JSON.stringify(refusal));
    this.out.begin(TO_HTTP.refused, text.length);
    this.out.numbers[this.out.at] = waiter;
    this.out.bytes.set(text, this.out.from);
    this.send();
  }

  get waitingWrites(): number {
    return this.#shared.waitingWrites(this.number);
  }

  get submittedMs(): number {
    return this.#submittedMs;
  }

  set submittedMs(submittedMs: number) {
    this.#submittedMs = submittedMs;
    this.#ageMs = performance.now() - submittedMs;
  }

  produced(
    waiter: number,
    firstOffset: number,
    count: number,
    partition: number,
    raftIndex: number,
    synced: number,
    duplicate: number,
  ): void {
    this.#countTraffic(waiter, count, synced, duplicate);
    this.out.begin(TO_HTTP.produced, 0);
    const { numbers, at } = this.out;
    numbers[at] = waiter;
    numbers[at + 1] = firstOffset;
    numbers[at + 2] = count;
    numbers[at + 3] = partition;
    numbers[at + 4] = raftIndex;
    numbers[at + 5] = synced;
    numbers[at + 6] = duplicate;
    numbers[at + 7] = this.#ageMs;
    this.send();
  }

  /** Adds the records of a stored write to the traffic counters of their topic. */
  #countTraffic(waiter: number, count: number, synced: number, duplicate: number): void {
    const slot = slotOf(waiter);
    const traffic = this.#traffic[slot];
    if (traffic === undefined) return;
    if (!isRepeat(duplicate)) {
      traffic.recordsIn += count;
      traffic.bytesIn += this.#bytes[slot] as number;
    }
    if (synced === SYNCED.later) this.#traffic[slot] = undefined;
  }

  #onMessage(message: FromHttpThread): void {
    if (message === 0) {
      this.out.publish();
      this.#hasFrames = true;
      if (!this.#isReading) this.#read();
      return;
    }
    if (message.kind === "continue") this.#sendContinue(message.address, message.port);
    else if (message.kind === "listening") {
      this.#hasListened = true;
      this.#listening.resolve(message.listening);
    } else if (message.kind === "hookRefused")
      this.#services.hooks.counts.get(message.name)?.refuse(message.fault, message.message);
    else if (message.kind === "refused")
      for (const writes of message.writes) this.#services.refusals.refused(writes);
    else if (message.kind === "verify") this.#verify(message.token);
    else if (message.kind === "formerStopped") this.#formerStopped.resolve();
    else if (message.kind === "stopped") this.#stopped.resolve();
    else if (this.#hasListened)
      this.#listening.reject(new FatalError(message.reason, message.message));
    else this.#giveUp(new Error(message.message));
  }

  /** Ends a thread that has never listened. It has no clients, so nothing is lost. */
  #giveUp(error: Error): void {
    this.#worker.terminate();
    this.#listening.reject(error);
  }

  #verify(token: string): void {
    void this.#services.authority.oidc?.check(token).then((verified) => {
      // The thread must know a new key before the token that it has signed.
      this.#showState();
      this.post({ kind: "verified", token, verified });
    });
  }

  /** Reads once per iteration of the event loop. The runtime delivers a thread's messages while any arrive, and runs no timer meanwhile. */
  readonly #read = (): void => {
    this.#isReading = this.#hasFrames;
    if (!this.#isReading) return;
    this.#hasFrames = this.#in.drain(FRAMES_PER_PASS);
    setImmediate(this.#read);
  };

  readonly #take: TakeFrame = (kind, numbers, at, bytes, from, byteCount) => {
    const first = numbers[at] as number;
    switch (kind) {
      case TO_LOG.produce:
        this.#produce(numbers, at, bytes, from, byteCount);
        return;
      case TO_LOG.key:
        this.#writeKey(first, readKeyWrite(numbers, at, bytes, from));
        return;
      case TO_LOG.request: {
        const bodyFrom = from + (numbers[at + 1] as number);
        const head = Buffer.from(bytes.subarray(from, bodyFrom)).toString();
        const body = bytes.slice(bodyFrom, from + byteCount);
        void this.requests.take(first, head, body);
        return;
      }
      case TO_LOG.call:
        void this.requests.call(first, numbers[at + 1] as number, textAt(bytes, from, byteCount));
        return;
      case TO_LOG.more:
        void this.requests.more(first);
        return;
      case TO_LOG.gone:
        this.requests.gone(first);
        return;
      case TO_LOG.window:
        this.out.begin(TO_HTTP.window, 0);
        this.out.numbers[this.out.at] = first;
        this.send();
        return;
      case TO_LOG.topic:
        this.#sendTopic(bytes.slice(from, from + byteCount));
        return;
      default:
        this.#services.logger.error("unknown_frame", { kind });
    }
  };

  #produce(
    numbers: Float64Array,
    at: number,
    bytes: Uint8Array,
    from: number,
    byteCount: number,
  ): void {
    readProduce(numbers, at, bytes, from, byteCount, this.#request);
    this.#submit(numbers[at] as number, this.#request);
  }

  #submit(waiter: number, request: ProduceRequest): void {
    const slot = slotOf(waiter);
    this.#traffic[slot] = this.#services.traffic.of(request.topicId);
    this.#bytes[slot] = request.body.length;
    try {
      const refusal = this.#services.broker.produce(waiter | this.#ownerBits, request);
      if (refusal === undefined) return;
      const name =
        refusal.code === "topic_not_found" ? this.#names.get(request.topicId) : undefined;
      if (name !== undefined && !whyNotCreated(this.#services, name, request, !!request.mayCreate))
        void forNewTopic(this.#services, name, request).then((made) =>
          made.ok ? this.#submitTo(name, waiter, made.value) : this.refused(waiter, made.error),
        );
      else if (revealsState(refusal))
        void confirmedRefusal(this.#services, refusal).then((confirmed) =>
          this.refused(waiter, confirmed),
        );
      else this.refused(waiter, refusal);
    } catch (error) {
      this.refused(waiter, failed(this.#services, "POST produce", error));
    }
  }

  #submitTo(name: string, waiter: number, request: ProduceRequest): void {
    this.#remember(request.topicId, name);
    this.#submit(waiter, request);
  }

  #remember(id: number, name: string): void {
    this.#names.delete(id);
    this.#names.set(id, name);
    if (this.#names.size > 2 * limits.THREAD_TOPICS_MAX)
      this.#names.delete(this.#names.keys().next().value as number);
  }

  #writeKey(waiter: number, write: KvWrite): void {
    this.#traffic[slotOf(waiter)] = undefined;
    try {
      const refusal = this.#services.broker.writeKey(waiter | this.#ownerBits, write);
      if (refusal !== undefined) this.refused(waiter, refusal);
    } catch (error) {
      this.refused(waiter, failed(this.#services, "key write", error));
    }
  }

  #sendTopic(name: Uint8Array): void {
    const topic = this.#services.liveBroker?.topic(Buffer.from(name).toString());
    if (topic === undefined) return;
    this.#remember(topic.id, topic.name);
    this.out.begin(TO_HTTP.topic, name.length);
    this.out.numbers[this.out.at] = topic.id;
    this.out.numbers[this.out.at + 1] = this.#shared.topicState(topic.id);
    this.out.numbers[this.out.at + 2] = this.#services.broker.topicSettings(topic.id).batchBytesMax;
    this.out.numbers[this.out.at + 3] = Number(topic.mode === "rocket");
    this.out.bytes.set(name, this.out.from);
    this.send();
  }
}
