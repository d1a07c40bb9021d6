// Follows the paths of `items` and `key_field` in an event. A dot separates the names, or is part of one: `host.name` is
// both a nested member and the flat one that many loggers write.

import { assert } from "../../../base/lib/assert.ts";
import {
  BACKSLASH,
  COMMA,
  OPEN_LIST,
  OPEN_OBJECT,
  QUOTE,
  TO_CLOSE,
} from "../../../base/lib/json/json-scanner.ts";
import { type Event, type Events, newEvent, placed } from "./events.ts";
import { JsonExtent } from "./json-extent.ts";

const STEPS_MAX = 16;
const ESCAPE = /\\(?:["\\/bfnrt]|u[\dA-Fa-f]{4})/g;
const NULL_START = 110;

/** A path as it is compared, without `$.` and with `[0]` as `.0`; undefined if it is none. */
export function pathIn(text: string): string | undefined {
  const path = text.replace(/^\$?\./, "").replace(/\[(\d+)\]/g, ".$1");
  return path !== "" && path.split(".").length <= STEPS_MAX ? path : undefined;
}

/** Looks into the events of one body. */
export class Paths {
  /** The events that `unwrapped` has passed on whole, because they lack the list. */
  withoutList = 0;
  #hasList = false;
  #steps = 0;
  readonly #body: Buffer;
  readonly #json: JsonExtent;

  constructor(body: Buffer) {
    this.#body = body;
    this.#json = new JsonExtent(body);
  }

  /** Replaces each envelope by the items of its lists at a path. The path may lead through lists of objects. */
  *unwrapped(envelopes: Events, path: string): Events {
    for (const envelope of envelopes) {
      yield;
      if (envelope === undefined) continue;
      const start = this.#objectAt(envelope);
      this.#hasList = false;
      if (start >= 0) yield* this.#within(start, path, true);
      if (this.#hasList) continue;
      this.withoutList += 1;
      yield envelope;
    }
  }

  /** A string's text, or any other value as it is written; undefined if it is missing, null or empty. */
  keyOf(event: Event, path: string): Uint8Array | undefined {
    const object = this.#objectAt(event);
    const found = object < 0 ? undefined : this.#within(object, path, false).find(Boolean);
    if (found === undefined || this.#isNull(found.start)) return undefined;
    const { start, end } = found;
    const key =
      this.#body[start] === QUOTE ? this.#text(start, end) : this.#body.subarray(start, end);
    return key.length === 0 ? undefined : key;
  }

  /** Where the object begins that an event consists of; -1 if it is anything else. */
  #objectAt({ start, end, isJson }: Event): number {
    const json = this.#json;
    const at = json.afterSpace(start);
    if (this.#body[at] !== OPEN_OBJECT) return -1;
    return isJson || json.afterSpace(Math.max(at, json.endOf(at, end))) >= end ? at : -1;
  }

  #isNull(at: number): boolean {
    const body = this.#body;
    return body[at] === NULL_START && body.toString("latin1", at, at + 4) === "null";
  }

  /**
   * Yields what lies at a path within a value, and returns the value's end, so that no byte is read twice.
   * @param isItems Whether the items of lists are wanted, and the path goes on in all objects of a list instead of naming one.
   */
  *#within(start: number, path: string, isItems: boolean): Generator<Event | undefined, number> {
    const [body, json] = [this.#body, this.#json];
    const open = body[start] as number;
    if (open !== OPEN_OBJECT && open !== OPEN_LIST) return json.endOf(start, body.length, true);
    let at = json.afterSpace(start + 1);
    for (let index = 0; body[at] !== open + TO_CLOSE; index++) {
      let name = open === OPEN_LIST && !isItems ? `${index}` : undefined;
      if (open === OPEN_OBJECT) {
        const nameEnd = json.endOf(at, body.length);
        // Most names differ in their first byte, and need not be decoded.
        const first = body[at + 1] as number;
        if (first === path.charCodeAt(0) || first === BACKSLASH || first > 127)
          name = this.#text(at, nameEnd).toString();
        at = json.afterSpace(json.afterSpace(nameEnd) + 1);
      }
      if (name === path) at = yield* this.#found(at, isItems);
      else if (name !== undefined && path.startsWith(`${name}.`))
        at = yield* this.#within(at, path.slice(name.length + 1), isItems);
      else if (open === OPEN_LIST && isItems && body[at] === OPEN_OBJECT)
        at = yield* this.#within(at, path, true);
      else at = json.endOf(at, body.length, true);
      at = this.#afterComma(at);
      if (++this.#steps % 64 === 0) yield;
    }
    return at + 1;
  }

  /** Yields the value at the end of a path, or its items. Returns its end. */
  *#found(start: number, isItems: boolean): Generator<Event, number> {
    const [body, json, event] = [this.#body, this.#json, newEvent()];
    if (!isItems || body[start] !== OPEN_LIST) {
      const end = json.endOf(start, body.length, true);
      if (isItems) this.#hasList ||= this.#isNull(start);
      else yield placed(event, start, end, true);
      return end;
    }
    this.#hasList = true;
    let at = json.afterSpace(start + 1);
    for (; body[at] !== OPEN_LIST + TO_CLOSE; at = this.#afterComma(event.end))
      yield placed(event, at, json.endOf(at, body.length, true), true);
    return at + 1;
  }

  #afterComma(end: number): number {
    assert(end >= 0, "A value that was measured must be readable");
    const at = this.#json.afterSpace(end);
    return this.#body[at] === COMMA ? this.#json.afterSpace(at + 1) : at;
  }

  /** The content of a string. With an invalid escape it stays as it is written. */
  #text(start: number, end: number): Buffer {
    const written = this.#body.subarray(start + 1, end - 1);
    if (!written.includes(BACKSLASH)) return written;
    const text = this.#body.toString("utf8", start, end);
    // Check the escapes first: if `JSON.parse` threw for each invalid name, a large body would take
    // seconds.
    const isValid = !/[^ -[\]-\uffff]/.test(text.replace(ESCAPE, ""));
    return isValid ? Buffer.from(JSON.parse(text) as string) : written;
  }
}
