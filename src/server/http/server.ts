// The HTTP server of a node: its sockets, its threads, and the renewal of its certificate.
//
// Bun can neither move a server to another thread nor change its certificate. So both changes are
// made by starting new servers on the same port:
//
// 1. The listening socket is set to share its port.
// 2. The new servers start: on HTTP threads, once enough writes wait and the memory pool has space
//    for them, or with the renewed certificate.
// 3. The kernel is told to give all new connections to them (`preferNew`).
// 4. The old server asks its clients to reconnect, and stops after `MOVED_ON_MS`. Its requests in
//    flight still finish.
//
// The hand-over to threads happens at most once, and a renewal waits for it. If the system cannot
// share a port, the main thread keeps serving, and a new certificate needs a restart. It also keeps
// serving if no thread can start.

import { type Config, limits } from "../../base/config/mod.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";
import { LoopTrace } from "../../base/lib/runtime/loop-trace.ts";
import { type Every, ownTimer } from "../../base/lib/runtime/periodic.ts";
import type { HttpWay } from "../../base/model/cluster.ts";
import type { NodeListener, Serving } from "../serving/mod.ts";
import { readinessOf } from "../serving/mod.ts";
import { accountOf, grantOf } from "./access.ts";
import { createApp } from "./app.ts";
import { Arrivals } from "./body/arrivals.ts";
import type { BodyServices } from "./body/read-body.ts";
import { ConnectionLimit, type ListenerPort } from "./connection-limit.ts";
import { Dismissals } from "./dismissals.ts";
import type { App } from "./elysia-app.ts";
import { ErrorReplies } from "./errors.ts";
import { asReceived } from "./exact-path.ts";
import { Forwarder } from "./forward/forwarder.ts";
import { Rerouter } from "./forward/rerouter.ts";
import { listen, MOVED_ON_MS, type ServedTls, sendOn, stopServers } from "./listen.ts";
import { type PeerAccount, peerAccounts } from "./peer-account.ts";
import { refusedWritesOf } from "./refused-writes.ts";
import { allRoutes } from "./routes.ts";
import type { HttpServices } from "./services.ts";
import { HttpStats } from "./stats.ts";
import { HttpThreads } from "./threads/http-threads.ts";
import { Waiters } from "./waiters.ts";

/** What an HTTP server is created from, besides the parts that all listeners share. */
interface HttpOptions
  extends Pick<HttpServices, "logger" | "version" | "metricsOf" | "peers" | "monitor"> {
  /** Finds the socket that listens on a port. Without it, connections are neither counted nor limited. */
  readonly findListener?: (port: number) => ListenerPort | undefined;
  /** Records which request started last, for the report of the event-loop watchdog. */
  readonly trace?: LoopTrace;
  /** The timer that counts the connections. */
  readonly every?: Every;
  /** What replication knows about another node's HTTP server. */
  readonly wayTo?: (httpUrl: string) => HttpWay;
}

const NO_WAYS = { forwarder: undefined, rerouter: undefined };

/** Creates what brings the requests of a cluster member to the leader. */
function waysToLeader(
  serving: Serving,
  deps: Pick<HttpServices, keyof BodyServices | "errors" | "logger"> & {
    readonly wayTo: HttpOptions["wayTo"];
  },
): Pick<HttpServices, "forwarder" | "rerouter"> {
  const { config, lifecycle } = serving;
  const shared = { ...deps, writeGate: serving.writeGate, broker: () => serving.liveBroker };
  const forwarder = new Forwarder(config, shared);
  const rerouter = new Rerouter(config, {
    ...shared,
    forwarder,
    lifecycle,
    accountOf: (request) => accountOf(serving, request),
  });
  return { forwarder, rerouter };
}

/** Creates the error replies, which also report failed logins and refused writes. */
function errorRepliesOf(
  serving: Serving,
  peerAccount: PeerAccount,
  addressOf: (request: Request) => string | undefined,
): ErrorReplies {
  const { cluster, docsUrl, generatedTokenPath } = serving.config;
  const errors = new ErrorReplies(
    docsUrl,
    cluster?.isForwarding === true ? "never" : cluster?.redirectStatus,
    (request, why) => serving.audit.loginFailed("http", { address: addressOf(request), why }),
    generatedTokenPath,
  );
  errors.onRefused = (request, refusal) => {
    const { config, authority } = serving;
    for (const writes of refusedWritesOf({ config, authority, peerAccount }, request, refusal))
      serving.refusals.refused(writes);
  };
  return errors;
}

