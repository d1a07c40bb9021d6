// The Kafka listeners: accept connections, limit their number and memory, and tell the cluster their addresses. All of a
// node's listeners share one set of limits and counters.

import type { Socket, TCPSocketListener } from "bun";
import {
  type KafkaConfig,
  type ListenerConfig,
  limits,
  readPem,
  shownAddress,
} from "../../base/config/mod.ts";
import { assert, InvariantError } from "../../base/lib/assert.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";
import {
  type KafkaAddress,
  type KafkaAddresses,
  UNNAMED_LISTENER,
} from "../../base/model/cluster.ts";
import { FEATURE_LEVEL_MIN } from "../../base/model/features.ts";
import type { RelayedRequest } from "../../base/model/relayed.ts";
import {
  Budget,
  type Grant,
  type NodeListener,
  Overtaken,
  type ServingDependencies,
} from "../serving/mod.ts";
import { serveRelayed } from "./admin/at-leader.ts";
import { buffers } from "./buffers.ts";
import { Connection, type Owner } from "./connection.ts";
import type { Line } from "./exchange.ts";
import { LongLists } from "./long-lists.ts";
import { RequestMemory } from "./request-memory.ts";
import { Seats } from "./seats.ts";
import { SharedRanges } from "./shared-ranges.ts";
import { type CloseReason, Dismissed, KafkaStats } from "./stats.ts";
import * as tuning from "./tuning.ts";
import { Malformed } from "./wire/reader.ts";
import { Writes } from "./writes.ts";

type Tls = { readonly cert: string; readonly key: string };

type Server = TCPSocketListener<Connection | undefined>;

/** What the listener needs of its process. */
export interface KafkaDependencies {
  readonly logger: Logger;
  /** Most client connections of the whole node. Kafka's clients get half, so that HTTP stays reachable. */
  readonly connectionsMax: () => number;
  /** Ends the process after a broken invariant. */
  readonly die: (error: unknown) => void;
}

/** Longest wait in milliseconds of a single node's start until its address is in the log. */
const LISTED_MS = 2000;

/** Serves Kafka's clients on the main thread. */
export class KafkaListener implements NodeListener, Owner {
  readonly serving: ServingDependencies;
  readonly stats = new KafkaStats();
  readonly writes: Writes;
  readonly ranges = new SharedRanges();
  readonly longLists = new LongLists();
  readonly memory: RequestMemory;
  readonly kept: Budget;
  readonly seats: Seats;
  readonly #input: Budget;
  /** Undefined while it does not listen. */
  #addresses: KafkaAddresses | undefined;
  readonly #config: KafkaConfig;
  readonly #deps: KafkaDependencies;
  readonly #connections = new Set<Connection>();
  /** The connections that hold input, the longest first. */
  readonly #parked = new Set<Connection>();
  #waiting = new Set<Connection>();
  #flushing = new Set<Connection>();
  readonly #saidMs = new Map<CloseReason, number>();
  readonly #servers = new Map<ListenerConfig, Server>();
  readonly #names = new WeakMap<Line, string>();
  #checkedMs = 0;
  #allClosed: (() => void) | undefined;

