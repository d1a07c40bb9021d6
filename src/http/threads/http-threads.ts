// Manages the HTTP threads from the main thread: starts and stops them, and sends each write's outcome to the thread whose client waits for it.

import type { Config, Token } from "../../config/mod.ts";
import type { Refusal } from "../../model/errors.ts";
import type { ProduceSink } from "../../model/produce.ts";
import type { Place, ServedTls } from "../listen.ts";
import type { HttpServices } from "../services.ts";
import type { RouteCounts } from "../stats.ts";
import { WAITER_BITS } from "../waiters.ts";
import { SharedNumbers, TO_HTTP } from "./frames.ts";
import type { ThreadBackend } from "./incoming-requests.ts";
import { ThreadLink } from "./thread-link.ts";

/** The low bits of a waiting write's id identify it within its thread; the bits above them hold the thread number. */
const WAITER_MASK = (1 << WAITER_BITS) - 1;

/** All HTTP threads of a node. The broker reports the outcomes of all produce requests here. */
export class HttpThreads implements ProduceSink {
  #submittedMs = 0;
  /** Milliseconds since the write was submitted to the disk. HTTP threads get an age, not a time, because each has its own clock. */
  #ageMs = 0;
  readonly #config: Config;
  readonly #own: ProduceSink;
  readonly #shared = new SharedNumbers();
  #threads: readonly ThreadLink[] = [];
  #topics = { broker: {} as unknown, deleted: 0 };
  #services: HttpServices | undefined;
  #port = 0;

  /** @param own Gets the outcomes of writes that the main thread itself has submitted. */
  constructor(config: Config, own: ProduceSink) {
    this.#config = config;
    this.#own = own;
  }

  /** Number of running HTTP threads. */
  get size(): number {
    return this.#threads.length;
  }

  /**
   * Starts the HTTP threads. Resolves when all of them listen.
   * @param place The port to listen on, which other sockets must be able to share.
   * @param died Called when a thread has ended unexpectedly.
   */
  async start(backend: ThreadBackend, place: Place, died: (error: Error) => void): Promise<void> {
    this.#services = backend.services;
    this.#port = place.port;
    this.showState();
    const parts = { ...backend, config: this.#config, shared: this.#shared };
    this.#threads = Array.from(
      { length: this.#config.httpThreads },
      (_, i) => new ThreadLink(i + 1, parts, died, () => this.showState()),
    );
    await Promise.all(this.#threads.map((thread) => thread.listen(place)));
  }

  /** Tells the HTTP threads whether this node accepts writes, and whether their cached topic ids are still valid. */
  showState(): void {
    const services = this.#services;
    if (services === undefined) return;
    const { broker } = services;
    this.#shared.isWritable = broker.writeGate() === undefined;
    const { topicsDeleted } = broker;
    if (this.#topics.broker === broker && this.#topics.deleted === topicsDeleted) return;
    this.#topics = { broker, deleted: topicsDeleted };
    this.#shared.topicsState += 1;
  }

  get waitingWrites(): number {
    return this.#shared.waitingWrites;
  }

  /** Bytes of request bodies that the HTTP threads hold. */
  get bytesInFlight(): number {
    return this.#shared.bytesInFlight(0);
  }

  setBytesInFlight(bytes: number): void {
    this.#shared.setBytesInFlight(0, bytes);
  }

  /** Adds the HTTP threads' counters of a route to those of the main thread. */
  countsOf(own: RouteCounts): RouteCounts {
    const others = this.#threads.flatMap(
      ({ number }) => this.#shared.countsOf(number, own.method, own.route) ?? [],
    );
    return others.length === 0 ? own : own.plus(others);
  }

  /** Disables the idle timeout of the connection of a request. Returns false when no HTTP thread has received the request. */
  keepOpen(request: Request): boolean {
    return this.#threads.some(({ requests }) => requests.keepOpen(request));
  }

  useTokens(tokens: readonly Token[]): void {
    for (const thread of this.#threads) thread.post({ kind: "tokens", tokens });
  }

  /** Starts a second server with the new certificate on every HTTP thread. Resolves when all of them listen. */
  async renewTls(tls: ServedTls): Promise<void> {
    const place = { port: this.#port, isShared: true, tls };
    await Promise.all(this.#threads.map((thread) => thread.listen(place)));
  }

  /** Rolls back a certificate renewal on all HTTP threads. */
  keepFormer(): void {
    for (const thread of this.#threads) thread.post({ kind: "keepFormer" });
  }

  endWrites(): void {
    for (const thread of this.#threads) thread.post({ kind: "endWrites" });
  }

  /**
   * Makes the HTTP threads stop accepting connections. Resolves when all requests in flight are answered. If `isForced`,
   * terminates the threads without waiting for the requests.
   */
  async stop(isForced: boolean): Promise<void> {
    await Promise.all(this.#threads.map((thread) => thread.stop(isForced)));
  }

  get submittedMs(): number {
    return this.#submittedMs;
  }

  set submittedMs(submittedMs: number) {
    this.#submittedMs = submittedMs;
    this.#ageMs = performance.now() - submittedMs;
    this.#own.submittedMs = submittedMs;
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
    const thread = this.#threads[(waiter >>> WAITER_BITS) - 1];
    if (thread === undefined) {
      this.#own.produced(waiter, firstOffset, count, partition, raftIndex, synced, duplicate);
      return;
    }
    thread.countTraffic(waiter & WAITER_MASK, count, synced, duplicate);
    const { out } = thread;
    out.begin(TO_HTTP.produced, 0);
    const { numbers, at } = out;
    numbers[at] = waiter & WAITER_MASK;
    numbers[at + 1] = firstOffset;
    numbers[at + 2] = count;
    numbers[at + 3] = partition;
    numbers[at + 4] = raftIndex;
    numbers[at + 5] = synced;
    numbers[at + 6] = duplicate;
    numbers[at + 7] = this.#ageMs;
    thread.send();
  }

  refused(waiter: number, refusal: Refusal): void {
    const thread = this.#threads[(waiter >>> WAITER_BITS) - 1];
    if (thread === undefined) this.#own.refused(waiter, refusal);
    else thread.refuse(waiter & WAITER_MASK, refusal);
  }
}
