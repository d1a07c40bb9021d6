// How a request of Kafka's protocol is declared: its number, versions, messages and handler.

import type { Refusal } from "../../base/model/errors.ts";
import type { Need } from "../../base/model/rights.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import { type Grant, type ServingDependencies, topicRefusal } from "../serving/mod.ts";
import type { Login } from "./sasl/login.ts";
import type { SharedRanges } from "./shared-ranges.ts";
import type { Dismissed, KafkaStats } from "./stats.ts";
import type { Field, Given } from "./wire/fields.ts";
import type { Writes } from "./writes.ts";

/** What a handler knows of its request besides the body. */
export interface Call {
  readonly version: number;
  readonly serving: ServingDependencies;
  /** The node's broker now. A re-sync replaces it, so do not keep it across an `await`. */
  readonly broker: Broker;
  readonly grant: Grant;
  readonly clientId: string;
  /** The client's IP address. */
  readonly clientHost: string;
  /** When the connection was opened, as `performance.now()`. */
  readonly connectedMs: number;
  /** Aborted when the connection closes. */
  readonly signal: AbortSignal;
}

/** What the handlers know that have a say in their connection. */
export interface ConnectionCall extends Call {
  /** The name of the listener through which the client came. A relayed request has none, so its reply names no address. */
  readonly listener: string;
  readonly stats: KafkaStats;
  readonly writes: Writes;
  readonly ranges: SharedRanges;
  readonly session: Login;
  /** Since when requests have waited behind others on this connection without a break, as `performance.now()`. Undefined: this one has not. */
  readonly queuedMs: number | undefined;
  /** Milliseconds for which the request has waited for its token's rate limit. */
  readonly throttleMs: number;
  /** Whether the connection has let go of the request and its memory. The requests of a client that has left get a moment more. */
  readonly isClosed: boolean;
  /** The request's bytes are no longer needed, and the next Produce may begin while its batches wait for the log. */
  letNextBegin(batches: number): void;
  /**
   * The request keeps only `bytes` from here on, which count as memory of waiting requests.
   * @returns false if its scope has no room for them. Then it should not wait.
   */
  keep(bytes: number): boolean;
  /** After a wait: `grant` becomes what the client may do now, which a reload may have changed. */
  renewGrant(): void;
  /** The connection begins its next request only after `ms`. */
  rest(ms: number): void;
  /** Calls `task` once the reply has left, unless the next request has begun by then. */
  afterReply(task: () => void): void;
  /** Ends a request whose handler has returned `ANSWERS_ITSELF`. */
  answer(reply: unknown): void;
  /** Closes the connection because of an error. */
  fail(error: unknown): void;
  /** The client expects no reply. */
  omitReply(): void;
  /** Begins no more requests, and closes the connection once the replies so far are sent. A `fault` is logged and counted. */
  hangUp(fault?: Dismissed): void;
  /** Hangs up, at the latest before the next Produce request. */
  stopBatches(): void;
}

/** A handler returns this if it calls `answer`, which saves the two promises of a request. */
export const ANSWERS_ITSELF = Symbol("answers itself");

/** One kind of request. */
export interface Api<Request = unknown, Reply = unknown, Context extends Call = Call> {
  readonly name: string;
  readonly key: number;
  /** The first and the last version that the node takes. */
  readonly versions: readonly [number, number];
  /** The first flexible version, if there is one. */
  readonly flexibleFrom?: number;
  /** Whether a client may send it before it has authenticated. */
  readonly isOpen?: boolean;
  readonly request: Field<Request>;
  readonly reply: Field<Reply>;
  /** Answers a request. It checks the token's scope itself, because each reply has its own place for errors. */
  handle(
    request: Request,
    call: Context,
  ): NoInfer<Given<Reply> | Promise<Given<Reply>>> | typeof ANSWERS_ITSELF;
}

/** Declares a request, so that its handler gets the types of its messages. */
export const api = <Request, Reply, Context extends Call = Call>(
  declared: Api<Request, Reply, Context>,
): Api<Request, Reply, Context> => declared;

/** Passes on the outcome of a check of rights. A refusal is logged, because most replies have no place to name the missing right. */
export function denial(call: Call, refusal: Refusal | undefined): Refusal | undefined {
  if (refusal !== undefined) call.serving.audit.denied(call.grant, refusal, call.clientId);
  return refusal;
}

/** Why the client lacks a right on a topic that it has named; undefined if it has it. */
export const topicDenial = (call: Call, need: Need, topic: string): Refusal | undefined =>
  denial(call, topicRefusal(call.grant, need, topic));

/** Whether the client has a right on a topic that it has named. */
export const mayUse = (call: Call, need: Need, topic: string): boolean =>
  topicDenial(call, need, topic) === undefined;