  constructor(serving: ServingDependencies, config: KafkaConfig, deps: KafkaDependencies) {
    const { admission, shares } = serving;
    this.serving = serving;
    this.#config = config;
    this.#deps = deps;
    this.writes = new Writes(serving, () => this.#pumpWaiting());
    this.memory = new RequestMemory(admission.bytesMax, serving.memoryGate);
    this.seats = new Seats(shares, () => Math.floor(deps.connectionsMax() / 2));
    const bytes = { max: limits.kafkaInputBytes(admission.bytesMax), setting: "RF_INFLIGHT_BYTES" };
    this.kept = new Budget(shares, { name: "kafka_waiting_bytes", ...bytes });
    this.stats.keptBytes = () => this.kept.total;
    this.#input = new Budget(shares, { name: "kafka_input_bytes", ...bytes });
  }

  /** Resolves to the port of the first listener, and to the advertised addresses of all as one text. */
  async start(): Promise<{ readonly port: number; readonly url: string }> {
    const { tls, cluster } = this.serving.config;
    const pem = tls && { cert: readPem(tls.certPath), key: readPem(tls.keyPath) };
    const open = this.#config.listeners.map((config) => {
      const port = this.#listen(config, config.port, pem);
      const address = { host: config.advertisedHost, port: config.advertisedPort ?? port };
      return { ...config, port, address };
    });
    const named = open.filter(({ name }) => name !== UNNAMED_LISTENER);
    const addresses = {
      ...(open.find(({ name }) => name === UNNAMED_LISTENER)?.address ?? { host: "", port: 0 }),
      listeners: named.map(({ name, address }) => ({ name, ...address })),
    };
    this.#addresses = addresses;
    if (cluster === undefined) await this.#untilListed(addresses, open);
    const shown = open.map(({ name, host, port, address, isTls }) => {
      const advertised = shownAddress(address);
      const fields = { ...fieldOf(name), host, port, advertised, tls: isTls };
      this.#deps.logger.info("kafka_listening", fields);
      return name === UNNAMED_LISTENER
        ? advertised
        : `${advertised} (${name}${isTls ? ", TLS" : ""})`;
    });
    return { port: open[0]?.port ?? 0, url: shown.join(", ") };
  }

  /** A client that comes at once after the start should find the node in its metadata. */
  async #untilListed(
    addresses: KafkaAddresses,
    open: readonly { readonly name: string; readonly address: KafkaAddress }[],
  ): Promise<void> {
    for (const untilMs = performance.now() + LISTED_MS; performance.now() < untilMs; ) {
      const brokers = this.serving.liveBroker?.kafkaBrokers;
      const isListed = open.every(({ name, address: { host, port } }) =>
        brokers?.list(name).brokers.some((one) => one.host === host && one.port === port),
      );
      if (isListed) return;
      brokers?.advertise(addresses);
      await Bun.sleep(1);
    }
  }

  #listen(config: ListenerConfig, port: number, tls: Tls | undefined): number {
    const { name, host, isTls } = config;
    assert(tls !== undefined || !isTls, "A listener with TLS must have a certificate");
    try {
      const server = Bun.listen<Connection | undefined>({
        hostname: host,
        port,
        ...(isTls && tls !== undefined && { tls }),
        socket: {
          open: (socket) => this.#accept(socket, name),
          // With this handler, `open` comes before the TLS handshake, so that a silent client is counted and has a deadline.
          handshake: () => undefined,
          data: (socket, piece) => socket.data?.receive(piece),
          drain: (socket) => socket.data?.drain(),
          close: (socket) => socket.data?.ended(),
          error: (socket) => socket.data?.close(),
        },
      });
      this.#servers.set(config, server);
      return server.port;
    } catch (error) {
      const isInUse = (error as { readonly code?: unknown }).code === "EADDRINUSE";
      const which = name === UNNAMED_LISTENER ? "" : ` (listeners.${name})`;
      throw new FatalError(
        isInUse ? "address_in_use" : "invalid_configuration",
        `Cannot listen for Kafka clients on ${host}:${port}${which}: ${(error as Error).message}`,
        { cause: error },
      );
    }
  }

  #accept(socket: Socket<Connection | undefined>, name: string): void {
    const connection = new Connection(socket, this);
    this.#names.set(connection, name);
    socket.data = connection;
    socket.setNoDelay(true);
    this.stats.connections = this.#connections.add(connection).size;
    const dismissal = this.#dismissal();
    if (dismissal !== undefined) connection.close(dismissal);
    else this.seats.enter(connection);
    // While `dev` is valid, a client needs no login, and takes its seat at once.
    connection.pump();
  }

  /** Why the node keeps no connection. A client returns to its bootstrap list only when its connections close. */
  #dismissal(): Dismissed | undefined {
    const { liveBroker: broker } = this.serving;
    const why =
      broker === undefined || broker.featureLevel < FEATURE_LEVEL_MIN
        ? "The log is not open, or is being replayed"
        : broker.staleGate()?.message;
    return why === undefined ? undefined : new Dismissed("not_ready", why);
  }

  listenerOf(line: Line): string {
    return this.#names.get(line) ?? UNNAMED_LISTENER;
  }

  tick(): void {
    const { liveBroker: broker } = this.serving;
    if (this.#addresses !== undefined) broker?.kafkaBrokers.advertise(this.#addresses);
    broker?.relay.serve(this.#serveRelayed);
    broker?.kafkaTransactions.onConnectionsTooOld(this.#reconnectOldClients);
    this.#pumpWaiting();
    this.writes.submitQueue.check();
    const nowMs = performance.now();
    if (nowMs - this.#checkedMs < tuning.CHECK_MS) return;
    this.#checkedMs = nowMs;
    this.writes.expire(nowMs);
    this.ranges.expire(nowMs);
    buffers.shrink();
    const dismissal = this.#connections.size > 0 ? this.#dismissal() : undefined;
    for (const connection of this.#connections)
      if (dismissal === undefined) connection.check(nowMs);
      else connection.close(dismissal);
  }

  /** kafkajs does not repeat an `EndTxn` whose connection closes, but it replaces a connection that has closed before. */
  readonly #reconnectOldClients = (isConcerned: (grant: Grant) => boolean): void => {
    for (const connection of this.#connections) {
      const { grant } = connection.session;
      if (connection.isIdleOldClient && grant?.allows("transact") && isConcerned(grant))
        connection.close();
    }
  };

  readonly #serveRelayed = (request: RelayedRequest): Promise<string | undefined> =>
    serveRelayed(this.serving, request).catch((error: unknown) => {
      if (error instanceof InvariantError || error instanceof FatalError) this.#deps.die(error);
      if (!(error instanceof Overtaken))
        this.#deps.logger.error("request_failed", { error: (error as Error).stack ?? `${error}` });
      return undefined;
    });

  /** Bun cannot change the certificate of a listening socket, so a new one replaces it. Open connections stay. */
  renewTls(tls: Tls): boolean {
    for (const [config, old] of this.#servers) {
      if (!config.isTls) continue;
      const { port } = old;
      old.stop();
      this.#listen(config, port, tls);
    }
    return true;
  }

  endWrites(): void {
    this.writes.expire(Infinity);
  }

  stop(isForced: boolean): Promise<void> {
    for (const server of this.#servers.values()) server.stop();
    this.#servers.clear();
    this.#addresses = undefined;
    for (const connection of this.#connections)
      if (isForced) connection.close();
      else connection.leave();
    if (isForced) this.ranges.clear();
    return new Promise((resolve) => {
      if (this.#connections.size === 0) resolve();
      else this.#allClosed = resolve;
    });
  }

  wait(connection: Connection): void {
    this.stats.waiting = this.#waiting.add(connection).size;
  }

  #pumpWaiting(): void {
    const waiting = this.#waiting;
    if (waiting.size === 0) return;
    this.#waiting = new Set();
    this.stats.waiting = 0;
    for (const connection of waiting) connection.pump();
  }

  flushSoon(connection: Connection): void {
    if (this.#flushing.size === 0) queueMicrotask(this.#flush);
    this.#flushing.add(connection);
  }

  /** Sends all replies of one commit together. Those that have waited for the log go first, or they might never get in. */
  readonly #flush = (): void => {
    const flushing = this.#flushing;
    this.#flushing = new Set();
    if (this.#waiting.size <= tuning.EAGER_WAITERS_MAX) this.#pumpWaiting();
    for (const connection of flushing) connection.flush();
  };

  parked(connection: Connection, bytes: number, before: number): void {
    const input = this.#input;
    input.add(connection.scope, bytes - before);
    this.stats.parkedBytes = input.total;
    if (bytes < before) this.#parked.delete(connection);
    if (bytes > 0) this.#parked.add(connection);
    if (bytes > before && input.total > input.limit.table.max) this.#shed();
  }

  /** Bytes that have arrived cannot be refused. Clients without a token go first, then the longest waiting of the scope that has most. */
  #shed(): void {
    const { limit } = this.#input;
    const { max } = limit.table;
    const { shares } = this.serving;
    const isOver = (): boolean => this.#input.total > max * tuning.PARKED_SHARE_LEFT;
    const close = (one: Connection): void => {
      const { fields, sentence } = limit.refused(one.scope);
      const why = `Waiting requests take more than ${max} bytes, which ${fields.setting} changes`;
      one.close(new Dismissed("memory", why + sentence));
    };
    for (const one of this.#parked) if (!one.session.isKnown && isOver()) close(one);
    const lines = Map.groupBy([...this.#parked].reverse(), ({ scope }) => shares.ownerOf(scope));
    while (isOver()) {
      const one = lines.get(limit.heaviest())?.pop();
      if (one === undefined) return;
      close(one);
    }
  }

  closed(connection: Connection, error: unknown): void {
    this.#connections.delete(connection);
    this.#waiting.delete(connection);
    this.stats.connections = this.#connections.size;
    if (this.#connections.size === 0) this.#allClosed?.();
    if (error === undefined) return;
    const { logger, die } = this.#deps;
    if (error instanceof InvariantError || error instanceof FatalError) die(error);
    const reason = reasonOf(error);
    this.stats.countClosed(reason);
    const nowMs = performance.now();
    if (
      reason === "idle" ||
      nowMs < (this.#saidMs.get(reason) ?? -Infinity) + tuning.SAY_INTERVAL_MS
    )
      return;
    this.#saidMs.set(reason, nowMs);
    const { message, stack } = error as Error;
    if (reason === "failed") logger.error("request_failed", { error: stack ?? message });
    else
      logger.warn("kafka_connection_closed", {
        ...fieldOf(this.listenerOf(connection)),
        client: connection.clientHost,
        reason,
        why: message,
      });
  }
}

/** The field of a log line that names a listener. */
const fieldOf = (listener: string): { readonly listener?: string } =>
  listener === UNNAMED_LISTENER ? {} : { listener };

function reasonOf(error: unknown): CloseReason {
  if (error instanceof Dismissed) return error.reason;
  if (error instanceof Overtaken) return "not_ready";
  return error instanceof Malformed ? "malformed" : "failed";
}
