// One request of a connection, from its start until its reply is sent.

import type { Broker } from "../../engine/broker/mod.ts";
import { type Grant, PUBLIC_GRANT, type ServingDependencies } from "../serving/mod.ts";
import type { ConnectionCall } from "./api.ts";
import type { Decoded, Dialect } from "./protocol.ts";
import type { Session } from "./session.ts";
import type { SharedRanges } from "./shared-ranges.ts";
import type { Dismissed, KafkaStats } from "./stats.ts";
import type { Writes } from "./writes.ts";

/** What all connections of a node share. */
export interface Shared {
  readonly serving: ServingDependencies;
  readonly stats: KafkaStats;
  readonly writes: Writes;
  readonly ranges: SharedRanges;
  /** The name of the listener that has accepted a connection. */
  listenerOf(line: Line): string;
}

/** What an exchange needs of its connection. */
export interface Line {
  readonly shared: Shared;
  readonly session: Session;
  readonly clientHost: string;
  readonly openedMs: number;
  readonly queuedMs: number | undefined;
  readonly signal: AbortSignal;
  readonly isClosed: boolean;
  letNextBegin(exchange: Exchange, batches: number): void;
  keep(bytes: number): boolean;
  rest(ms: number): void;
  afterReply(task: () => void): void;
  answered(exchange: Exchange): void;
  hangUp(fault?: Dismissed): void;
  stopBatches(): void;
  close(error: unknown): void;
}

/** A request as its handler sees it, and the place of its reply. */
export class Exchange implements ConnectionCall {
  readonly dialect: Dialect;
  readonly correlationId: number;
  readonly clientId: string;
  readonly throttleMs: number;
  readonly queuedMs: number | undefined;
  /** Undefined until the handler is done. */
  reply: unknown;
  hasReply = true;
  /** Number of batches that count as in flight for it. */
  batches = 0;
  /** `PUBLIC_GRANT` before the login. */
  grant: Grant;
  readonly #line: Line;

  constructor(line: Line, decoded: Decoded, grant: Grant, throttleMs: number) {
    this.#line = line;
    this.grant = grant;
    this.dialect = decoded.dialect;
    this.correlationId = decoded.correlationId;
    this.clientId = decoded.clientId;
    this.throttleMs = throttleMs;
    this.queuedMs = line.queuedMs;
  }

  get version(): number {
    return this.dialect.version;
  }

  get serving(): ServingDependencies {
    return this.#line.shared.serving;
  }

  get broker(): Broker {
    return this.serving.broker;
  }

  get listener(): string {
    return this.#line.shared.listenerOf(this.#line);
  }

  get stats(): KafkaStats {
    return this.#line.shared.stats;
  }

  get writes(): Writes {
    return this.#line.shared.writes;
  }

  get ranges(): SharedRanges {
    return this.#line.shared.ranges;
  }

  get session(): Session {
    return this.#line.session;
  }

  get clientHost(): string {
    return this.#line.clientHost;
  }

  get connectedMs(): number {
    return this.#line.openedMs;
  }

  get signal(): AbortSignal {
    return this.#line.signal;
  }

  get isClosed(): boolean {
    return this.#line.isClosed;
  }

  letNextBegin(batches: number): void {
    this.#line.letNextBegin(this, batches);
  }

  keep(bytes: number): boolean {
    return this.#line.keep(bytes);
  }

  renewGrant(): void {
    // A wait ends with its token, and its client gets an ordinary reply then.
    if (this.grant.expiresMs > Date.now()) this.grant = this.session.grant ?? PUBLIC_GRANT;
  }

  rest(ms: number): void {
    this.#line.rest(ms);
  }

  afterReply(task: () => void): void {
    this.#line.afterReply(task);
  }

  answer(reply: unknown): void {
    this.reply = reply;
    this.#line.answered(this);
  }

  fail(error: unknown): void {
    this.#line.close(error);
  }

  omitReply(): void {
    this.hasReply = false;
  }

  hangUp(fault?: Dismissed): void {
    this.#line.hangUp(fault);
  }

  stopBatches(): void {
    this.#line.stopBatches();
  }
}
