// Streams the changes to a key-value namespace as Server-Sent Events. The changes are read from the log by index, so a
// client that reconnects misses none. The position in an event's `id` is the batch id (log index) of the last entry that was
// sent completely.

import { limits } from "../../../base/config/mod.ts";
import { assert } from "../../../base/lib/assert.ts";
import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { Broker, KeyChange, KeyChangesFound } from "../../../engine/broker/mod.ts";
import { outcomeOf, readGate, resultOf } from "../../serving/mod.ts";
import { claimOf } from "../access.ts";
import { originOf, otherOrigin, resumedAt, tagOf } from "../event-ids.ts";
import { commentAt, EVENT_HEADERS, endAt, retryLater, signalText } from "../reply/event-stream.ts";
import { type KeyEncoding, pageOfKeys, shownValue } from "../reply/key-page.ts";
import { openStream } from "../reply/live-stream.ts";
import type { NextChunk, StreamEnd, StreamSource } from "../reply/stream-source.ts";
import { streamedReply } from "../reply/streamed-reply.ts";
import type { Call, Outcome } from "../route.ts";
import type { HttpServices } from "../services.ts";

/** The parameters of a watch, which streams the changes to a key-value namespace. */
export interface WatchRequest {
  readonly namespace: string;
  readonly prefix: Uint8Array;
  readonly encoding: KeyEncoding;
  /** The batch id (log index) at which a key watch starts; `start`: send all existing keys first; undefined: only future changes. */
  readonly from: number | "start" | undefined;
  readonly lastEventId: string | undefined;
}

const subjectOf = (namespace: string): string => `keys ${namespace}`;

/** What follows the batch id in the id of an event. */
export const watchOriginOf = (broker: Broker, namespace: string): string =>
  originOf(broker, subjectOf(namespace));

/** Replies with a stream of the changes to a namespace's keys. */
export async function watchKeys(
  services: HttpServices,
  call: Call,
  asked: WatchRequest,
): Promise<Outcome> {
  return retryLater(call.request, await resultOf(() => open(services, call, asked)));
}

async function open(services: HttpServices, call: Call, asked: WatchRequest): Promise<Outcome> {
  const { request, grant } = call;
  const refusal = readGate(services) ?? services.broker.staleGate();
  if (refusal !== undefined) return fail(refusal);
  const last = resumedAt(request, asked.lastEventId);
  if (last !== undefined && !/^\d{1,15}$/.test(last.position))
    return fail(
      invalidParameter(last.name, last.text, "must be the id of an event, or a batch_id"),
    );
  const isFromStart = asked.from === "start";
  const first = typeof asked.from === "number" ? Math.max(1, asked.from) : undefined;
  const from = last ? Number(last.position) + 1 : (first ?? services.broker.appliedBatchId + 1);
  const isElsewhere = (): boolean =>
    from > services.broker.lastBatchId + 1 ||
    (last?.tag !== undefined && last.tag !== tagOf(services.broker, subjectOf(asked.namespace)));
  // This node may only lag.
  const caughtUp =
    isElsewhere() && (await services.broker.readBarrier(services.config.writeTimeoutMs));
  if (caughtUp && !caughtUp.ok) return caughtUp;
  // An error status cannot be sent after the stream has started, so ask first whether the log still has the changes.
  const gone = isElsewhere()
    ? otherOrigin(last?.text ?? `${from}`, "Watch with from=start, or list the keys again")
    : await removalOf(services, asked.namespace, from);
  const crowded = services.longPolls.streamRefusalOf(grant.scope);
  if (crowded !== undefined) return fail(crowded);
  if (gone !== undefined && !isFromStart) return fail(gone);
  if (request.method === "HEAD") return succeed(new Response(null, { headers: EVENT_HEADERS }));
  // A client that watches from `start` gets all existing keys, unless it resumes at a position that the log still has.
  const next = isFromStart && (gone !== undefined || last === undefined) ? undefined : from;
  const source = new Watch(services, grant.scope, asked, next);
  const claim = claimOf(call, { namespace: asked.namespace });
  const stream = openStream(services, grant.scope, source, claim);
  return succeed(streamedReply(stream, { headers: EVENT_HEADERS }));
}

