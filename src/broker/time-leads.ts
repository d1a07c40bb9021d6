// Keeps the time lead of each partition: the most by which the event time of a record exceeds its append time. Indexes know
// only append times. No record with an event time of T or later was appended before T minus the lead, so a search by event
// time begins there.

import { ByteWriter, viewOf } from "../lib/bytes.ts";
import { COMMAND_HEADER_BYTES, putCommand } from "../model/command-codec.ts";
import { type Refusal, refuse } from "../model/errors.ts";
import {
  KEYED_FIXED_BYTES,
  KEYED_TABLE,
  LEAD_MS_MAX,
  LEAD_MS_MIN,
  NO_KEY,
} from "../model/keyed-commands.ts";
import type { Pending, Replica } from "../replica/mod.ts";

const LEAD_RESERVED_BYTES = COMMAND_HEADER_BYTES + KEYED_FIXED_BYTES + 4;

const placeOf = (topicId: number, partition: number) => ({
  table: KEYED_TABLE.timeLead,
  topicId,
  partition,
  key: NO_KEY,
});

/** Reads the time leads of partitions, and raises them on the leader. */
export class TimeLeads {
  readonly #replica: Replica;
  readonly #pending: Pending<number>;

  constructor(replica: Replica) {
    this.#replica = replica;
    this.#pending = replica.leadership.pending();
  }

  /** The lead of a partition in milliseconds. It holds for all applied records. */
  of(topicId: number, partition: number): number {
    const value = this.#replica.state.keyed.get(placeOf(topicId, partition));
    return value === undefined ? LEAD_MS_MIN : viewOf(value).getUint32(0, true);
  }

  /** The refusal for an event time that is too far ahead; undefined for others, and for -1, which stands for none. */
  refusal(eventMs: number, nowMs?: number): Refusal | undefined {
    const aheadMs = eventMs < 0 ? 0 : eventMs - (nowMs ?? this.#replica.writes.entryMs);
    if (aheadMs <= LEAD_MS_MAX) return undefined;
    return refuse(
      "event_time_ahead",
      `The event time ${eventMs} is ${aheadMs} ms ahead of the cluster's clock: the limit is ${LEAD_MS_MAX} ms`,
    );
  }

  /**
   * Raises the lead of a partition, if records with event times up to `eventMs` need it. `refusal` must have accepted the
   * time. May close the entry being built, so call it before `Batcher.open` reserves the space for the records.
   */
  raise(topicId: number, partition: number, eventMs: number): void {
    const { batcher, writes } = this.#replica;
    const aheadMs = eventMs < 0 ? 0 : eventMs - writes.entryMs;
    if (aheadMs <= LEAD_MS_MIN) return;
    const key = `${topicId} ${partition}`;
    if (aheadMs <= (this.#pending.get(key) ?? this.of(topicId, partition))) return;
    // With powers of two, the lead of a partition is written at most 13 times.
    const leadMs = 2 ** Math.ceil(Math.log2(aheadMs));
    const value = new ByteWriter(4).u32(leadMs).written();
    batcher.open(LEAD_RESERVED_BYTES);
    batcher.addCommand((writer) =>
      putCommand(writer, { kind: "keyedSet", ...placeOf(topicId, partition), value }),
    );
    this.#pending.set(key, leadMs, writes.openIndex);
  }
}