/** Serves the HTTP API of one node. */
export class HttpServer implements NodeListener {
  readonly #config: Config;
  readonly #logger: Logger;
  readonly #services: HttpServices;
  /** The HTTP threads, which start when enough writes wait. Undefined: the main thread always serves HTTP itself. */
  readonly #threads: HttpThreads | undefined;
  /** Set once the HTTP threads begin to start. Resolves when their newest servers get all new connections; the next renewal waits for that. */
  #takeover: Promise<unknown> | undefined;
  #lackedRoom = false;
  readonly #findListener: (port: number) => ListenerPort | undefined;
  #listener: ListenerPort | undefined;
  #connections: ConnectionLimit | undefined;
  readonly #every: Every;
  #endChecks: () => void = () => undefined;
  #cancelLetGo: () => void = () => undefined;
  #app: App | undefined;
  #server: Bun.Server<unknown> | undefined;
  /** The server with which the node started. It can find the connection of any request. */
  #first: Bun.Server<unknown> | undefined;
  /**
   * Old HTTP servers whose certificate has since been renewed, but that still have connections. The newest of these
   * servers keeps its listening socket open until it is stopped.
   */
  readonly #former = new Set<Bun.Server<unknown>>();
  #stopping: readonly Bun.Server<unknown>[] = [];
  /** The renewed TLS certificate. Undefined: the server uses the certificate files of the configuration. */
  #tls: ServedTls | undefined;

