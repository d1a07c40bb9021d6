// Follows the paths of `items` and `key_field` in an event. A dot separates the names, or is part of one: `host.name` is
// both a nested member and the flat one that many loggers write.

import { BACKSLASH, COMMA, OPEN_LIST, OPEN_OBJECT, QUOTE } from "../../../base/lib/json-scanner.ts";
import { type Event, itemsOf } from "./events.ts";
import { JsonExtent } from "./json-extent.ts";

/** Each step may read the event once more. */
const STEPS_MAX = 16;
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
  readonly #body: Buffer;
  readonly #json: JsonExtent;

  constructor(body: Buffer) {
    this.#body = body;
    this.#json = new JsonExtent(body);
  }

  /** Replaces each envelope by the items of its lists at a path. The path may lead through lists of objects. */
  *unwrapped(envelopes: Iterable<Event>, path: string): Iterable<Event> {
    for (const envelope of envelopes) {
      let hasList = false;
      for (const at of this.#isObject(envelope) ? this.#valuesAt(envelope.start, path, true) : []) {
        const first = this.#body[at];
        hasList ||= first === OPEN_LIST || this.#isNull(at);
        if (first === OPEN_LIST) yield* itemsOf(this.#body, this.#json, at);
      }
      if (hasList) continue;
      this.withoutList += 1;
      yield envelope;
    }
  }

  /** A string's text, or any other value as it is written; undefined if it is missing, null or empty. */
  keyOf(event: Event, path: string): Uint8Array | undefined {
    const [at] = this.#isObject(event) ? this.#valuesAt(event.start, path, false) : [];
    if (at === undefined || this.#isNull(at)) return undefined;
    const end = this.#json.endOf(at, event.end, true);
    const key = this.#body[at] === QUOTE ? this.#text(at, end) : this.#body.subarray(at, end);
    return key.length === 0 ? undefined : key;
  }

  #isObject({ start, end }: Event): boolean {
    return this.#body[start] === OPEN_OBJECT && this.#json.endOf(start, end) === end;
  }

  #isNull(at: number): boolean {
    const body = this.#body;
    return body[at] === NULL_START && body.toString("latin1", at, at + 4) === "null";
  }

  /** Yields where the values at a path begin. @param entersAll Whether the path goes on in all items of a list, or names one. */
  *#valuesAt(start: number, path: string, entersAll: boolean): Iterable<number> {
    const [body, json] = [this.#body, this.#json];
    if (body[start] === OPEN_LIST) {
      let index = 0;
      for (const { start: at } of itemsOf(body, json, start))
        if (!entersAll) yield* this.#after(`${index++}`, at, path, false);
        else if (body[at] === OPEN_OBJECT) yield* this.#valuesAt(at, path, true);
    }
    if (body[start] !== OPEN_OBJECT) return;
    for (let at = json.afterSpace(start + 1); body[at] === QUOTE; ) {
      const nameEnd = json.endOf(at, body.length);
      const value = json.afterSpace(json.afterSpace(nameEnd) + 1);
      // Most names differ in their first byte, and need not be decoded.
      const first = body[at + 1] as number;
      if (first === path.charCodeAt(0) || first === BACKSLASH || first > 127)
        yield* this.#after(this.#text(at, nameEnd).toString(), value, path, entersAll);
      at = json.afterSpace(json.endOf(value, body.length, true));
      if (body[at] === COMMA) at = json.afterSpace(at + 1);
    }
  }

  #after(name: string, value: number, path: string, entersAll: boolean): Iterable<number> {
    if (path === name) return [value];
    const goesOn = path.startsWith(name) && path[name.length] === ".";
    return goesOn ? this.#valuesAt(value, path.slice(name.length + 1), entersAll) : [];
  }

  /** The content of a string. With an invalid escape it stays as it is written. */
  #text(start: number, end: number): Buffer {
    const written = this.#body.subarray(start + 1, end - 1);
    if (!written.includes(BACKSLASH)) return written;
    try {
      return Buffer.from(JSON.parse(this.#body.toString("utf8", start, end)) as string);
    } catch {
      return written;
    }
  }
}
