// A feed reads and encodes once for all live streams that are at the same place: the same topic or namespace, form and position.
// Each stream begins with a feed of its own, and two rules do the rest:
//
// - Feeds that rest at the same place become one.
// - Clients that cannot take a chunk stay behind, in a new feed at the position before it.
//
// For example, A and B wait at offset 5, and C has not yet taken its last chunk:
//
//   record 5 arrives     {A B C}@5  →  {A B}@6 {C}@5      one read, and the same bytes for A and B
//   record 6 arrives                →  {A B}@7 {C}@5
//   C is ready again                →  {A B}@7 {C}@7      C reads both records by itself
//                                   →  {A B C}@7
//
// So between two steps, every client has got exactly what lies before the position of its feed. Clients join and are sent away
// only then. A *step* takes one chunk from the source and gives it to the clients. A feed takes one when it is *due*, because its
// source may have something new, and one of its clients is ready. Between steps it *rests*.

import { limits } from "../../../base/config/mod.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { PollClass, ReaderClass, ServingDependencies } from "../../serving/mod.ts";
import { heldBytesOf } from "./reply-buffers.ts";
import { StreamEnd, type StreamSource } from "./stream-source.ts";

/** What feeds need of their node. */
export interface FeedServices
  extends Pick<ServingDependencies, "alarms" | "lifecycle" | "replyMemory" | "pollScheduler"> {
  /** The feeds that are between two steps, by their scope and place. */
  readonly restingFeeds: Map<string, Feed>;
}

/** One client of a feed. */
export interface FeedClient {
  /** Undefined once the client has left. */
  feed: Feed | undefined;
  /** Whether it has taken its last chunk, and asks for the next. */
  readonly isReady: boolean;
  /** When its token expires, as `Date.now()`. */
  readonly expiresMs: number;
  /** Set once it may get no more data. */
  readonly reasonToEnd: string | undefined;
  send(chunk: Uint8Array): void;
  /**
   * Counts the chunk that was sent, unless the client has taken it or left.
   * @param isOwn Whether no other client has this chunk, so that its memory can be reused once it is taken.
   */
  hold(chunk: Uint8Array, isOwn: boolean): void;
  end(end: StreamEnd): void;
  fail(error: unknown): void;
}

/** Sends what follows one position to all clients that are there. */
export class Feed {
  readonly source: StreamSource;
  readonly #services: FeedServices;
  readonly #scope: Scope;
  readonly #clients: Set<FeedClient>;
  readonly #cancelStop: () => void;
  /** Whether the source may have something to send, or a client may have to leave. */
  #isDue = true;
  #isStepping = false;
  /** Whether the clients have got their first bytes. Until then the feed has only one. */
  #hasSent = false;
  /** The name under which other feeds find this one while it rests. */
  #place: string | undefined;
  /** When the next keep-alive is due. This time and the next two are those of `performance.now()`. */
  #keepAliveAtMs: number;
  /** When the first token of a client expires. */
  #expiryAtMs = Infinity;
  /** When the alarm for the earlier of the two rings. */
  #alarmAtMs = Infinity;
  #cancelAlarm: (() => void) | undefined;
  #unsubscribe: (() => void) | undefined;
  /** Set while the feed waits for the turn of its next step. */
  #line: { readonly pollClass: PollClass; readonly leave: () => void } | undefined;

  constructor(services: FeedServices, scope: Scope, source: StreamSource, clients: FeedClient[]) {
    this.#services = services;
    this.#scope = scope;
    this.source = source;
    this.#clients = new Set(clients);
    this.#keepAliveAtMs = performance.now() + source.keepAliveMs;
    this.#cancelStop = services.lifecycle.onStop(this.wake);
  }

  /** Makes the feed take a step soon. */
  readonly wake = (): void => this.#enterLine(this.#readerClass);