/** The refusal if the log no longer has all changes of a namespace from a batch on. */
async function removalOf(
  services: HttpServices,
  namespace: string,
  from: number,
): Promise<Refusal | undefined> {
  const found = await services.reading.run(() => services.broker.keyChanges.read(namespace, from));
  if (!isMissing(found, from)) return undefined;
  return refuse(
    "offset_out_of_range",
    `Changes of batch ${from} are no longer in the log: the first is ${found.firstIndex}`,
    { first_batch_id: found.firstIndex },
  );
}

/** Whether the namespace may have changed in entries from `from` on that the log no longer has. */
const isMissing = ({ firstIndex, nextIndex }: KeyChangesFound, from: number): boolean =>
  from < firstIndex && nextIndex === from;

const encoder = new TextEncoder();
/** So many events take about a millisecond to format. */
const STEP_EVENTS = 250;
/** About what an event takes besides its key and value. */
const EVENT_BYTES = 100;

/** Produces the server-sent events for the clients that watch a key-value namespace. */
class Watch implements StreamSource {
  readonly keepAliveMs = limits.TAIL_KEEP_ALIVE_MS;
  readonly #services: HttpServices;
  readonly #scope: Scope;
  readonly #asked: WatchRequest;
  #nextIndex: number;
  /** The last key sent to the watching client, while the initial listing of existing keys is in progress. */
  #lastKey: Uint8Array | undefined;
  /** Set after a watch's initial listing of keys: the index of the last log entry that was applied while the listing ran. */
  #readyIndex: number | undefined;
  /** Kept, because a stream may end while the node has no log. */
  #origin = "";

  /** @param nextIndex The log index at which the watch starts; undefined: send all existing keys first. */
  constructor(
    services: HttpServices,
    scope: Scope,
    asked: WatchRequest,
    nextIndex: number | undefined,
  ) {
    this.#services = services;
    this.#scope = scope;
    this.#asked = asked;
    this.#nextIndex = nextIndex ?? services.broker.appliedBatchId + 1;
    if (nextIndex === undefined) this.#lastKey = new Uint8Array(0);
  }

