// Groups the events of a request into parts that each fit one log entry, and leaves out those that the topic cannot store.
// Where a part ends depends only on the request and on `Rules.partBytesMax`, so a retry splits the same way.

import { limits } from "../../../base/config/mod.ts";
import { JSON_DEPTH_MAX } from "../../../base/lib/json.ts";
import { BATCH_RECORDS_MAX } from "../../../base/model/batch.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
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

const TOO_DEEP = refuse("invalid_json", `Event is nested deeper than ${JSON_DEPTH_MAX} levels`);

/** A body, and what its request says about its events. */
export interface Source extends Form {
  readonly body: Buffer;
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
  /** The start and the end of each event that can be stored. */
  ranges = new Int32Array(16);
  count = 0;
  /** Their keys, if the request has `key_field`. */
  readonly keys: (Uint8Array | undefined)[] = [];
  skipped = 0;
  /** Why the first event was left out, with its number in the body. */
  refusal: Refusal | undefined;
  /** The events that lack `key_field`, and the envelopes that lack `items`. */
  withoutKey = 0;
  withoutList = 0;
  /** What the events would take in the log, also those that are left out. */
  bytes = 0;
  isLast = false;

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

/** Yields the parts of a body, at least one; and undefined when other requests should get their turn. */
export function* partsOf(source: Source, rules: Rules): Generator<Part | undefined, undefined> {
  let pauseAt = scanned.bytes + STEP_BYTES;
  const { body, items, keyField, headers } = source;
  const paths = new Paths(body);
  const all = eventsIn(source);
  const eventsMax = keyField === undefined ? limits.NDJSON_RECORDS_MAX : BATCH_RECORDS_MAX;
  const headerBytes = headers?.length ?? 0;
  let part = new Part();
  let number = 0;
  for (const event of items === undefined || source.isWhole ? all : paths.unwrapped(all, items)) {
    if (scanned.bytes > pauseAt) {
      yield;
      pauseAt = scanned.bytes + STEP_BYTES;
    }
    if (event === undefined) continue;
    // The key of an event that is left out matters only for the end of its part.
    const isHuge = event.end - event.start > Math.max(rules.valueBytesMax, rules.partBytesMax);
    const own = keyField === undefined || isHuge ? undefined : paths.keyOf(event, keyField);
    const key = own ?? source.key;
    const content = event.end - event.start + (key?.length ?? 0) + headerBytes;
    const bytes = content + (keyField === undefined ? EVENT_BYTES : KEYED_EVENT_BYTES);
    const isFull =
      part.count + part.skipped === eventsMax || part.bytes + bytes > rules.partBytesMax;
    if (isFull && part.bytes > 0) {
      yield part;
      part = new Part();
    }
    number += 1;
    part.bytes += bytes;
    const refusal = refusalOf(event, key, content, rules);
    if (refusal !== undefined) {
      part.skipped += 1;
      part.refusal ??= { ...refusal, fields: { ...refusal.fields, event: number } };
      continue;
    }
    part.add(event);
    if (keyField === undefined) continue;
    part.keys.push(key);
    part.withoutKey += Number(own === undefined);
  }
  part.withoutList = paths.withoutList;
  part.isLast = true;
  yield part;
}

function eventsIn({ body, isWhole, mayBeEmpty }: Source): Events {
  if (!isWhole) return eventsOf(body);
  return body.length > 0 || mayBeEmpty
    ? [{ start: 0, end: body.length, isTooDeep: false, isJson: false }]
    : [];
}

function refusalOf(
  { start, end, isTooDeep }: Event,
  key: Uint8Array | undefined,
  contentBytes: number,
  { topic, valueBytesMax }: Rules,
): Refusal | undefined {
  if (isTooDeep) return TOO_DEEP;
  if (end - start > valueBytesMax) {
    const refusal = tooLarge("Event", end - start, valueBytesMax);
    return {
      ...refusal,
      message: `${refusal.message}, which the topic's max.message.bytes can raise`,
    };
  }
  if (key !== undefined && key.length > limits.KEY_BYTES_MAX)
    return tooLarge("Key", key.length, limits.KEY_BYTES_MAX);
  return settingsRefusal(topic, key, contentBytes);
}
