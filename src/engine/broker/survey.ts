// Shows the monitor the topics, groups and queues of a node, one *finding* at a time.
//
// A survey visits only the topics on its agenda, so a quiet topic costs nothing. Each finding states its `cost`, by which the monitor
// spreads a survey over several turns of the event loop. If only `orders` has changed, which has 32 partitions, a group and a queue:
//
//   finding          cost
//   topic orders     1 + 32 / 16
//   group billing    4 + 32
//   queue mail       10 + 32, and more if the leader has to search its jobs or the log's files
//
// The survey only reports. The monitor compares the findings with earlier ones, and decides what is a problem.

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

/**
 * The fixed cost of each kind of finding. The unit is the work of counting the lag of one group in one partition. These are rough
 * weights: they decide only how long a turn of the monitor takes.
 */
const COST = {
  deleted: 1,
  topic: 1,
  /** For each partition of a topic, whose finding only adds up numbers. */
  topicPartition: 1 / 16,
  members: 2,
  group: 4,
  queue: 10,
} as const;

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
  /** Its lag in the partitions in which it has committed, since it may not want the others. With members over HTTP, its whole lag. */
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

/** One step of a survey, with its cost in the unit of `COST`. */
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
  /** The term in which this node led, and the hour, at the last survey. If either changes, any finding may. */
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
      yield { kind: "members", topicId, name, cost: COST.members };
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
        yield { kind: "deleted", topicId, cost: COST.deleted };
        continue;
      }
      const { name, partitions } = topic;
      const isSealed = topic.mode === "sealed";
      const written = isSealed ? sumOf(topic.writtenOffset) : undefined;
      let bytes = 0;
      for (let at = 0; at < partitions; at++) bytes += storedBytesOf(topic, at);
      const heldBy = this.#heldBy(topic);
      const cost = COST.topic + Math.floor(partitions * COST.topicPartition);
      const refused = this.broker.firings.refusedIn(topic);
      yield { kind: "topic", topicId, topic: name, written, bytes, heldBy, refused, cost };
      // Only the leader knows the offsets of a rocket topic.
      if (isSealed || this.broker.replica.isLeading) yield* this.#groupsOf(topic);
      for (const queue of state.queues.all(topicId)) yield this.#queueOf(topic, queue);
    }
    yield* this.#newGroups();
  }

  /** The groups that have read but never committed, which the state does not know. */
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
        cost: COST.group + topic.partitions,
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
    // Groups may come and go at each `yield`, so the next one is looked up by the name of the last.
    for (let after: Uint8Array | undefined; state.groups.sizeOf(topic.id) > 0; ) {
      const [first] = state.groups.slots(topic.id, after);
      if (first === undefined) return;
      after = first.name.slice();
      // All records count as lag, until a commit in their partition shows that some were read.
      let lag = this.#recordsOf(topic);
      let ownLag = 0;
      let position = 0;
      let hour = 0;
      for (const slot of state.groups.named(topic.id, after)) {
        const left = this.broker.records.count(topic.id, slot.partition, slot.committedOffset + 1);
        lag -= this.broker.records.count(topic.id, slot.partition) - left;
        ownLag += left;
        position += slot.committedOffset + 1;
        hour = Math.max(hour, slot.hour);
      }
      const name = decodeText(after);
      if (name === REDRIVE_GROUP) continue;
      // Members over HTTP share all partitions, so the group wants those without a commit too.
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
        cost: COST.group + topic.partitions,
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
    // A job counts once when the queue takes it from the topic, and again when it ends and is no longer tracked. So both steps
    // move the position: 5 jobs taken give 2 × 5 - 5 = 5, and 10 once they have ended.
    const position = 2 * passed - queue.tracked.size;
    const status = shown?.ok ? shown.value.status : undefined;
    const seen = status && this.broker.queues.stalls.check(queue, topic, status, position);
    // Dead jobs that no redrive has brought back yet.
    const unredriven = status?.dead ?? deadCountOf(queue);
    // An open transaction in the dead-letter topic can hide letters.
    const mayHaveLetters =
      unredriven > 0 && (kept + queue.dead.size > 0 || (letters?.ranges.size ?? 0) > 0);
    const hasJobs =
      queue.tracked.size > 0 ||
      topic.nextOffset.some((end, at) => queue.nextOf(at) < end) ||
      (status !== undefined && status.ready + status.leased > 0);
    // Counting the bytes that a queue retains visits each file of the log.
    const segmentsCost = status?.retainedBytes ? log.segments.size : 0;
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
      cost: COST.queue + topic.partitions + (seen?.cost ?? 0) + segmentsCost,
    };
  }
}
