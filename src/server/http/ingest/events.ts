// Finds the events in a body whose form nobody has declared. An event is a range of the body, which is never changed.
//
//   The body                                      its events
//   one JSON array, and nothing else              the items
//   a line that begins a JSON object or array     that value, to the line where it ends; objects may share a line
//   any other line that is not blank              the line, without its line end
//
// A value counts only if nothing but a comma or another object follows it in its last line. Otherwise its first line is
// text, and the search goes on with the next line. Time is linear, and memory does not depend on the number of events.

import { COMMA, OPEN_LIST, OPEN_OBJECT } from "../../../base/lib/json/json-scanner.ts";
import { CLOSE_LIST, CLOSE_OBJECT, isSpace } from "../../../base/lib/json/json-walker.ts";
import { JsonExtent } from "./json-extent.ts";

const [NEWLINE, RETURN, END_OF_FILE] = [10, 13, 26];
/** Broken values may be read so many times the body's length. After that, values end in their line. */
const REREADS_MAX = 4;
const ITEMS_KEPT_MAX = 10_000;

/** Where an event is in its body. A source may reuse the object for its next event. */
export interface Event {
  start: number;
  end: number;
  /** Whether it is known to be one JSON value. */
  isJson: boolean;
}

/** An event for `placed` to fill in. */
export const newEvent = (): Event => ({ start: 0, end: 0, isJson: false });

/** Sets all fields of an event, and returns it. */
export function placed(event: Event, start: number, end: number, isJson: boolean): Event {
  event.start = start;
  event.end = end;
  event.isJson = isJson;
  return event;
}

/** Events in order. Undefined stands for work without an event, after which the caller may pause. */
export type Events = Iterable<Event | undefined>;

/** Yields the events of a body. */
export function* eventsOf(bytes: Buffer): Events {
  const body =
    bytes.at(-1) === END_OF_FILE && isSpace(bytes.at(-2)) ? bytes.subarray(0, -1) : bytes;
  const json = new JsonExtent(body);
  yield* (yield* arrayIn(body, json)) ?? new Lines(body, json).events();
}

/** Returns the items of a body that is one array. Only a long array is read twice, instead of being kept. */
function* arrayIn(body: Buffer, json: JsonExtent): Generator<undefined, Events | undefined> {
  const [open, close] = [json.afterSpace(0), beforeSpace(body, body.length) - 1];
  if (body[open] !== OPEN_LIST || body[close] !== CLOSE_LIST) return undefined;
  const kept: Event[] = [];
  let count = 0;
  for (const item of itemsOf(body, json, open, close)) {
    if (!item.isJson) return undefined;
    if (++count <= ITEMS_KEPT_MAX) kept.push({ ...item });
    if (count % 64 === 0) yield;
  }
  return count <= ITEMS_KEPT_MAX ? kept : itemsOf(body, json, open, close);
}

/** Yields the items between two brackets. The caller must stop at one that is no JSON. */
function* itemsOf(body: Buffer, json: JsonExtent, open: number, close: number): Iterable<Event> {
  const event = newEvent();
  for (let at = json.afterSpace(open + 1); at < close; ) {
    const end = json.endOf(at, close);
    const next = end < 0 ? -1 : json.afterSpace(end);
    const after = json.afterSpace(next + 1);
    yield placed(event, at, end, next === close || (body[next] === COMMA && after < close));
    at = after;
  }
}

function beforeSpace(body: Buffer, from: number): number {
  let at = from;
  while (isSpace(body[at - 1])) at -= 1;
  return at;
}

/** Reads a body that is not one array. */
class Lines {
  readonly #body: Buffer;
  readonly #json: JsonExtent;
  #rereadsLeft: number;

  constructor(body: Buffer, json: JsonExtent) {
    this.#body = body;
    this.#json = json;
    this.#rereadsLeft = REREADS_MAX * body.length;
  }

  *events(): Iterable<Event> {
    const [body, json] = [this.#body, this.#json];
    const event = newEvent();
    for (let from = 0; ; ) {
      // Joined files have a byte order mark at the start of each.
      if (body[from] === 0xef && body[from + 1] === 0xbb && body[from + 2] === 0xbf) from += 3;
      const start = json.afterSpace(from);
      if (start >= body.length) return;
      const lineStart =
        start === from ? from : Math.max(from, body.lastIndexOf(NEWLINE, start) + 1);
      if (lineStart > from) {
        from = lineStart;
        continue;
      }
      const newline = this.#find(NEWLINE, start);
      const end = body[newline - 1] === RETURN && newline < body.length ? newline - 1 : newline;
      const mayBeJson = body[start] === OPEN_OBJECT || body[start] === OPEN_LIST;
      if (!mayBeJson || (start === from && this.#isOneEvent(start, end))) {
        yield placed(event, from, end, false);
        from = newline + 1;
        continue;
      }
      const first = json.endOf(start, this.#rereadsLeft > 0 ? body.length : newline);
      const last = first < 0 ? -1 : this.#afterValues(start, first, newline);
      if (last < 0) {
        this.#rereadsLeft -= Math.max(0, json.brokenAt - newline);
        yield placed(event, from, end, false);
        from = newline + 1;
        continue;
      }
      yield placed(event, start, first, true);
      for (let next = this.#afterGap(first); next < last; next = this.#afterGap(event.end))
        yield placed(event, next, json.endOf(next, last), true);
      from = last + 1;
    }
  }

  /**
   * The end of the line in which the value from `start` to `end` and the objects after it end; -1 if anything else follows.
   * `[1] [2]` is more likely a line of a log than two events.
   */
  #afterValues(start: number, end: number, newline: number): number {
    const [body, json] = [this.#body, this.#json];
    for (let at = end; at >= 0; ) {
      at = this.#afterGap(at);
      if (at === body.length || body[at] === NEWLINE) return at;
      json.brokenAt = at;
      if (body[start] !== OPEN_OBJECT || body[at] !== OPEN_OBJECT) break;
      at = json.endOf(at, this.#rereadsLeft > 0 ? body.length : newline);
    }
    return -1;
  }

  /** Passes the spaces and commas between the values of a line. */
  #afterGap(from: number): number {
    const body = this.#body;
    let at = from;
    while (body[at] === COMMA || (body[at] !== NEWLINE && isSpace(body[at]))) at += 1;
    return at;
  }

  /**
   * Whether a line is one event, be it valid or not. The usual line needs no scan of each byte: it is enclosed
   * in braces, no object in it follows another, and the next line does not continue it.
   */
  #isOneEvent(start: number, end: number): boolean {
    const body = this.#body;
    if (body[start] !== OPEN_OBJECT || body[end - 1] !== CLOSE_OBJECT) return false;
    const next = body[this.#json.afterSpace(end)];
    if (next === COMMA || next === CLOSE_OBJECT || next === CLOSE_LIST) return false;
    for (let at = this.#find(OPEN_OBJECT, start + 1); at < end; ) {
      let before = at - 1;
      while (body[before] === COMMA || isSpace(body[before])) before -= 1;
      if (body[before] === CLOSE_OBJECT) return false;
      at = this.#find(OPEN_OBJECT, at + 1);
    }
    return true;
  }

  #find(byte: number, from: number): number {
    const at = this.#body.indexOf(byte, from);
    return at < 0 ? this.#body.length : at;
  }
}
