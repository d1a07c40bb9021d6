// One peer connection from its first byte to its end: handshake, then frames. Knows only its own socket, and no other connection.

import type { Socket } from "bun";
import type { PeerHello } from "../../engine/replica/mod.ts";
import { SEQUENCE_MAX } from "./frame.ts";
import { type HandshakeStep, type RefusalReason, refusalOf } from "./handshake.ts";
import { type Word, WordReader } from "./hello.ts";
import type { SessionKeys, Side } from "./keys.ts";
import { MessageReader } from "./message-reader.ts";
import { Outbox } from "./outbox.ts";

/** Why a peer connection ended. */
export interface LinkEnd {
  readonly reason: RefusalReason | "closed" | "silent" | "replaced" | "let_go" | "unreachable";
  /** Whether the peer refused this node, rather than the other way round. */
  readonly isTheirs?: boolean;
  /** Details of why the connection ended, such as the kind of invalid frame or a socket error code. */
  readonly detail?: string | undefined;
  /** The node id that the peer has claimed, but not proved. */
  readonly claimed?: string | undefined;
}

/** Receives the events of a peer connection. */
export interface LinkEvents {
  /** Called when the handshake is complete: the peer has proved its identity, which is in `link.peer`. */
  opened(link: Link): void;
  /** Called with the peer's messages that one read from the socket has completed; at least one. */
  received(link: Link, messages: readonly Uint8Array[]): void;
  /** Called exactly once when the peer connection has ended, for any reason. */
  ended(link: Link, end: LinkEnd): void;
}

/** The handshake state machine of either the connecting or the accepting node. */
interface Handshake {
  receive(word: Word, body: Uint8Array): HandshakeStep;
}

type State = "connecting" | "greeting" | "open" | "ended";

/** One TCP connection between this node and a peer. */
export class Link {
  readonly side: Side;
  readonly startedMs: number;
  /** Id of the node that this node dialled; undefined for a connection that this node accepted. */
  readonly target: string | undefined;
  peer: PeerHello | undefined;
  /** When the peer connection was opened, and when bytes were last received on it. */
  openedMs = 0;
  heardMs: number;
  bytesReceived = 0;
  isPaused = false;
  readonly #events: LinkEvents;
  #state: State = "connecting";
  #socket: Socket<Link> | undefined;
  #handshake: Handshake | undefined;
  readonly #words = new WordReader();
  /** Handshake bytes that the kernel has not accepted yet. */
  #greeting = new Uint8Array(0);
  #reader: MessageReader | undefined;
  #outbox: Outbox | undefined;
  #hasRoom = true;

  constructor(side: Side, target: string | undefined, events: LinkEvents, nowMs: number) {
    this.side = side;
    this.target = target;
    this.#events = events;
    this.startedMs = nowMs;
    this.heardMs = nowMs;
  }

  get isOpen(): boolean {
    return this.#state === "open";
  }

  /** Whether the connection has a socket, which means that the peer's host has answered. */
  get isAttached(): boolean {
    return this.#socket !== undefined;
  }

  /** The IP address of the other end, once its host has answered. */
  get address(): string | undefined {
    return this.#socket?.remoteAddress;
  }

  get isEnded(): boolean {
    return this.#state === "ended";
  }

  get unsentBytes(): number {
    return this.#outbox?.unsentBytes ?? 0;
  }

  get bytesSent(): number {
    return this.#outbox?.bytesSent ?? 0;
  }

  get messagesReceived(): number {
    return this.#reader?.messages ?? 0;
  }

  /** Gives the peer connection its socket. Nothing may be sent on it before `greet` starts the handshake. */
  attach(socket: Socket<Link>): void {
    if (this.isEnded) {
      socket.terminate();
      return;
    }
    this.#socket = socket;
    socket.setNoDelay(true);
  }