  get hello(): Uint8Array {
    return commentAt("open", this.#position());
  }

  get startsWithHello(): boolean {
    return this.#asked.from === undefined;
  }

  get place(): string | undefined {
    const { namespace, prefix, encoding } = this.#asked;
    const position = this.#position();
    return position && `watch ${encoding} ${position} ${prefix.toHex()} ${namespace}`;
  }

  fork(): Watch {
    assert(this.#position() !== undefined, "A watch that lists keys must not be shared");
    return new Watch(this.#services, this.#scope, this.#asked, this.#nextIndex);
  }

  keepAlive(): Uint8Array {
    return commentAt("alive", this.#position());
  }

  end(reason: string): StreamEnd {
    return endAt(reason, this.#position());
  }

  /** The event id that resumes the watch where it is now. There is none until the client has all existing keys and `ready`. */
  #position(): string | undefined {
    const isReady = this.#lastKey === undefined && this.#readyIndex === undefined;
    return isReady ? this.#idOf(this.#nextIndex - 1) : undefined;
  }

  #idOf(batch: number): string {
    const { liveBroker } = this.#services;
    if (liveBroker !== undefined) this.#origin ||= watchOriginOf(liveBroker, this.#asked.namespace);
    return `${batch}${this.#origin}`;
  }

  cutOff(): void {
    this.#services.logger.info("watch_cut_off", { namespace: this.#asked.namespace });
  }

  subscribe(wake: () => void): () => void {
    const { liveBroker } = this.#services;
    return (
      liveBroker?.onKeyChange(this.#asked.namespace, this.#nextIndex, wake) ?? (() => undefined)
    );
  }

  async next(): Promise<NextChunk> {
    if (this.#services.lifecycle.isStopping) return this.end("stopping");
    // A re-sync may take long, and another node can go on at once.
    const chunk = await outcomeOf(this.#next());
    return chunk.ok ? chunk.value : this.end("not_ready");
  }

  async #next(): Promise<NextChunk> {
    const { broker, reading, replyMemory } = this.#services;
    await replyMemory.waitForHeadroom(this.#scope);
    if (this.#lastKey !== undefined) {
      const keys = await this.#keysAfter(this.#lastKey);
      if (keys === undefined) return this.end("not_ready");
      return keys.length > 0 ? keys : "poll again";
    }
    const found = await reading.run(() =>
      broker.keyChanges.read(this.#asked.namespace, this.#nextIndex),
    );
    if (isMissing(found, this.#nextIndex)) return this.end("offset_out_of_range");
    const hasMore = found.nextIndex > this.#nextIndex;
    this.#nextIndex = found.nextIndex;
    const piece = await this.#pieceOf(found.changes);
    if (piece.length > 0) return piece;
    if (hasMore) return "poll again";
    return this.#services.broker.staleGate() && this.end("not_ready");
  }

  /** The next page of the watch's initial key listing, as events; undefined when the keys cannot be read. */
  async #keysAfter(after: Uint8Array): Promise<Uint8Array | undefined> {
    // After a re-sync the node may not have all keys yet, which would complete the listing.
    if (readGate(this.#services) !== undefined) return undefined;
    const { namespace, prefix, encoding } = this.#asked;
    const query = { prefix, limit: limits.KEY_LIST_MAX, values: true, encoding };
    const found = await pageOfKeys(
      this.#services,
      namespace,
      after.length === 0 ? query : { ...query, after },
    );
    if (!found.ok) return undefined;
    const { keys, next_after: next } = found.value;
    this.#lastKey = next === null ? undefined : encoder.encode(next);
    // The initial key listing may or may not include changes made since the watch began, so all those changes are sent after it.
    if (next === null) this.#readyIndex = this.#services.broker.appliedBatchId;
    const batch = this.#nextIndex - 1;
    const putOf = (key: object): string =>
      `event: put\ndata: ${JSON.stringify({ ...key, batch_id: batch })}\n\n`;
    // A client that has a copy of the keys must empty it, because a listing names no deleted key.
    const reset = after.length === 0 ? signalText("reset") : "";
    return this.#services.reading.count(() => encoder.encode(reset + keys.map(putOf).join("")));
  }

  /** The `ready` event, which follows the initial listing of keys and all changes that were made during the listing. */
  #readyText(): string {
    const index = this.#readyIndex;
    if (index === undefined || this.#nextIndex <= index) return "";
    this.#readyIndex = undefined;
    const batch = this.#nextIndex - 1;
    return `event: ready\nid: ${this.#idOf(batch)}\ndata: {"batch_id":${batch}}\n\n`;
  }

  /** Formats key changes as server-sent events, followed by `ready` if it is due. */
  async #pieceOf(changes: readonly KeyChange[]): Promise<Uint8Array> {
    const { reading, replyMemory } = this.#services;
    // A client that resumed at an id from before `ready` would never get that event.
    const hasIds = this.#readyIndex === undefined;
    const { prefix } = this.#asked;
    const hasPrefix = ({ key }: KeyChange): boolean => prefix.every((byte, i) => key[i] === byte);
    const shown = reading.count(() => changes.filter(hasPrefix));
    const stepFrom = (from: number): Uint8Array => {
      const lines = shown.slice(from, from + STEP_EVENTS).map((change, i) => {
        // Only the last event of a log entry has an `id`: a client that is disconnected before that event gets all of the entry's changes again.
        const isLast = shown[from + i + 1]?.index !== change.index;
        const id = hasIds && isLast ? this.#idOf(change.index) : undefined;
        return eventOf(this.#services, change, id, this.#asked.encoding);
      });
      const isEnd = from + STEP_EVENTS >= shown.length;
      return encoder.encode(lines.join("") + (isEnd ? this.#readyText() : ""));
    };
    const first = reading.count(() => stepFrom(0));
    if (shown.length <= STEP_EVENTS) return first;
    const steps = [first];
    // The changes and their text both wait in memory.
    const bytes = shown.reduce(
      (sum, { key, value }) => sum + 2 * (EVENT_BYTES + key.length + (value?.length ?? 0)),
      0,
    );
    const held = replyMemory.hold(this.#scope, bytes, () => undefined);
    try {
      for (let from = STEP_EVENTS; from < shown.length; from += STEP_EVENTS)
        steps.push(await reading.run(() => stepFrom(from)));
    } finally {
      held.release();
    }
    return Buffer.concat(steps);
  }
}

function eventOf(
  services: HttpServices,
  change: KeyChange,
  id: string | undefined,
  encoding: KeyEncoding,
): string {
  const { kind, key, cas, value, index, deadlineMs } = change;
  const data = {
    key: decodeText(key),
    cas,
    ...(value !== undefined && {
      ...shownValue(value, encoding),
      ttl_ms: services.broker.timeLeft(deadlineMs),
    }),
    batch_id: index,
  };
  return `event: ${kind}\n${id === undefined ? "" : `id: ${id}\n`}data: ${JSON.stringify(data)}\n\n`;
}
