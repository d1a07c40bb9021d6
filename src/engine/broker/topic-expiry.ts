// Deletes the topics that have had no write for their `expire.after.ms`. Only the leader compares times, and its result is an
// ordinary deletion, so a reader gets a topic whole or not at all.
//
// Every node knows the time of the last record that it has applied. A start loses that time for the records in saved state, and
// the period would begin anew at each restart. So the leader logs it once a topic has been quiet for `quietMarkMs`:
//
//   10:00:00  the last record
//   10:01:00  the leader logs "quiet since 10:00:00, at 42 records"
//   12:00:00  all nodes restart, and the topic still has 42 records
//   next day  the topic expires at 10:00:00
//
// Without such a mark, the period counts from when a leader first looks. A topic can therefore expire late, but never early.

import type { Agenda } from "../../base/lib/collections/agenda.ts";
import { succeed } from "../../base/lib/result.ts";
import type { ControlCommand } from "../../base/model/command-codec.ts";
import type { Replica } from "../replica/mod.ts";
import { quietSinceOf, sumOf, type Topic } from "../topics/mod.ts";
import type { Controls } from "./controls.ts";
import { obstacleOf, quietCommand } from "./topic-ends.ts";
import type { BrokerTuning } from "./tuning.ts";

/** Runs on the leader, and visits only the topics that have changed or are due. */
export class TopicExpiry {
  /** The topics that this node has deleted by their expiry. */
  expiredCount = 0;
  readonly #replica: Replica;
  readonly #controls: Pick<Controls, "submit">;
  readonly #tuning: BrokerTuning;
  readonly #agenda: Agenda;
  /** The ids that were taken from the agenda, and are not visited yet. */
  #taken: Float64Array = new Float64Array(0);
  #isBusy = false;
  /** The log time at which this node began to lead. */
  #leadMs = 0;

  constructor(replica: Replica, controls: Pick<Controls, "submit">, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#controls = controls;
    this.#tuning = tuning;
    // Only the first records after a mark make a visit due earlier. The others postpone it, which that visit then finds.
    this.#agenda = replica.state.newAgenda(
      ({ settings, partitions, end }, baseOffset) =>
        settings.expireAfterMs > 0 && (partitions > 1 || baseOffset === (end?.offsetSum ?? 0)),
    );
    replica.leadership.onBegin(() => {
      this.#leadMs = replica.time.now();
    });
    replica.leadership.onEnd(() => this.#agenda.wakeAll());
  }

  /** Visits some topics, and writes the deletions and marks that are due into one entry. */
  tick(): void {
    const { gate, state, time } = this.#replica;
    if (!gate.isLeading || this.#isBusy) return;
    const nowMs = time.now();
    if (this.#taken.length === 0) this.#taken = this.#agenda.take(nowMs, () => this.#expiringIds());
    const ids = this.#taken.subarray(0, this.#tuning.expiriesPerStepMax);
    this.#taken = this.#taken.subarray(ids.length);
    const due: Topic[] = [];
    for (const id of ids) {
      const topic = state.byId(id);
      const dueMs = topic === undefined ? Infinity : this.#dueMs(topic, nowMs);
      if (topic !== undefined && dueMs <= nowMs) due.push(topic);
      // Whatever becomes of a due topic wakes it, unless it is held or the entry is lost.
      this.#agenda.wakeAt(id, dueMs > nowMs ? dueMs : nowMs + this.#tuning.expiryRetryMs);
    }
    if (due.length > 0) this.#submit(due);
  }

  *#expiringIds(): Generator<number> {
    for (const { id, settings } of this.#replica.state.topics())
      if (settings.expireAfterMs > 0) yield id;
  }

  #submit(due: readonly Topic[]): void {
    this.#isBusy = true;
    void this.#controls
      .submit(() => {
        const commands = due.flatMap((topic) => this.#commandFor(topic) ?? []);
        const count = commands.filter(({ kind }) => kind === "topicDeleted").length;
        const outcome = () => succeed(count);
        return commands.length === 0 ? { answer: outcome() } : { commands, outcome };
      })
      .then((expired) => {
        this.#isBusy = false;
        if (expired.ok) this.expiredCount += expired.value;
      });
  }

  /** When a topic needs its mark or its deletion, if it gets no write. */
  #dueMs(topic: Topic, nowMs: number): number {
    if (topic.settings.expireAfterMs === 0) return Infinity;
    if (quietSinceOf(topic) === undefined) topic.writtenMs = nowMs;
    return Math.min(this.#expiresMs(topic), this.#markMs(topic));
  }

  /** Writers could not write during an outage, so a new leader gives them some time first. */
  #expiresMs(topic: Topic): number {
    const { expireAfterMs } = topic.settings;
    const graceMs = Math.min(expireAfterMs, this.#tuning.expiryGraceMs);
    return Math.max((quietSinceOf(topic) ?? Infinity) + expireAfterMs, this.#leadMs + graceMs);
  }

  #markMs(topic: Topic): number {
    const isMarked = sumOf(topic.writtenOffset) === (topic.end?.offsetSum ?? 0);
    return isMarked ? Infinity : (quietSinceOf(topic) ?? Infinity) + this.#tuning.quietMarkMs;
  }

  /** Decides again, because the topic may have changed while the request waited for its turn. */
  #commandFor(topic: Topic): ControlCommand | undefined {
    const { state, time } = this.#replica;
    const isChanging =
      sumOf(topic.reservedOffset) > sumOf(topic.writtenOffset) ||
      topic.refusesRecords !== (topic.end?.isClosed === true);
    if (state.byId(topic.id) !== topic || topic.settings.expireAfterMs === 0 || isChanging)
      return undefined;
    const nowMs = time.now();
    if (this.#expiresMs(topic) <= nowMs && obstacleOf(this.#replica, topic) === undefined) {
      topic.isBeingDeleted = true;
      return { kind: "topicDeleted", topicId: topic.id };
    }
    return this.#markMs(topic) <= nowMs
      ? quietCommand(topic, quietSinceOf(topic) ?? nowMs)
      : undefined;
  }
}
