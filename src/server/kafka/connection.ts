// One connection of a Kafka client. Replies leave in the order of the requests. Produce requests
// overlap; any other runs alone. A request that has no memory, or finds the log behind, is not
// refused: it waits, and the socket is not read meanwhile.
//
// Every event calls `pump`, which starts requests for as long as it can. A request passes these
// steps:
//
// 1. `#admit` checks its size and the token's rate. A Fetch then waits for its turn among the
//    readers, and a large request for its memory. `#stage` remembers how far it has got, so that no
//    step counts twice.
// 2. `#begin` decodes it and checks the login. If its items need much memory, it waits at the
//    memory gate, and is decoded again in its turn (`#deferred`).
// 3. Its handler runs as an `Exchange`. A Produce lets the next request begin with `letNextBegin`.
// 4. `flush` sends the replies that are ready, up to the first that is not. While the client does
//    not read them, no request begins.
//
// After `stopBatches`, the connection closes at its next Produce, so that no batch overtakes one
// that has failed.

import type { Socket } from "bun";
import { limits } from "../../base/config/mod.ts";
import { systemAccountOf } from "../../base/lib/runtime/socket-owners.ts";
import { isLoopback, plainAddress } from "../../base/lib/text/loopback.ts";
import { ALL_TOPICS, type Scope } from "../../base/model/scopes.ts";
import {
  type Account,
  type Budget,
  inStep,
  LARGE_BYTES,
  NotReadmitted,
  PUBLIC_GRANT,
  type ReplyReservation,
  readerClassOf,
  SLIGHT_BYTES,
  type Step,
} from "../serving/mod.ts";
import { ANSWERS_ITSELF } from "./api.ts";
import { chargeOf } from "./charge.ts";
import { Exchange, type Line, type Shared } from "./exchange.ts";
import { FETCH } from "./fetch.ts";
import { Input } from "./input.ts";
import type { LongLists } from "./long-lists.ts";
import { Output } from "./output.ts";
import { Pace } from "./pace.ts";
import { PRODUCE } from "./produce.ts";
import { decodeRequest, encodeReply } from "./protocol.ts";
import type { RequestMemory } from "./request-memory.ts";
import type { Seats } from "./seats.ts";
import { notForAccount, Session } from "./session.ts";
import { Dismissed } from "./stats.ts";
import * as tuning from "./tuning.ts";
import { bytes as bytesField } from "./wire/fields.ts";
import { WireReader } from "./wire/reader.ts";
import { WireWriter } from "./wire/writer.ts";

/** What a connection tells its listener. */
export interface Owner extends Shared {
  readonly memory: RequestMemory;
  /** The memory of requests that have begun and wait. */
  readonly kept: Budget;
  readonly seats: Seats;
  readonly longLists: LongLists;
  /** The connection's next request waits for something that all share. `pump` should be called when that may have changed. */
  wait(connection: Connection): void;
  /** The connection has replies to send. `flush` should be called soon. */
  flushSoon(connection: Connection): void;
  /** The connection holds `bytes` that wait for their turn, and held `before`. */
  parked(connection: Connection, bytes: number, before: number): void;
  /** @param error Why the node has closed the connection; undefined if that is no fault. */
  closed(connection: Connection, error: unknown): void;
}

/** The smallest frame is a password without a user. */
const FRAME_BYTES_MIN = 2;
/** These requests wait for those of other members, so they end their step at the memory gate once the group has them. */
const WAITING_FOR_MEMBERS: ReadonlySet<string> = new Set(["JoinGroup", "SyncGroup"]);

const writeBareFrame = bytesField.encoder({ version: 0, isFlexible: false });
const reader = new WireReader();
let writer = new WireWriter();

function awaitReply(exchange: Exchange, reply: unknown): void {
  Promise.resolve(reply).then(
    (ready) => exchange.answer(ready),
    (error: unknown) =>
      exchange.fail(
        error instanceof NotReadmitted
          ? new Dismissed("memory", `${exchange.dialect.api.name}: ${error.message}`)
          : error,
      ),
  );
}