  constructor(
    serving: Serving,
    { findListener, trace, every = ownTimer, wayTo, ...options }: HttpOptions,
  ) {
    const { config, admission, memoryGate, alarms, completions } = serving;
    const { cluster } = config;
    const logger = options.logger.component("http");
    this.#config = config;
    this.#logger = logger;
    this.#every = every;
    this.#findListener = findListener ?? (() => undefined);
    const peerAccount = peerAccounts(config, () => this.#first);
    const errors = errorRepliesOf(
      serving,
      peerAccount,
      (request) => this.#first?.requestIP(asReceived(request))?.address,
    );
    errors.dismiss = new Dismissals({
      alarms,
      isReady: () => readinessOf(serving).reason === "",
      servers: () => [this.#first, this.#server],
    }).dismiss;
    const sendContinue = (request: Request): void => this.#sendContinue(request);
    const arrivals = new Arrivals({
      config,
      admission,
      alarms,
      keepAlive: (request) => this.#first?.timeout(asReceived(request), limits.CONNECTION_IDLE_S),
      hasValidToken: (request) => grantOf(serving, request) !== undefined,
    });
    const forwarding = { admission, memoryGate, alarms, arrivals, errors, logger, sendContinue };
    this.#services = {
      ...serving,
      ...options,
      ...forwarding,
      // These are replaced while the node runs.
      get liveBroker() {
        return serving.liveBroker;
      },
      get broker() {
        return serving.broker;
      },
      get authority() {
        return serving.authority;
      },
      ...(cluster ? waysToLeader(serving, { ...forwarding, wayTo }) : NO_WAYS),
      peerAccount,
      restingFeeds: new Map(),
      stats: new HttpStats(trace ?? new LoopTrace()),
      waiters: new Waiters({ shares: serving.shares, alarms, errors, completions }),
      keepOpen: (request) => {
        if (this.#threads?.keepOpen(asReceived(request)) !== true)
          this.#first?.timeout(asReceived(request), 0);
      },
    };
    if (config.httpThreads > 0) this.#threads = new HttpThreads(config);
  }

  #sendContinue(request: Request): void {
    if (this.#config.tls !== undefined) return;
    const client = this.#first?.requestIP(asReceived(request));
    if (client) this.#listener?.sendContinue(client.address, client.port);
  }

  /** Call it regularly: it starts the HTTP threads when they are needed, and tells them whether this node accepts writes. */
  tick(): void {
    if (this.#services.waiters.waitingWrites >= this.#config.httpThreadsFrom)
      void this.#startThreads();
    this.#threads?.showState();
  }

  /** The current values of the HTTP counters, for metrics. */
  get probe() {
    const services = this.#services;
    const { stats, replyMemory, longPolls } = services;
    const threads = this.#threads;
    return {
      /** Number of open client connections, accurate to a few dozen. */
      connections: this.#connections?.connections ?? 0,
      /** Number of running HTTP threads. */
      threads: threads?.size ?? 0,
      routes:
        threads === undefined
          ? stats.routes
          : Array.from(stats.routes, (route) => threads.countsOf(route)),
      tailReaders: longPolls.streams,
      longPolls: longPolls.polls,
      /** Number of queries and joins that are running. */
      streams: services.runningQueries.total,
      queries: services.queries.counts,
      waitingWrites: services.completions.waitingWrites + services.deadlines.size,
      /** Bytes of request bodies in flight, on all threads. */
      inflightBytes: services.admission.bytes,
      memoryGate: services.memoryGate,
      decodedBytes: services.memoryGate.heldBytes,
      /** Bytes of replies that clients have not read yet. */
      replyBytes: replyMemory.bytes,
      /** Number of slow clients that were disconnected to free memory for the replies to other clients. */
      readersCutOff: replyMemory.cutOff,
      /** The requests of each webhook. */
      hooks: services.hooks.counts,
      refusals: services.refusals,
      lostReaders: services.lostReaders,
      /** Number of requests forwarded to the leader, by outcome. */
      forwarded: services.forwarder?.counts,
      /** Returns the records and bytes that were written to and read from a topic through this node. */
      traffic: (topicId: number) => services.traffic.seen(topicId),
      trafficTotal: services.traffic.total,
    };
  }

  /**
   * Starts listening for HTTP requests.
   * @returns the address, with the actual port when the configured port is 0.
   * @throws FatalError `address_in_use` or `invalid_configuration` when it cannot listen.
   */
  async start(): Promise<{ readonly port: number; readonly url: string }> {
    const config = this.#config;
    const services = this.#services;
    this.#app = createApp(services, allRoutes(services));
    const server = listen(this.#app, services);
    this.#server = server;
    this.#first = server;
    const port = server.port ?? config.httpPort;
    this.#boundConnections(port);
    if (config.httpThreadsFrom === 0) await this.#startThreads();
    this.#logger.info("listening", {
      host: config.httpHost,
      port,
      tls: config.tls !== undefined,
      connections_max: this.#connections?.connectionsMax,
    });
    // Programs dial this URL, and the machine may have no address of IPv6.
    return { port, url: server.url.href.replace("[::]", "0.0.0.0").replace(/\/$/, "") };
  }

  /** Most client connections of the node, through any listener. */
  get connectionsMax(): number {
    return this.#connections?.connectionsMax ?? limits.CONNECTIONS_MAX;
  }

  /** Starts the HTTP threads, lets them serve all new connections, and asks the clients of the main thread to reconnect. */
  #startThreads(): Promise<unknown> {
    // The hand-over is tried only once, and a tick may come before the server listens.
    const isListening = this.#server !== undefined && !this.#services.lifecycle.isStopping;
    if (this.#threads !== undefined && isListening && this.#takeover === undefined) {
      const count = this.#services.shares.pool.admitThreads(this.#config.httpThreads);
      if (count > 0) this.#takeover = this.#handOver(this.#threads, count);
      else if (!this.#lackedRoom)
        this.#logger.warn("no_http_threads", { message: "The memory has no room for one" });
      this.#lackedRoom = count === 0;
    }
    return this.#takeover ?? Promise.resolve();
  }

  async #handOver(threads: HttpThreads, count: number): Promise<void> {
    const [app, services, server, listener] = [
      this.#app,
      this.#services,
      this.#server,
      this.#listener,
    ];
    if (app === undefined || server?.port === undefined) return;
    if (listener?.share() !== true) {
      this.#logger.warn("no_http_threads", {
        message: "This system does not let several sockets share a port",
      });
      services.shares.pool.admitThreads(0);
      return;
    }
    this.#letGo();
    const answer = (request: Request) => app.fetch(request);
    const sendContinue = (address: string, port: number) => listener.sendContinue(address, port);
    const place = { port: server.port, isShared: true, tls: this.#tls };
    await threads.start(count, { services, answer, sendContinue }, place, (error) => {
      // An HTTP thread has died. The node cannot serve without it, so stop the process.
      if (!this.#services.lifecycle.isStopping) throw error;
    });
    if (threads.size < count) services.shares.pool.admitThreads(threads.size);
    if (threads.size === 0) return;
    this.#logger.info("http_threads_started", { threads: threads.size });
    // If the kernel cannot steer new connections to the HTTP threads, the main thread keeps serving some.
    if (listener.preferNew()) this.#moveClients(server, app);
  }

  /** Asks the clients of an old HTTP server to reconnect to its successor. The old server stops when they have had time to do so. */
  #moveClients(server: Bun.Server<unknown>, app: App): void {
    this.#former.add(server);
    sendOn(server, app);
    this.#cancelLetGo = this.#services.alarms.after(MOVED_ON_MS, () => this.#letGo());
  }

