// Keeps the time lead of each partition: the most by which the event time of a record exceeds its append time. Indexes know
// only append times. No record with an event time of T or later was appended before T minus the lead, so a search by event
// time begins there.

import { ByteWriter, viewOf } from "../../base/lib/codecs/bytes.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { KEYED_TABLE, LEAD_MS_MIN, NO_KEY } from "../../base/model/keyed-commands.ts";
import { EVENT_TIME_MS_MAX } from "../../base/model/record.ts";
import type { Pending, Replica } from "../replica/mod.ts";
import type { Topic } from "../topics/mod.ts";

/** The stored lead that stands for any length. */
const UNBOUNDED = 2 ** 32 - 1;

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
    const leadMs = value === undefined ? LEAD_MS_MIN : viewOf(value).getUint32(0, true);
    return leadMs === UNBOUNDED ? Infinity : leadMs;
  }

  /** The refusal of event times from `earliestMs` to `latestMs` that a topic does not take. -1 stands for none. */
  refusal(
    { settings }: Pick<Topic, "settings">,
    earliestMs: number,
    latestMs: number,
    nowMs?: number,
  ): Refusal | undefined {
    if (earliestMs === -1 && latestMs === -1) return undefined;
    const clockMs = nowMs ?? this.#replica.writes.entryMs;
    const { aheadMsMax } = settings;
    if (latestMs - clockMs > aheadMsMax)
      return refuse(
        "event_time_ahead",
        `The event time ${latestMs} is ${latestMs - clockMs} ms ahead of the cluster's clock: message.timestamp.after.max.ms is ${aheadMsMax}`,
      );
    if (latestMs > EVENT_TIME_MS_MAX)
      return refuse(
        "event_time_ahead",
        `The event time is ${latestMs}: the limit is ${EVENT_TIME_MS_MAX}`,
      );
    if (earliestMs === -1 || clockMs - earliestMs <= settings.behindMsMax) return undefined;
    return refuse(
      "event_time_behind",
      `The event time ${earliestMs} is ${clockMs - earliestMs} ms behind the cluster's clock: message.timestamp.before.max.ms is ${settings.behindMsMax}`,
    );
  }

  /**
   * Raises the lead of a partition, if records with event times up to `eventMs` need it. `refusal` must have accepted the
   * time. This is a change of its own, so call it before the change with the records begins.
   */
  raise(topicId: number, partition: number, eventMs: number): void {
    const { writes } = this.#replica;
    const aheadMs = eventMs < 0 ? 0 : eventMs - writes.entryMs;
    if (aheadMs <= LEAD_MS_MIN) return;
    const key = `${topicId} ${partition}`;
    if (aheadMs <= (this.#pending.get(key) ?? this.of(topicId, partition))) return;
    // With powers of two, the lead of a partition is written at most 23 times.
    const leadMs = 2 ** Math.ceil(Math.log2(aheadMs));
    const value = new ByteWriter(4).u32(Math.min(leadMs, UNBOUNDED)).written();
    const index = writes.add({ kind: "keyedSet", ...placeOf(topicId, partition), value });
    this.#pending.set(key, leadMs, index);
  }
}