  /** Starts the handshake with the peer. @param first The first message to send; undefined if this node accepted the connection. */
  greet(handshake: Handshake, first: Uint8Array | undefined): void {
    if (this.#state !== "connecting") return;
    this.#state = "greeting";
    this.#handshake = handshake;
    if (first !== undefined) this.#say(first);
  }

  /** Handles bytes that the peer connection's socket has received. */
  receive(chunk: Uint8Array, nowMs: number): void {
    this.heardMs = nowMs;
    this.bytesReceived += chunk.length;
    if (this.#state === "open") this.#receiveFrames(chunk);
    else if (this.#state === "greeting") this.#receiveWords(chunk, nowMs);
    // Bytes that arrive before TLS has identified the peer are a protocol error.
    else if (this.#state === "connecting") this.end({ reason: "malformed" });
  }

  /** Called when the peer connection's socket is writable again. */
  drained(): void {
    this.#hasRoom = true;
    this.flush();
  }

  /** Queues one message for the peer. Returns false if the connection is not open, or its send queue is full. */
  send(priority: "urgent" | "bulk", parts: readonly Uint8Array[]): boolean {
    const outbox = this.#outbox;
    if (this.#state !== "open" || outbox === undefined) return false;
    if (outbox.push(priority, parts)) return true;
    this.flush();
    return this.isOpen && outbox.push(priority, parts);
  }

  /** Sends the peer a keep-alive, unless other frames are waiting to be sent anyway. */
  sendAlive(): void {
    this.#outbox?.pushAlive();
    this.flush();
  }

  /** Writes the peer connection's unsent bytes to its socket, as many as the kernel accepts. */
  flush(): void {
    const socket = this.#socket;
    if (socket === undefined || this.isEnded || !this.#hasRoom) return;
    if (this.#greeting.length > 0) {
      const bytes = this.#greeting;
      this.#greeting = bytes.slice(Math.max(0, socket.write(bytes)));
      if (this.#greeting.length > 0) {
        this.#hasRoom = false;
        return;
      }
    }
    const outbox = this.#outbox;
    if (outbox === undefined) return;
    this.#hasRoom = outbox.flush(socket);
    if (outbox.isExhausted)
      this.end({ reason: "closed", detail: `${SEQUENCE_MAX} frames were sent` });
  }

  /** Stops reading from the socket, so that the peer has to wait (backpressure). */
  pause(): void {
    if (this.isPaused || this.isEnded) return;
    this.isPaused = true;
    this.#socket?.pause();
  }

  /** Resumes reading from the peer's socket after a pause for backpressure. */
  resume(nowMs: number): void {
    if (!this.isPaused || this.isEnded) return;
    this.isPaused = false;
    // Nothing was read from the peer connection while it was paused, so its idle timeout starts again now.
    this.heardMs = nowMs;
    this.#socket?.resume();
  }

  /** Closes the peer connection. With the reason `let_go`, queued bytes are still sent; otherwise they are dropped. */
  end(end: LinkEnd): void {
    if (this.isEnded) return;
    if (this.#state === "open" && end.reason === "let_go") this.flush();
    this.#state = "ended";
    if (end.reason === "let_go") this.#socket?.end();
    else this.#socket?.terminate();
    this.#forget(end);
  }

  /** Called when the peer connection's socket was closed, has failed, or could not be opened. */
  closed(detail: string | undefined): void {
    if (this.isEnded) return;
    const reason = this.isAttached ? "closed" : "unreachable";
    this.#state = "ended";
    this.#socket?.terminate();
    this.#forget({ reason, detail, claimed: this.target });
  }

  #forget(end: LinkEnd): void {
    this.#events.ended(this, end);
    this.#outbox = undefined;
    this.#reader = undefined;
    this.#handshake = undefined;
  }

  #receiveFrames(chunk: Uint8Array): void {
    const messages: Uint8Array[] = [];
    const fault = this.#reader?.receive(chunk, messages);
    if (messages.length > 0) this.#events.received(this, messages);
    if (fault !== undefined) this.end({ reason: "bad_frame", detail: fault });
  }

  #receiveWords(chunk: Uint8Array, nowMs: number): void {
    if (!this.#words.receive(chunk)) {
      this.#refuse({ reason: "malformed" });
      return;
    }
    while (this.#state === "greeting") {
      const next = this.#words.next();
      if (next === undefined) return;
      if (next === "malformed" || this.#handshake === undefined) {
        this.#refuse({ reason: "malformed" });
        return;
      }
      const step = this.#handshake.receive(next.word, next.body);
      if (step.kind === "refused") {
        const end = { reason: step.reason, claimed: step.peer, detail: step.detail };
        if (step.bytes === undefined) this.end({ ...end, isTheirs: true });
        else this.#refuse(end);
      } else {
        if (step.bytes !== undefined) this.#say(step.bytes);
        if (step.kind === "done") this.#open(step.peer, step.session, nowMs);
      }
    }
    const rest = this.#words.rest();
    if (this.isOpen && rest.length > 0) this.#receiveFrames(rest);
  }

  #open(peer: PeerHello, session: SessionKeys | undefined, nowMs: number): void {
    if (this.isEnded) return;
    const other: Side = this.side === "dialler" ? "listener" : "dialler";
    this.#outbox = new Outbox(session?.[this.side]);
    this.#reader = new MessageReader(session?.[other]);
    this.#state = "open";
    this.peer = peer;
    this.openedMs = nowMs;
    this.#handshake = undefined;
    this.#events.opened(this);
  }

  /** Tells the peer why it is refused, then closes the connection. */
  #refuse(end: LinkEnd & { readonly reason: RefusalReason }): void {
    this.#say(refusalOf(end.reason));
    if (this.isEnded) return;
    this.#state = "ended";
    this.#socket?.end();
    this.#forget(end);
  }

  #say(bytes: Uint8Array): void {
    const joined = new Uint8Array(this.#greeting.length + bytes.length);
    joined.set(this.#greeting);
    joined.set(bytes, this.#greeting.length);
    this.#greeting = joined;
    this.flush();
  }
}
