// Shows the monitor the topics, groups and queues of a node, one at a time.

import { decodeText } from "../../base/lib/codecs/bytes.ts";
import type { Agenda } from "../../base/lib/collections/agenda.ts";
import { hourOf, hoursBetween } from "../../base/model/group-commands.ts";
import { REDRIVE_GROUP } from "../../base/model/queue.ts";
import { type Queue, recordTotalOf, storedBytesOf, sumOf, type Topic } from "../topics/mod.ts";
import type { Broker } from "./broker.ts";
import { NodeReports } from "./node-reports.ts";
import { type Threats, threatsTo } from "./queues/job-retention.ts";
import type { DeadLimit } from "./queues/kept-jobs.ts";
import { deadCountOf, type QueueStatus } from "./queues/queue-status.ts";
import type { Stall } from "./queues/stalls.ts";
import type { RefusedFiring } from "./schedules/firings.ts";

/** A topic. `written` counts the records that the log ever had of it; undefined for a rocket topic. */
export interface TopicFinding {
  readonly kind: "topic";
  readonly topicId: number;
  readonly topic: string;
  readonly written: number | undefined;
  readonly bytes: number;
  /** The oldest open transaction that holds its readers back. */
  readonly heldBy: { readonly id: string; readonly ageMs: number } | undefined;
  /** A firing that the topic refuses. Only the leader has it. */
  readonly refused?: RefusedFiring | undefined;
}

interface Reader {
  readonly topicId: number;
  readonly topic: string;
  readonly name: string;
  /** Changes whenever records are processed. */
  readonly position: number;
}

/** A consumer group. */
export interface GroupFinding extends Reader {
  readonly kind: "group";
  readonly lag: number;
  /** Its lag in the partitions in which it has committed. It may not want the others, unless its members get all. */
  readonly ownLag: number;
  /** Full hours of the clock that have passed since its last use. */
  readonly idleHours: number;
  /** Set if it has never committed: the time from its first read to its last. */
  readonly readMs?: number;
}

/** A work queue. */
export interface QueueFinding extends Reader {
  readonly kind: "queue";
  /** Dead jobs that a redrive can bring back, at most. */
  readonly letters: number;
  /** The dead jobs that this node has kept nowhere. */
  readonly dropped: number;
  readonly deadKept: number;
  readonly hasDeadLetterTopic: boolean;
  /** Set if the limit of dead jobs is near, and this queue would be the first of its tenant to forget some. */
  readonly deadLimit: DeadLimit | undefined;
  readonly threats: Threats | undefined;
  readonly lost: number;
  /** Only the leader has it. */
  readonly status: QueueStatus | undefined;
  /** Ready jobs that neither a pause nor the rate holds. */
  readonly free: number;
  readonly stall: Stall | undefined;
  /** Whether it has no job and no letter, so that only a change of its topic can change this finding. */
  readonly isEmpty: boolean;
}

/** One step of a survey. A group in a partition has a `cost` of one. */
type Finding = (
  | TopicFinding
  | GroupFinding
  | QueueFinding
  | { readonly kind: "deleted"; readonly topicId: number }
  | { readonly kind: "members"; readonly topicId: number; readonly name: string }
) & { readonly cost: number };

/** The monitor's view of one broker. */
export class Survey {
  readonly broker: Broker;
  readonly node: NodeReports;
  /** The topics of the next survey. The state wakes those that change; the monitor wakes those that it wants to see again. */
  readonly agenda: Agenda;
  /** What all findings of the last survey depended on. */
  #circumstances = "";

  constructor(broker: Broker) {
    this.broker = broker;
    this.node = new NodeReports(broker);
    this.agenda = broker.replica.state.newAgenda();
  }

  /**
   * Yields the groups that have members; then each topic of the agenda, followed by its groups and queues; and then the groups
   * that have never committed. The state may change between any two steps.
   * @param known The topics that the caller remembers, so that it hears of their deletion.
   */
  *findings(known: () => Iterable<number>): Generator<Finding, void> {
    const { replica } = this.broker;
    const { state, time } = replica;
    this.broker.queues.stalls.mark();
    // Kafka's members read without naming their group.
    for (const { topicId, group: name } of this.broker.groupMembers.groups()) {
      this.broker.newReaders.note(topicId, name);
      yield { kind: "members", topicId, name, cost: 2 };
    }
    const nowMs = time.now();
    // Only a leader knows the counts of queues, and groups age by the hour.
    const circumstances = `${replica.isLeading && replica.raft.term} ${hourOf(nowMs)}`;
    if (circumstances !== this.#circumstances) this.agenda.wakeAll();
    this.#circumstances = circumstances;
    const all = (): number[] => [...known(), ...Array.from(state.topics(), ({ id }) => id)];
    for (const topicId of this.agenda.take(nowMs, all)) {
      const topic = state.byId(topicId);
      if (topic === undefined) {
        yield { kind: "deleted", topicId, cost: 1 };
        continue;
      }
      const { name, partitions } = topic;
      const isSealed = topic.mode === "sealed";
      const written = isSealed ? sumOf(topic.writtenOffset) : undefined;
      let bytes = 0;
      for (let at = 0; at < partitions; at++) bytes += storedBytesOf(topic, at);
      const [heldBy, cost] = [this.#heldBy(topic), 1 + (partitions >> 4)];
      const refused = this.broker.firings.refusedIn(topic);
      yield { kind: "topic", topicId, topic: name, written, bytes, heldBy, refused, cost };
      // Only the leader knows the offsets of a rocket topic.
      if (isSealed || this.broker.replica.isLeading) yield* this.#groupsOf(topic);
      for (const queue of state.queues.all(topicId)) yield this.#queueOf(topic, queue);
    }
    yield* this.#newGroups();
  }

  *#newGroups(): Generator<Finding, void> {
    const { newReaders, replica } = this.broker;
    for (const { topicId, group: name, firstMs, lastMs } of newReaders.all()) {
      const topic = replica.state.byId(topicId);
      if (topic === undefined || (topic.mode !== "sealed" && !replica.isLeading)) continue;
      const lag = this.#recordsOf(topic);
      const figures = { position: 0, lag, ownLag: lag, idleHours: 0, readMs: lastMs - firstMs };
      yield {
        kind: "group",
        topicId,
        topic: topic.name,
        name,
        ...figures,
        cost: 4 + topic.partitions,
      };
    }
  }

  #recordsOf({ id, partitions }: Topic): number {
    let count = 0;
    for (let partition = 0; partition < partitions; partition++)
      count += this.broker.records.count(id, partition);
    return count;
  }