/** The requests and replies of one socket. */
export class Connection implements Line {
  readonly shared: Owner;
  readonly session: Session;
  readonly clientHost: string;
  /** The scope for which the connection and its memory count. */
  scope: Scope = ALL_TOPICS;
  /** See `ConnectionCall`. */
  queuedMs: number | undefined;
  #hasSeat = false;
  readonly #socket: Socket<unknown>;
  readonly #input = new Input();
  readonly #exchanges: Exchange[] = [];
  #abort: AbortController | undefined;
  #clientId: string | undefined;
  /** The request before whose end, or `letNextBegin`, no other begins. */
  #running: Exchange | undefined;
  /** Whether a message of SASL that came without a header waits for its reply. */
  #isLoggingIn = false;
  #batches = 0;
  #parkedBytes = 0;
  /** Memory that is reserved for the next or the running request. */
  #reserved: { readonly account: Account; readonly bytes: number; accounted: number } | undefined;
  /** The next or the running request at the memory gate. */
  #step: Step | undefined;
  /** The request whose step has had to wait. It is decoded again in its turn. */
  #deferred: Buffer | undefined;
  /** What the running request keeps while it waits. */
  #keptBytes = 0;
  /** How far the next request has come on its way in. */
  #stage: "new" | "counted" | "in line" | "due" | "admitted" = "new";
  readonly #pace = new Pace();
  #afterReply: (() => void) | undefined;
  #unsent: { readonly output: Output; readonly held: ReplyReservation } | undefined;
  /** `leaving`: no more requests begin. `gone`: the client has closed, but its last requests are still carried out. */
  #state: "open" | "leaving" | "gone" | "closed" = "open";
  /** Why the connection is leaving, if the client is at fault. */
  #fault: Dismissed | undefined;
  #takesBatches = true;
  #isPaused = false;
  #isPumping = false;
  /** Whether no request has had a flexible version (KIP-482). Current clients begin with one. */
  #isOldClient = true;
  /** Whether the last request came after the handshake and the login. */
  #isInUse = false;
  readonly openedMs = performance.now();
  /** Set by every step forward, and turned into a time by `check`, so that requests do not read the clock. */
  #hasMoved = false;
  #movedMs = this.openedMs;
  #endMs = Infinity;

  constructor(socket: Socket<unknown>, owner: Owner) {
    this.#socket = socket;
    this.shared = owner;
    this.clientHost = plainAddress(socket.remoteAddress ?? "");
    const { hasKnownToken, isInsecure } = owner.serving.config;
    const client = { address: this.clientHost, port: socket.remotePort };
    const account =
      hasKnownToken && !isInsecure && isLoopback(client.address)
        ? systemAccountOf(client, socket.localAddress, socket.localPort)
        : undefined;
    this.session = new Session(owner.serving, owner.stats, this.clientHost, account);
  }

  get isClosed(): boolean {
    return this.#state === "closed";
  }

