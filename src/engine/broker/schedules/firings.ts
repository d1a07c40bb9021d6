// Fires the schedules that are due, on the leader. A firing is the record that a schedule appends
// to its topic for one due time.
//
// Each tick has a budget of work, which the topics with due schedules share equally. For each due
// schedule, `#fire` takes these steps:
//
// 1. It removes the row if the schedule has ended, and so has no record.
// 2. If the topic or the node refuses the record, it notes the refusal for `refusedIn`. The
//    schedule is tried again after `firingAgainMs`.
// 3. `#step` computes the due times. After an outage, a schedule with `missed: "all"` fires each
//    missed time, up to `lateFiringsMax` in a row. Any other skips to the last time that is due.
// 4. If the record's key is the schedule's name, `FiringRetries` ends the backoff of an earlier
//    firing, behind which the new one would wait.
// 5. It writes the records, and the row with the next due time.
//
// The records and the row share one log entry, so a new leader finds both or neither, and no due
// time fires twice. A schedule that an unapplied entry changes is skipped, since its row is stale.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { CHUNK_COMMAND_BYTES } from "../../../base/model/command-codec.ts";
import { type After, dueTimesOfRow, lastDue } from "../../../base/model/due-times.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { isShortKey, lengthened } from "../../../base/model/fired-timers.ts";
import { requestFor } from "../../../base/model/produce.ts";
import { decodeRow, encodeRow, type ScheduleRow } from "../../../base/model/schedule.ts";
import { Batcher, type Replica } from "../../replica/mod.ts";
import type { StoredSchedule, Topic } from "../../topics/mod.ts";
import { nextPartition } from "../produce.ts";
import type { FiringRetries } from "../queues/firing-retries.ts";
import type { RecordRules } from "../record-rules.ts";
import type { BrokerTuning } from "../tuning.ts";
import { entryBytesOf, firingOf, headersOf, type Schedules } from "./schedules.ts";

/** The last firing that a topic has refused. */
export interface RefusedFiring {
  readonly name: string;
  readonly refusal: Refusal;
  readonly atMs: number;
}

/** Writes the records of due schedules. */
export class Firings {
  /** Since the start of the node: records written, firings that skipped missed times, and refused attempts. */
  readonly counts = { fired: 0, skips: 0, refusals: 0 };
  readonly #replica: Replica;
  readonly #schedules: Schedules;
  readonly #rules: RecordRules;
  readonly #retries: FiringRetries;
  readonly #tuning: BrokerTuning;
  readonly #refused = new WeakMap<Topic, RefusedFiring>();
  /** Topics take turns, in case the work of one tick does not reach them all. */
  #turn = 0;
  #work = 0;
  /** The last entry that the work of a tick may have added to. */
  #workedIndex = 0;

  constructor(
    replica: Replica,
    schedules: Schedules,
    rules: RecordRules,
    retries: FiringRetries,
    tuning: BrokerTuning,
  ) {
    this.#replica = replica;
    this.#schedules = schedules;
    this.#rules = rules;
    this.#retries = retries;
    this.#tuning = tuning;
  }

  /** The topic's last refused firing, if it is recent and this node leads. */
  refusedIn(topic: Topic): RefusedFiring | undefined {
    const { isLeading, time } = this.#replica;
    const refused = isLeading ? this.#refused.get(topic) : undefined;
    const isRecent = refused && time.now() - refused.atMs < 3 * this.#tuning.firingAgainMs;
    return isRecent ? refused : undefined;
  }

