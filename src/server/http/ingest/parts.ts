// Groups the events of a request into parts that each fit one log entry, and leaves out those that the topic cannot store.
// Where a part ends depends only on the request and on `Rules.partBytesMax`, so a retry splits the same way.

import { limits } from "../../../base/config/mod.ts";
import { assert } from "../../../base/lib/assert.ts";
import { BATCH_RECORDS_MAX } from "../../../base/model/batch.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { settingsRefusal } from "../../../engine/broker/mod.ts";
import type { Topic } from "../../../engine/topics/mod.ts";
import { tooLarge } from "../../serving/mod.ts";
import { type Event, type Events, eventsOf } from "./events.ts";
import type { Form } from "./forms.ts";
import { scanned } from "./json-extent.ts";
import { Paths } from "./paths.ts";

/** What an event takes in an entry besides its bytes, at most; with its own key also for its partition and its result. */
const [EVENT_BYTES, KEYED_EVENT_BYTES] = [16, 80];

const STEP_BYTES = 1 << 18;

/** So much of an event that is left out is reported. */
const SHOWN_BYTES = 60;

/** A body, and what its request says about its events. */
export interface Source extends Form {
  /** The texts that have its events: the body, or what an export of OTLP expands to. */
  readonly bodies: () => Iterable<Buffer>;
  /** About their size together. */
  readonly bytes: number;
  readonly items: string | undefined;
  readonly keyField: string | undefined;
  /** The key of the events that have none of their own. */
  readonly key: Uint8Array | undefined;
}

/** What a topic takes. */
export interface Rules {
  readonly topic: Pick<Topic, "name" | "settings">;
  readonly valueBytesMax: number;
  readonly partBytesMax: number;
}

/** Consecutive events of a body. */
export class Part {
  readonly body: Buffer;
  /** The start and the end of each event that can be stored. */
  ranges = new Int32Array(16);
  count = 0;
  /** Their keys, if the request has `key_field`. */
  readonly keys: (Uint8Array | undefined)[] = [];
  skipped = 0;
  /** Why the first event was left out, with its number in the body and its start. */
  refusal: Refusal | undefined;
  /** The events that lack `key_field` or have one too long for a key, and the envelopes that lack `items`. */
  withoutKey = 0;
  withoutList = 0;
  /** What the events would take in the log, also those that are left out. */
  bytes = 0;
  isLast = false;

  constructor(body: Buffer) {
    this.body = body;
  }

  add({ start, end }: Event): void {
    if (2 * this.count === this.ranges.length) {
      const larger = new Int32Array(4 * this.ranges.length);
      larger.set(this.ranges);
      this.ranges = larger;
    }
    this.ranges[2 * this.count] = start;
    this.ranges[2 * this.count++ + 1] = end;
  }
}

/** Yields the parts of a request, at least one; and undefined when other requests should get their turn. */
export function* partsOf(source: Source, rules: Rules): Generator<Part | undefined, undefined> {
  let pauseAt = scanned.bytes + STEP_BYTES;
  const { items, keyField, headers } = source;
  const eventsMax = keyField === undefined ? limits.NDJSON_RECORDS_MAX : BATCH_RECORDS_MAX;
  const headerBytes = headers?.length ?? 0;
  let part: Part | undefined;
  let number = 0;
  for (const body of source.bodies()) {
    if (part !== undefined) yield part;
    part = new Part(body);
    const paths = new Paths(body);
    const all = eventsIn(body, source);
    for (const event of items === undefined || source.isWhole ? all : paths.unwrapped(all, items)) {
      if (scanned.bytes > pauseAt) {
        yield;
        pauseAt = scanned.bytes + STEP_BYTES;
      }
      if (event === undefined) continue;
      const found = keyField === undefined ? undefined : paths.keyOf(event, keyField);
      const own = found !== undefined && found.length <= limits.KEY_BYTES_MAX ? found : undefined;
      const key = own ?? source.key;
      const content = event.end - event.start + (key?.length ?? 0) + headerBytes;
      const bytes = content + (keyField === undefined ? EVENT_BYTES : KEYED_EVENT_BYTES);
      const isFull =
        part.count + part.skipped === eventsMax || part.bytes + bytes > rules.partBytesMax;
      if (isFull && part.bytes > 0) {
        yield part;
        part = new Part(body);
      }
      number += 1;
      part.bytes += bytes;
      const refusal = refusalOf(event, key, content, rules);
      if (refusal !== undefined) {
        part.skipped += 1;
        part.refusal ??= withEvent(refusal, number, body.subarray(event.start, event.end));
        continue;
      }
      part.add(event);
      if (keyField === undefined) continue;
      part.keys.push(key);
      part.withoutKey += Number(own === undefined);
    }
    part.withoutList = paths.withoutList;
  }
  assert(part !== undefined, "A request must have a body");
  part.isLast = true;
  yield part;
}

function eventsIn(body: Buffer, { isWhole, mayBeEmpty }: Source): Events {
  if (!isWhole) return eventsOf(body);
  return body.length > 0 || mayBeEmpty ? [{ start: 0, end: body.length, isJson: false }] : [];
}

const refusalOf = (
  { start, end }: Event,
  key: Uint8Array | undefined,
  contentBytes: number,
  { topic, valueBytesMax }: Rules,
): Refusal | undefined =>
  settingsRefusal(topic, key, contentBytes) ??
  (end - start > valueBytesMax ? tooLarge("Event", end - start, valueBytesMax) : undefined);

const withEvent = (refusal: Refusal, number: number, event: Buffer): Refusal => ({
  ...refusal,
  message: `${refusal.message}. The event begins with ${JSON.stringify(event.toString("utf8", 0, SHOWN_BYTES))}`,
  fields: { ...refusal.fields, event: number },
});