  #boundConnections(port: number): void {
    const listener = this.#findListener(port);
    this.#listener = listener;
    if (listener === undefined) return;
    const { config, longPolls } = this.#services;
    const connections = new ConnectionLimit(listener, this.#logger, config.waitingReadersMax);
    longPolls.isCrowded = () => connections.isCrowded();
    this.#connections = connections;
    this.#endChecks = this.#every(limits.CONNECTION_CHECK_MS, () => connections.check());
  }

  /**
   * Uses a new certificate for all new connections. Bun 1.4.5 cannot change the certificate of a server (`reload` ignores
   * `tls`), so a second server on the same port takes all new connections, and the first one asks its clients to reconnect.
   * @returns false when this system cannot do that and the node must be restarted.
   */
  renewTls(tls: ServedTls): boolean | Promise<boolean> {
    this.#tls = tls;
    if (this.#takeover === undefined || this.#threads === undefined) return this.#renewOwn(tls);
    const renewed = this.#renewThreads(this.#takeover, this.#threads, tls);
    this.#takeover = Promise.allSettled([renewed]);
    return renewed;
  }

  /** Renews the certificate of the main thread's server. */
  #renewOwn(tls: ServedTls): boolean {
    const [app, services, server, listener] = [
      this.#app,
      this.#services,
      this.#server,
      this.#listener,
    ];
    // The HTTP server is not listening yet, or was stopped.
    if (app === undefined || server?.port === undefined) return true;
    if (listener === undefined) return false;
    this.#letGo();
    const { port } = server;
    let next: Bun.Server<unknown> | undefined;
    try {
      const isShared = listener.share();
      if (isShared) next = listen(app, services, { port, isShared: true, tls });
      if (!isShared || !listener.preferNew())
        throw new Error("The kernel does not move new connections to the second socket");
    } catch (error) {
      const message = error instanceof Error ? error.message : String(error);
      this.#logger.error("certificate_not_shown", { message });
      next?.stop(true);
      return false;
    }
    this.#server = next;
    this.#moveClients(server, app);
    return true;
  }

  async #renewThreads(
    takeover: Promise<unknown>,
    threads: HttpThreads,
    tls: ServedTls,
  ): Promise<boolean> {
    await takeover;
    if (threads.size === 0) return this.#renewOwn(tls);
    const listener = this.#listener;
    if (listener?.share() !== true) return false;
    this.#letGo();
    await threads.renewTls(tls);
    if (listener.preferNew()) return true;
    threads.keepFormer();
    return false;
  }

  /** Stops the servers with old certificates: requests in flight finish, and idle connections are closed. */
  #letGo(): void {
    this.#cancelLetGo();
    for (const server of this.#former) server.stop(false).then(() => this.#former.delete(server));
  }

  endWrites(): void {
    this.#services.waiters.endAll();
    this.#threads?.endWrites();
  }

  async stop(isForced: boolean): Promise<void> {
    if (this.#server !== undefined) this.#stopping = [...new Set([this.#server, ...this.#former])];
    this.#server = undefined;
    this.#services.arrivals.isStopping = true;
    this.#endChecks();
    await Promise.all([stopServers(this.#stopping, isForced), this.#threads?.stop(isForced)]);
  }
}