  #heldBy(topic: Topic): TopicFinding["heldBy"] {
    if (topic.ranges.size === 0) return undefined;
    const { state, time } = this.broker.replica;
    const [oldest] = Array.from(topic.ranges.keys())
      .flatMap((partition) => state.transactions.holding(topic, partition) ?? [])
      .sort((one, other) => one.startMs - other.startMs);
    return oldest && { id: oldest.id, ageMs: time.now() - oldest.startMs };
  }

  *#groupsOf(topic: Topic): Generator<Finding, void> {
    const { state, time } = this.broker.replica;
    for (let after: Uint8Array | undefined; state.groups.sizeOf(topic.id) > 0; ) {
      const [first] = state.groups.slots(topic.id, after);
      if (first === undefined) return;
      after = first.name.slice();
      let [position, lag, ownLag, hour] = [0, this.#recordsOf(topic), 0, 0];
      for (const slot of state.groups.named(topic.id, after)) {
        const left = this.broker.records.count(topic.id, slot.partition, slot.committedOffset + 1);
        lag -= this.broker.records.count(topic.id, slot.partition) - left;
        ownLag += left;
        position += slot.committedOffset + 1;
        hour = Math.max(hour, slot.hour);
      }
      const name = decodeText(after);
      if (name === REDRIVE_GROUP) continue;
      if (lag > ownLag && this.broker.groupMembers.count(topic.id, name).protocol === "http")
        ownLag = lag;
      const idleHours = hour === 0 ? Infinity : hoursBetween(hour, hourOf(time.now()));
      const place = { topicId: topic.id, topic: topic.name, name };
      yield {
        kind: "group",
        ...place,
        position,
        lag,
        ownLag,
        idleHours,
        cost: 4 + topic.partitions,
      };
    }
  }

  #queueOf(topic: Topic, queue: Queue): Finding {
    const { state, log, isLeading } = this.broker.replica;
    const shown = isLeading ? this.broker.queues.show(topic.name, queue.group) : undefined;
    const { deadLetter } = queue.settings;
    const letters = state.byName(deadLetter);
    const kept = letters === undefined ? 0 : recordTotalOf(letters);
    const passed = topic.nextOffset.reduce((sum, _, at) => sum + queue.nextOf(at), 0);
    const position = 2 * passed - queue.tracked.size;
    const status = shown?.ok ? shown.value.status : undefined;
    const seen = status && this.broker.queues.stalls.check(queue, topic, status, position);
    const unredriven = status?.dead ?? deadCountOf(queue);
    // An open transaction in the dead-letter topic can hide letters.
    const mayHaveLetters =
      unredriven > 0 && (kept + queue.dead.size > 0 || (letters?.ranges.size ?? 0) > 0);
    const hasJobs =
      queue.tracked.size > 0 ||
      topic.nextOffset.some((end, at) => queue.nextOf(at) < end) ||
      (status !== undefined && status.ready + status.leased > 0);
    return {
      kind: "queue",
      topicId: topic.id,
      topic: topic.name,
      name: queue.group,
      position,
      letters: Math.min(kept + queue.dead.size, unredriven),
      dropped: status?.forgotten ?? 0,
      deadKept: queue.dead.size,
      hasDeadLetterTopic: deadLetter !== "",
      deadLimit: this.broker.queues.deadLimitNear(queue),
      threats: threatsTo(this.broker.replica, queue, topic),
      lost: queue.total("lostCount"),
      status,
      free: seen?.free ?? 0,
      stall: seen?.stall,
      isEmpty: !hasJobs && !mayHaveLetters,
      cost:
        10 + topic.partitions + (seen?.cost ?? 0) + (status?.retainedBytes ? log.segments.size : 0),
    };
  }
}