  /** Call it when a client has become ready. */
  onReady(client: FeedClient): void {
    if (client.reasonToEnd !== undefined) this.#isDue = true;
    if (this.#isDue && this.#line === undefined) void this.#run();
  }

  remove(client: FeedClient): void {
    client.feed = undefined;
    this.#clients.delete(client);
    if (this.#clients.size === 0) this.#close();
  }

  get #readerClass(): ReaderClass {
    return this.source.readerClass ?? "narrow";
  }

  /** Makes the feed due, and queues its next step with the scheduler, which has a line for each class of reader. */
  #enterLine(pollClass: PollClass): void {
    this.#isDue = true;
    if (this.#isStepping) return;
    // A record moves a feed that only waits for the turn of its keep-alive into the faster line.
    if (this.#line !== undefined && [this.#line.pollClass, "idleNarrow"].includes(pollClass))
      return;
    this.#line?.leave();
    this.#line = { pollClass, leave: this.#services.pollScheduler.enter(pollClass, this.#onTurn) };
  }

  /** Defers the step: the turn may begin within `wake`, whose caller is in the middle of a change, such as replacing the log. */
  readonly #onTurn = (): void =>
    queueMicrotask(() => {
      this.#line = undefined;
      void this.#run();
    });

  /** Takes steps until the source has nothing more, or no client is ready. */
  async #run(): Promise<void> {
    if (this.#isStepping) return;
    this.#isStepping = true;
    try {
      while (this.#isDue && this.#review()) {
        this.#isDue = false;
        this.#leavePlace();
        // Reading moves the source on, so clients that stay behind need a copy from before.
        const before = this.#clients.size > 1 ? this.source.fork() : undefined;
        const hello = this.#hasSent ? undefined : this.source.hello;
        const next = hello && this.source.startsWithHello ? hello : await this.source.next();
        this.#isDue ||= next !== undefined;
        const isData = next !== undefined && next !== "poll again";
        const output = isData ? next : this.#fillerOf(next);
        if (output === undefined) continue;
        const served = before ? await this.#share(output, before) : this.#sendAlone(output);
        if (isData && next !== hello) this.source.delivered?.(served);
        this.#hasSent = true;
        this.#isDue = true;
        this.#keepAliveAtMs = performance.now() + this.source.keepAliveMs;
      }
    } catch (error) {
      for (const client of this.#clients) client.fail(error);
    }
    this.#isStepping = false;
    this.#rest();
  }

  /** Sends away the ready clients that have lost their right. Returns whether another one is ready. */
  #review(): boolean {
    let ends: Map<string, StreamEnd> | undefined;
    let expiresMs = Infinity;
    let hasReady = false;
    for (const client of this.#clients) {
      const reason = client.reasonToEnd;
      if (reason === undefined) {
        hasReady ||= client.isReady;
        expiresMs = Math.min(expiresMs, client.expiresMs);
      } else if (client.isReady) {
        ends ??= new Map();
        const end = ends.getOrInsertComputed(reason, () => this.source.end(reason));
        this.remove(client);
        // Thousands can lose their right at once.
        this.#services.pollScheduler.enter(this.#readerClass, () => client.end(end));
      }
    }
    this.#expiryAtMs =
      expiresMs === Infinity ? expiresMs : performance.now() + Math.max(1, expiresMs - Date.now());
    return hasReady;
  }

  /**
   * What a step without data sends: the opening bytes of a new stream, a keep-alive if one is due, or nothing. A feed can be woken
   * again and again by changes that its clients do not get, so every such step checks the time.
   */
  #fillerOf(next: "poll again" | undefined): Uint8Array | undefined {
    const hello = next === undefined && !this.#hasSent ? this.source.hello : undefined;
    return (
      hello ?? (performance.now() >= this.#keepAliveAtMs ? this.source.keepAlive() : undefined)
    );
  }

  /** Returns the number of clients served: the only one may have left during the step. */
  #sendAlone(output: Uint8Array | StreamEnd): number {
    const [client] = this.#clients;
    if (client === undefined) return 0;
    give(client, output);
    if (output instanceof Uint8Array) client.hold(output, true);
    return 1;
  }

  /**
   * Gives the output to the clients in turns, between which writes go on. Returns how many have got it.
   * @param before The source as it was before the output, for those that stay behind.
   */
  async #share(output: Uint8Array | StreamEnd, before: StreamSource): Promise<number> {
    const { pollScheduler, replyMemory } = this.#services;
    const bytes = output instanceof StreamEnd ? output.last : output;
    // A turn sends about one piece's worth of bytes in all, so a large chunk goes to fewer clients at a time.
    const clientsPerPiece = Math.ceil(limits.TAIL_PIECE_BYTES / bytes.length);
    const perTurn = Math.min(limits.FEED_TURN_CLIENTS, clientsPerPiece);
    const held = replyMemory.hold(this.#scope, heldBytesOf(bytes), () => undefined);
    const clients = this.#clients.values();
    const behind: FeedClient[] = [];
    let served = 0;
    await pollScheduler.take("shared");
    // Someone is always served, or a chunk that fills the memory never would be.
    while (served === 0 || replyMemory.hasRoom(this.#scope)) {
      const group: FeedClient[] = [];
      for (const client of clients) {
        if (!client.isReady || client.reasonToEnd !== undefined) behind.push(client);
        else if (group.push(client) === perTurn) break;
      }
      if (group.length === 0) break;
      for (const client of group) give(client, output);
      served += group.length;
      await pollScheduler.take("shared");
      // The server has written the bytes by now, and keeps a copy only for a client whose socket is full.
      for (const client of group) client.hold(bytes, false);
    }
    held.release();
    this.#leaveBehind([...behind, ...clients], before);
    return served;
  }

  /** Moves the clients that have not got a chunk into a new feed, whose source is still before it. */
  #leaveBehind(clients: readonly FeedClient[], source: StreamSource): void {
    const open = clients.filter(({ feed }) => feed === this);
    if (open.length === 0) return;
    const feed = new Feed(this.#services, this.#scope, source, open);
    feed.#hasSent = true;
    for (const client of open) {
      this.remove(client);
      client.feed = feed;
    }
    feed.wake();
  }

  /** Joins the feed that rests at the same place, or else waits for the source. */
  #rest(): void {
    if (this.#clients.size === 0) return;
    const { restingFeeds } = this.#services;
    const own = this.#hasSent ? this.source.place : undefined;
    this.#leavePlace();
    const other = own === undefined ? undefined : restingFeeds.get(`${this.#scope} ${own}`);
    // The other's topic or log may have been replaced since it came to rest.
    if (other !== undefined && other.source.place === own) {
      other.#absorb(this);
      return;
    }
    if (own !== undefined) {
      this.#place = `${this.#scope} ${own}`;
      restingFeeds.set(this.#place, this);
    }
    this.#unsubscribe?.();
    this.#unsubscribe = this.#isDue ? undefined : this.source.subscribe(this.wake);
    this.#setAlarm();
  }

  /** Takes over the clients of a feed at the same place, and closes it. */
  #absorb(other: Feed): void {
    for (const client of other.#clients) {
      this.#clients.add(client);
      client.feed = this;
    }
    other.#clients.clear();
    other.#close();
    this.#keepAliveAtMs = Math.min(this.#keepAliveAtMs, other.#keepAliveAtMs);
    this.#expiryAtMs = Math.min(this.#expiryAtMs, other.#expiryAtMs);
    this.#setAlarm();
    // If this one is due, it may have had no ready client so far.
    if (this.#isDue || other.#isDue) this.wake();
  }

  /** Sets the alarm for the next keep-alive or expiry. An earlier alarm is left to ring and then set anew, so a busy feed sets few. */
  #setAlarm(): void {
    const atMs = Math.min(this.#keepAliveAtMs, this.#expiryAtMs);
    if (this.#isDue || atMs >= this.#alarmAtMs) return;
    this.#cancelAlarm?.();
    this.#alarmAtMs = atMs;
    this.#cancelAlarm = this.#services.alarms.after(Math.max(1, atMs - performance.now()), () => {
      this.#alarmAtMs = Infinity;
      const isTime = performance.now() >= Math.min(this.#keepAliveAtMs, this.#expiryAtMs);
      if (isTime) this.#enterLine("idleNarrow");
      else this.#setAlarm();
    });
  }

  #leavePlace(): void {
    const { restingFeeds } = this.#services;
    if (this.#place !== undefined && restingFeeds.get(this.#place) === this)
      restingFeeds.delete(this.#place);
    this.#place = undefined;
  }

  #close(): void {
    this.#leavePlace();
    this.#line?.leave();
    this.#unsubscribe?.();
    this.#cancelAlarm?.();
    this.#cancelStop();
  }
}

function give(client: FeedClient, output: Uint8Array | StreamEnd): void {
  if (output instanceof StreamEnd) client.end(output);
  else client.send(output);
}
