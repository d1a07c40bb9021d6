// Manages the HTTP threads from the main thread: starts and stops them, and tells them what they must know of the node.

import type { Config, Holder, Hook } from "../../../base/config/mod.ts";
import type { Authority } from "../../serving/mod.ts";
import { readinessOf } from "../../serving/mod.ts";
import type { ListenOptions, ServedTls } from "../listen.ts";
import type { HttpServices } from "../services.ts";
import type { RouteCounts } from "../stats.ts";
import { SharedNumbers } from "./frames.ts";
import type { ThreadBackend } from "./incoming-requests.ts";
import { ThreadLink } from "./thread-link.ts";

/** All HTTP threads of a node. */
export class HttpThreads {
  readonly #config: Config;
  readonly #shared = new SharedNumbers();
  #threads: ThreadLink[] = [];
  #topics = { broker: {} as unknown, changed: 0 };
  #services: HttpServices | undefined;
  #port = 0;
  /** The tokens that the threads accept. */
  #tokens: readonly Holder[] | undefined;
  #keys: ReadonlySet<string> | undefined;
  #hooks: readonly Hook[] | undefined;

  constructor(config: Config) {
    this.#config = config;
  }

  /** Number of running HTTP threads. */
  get size(): number {
    return this.#threads.length;
  }

  /**
   * Starts the HTTP threads. Resolves when each listens, or is left out with a warning because it cannot start.
   * @param place The port to listen on, which other sockets must be able to share.
   * @param died Called when a thread that has listened ends unexpectedly.
   */
  async start(
    count: number,
    backend: ThreadBackend,
    place: ListenOptions,
    died: (error: Error) => void,
  ): Promise<void> {
    this.#services = backend.services;
    this.#port = place.port;
    this.showState();
    const deps = {
      ...backend,
      config: { ...this.#config, httpThreads: count },
      shared: this.#shared,
    };
    const warn = (thread: number, error: unknown): void =>
      backend.services.logger.warn("http_thread_not_started", {
        thread,
        error: error instanceof Error ? error.message : String(error),
      });
    for (let number = 1; number <= count; number++)
      try {
        this.#threads.push(new ThreadLink(number, deps, died, () => this.showState()));
      } catch (error) {
        warn(number, error);
      }
    this.#showTokens(backend.services.authority);
    this.#showHooks(backend.services.hooks.all);
    const listening = this.#threads.map((thread) =>
      thread.listen(place).catch((error: unknown) => {
        this.#threads = this.#threads.filter((other) => other !== thread);
        warn(thread.number, error);
      }),
    );
    await Promise.all(listening);
  }

  /** Tells the HTTP threads which tokens and hooks are valid, whether this node accepts writes, and whether their cached topic ids are still valid. */
  showState(): void {
    const services = this.#services;
    if (services === undefined) return;
    const { liveBroker: broker, authority } = services;
    this.#showTokens(authority);
    this.#showHooks(services.hooks.all);
    this.#shared.isWritable = services.writeGate() === undefined;
    this.#shared.isReady = readinessOf(services).reason === "";
    const topicsChanged = broker?.topicsChanged ?? 0;
    if (this.#topics.broker === broker && this.#topics.changed === topicsChanged) return;
    const before = this.#topics;
    this.#topics = { broker, changed: topicsChanged };
    const changedAt = before.broker === broker ? broker?.topicsChangedAt : undefined;
    this.#shared.outdateTopics((slot) => (changedAt?.[slot] ?? Infinity) > before.changed);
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

  #showTokens({ holders: tokens, limiterStates: limiters, oidc }: Authority): void {
    if (this.#threads.length === 0) return;
    if (oidc !== undefined && oidc.keys !== this.#keys) {
      this.#keys = oidc.keys;
      for (const thread of this.#threads) thread.post({ kind: "keys", keys: oidc.keys });
    }
    if (tokens === this.#tokens) return;
    this.#tokens = tokens;
    for (const thread of this.#threads) thread.post({ kind: "tokens", tokens, limiters });
  }

  #showHooks(hooks: readonly Hook[]): void {
    if (hooks === this.#hooks || this.#threads.length === 0) return;
    this.#hooks = hooks;
    for (const thread of this.#threads) thread.post({ kind: "hooks", hooks });
  }

  /** Starts a second server with the new certificate on every HTTP thread. Resolves when all of them listen. */
  async renewTls(tls: ServedTls): Promise<void> {
    // New connections are steered by a socket's position among those of the port, and the kernel moves the last socket into
    // the position of one that closes. So all old sockets close before a new one opens.
    await Promise.all(this.#threads.map((thread) => thread.stopFormer()));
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
}
