// Reads a node's stream of Server-Sent Events, and opens it again at another node when its node is lost or not ready.

import type { Call, CallOptions, Cluster, OpenReply } from "./cluster.ts";
import { AyderError } from "./errors.ts";
import { pause } from "./waiting.ts";

/** What a tail or a watch can be given. */
export interface StreamOptions {
  /** Ends the loop over the stream, without an error. */
  readonly signal?: AbortSignal | undefined;
  /** The deadline of the first connection. After that, the stream outlasts any outage. */
  readonly timeoutMs?: CallOptions["timeoutMs"];
}

interface FollowOptions extends StreamOptions, Pick<Call, "attemptsMax"> {
  /** Whether the first connection outlasts an outage too. */
  readonly waitsAtStart?: boolean;
}

/** A block of a stream. One that only sets the `id` has no `data`. */
export interface StreamEvent {
  /** `open` begins each connection. */
  readonly name: string;
  readonly id?: string | undefined;
  readonly data?: string | undefined;
}

const REOPEN_MS = 100;

/**
 * Yields the events that arrive together, until the signal is aborted or the topic is closed.
 * @param lastId Returns the `Last-Event-ID` for the next connection.
 */
export async function* followEvents(
  cluster: Cluster,
  path: string,
  lastId: () => string | undefined,
  { signal, timeoutMs, attemptsMax, waitsAtStart = false }: FollowOptions,
): AsyncGenerator<readonly StreamEvent[], void> {
  const isOver = (): boolean => signal?.aborted === true;
  for (let isPatient = waitsAtStart; !isOver(); await pause(REOPEN_MS, signal)) {
    const id = lastId();
    // A client that asks for events by name gets no error status from a node that is not ready.
    const headers = { accept: "*/*", ...(id !== undefined && { "last-event-id": id }) };
    let isOpen = false;
    try {
      const reply = await cluster.open({
        path,
        headers,
        signal,
        timeoutMs,
        attemptsMax: isPatient ? undefined : attemptsMax,
      });
      isPatient = true;
      isOpen = true;
      if ((yield* eventsOf(reply)) === "closed" || reply.status === 204) return;
    } catch (error) {
      if (isOver()) return;
      if (!(isPatient && error instanceof AyderError && error.isPassing)) throw error;
      if (!isOpen)
        cluster.warn(`The stream ${path} is interrupted, and keeps trying: ${error.message}`);
    }
  }
}

async function* eventsOf({
  pieces,
  turnAway,
}: OpenReply): AsyncGenerator<StreamEvent[], "closed" | undefined> {
  const decoder = new TextDecoder();
  let opening: StreamEvent[] = [{ name: "open" }];
  let rest = "";
  for await (const piece of pieces) {
    const blocks = (rest + decoder.decode(piece, { stream: true })).split("\n\n");
    rest = blocks.pop() ?? "";
    const events = opening.concat(blocks.map(eventOf));
    opening = [];
    yield events;
    // After any other end, the next request continues or gets the error.
    const end = events.find(({ name }) => name === "end")?.data;
    if (end?.includes('"closed"')) return "closed";
    if (end?.includes("not_ready")) turnAway(new AyderError("not_ready", "The node is not ready"));
    if (end?.includes("records_damaged"))
      throw new AyderError("records_damaged", "The next record of the stream is damaged");
    if (end?.includes("records_missing"))
      throw new AyderError("records_missing", "The next record is missing from the bucket");
  }
  return undefined;
}

function eventOf(block: string): StreamEvent {
  let name = "message";
  let id: string | undefined;
  let data: string | undefined;
  for (let at = 0, end = 0; at < block.length; at = end + 1) {
    end = block.indexOf("\n", at);
    if (end < 0) end = block.length;
    if (block.startsWith("data: ", at)) data = block.slice(at + 6, end);
    else if (block.startsWith("id: ", at)) id = block.slice(at + 4, end);
    else if (block.startsWith("event: ", at)) name = block.slice(at + 7, end);
  }
  // The id of an expired token's end is bare, and its data has the whole one.
  if (name === "end") id = JSON.parse(data ?? "{}").last_event_id ?? id;
  return { name, id, data };
}
