// What the settings of a topic demand of records that the node encodes itself: those of a produce
// request, a batch, a transaction or a dead letter.

import { assert } from "../../base/lib/assert.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { PlainRecord, ProduceRequest } from "../../base/model/produce.ts";
import { type RecordTraits, traitsOf } from "../../base/model/record.ts";
import type { Replica } from "../replica/mod.ts";
import { type Topic, topicClosed } from "../topics/mod.ts";
import type { TimeLeads } from "./time-leads.ts";

/** Checks records on the leader, and adds them to the log entry being built. */
export class RecordRules {
  readonly #replica: Replica;
  readonly #leads: TimeLeads;

  constructor(replica: Replica, leads: TimeLeads) {
    this.#replica = replica;
    this.#leads = leads;
  }

  /** Why a topic does not take the records of a request; undefined when it does. */
  refusal(topic: Topic, request: ProduceRequest): Refusal | undefined {
    if (topic.refusesRecords) return topicClosed(topic.name);
    const { traits, key } = request;
    const bytes = topic.settings.batchBytesMax === Infinity ? 0 : largestOf(request);
    const refusal = settingsRefusal(topic, key, bytes);
    if (refusal !== undefined || traits === undefined) return refusal;
    return this.timeRefusal(topic, traits);
  }

  /** The refusal of an event time that is too far from `nowMs`, or from the log's time. */
  timeRefusal(topic: Topic, traits: RecordTraits | undefined, nowMs?: number): Refusal | undefined {
    const eventMs = storedTraits(topic, traits)?.eventTimeMs ?? -1;
    return this.#leads.refusal(topic, eventMs, eventMs, nowMs);
  }

  /** Raises the time lead of a partition for an accepted event time. Call it before the change with the records begins. */
  prepare(topic: Topic, partition: number, traits: RecordTraits | undefined): void {
    if (traits !== undefined && !topic.settings.isAppendTime)
      this.#leads.raise(topic.id, partition, traits.eventTimeMs);
  }

  /** Adds records to the log entry being built, which must have space for them. Returns their first offset. */
  append(topic: Topic, partition: number, request: ProduceRequest): number {
    assert(!topic.refusesRecords, "The closed topic %s must get no record", topic.name);
    const firstOffset = topic.reservedOffset[partition] ?? 0;
    request.traits = storedTraits(topic, request.traits);
    this.#replica.batcher.addRecords(topic.id, partition, firstOffset, request);
    topic.reservedOffset[partition] = firstOffset + request.count;
    return firstOffset;
  }
}

/** The traits that a topic stores of a record: with `LogAppendTime`, no event time. */
export const storedTraits = (
  { settings }: Topic,
  traits: RecordTraits | undefined,
): RecordTraits | undefined =>
  traits !== undefined && settings.isAppendTime
    ? traitsOf(traits.isNull, traits.hasNullHeaders, -1)
    : traits;

/** Bytes of the key, the headers and the value of a record. */
export const contentBytes = ({ key, headers, value }: PlainRecord): number =>
  (key?.length ?? 0) + (headers?.length ?? 0) + value.length;

/** Why the settings of a topic refuse a record with this key and so many `contentBytes`; undefined when they do not. */
export function settingsRefusal(
  { name, settings }: Pick<Topic, "name" | "settings">,
  key: Uint8Array | undefined,
  bytes: number,
): Refusal | undefined {
  if (settings.isCompacted && key === undefined)
    return refuse(
      "invalid_parameter",
      `Topic ${name} has the cleanup.policy compact: every record needs a key`,
      { parameter: "key" },
    );
  const bytesMax = settings.batchBytesMax;
  if (bytes <= bytesMax) return undefined;
  return refuse(
    "payload_too_large",
    `Record has ${bytes} bytes: max.message.bytes of topic ${name} is ${bytesMax}`,
    { max_bytes: bytesMax, got_bytes: bytes },
  );
}

/** The `contentBytes` of the largest record of a request. */
function largestOf({ key, headers, body, ranges, count }: ProduceRequest): number {
  let bytes = ranges === undefined ? body.length : 0;
  for (let i = 0; ranges !== undefined && i < count; i++)
    bytes = Math.max(bytes, (ranges[2 * i + 1] as number) - (ranges[2 * i] as number));
  return (key?.length ?? 0) + (headers?.length ?? 0) + bytes;
}