  /** Whether a client without flexible versions has used the connection, and waits for nothing on it. */
  get isIdleOldClient(): boolean {
    const isAnswered = this.#exchanges.length === 0 && this.#unsent === undefined;
    const hasNext = this.#deferred !== undefined || this.#input.nextSize !== undefined;
    return this.#isOldClient && this.#isInUse && isAnswered && !hasNext;
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController();
    if (this.#state === "gone" || this.#state === "closed") this.#abort.abort();
    return this.#abort.signal;
  }

  /** Takes bytes from the socket. */
  receive(piece: Buffer): void {
    if (this.#state !== "open") return;
    this.#input.push(piece);
    this.pump();
  }

  /** Starts as many requests as may start. */
  pump(): void {
    if (this.#isPumping || this.#state === "closed") return;
    this.#isPumping = true;
    try {
      this.#sitDown();
      while (this.#isFree() && this.#admit()) this.#begin();
      // A connection that cannot use its turn must not hold up the line.
      if (!this.#isFree()) {
        this.shared.memory.leave(this);
        if (this.#deferred !== undefined) this.#endStep();
      }
    } catch (error) {
      this.close(error);
    }
    this.#isPumping = false;
    this.#input.trim();
    this.queuedMs = this.#input.isWhole ? (this.queuedMs ?? performance.now()) : undefined;
    this.#park();
    const isDone = this.#exchanges.length === 0 && this.#unsent === undefined;
    const hasNext = this.#deferred !== undefined || this.#input.isWhole;
    if (isDone && (this.#state === "leaving" || (this.#state === "gone" && !hasNext))) this.close();
  }

  readonly #retry = (): void => this.pump();

  /** Counts the connection for the scope of its token, which a login changes. Throws `Dismissed`. */
  #sitDown(): void {
    const scope = this.session.scope;
    if (scope === undefined || (this.#hasSeat && scope === this.scope)) return;
    this.shared.seats.take(this, scope);
    this.shared.parked(this, 0, this.#parkedBytes);
    this.#parkedBytes = 0;
    this.#hasSeat = true;
    this.scope = scope;
  }

  #isFree(): boolean {
    return (
      (this.#state === "open" || this.#state === "gone") &&
      this.#running === undefined &&
      !this.#isLoggingIn &&
      this.#unsent === undefined &&
      this.#batches < tuning.IN_FLIGHT_MAX
    );
  }

  /** Takes the next request through its checks. Returns whether it is whole and may begin. */
  #admit(): boolean {
    if (this.#deferred !== undefined) return this.#step?.isWaiting !== true;
    const input = this.#input;
    const { serving, writes, memory, longLists } = this.shared;
    const size = input.nextSize;
    if (size === undefined) return false;
    const key = input.nextKey;
    const isProduce = key === PRODUCE.key && this.session.expects === undefined;
    if (this.#stage === "new") this.#checkSize(size, isProduce || key === undefined);
    if (key === undefined) return false;
    if (isProduce && !this.#takesBatches) {
      this.hangUp();
      return false;
    }
    if (!isProduce && this.#exchanges.length > 0) return false;
    if (this.#stage === "new") {
      const limiter = this.session.grant?.limiter;
      if (!this.#pace.passes(limiter, isProduce || key === FETCH.key)) return this.#wait();
      this.#stage = "counted";
    }
    if (this.#stage === "counted") {
      if (key === FETCH.key) this.#takeTurn(size);
      else if (isProduce || longLists.admits(size, this.#retry)) this.#stage = "due";
      else return this.#wait();
    }
    if (this.#stage === "in line") return false;
    if (this.#stage === "due") {
      if (size > tuning.SMALL_REQUEST_BYTES) {
        const { admission } = serving;
        const bytes = isProduce ? size : Math.min(admission.bytesMax, size * tuning.DECODED_FACTOR);
        const account = admission.of(this.scope);
        if (!memory.reserve(this, account, bytes)) return this.#wait();
        this.#reserved = { account, bytes, accounted: bytes };
        this.#hasMoved = true;
        input.collect(isProduce);
      }
      this.#stage = "admitted";
    }
    if (!input.isWhole) return false;
    return isProduce && writes.isBehindFor(this.scope) ? this.#wait() : true;
  }

  /** A Fetch waits for its turn before it reserves memory, which writes need too. */
  #takeTurn(size: number): void {
    const { pollScheduler } = this.shared.serving;
    const turn = pollScheduler.take(readerClassOf(size / tuning.FETCH_PARTITION_BYTES));
    const begin = (): void => {
      this.#stage = "due";
      if (!this.#input.isWhole && !this.isClosed) pollScheduler.spend();
    };
    this.#stage = "in line";
    if (turn === undefined) begin();
    else
      void turn.then(() => {
        begin();
        this.pump();
      });
  }

  #checkSize(size: number, mayBeProduce: boolean): void {
    if (size < FRAME_BYTES_MIN) throw new Dismissed("malformed", `A request has ${size} bytes`);
    const { isKnown } = this.session;
    const { bodyBytesMax, inflightBytesMax, kafka } = this.shared.serving.config;
    const allowed = (mayBeProduce ? kafka?.produceBytesMax : undefined) ?? bodyBytesMax;
    const bytesMax = isKnown ? Math.min(allowed, inflightBytesMax) : tuning.SMALL_REQUEST_BYTES;
    if (size <= bytesMax) return;
    // The first bytes of TLS and of HTTP read as very large sizes.
    if (size >>> 16 === 0x16_03)
      throw new Dismissed("malformed", "The client speaks TLS, but this listener does not");
    const limit = !isKnown
      ? `the limit before authentication is ${bytesMax}`
      : size <= allowed
        ? `RF_INFLIGHT_BYTES is ${bytesMax}. Raise it, or give the node more memory`
        : `the limit is ${allowed}, which RF_BODY_BYTES_MAX changes`;
    throw new Dismissed("too_large", `A request has ${size} bytes: ${limit}`);
  }

  #wait(): false {
    this.shared.wait(this);
    return false;
  }

  #begin(): void {
    const { session, shared } = this;
    const deferred = this.#deferred;
    const isProduce = (deferred?.readInt16BE(0) ?? this.#input.nextKey) === PRODUCE.key;
    if (deferred !== undefined) {
      // An earlier batch has failed meanwhile, which this one must not overtake.
      if (isProduce && !this.#takesBatches) {
        this.hangUp();
        return;
      }
      reader.reset(deferred);
      this.#deferred = undefined;
    }
    const size = deferred?.length ?? this.#input.take(reader);
    this.#stage = "new";
    this.#afterReply = undefined;
    this.#hasMoved = true;
    if (session.expects === "bare") {
      this.#release();
      this.#logInBare(reader.bytes(size)).catch((error: unknown) => this.close(error));
      return;
    }
    const decoded = decodeRequest(reader, isProduce ? this.#clientId : undefined);
    const { api } = decoded.dialect;
    const { grant } = session;
    if (api.isOpen !== true && (grant === undefined || session.expects !== undefined))
      throw grant === undefined && session.lifeMs > 0
        ? new Dismissed("token_invalid", "The client has not renewed its token in time")
        : new Dismissed(
            "unauthenticated",
            session.systemAccount === undefined
              ? `${api.name} needs a login, such as SASL PLAIN with a valid token as the password`
              : `${api.name} needs a login. ${notForAccount(session.systemAccount)}`,
          );
    // A request that needs no login does nothing with its items.
    if (api.isOpen !== true && !this.#charge(api.name, decoded.request, size)) return;
    const exchange = new Exchange(this, decoded, grant ?? PUBLIC_GRANT, this.#pace.waitedMs);
    this.#clientId = decoded.clientId;
    this.#isOldClient &&= !decoded.dialect.isFlexible;
    this.#isInUse = api.isOpen !== true;
    this.#running = exchange;
    this.#exchanges.push(exchange);
    shared.stats.countRequest(api.name);
    const reply = inStep(this.#step, () => api.handle(decoded.request, exchange));
    if (reply !== ANSWERS_ITSELF) awaitReply(exchange, reply);
    if (WAITING_FOR_MEMBERS.has(api.name)) this.#endStep();
    if (api.isOpen === true) this.#sitDown();
    else if (!isProduce && this.#reserved !== undefined) this.#keep(this.#reserved.bytes);
  }

  /** Asks the memory gate for the request that was just decoded. Returns false if it must wait. Throws `Dismissed`. */
  #charge(name: string, request: unknown, size: number): boolean {
    const bytes = chargeOf(name, request, reader);
    if (size <= LARGE_BYTES && bytes <= SLIGHT_BYTES) return true;
    const { memoryGate } = this.shared.serving;
    const refusal = memoryGate.tooLarge(bytes);
    // A reply with an error for each item would take much of that memory.
    if (refusal !== undefined) throw new Dismissed("memory", `${name}: ${refusal.message}`);
    this.#step ??= memoryGate.ask(name, this.scope, bytes, (late) => {
      if (late === undefined) this.pump();
      else this.close(new Dismissed("memory", `${name}: ${late.message}`));
    });
    const reserved = this.#reserved;
    if (reserved !== undefined) {
      // The step replaces the guess by size, whose memory writes need.
      reserved.account.release(reserved.accounted - size);
      reserved.accounted = size;
    }
    if (!this.#step.isWaiting) return true;
    this.#deferred = reader.message();
    this.#keep(size);
    return false;
  }

  #endStep(): void {
    this.#step?.end();
    this.#step = undefined;
  }

  /** Answers a message of SASL after version 0 of the handshake, which has no way to report a refusal. */
  async #logInBare(message: Uint8Array): Promise<void> {
    this.#isLoggingIn = true;
    const step = await this.session.logIn(message);
    this.#isLoggingIn = false;
    if (this.isClosed) return;
    if (step.kind === "refused") throw new Dismissed("unauthenticated", step.why);
    this.#sitDown();
    writer = new WireWriter();
    writeBareFrame(writer, Buffer.from(step.reply));
    this.#send();
    this.pump();
  }

  keep(bytes: number): boolean {
    const isKept = this.#keep(bytes);
    if (isKept) this.#endStep();
    return isKept;
  }

  #keep(bytes: number): boolean {
    const { kept } = this.shared;
    const more = bytes - this.#keptBytes;
    if (this.isClosed) return false;
    if (more > 0 && !kept.limit.fits(this.scope, more)) {
      kept.limit.refused(this.scope);
      return false;
    }
    this.#releaseBytes();
    this.#keptBytes = bytes;
    kept.add(this.scope, bytes);
    return true;
  }

  rest(ms: number): void {
    this.#pace.rest(ms);
  }

  afterReply(task: () => void): void {
    this.#afterReply = task;
  }

  answered(exchange: Exchange): void {
    if (exchange === this.#running) this.#endStep();
    if (exchange.dialect.api !== PRODUCE)
      this.#pace.answered(exchange.dialect.api.name, exchange.reply);
    if (this.#exchanges[0] === exchange) this.shared.flushSoon(this);
  }

  letNextBegin(exchange: Exchange, batches: number): void {
    if (this.#running !== exchange) return;
    exchange.batches = Math.max(1, batches);
    this.#batches += exchange.batches;
    this.#input.reuse();
    this.#releaseBytes();
    // So many batches keep their memory until the log has them.
    if (batches > 0 && (this.#step?.bytes ?? 0) > this.shared.serving.memoryGate.usualBytes) return;
    this.#running = undefined;
    this.#endStep();
    this.pump();
  }

  #release(): void {
    this.#endStep();
    this.#releaseBytes();
  }

  #releaseBytes(): void {
    const reserved = this.#reserved;
    const { memory, kept } = this.shared;
    if (reserved !== undefined)
      memory.release(reserved.account, reserved.bytes, reserved.accounted);
    if (this.#keptBytes > 0) kept.add(this.scope, -this.#keptBytes);
    this.#reserved = undefined;
    this.#keptBytes = 0;
  }

  /** Sends the replies that are ready, and goes on with the requests that waited for them. */
  flush(): void {
    if (this.#state === "closed" || this.#unsent !== undefined) return;
    let count = 0;
    // An encoder that has thrown may have left a part of another connection's reply.
    if (writer.length > 0) writer = new WireWriter();
    for (const exchange of this.#exchanges) {
      const { dialect, correlationId, reply } = exchange;
      if (reply === undefined) break;
      if (exchange.hasReply) encodeReply(writer, dialect, correlationId, reply);
      if (exchange === this.#running) {
        this.#running = undefined;
        this.#release();
      }
      this.#batches -= exchange.batches;
      count += 1;
    }
    this.#exchanges.splice(0, count);
    if (writer.length > 0) this.#send();
    if (writer.bytes.length > tuning.KEPT_REPLY_BYTES) writer = new WireWriter();
    this.pump();
    if (this.#running !== undefined || this.#unsent !== undefined) return;
    const task = this.#afterReply;
    this.#afterReply = undefined;
    if (this.#state === "open") task?.();
  }

  /** Sends what the writer has. */
  #send(): void {
    const output = new Output(writer);
    if (this.#state === "gone") return;
    this.#hasMoved = true;
    output.send(this.#socket);
    if (output.isSent || (this.#state !== "open" && this.#state !== "leaving")) return;
    const held = this.shared.serving.replyMemory.hold(this.scope, output.bytes, () =>
      this.close(new Dismissed("too_slow", "The client does not read, and others need the memory")),
    );
    this.#unsent = { output, held };
  }

  /** The socket takes bytes again. */
  drain(): void {
    const unsent = this.#unsent;
    if (unsent === undefined || !unsent.output.send(this.#socket)) return;
    this.#hasMoved = true;
    // The memory is free only when all of it is sent.
    unsent.held.taken(0);
    if (!unsent.output.isSent) return;
    this.#dropUnsent();
    this.flush();
  }

  #dropUnsent(): void {
    this.#unsent?.held.release();
    this.#unsent = undefined;
  }

  #park(): void {
    const before = this.#parkedBytes;
    this.#parkedBytes = this.#input.parkedBytes;
    const isFull = this.#parkedBytes >= tuning.PARKED_BYTES_MAX;
    if (isFull !== this.#isPaused && (this.#state === "open" || this.#state === "leaving")) {
      this.#isPaused = isFull;
      if (isFull) this.#socket.pause();
      else this.#socket.resume();
    }
    if (this.#parkedBytes !== before) this.shared.parked(this, this.#parkedBytes, before);
  }

  hangUp(fault?: Dismissed): void {
    this.#fault ??= fault;
    if (this.#state === "open" || this.#state === "gone") this.#state = "leaving";
  }

  stopBatches(): void {
    this.#takesBatches = false;
    // kafkajs asks for the new leader on this connection, and stays with the old one if it gets no answer.
    if (!this.#isOldClient) this.hangUp();
  }

  /** The node stops: closes the connection once its requests are answered. Only writes get more than a moment. */
  leave(): void {
    this.hangUp();
    if (this.#batches === 0) this.#endMs = performance.now() + tuning.LAST_REQUESTS_MS;
    this.pump();
  }

  /** The socket has closed. A producer that expects no replies may have left requests behind. */
  ended(): void {
    if (this.#state !== "open") {
      this.close();
      return;
    }
    this.#state = "gone";
    this.#endMs = performance.now() + tuning.LAST_REQUESTS_MS;
    this.#abort?.abort();
    this.#dropUnsent();
    this.flush();
  }

  /** Closes the connection if a deadline has passed or its token has ended. */
  check(nowMs: number): void {
    if (this.#hasMoved) this.#movedMs = nowMs;
    this.#hasMoved = false;
    const fault = this.#faultAt(nowMs);
    if (fault !== undefined || nowMs > this.#endMs) this.close(fault);
  }

  #faultAt(nowMs: number): Dismissed | undefined {
    const stillMs = nowMs - this.#movedMs;
    if (!this.session.isKnown)
      return nowMs - this.openedMs > tuning.AUTHENTICATION_MS
        ? new Dismissed("unauthenticated", "The client has not authenticated in time")
        : undefined;
    if (this.session.hasEnded)
      return new Dismissed("token_invalid", "The client's token has expired or was removed");
    if (this.#unsent !== undefined && stillMs > tuning.STALL_MS)
      return new Dismissed("too_slow", "The client does not read its reply");
    if (
      this.#stage === "admitted" &&
      this.#reserved !== undefined &&
      !this.#input.isWhole &&
      stillMs > limits.BODY_SILENCE_MS
    )
      return new Dismissed("too_slow", "The rest of a request does not arrive");
    return this.#exchanges.length === 0 && stillMs > tuning.IDLE_MS
      ? new Dismissed("idle", "The client sends no requests")
      : undefined;
  }

  /** Closes the socket, and frees all that the connection holds. */
  close(error?: unknown): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#abort?.abort();
    this.#release();
    this.shared.memory.leave(this);
    this.shared.seats.leave(this);
    this.#dropUnsent();
    this.#deferred = undefined;
    this.#input.clear();
    this.#exchanges.length = 0;
    this.#park();
    // `end` would wait for a client that does not read.
    const isIdle = error instanceof Dismissed && error.reason === "idle";
    if (error === undefined || isIdle) this.#socket.end();
    else this.#socket.terminate();
    this.shared.closed(this, error ?? this.#fault);
  }
}