  /** Does a bounded amount of work, of which each topic with a due schedule gets the same share. */
  tick(): void {
    const { state, writes, gate, isLeading, appliedIndex } = this.#replica;
    state.schedules.sweep();
    if (state.schedules.size === 0 || !isLeading) return;
    const { firingWorkMax, firingAgainMs, backlogBytes } = this.#tuning;
    if ((gate.refusal?.code ?? "disk_full") !== "disk_full") return;
    // Other writers can keep up a backlog for ever, so firings wait only for their own part of it.
    if (writes.unapplied.bytes > backlogBytes && appliedIndex < this.#workedIndex) return;
    const nowMs = writes.entryMs;
    const topicIds = state.schedules.dueTopics(nowMs);
    this.#work = 0;
    for (let left = topicIds.length; left > 0 && this.#work < firingWorkMax; left--) {
      const topic = state.byId(topicIds[this.#turn++ % topicIds.length] ?? 0);
      const workEnd = this.#work + (firingWorkMax - this.#work) / left;
      while (topic?.isBeingDeleted === false && this.#work < workEnd) {
        const due = state.schedules.takeDue(topic.id, nowMs, nowMs + firingAgainMs);
        if (due === undefined) break;
        this.#work += 1;
        if (!this.#schedules.isChanging(topic.id, due.name)) this.#fire(topic, due, nowMs, workEnd);
      }
    }
    if (this.#work > 0) this.#workedIndex = writes.pendingIndex;
  }

  #fire(topic: Topic, stored: StoredSchedule, nowMs: number, workEnd: number): void {
    const { gate, writes } = this.#replica;
    const row = decodeRow(isShortKey(stored.name) ? lengthened(stored.row) : stored.row);
    const place = { topic, name: stored.name, before: stored.row };
    const { record } = row;
    if (record === undefined) {
      if (gate.refusal !== undefined) return;
      const removal = { ...place, after: undefined };
      writes.together(entryBytesOf(removal), () => this.#schedules.add(removal));
      return;
    }
    const name = decodeText(stored.name);
    const after = dueTimesOfRow(row);
    const sample = requestFor(topic.id, 0, this.#schedules.firing(name, record, nowMs, nowMs));
    const recordBytes = Batcher.dataBytes(sample) + CHUNK_COMMAND_BYTES;
    const { key } = record;
    const isTask = key !== undefined && decodeText(key) === name;
    const retryBytes = isTask ? this.#retries.bytesFor(topic.id) : 0;
    const rowBytes = entryBytesOf({ ...place, after: stored.row }) + retryBytes;
    const refusal = after.ok
      ? (this.#schedules.refusal(topic, firingOf(name, record, nowMs)) ??
        gate.refusal ??
        gate.sizeRefusal(rowBytes + recordBytes))
      : after.error;
    if (refusal !== undefined) {
      this.counts.refusals += 1;
      this.#refused.set(topic, { name, refusal, atMs: nowMs });
      this.#replica.state.touch(topic.id);
    }
    if (refusal !== undefined || !after.ok) return;
    const fits = (count: number): boolean =>
      this.#work < workEnd && gate.sizeRefusal(rowBytes + count * recordBytes) === undefined;
    const { times, next } = this.#step(row, after.value, nowMs, recordBytes, fits);
    const progress = { ...place, after: encodeRow(next) };
    const partitionOf = (): number =>
      row.partition >= 0 ? row.partition : nextPartition(topic, key);
    writes.together(entryBytesOf(progress) + retryBytes + times.length * recordBytes, () => {
      if (isTask) this.#retries.hasten(topic.id, partitionOf(), key, headersOf(record));
      for (const [i, dueMs] of times.entries()) {
        const partition = partitionOf();
        const firing = this.#schedules.firing(name, record, dueMs, times[i - 1] ?? row.lastMs);
        const request = requestFor(topic.id, partition, firing);
        this.#rules.append(topic, partition, request);
      }
      this.#schedules.add(progress);
    });
    this.counts.fired += times.length;
  }

  /** The due times that a schedule fires in one step, and its row afterwards. @param fits Whether a step may have so many. */
  #step(
    row: ScheduleRow,
    dueAfter: After,
    nowMs: number,
    recordBytes: number,
    fits: (count: number) => boolean,
  ): { readonly times: readonly number[]; readonly next: ScheduleRow } {
    const after: After = (timeMs) => {
      if (row.timing.kind === "cron") this.#work += this.#tuning.cronWork;
      return dueAfter(timeMs);
    };
    const times: number[] = [];
    let { dueMs, lastMs, late } = row;
    do {
      const keepsAll = row.missed === "all" && late < this.#tuning.lateFiringsMax;
      lastMs = keepsAll ? dueMs : lastDue(after, dueMs, nowMs);
      if (lastMs > dueMs) this.counts.skips += 1;
      times.push(lastMs);
      dueMs = after(lastMs);
      late = dueMs <= nowMs ? late + 1 : 0;
      this.#work += (times.length > 1 ? 1 : 0) + recordBytes / this.#tuning.firingWorkBytes;
    } while (dueMs <= nowMs && fits(times.length + 1));
    if (Number.isFinite(dueMs)) return { times, next: { ...row, dueMs, lastMs, late } };
    return { times, next: this.#schedules.ended({ ...row, lastMs }, nowMs) };
  }
}
