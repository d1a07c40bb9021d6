// The work queues of a simulated cluster according to the committed log entries: a simple model that checks every lease,
// settlement, dead letter and redrive. It knows the rules, and nothing of how the leader decides. Each queue gets each record
// once, and again only for a dead letter of its own or of a deleted queue; a reader by offset sees a second one only after the first was deleted,
// or if that is a copy for a deleted queue.

import { viewOf } from "../../../src/base/lib/codecs/bytes.ts";
import {
  COMMAND,
  type CommandCursor,
  type ControlCommand,
} from "../../../src/base/model/command-codec.ts";
import type { JobLocation } from "../../../src/base/model/job-key.ts";
import type { TrackedJob } from "../../../src/base/model/queue.ts";
import {
  messageOffsetOf,
  SETTLED,
  settledTagOf,
  trackedJobOf,
} from "../../../src/base/model/queue-codec.ts";
import type { EntryHeader } from "../../../src/engine/log/mod.ts";
import { claim } from "../shadow.ts";
import { DiscardLedger } from "./discard-ledger.ts";
import type { LedgerRecord, LedgerTopic } from "./ledger.ts";
import { VerbLedger } from "./verb-ledger.ts";

/** Name of the dead-letter topic. */
export const DEAD_LETTERS = "dead";

type QueueSet = Extract<ControlCommand, { kind: "queueSet" }>;

/** The expected state of one work queue, according to the committed log entries. */
export interface LedgerQueue {
  readonly id: number;
  readonly topic: LedgerTopic;
  readonly group: string;
  /** All settings that the work queue ever had: the leader may still have used older settings while newer ones were not applied yet. */
  readonly settings: QueueSet["settings"][];
  /** By partition: the first offset that the work queue has not seen yet. */
  readonly next: number[];
  /** The work queue's messages that are not settled yet (for example, by an acknowledgement), keyed by `partition/offset`. */
  readonly held: Map<string, TrackedJob>;
  /** How each message of the work queue was settled (for example, acknowledged), keyed by `partition/offset`. */
  readonly settled: Map<string, { readonly how: number; readonly tag: number }>;
  /** The messages that a redrive has brought back at some time. */
  readonly redriven: Set<string>;
  /** When the latest attempt of each message began. */
  readonly startedMs: Map<string, number>;
  /** The keys, in base64, that an operator knows to be paused; "" is the whole queue. */
  readonly paused: Set<string>;
}

/** A dead letter that no redrive has taken yet. */
interface Letter {
  /** Topic, and the request and place of the job's record. */
  readonly job: string;
  readonly group: string;
  readonly queue: LedgerQueue | undefined;
  readonly partition: number;
  readonly offset: number;
}

const jobOf = (topic: string, { produce, place }: Omit<LedgerRecord, "timeMs">): string =>
  `${topic} ${produce.id}/${place}`;

/** Whether a queue must hand out a record. */
export const isFor = ({ group }: LedgerQueue, record: LedgerRecord | undefined): boolean =>
  (record?.copiedFor ?? group) === group &&
  (record?.transaction?.state ?? "committed") === "committed";

const isPausedIn = (settings: QueueSet["settings"], key: string): boolean =>
  key === "" ? settings.isPaused === true : settings.pausedKeys?.includes(key) === true;

/** The expected state of all work queues, according to the committed log entries. */
export class QueueLedger {
  readonly #queues = new Map<number, LedgerQueue>();
  /** Every lease of a queue message that the log has granted, as `queue partition.offset.attempt.tag`. */
  readonly #leases = new Set<string>();
  /** Dead letters in the current log entry whose original messages the entry has not settled yet. */
  readonly #copies = new Map<string, LedgerQueue>();
  readonly #letters: Letter[] = [];
  /** How often redrives have held a record again or appended a copy, and how many records were found in a key's backlog. */
  readonly counts = { held: 0, copied: 0, gathered: 0, discarded: 0, cutShort: 0 };
  /** What operators have asked to discard: topic, group, and a key in base64, `partition/offset`, or `*`. */
  readonly unwanted = new Set<string>();
  readonly verbs = new VerbLedger(this);
  readonly discards = new DiscardLedger(this);
  /** Each is called with every new state of a tracked job. */
  readonly onTracked: ((
    queue: LedgerQueue,
    before: TrackedJob | undefined,
    job: TrackedJob,
  ) => void)[] = [];
  readonly #timeOf: (index: number) => number;
  readonly #outageIndex: () => number;
  /** By the tag of a lease, the index of the entry that has granted it. */
  readonly #grantIndexes = new Map<number, number>();

  /**
   * @param timeOf Returns the timestamp of the log entry at an index.
   * @param outageIndex Returns the index at the last sign of an outage.
   */
  constructor(timeOf: (index: number) => number, outageIndex: () => number) {
    this.#outageIndex = outageIndex;
    this.#timeOf = timeOf;
  }

  byName(topicId: number, group: string): LedgerQueue | undefined {
    return [...this.#queues.values()].find(
      (queue) => queue.topic.id === topicId && queue.group === group,
    );
  }

  ofTopic(topic: LedgerTopic): LedgerQueue[] {
    return [...this.#queues.values()].filter((queue) => queue.topic === topic);
  }

  get hasLetters(): boolean {
    return this.#letters.length > 0;
  }

  byId(id: number): LedgerQueue | undefined {
    return this.#queues.get(id);
  }

  /** Whether a committed log entry has granted this lease of a queue message. */
  hasLease(queueId: number, lease: string): boolean {
    return this.#leases.has(`${queueId} ${lease}`);
  }

  /** Whether every readable message of every work queue is settled (for example, by an acknowledgement). */
  isSettled(): boolean {
    for (const queue of this.#queues.values()) {
      if (!queue.topic.isAlive) continue;
      for (const [partition, { records, floor }] of queue.topic.partitions.entries())
        for (let offset = records.length - 1; offset >= floor; offset--)
          if (isFor(queue, records[offset]) && !queue.settled.has(`${partition}/${offset}`))
            return false;
    }
    return true;
  }

  set({ queueId, group, settings }: QueueSet, topic: LedgerTopic): void {
    const known = this.#queues.get(queueId);
    if (known !== undefined) {
      known.settings.push(settings);
      for (const key of known.paused) if (!isPausedIn(settings, key)) known.paused.delete(key);
      return;
    }
    this.discards.names.set(queueId, `${topic.name} ${group}`);
    const empty = { next: [], held: new Map(), settled: new Map(), redriven: new Set<string>() };
    const steered = { startedMs: new Map(), paused: new Set<string>() };
    this.#queues.set(queueId, {
      id: queueId,
      topic,
      group,
      settings: [settings],
      ...empty,
      ...steered,
    });
  }

  /** Notes the reply to a pause, unless a resume may have overtaken it. @param known Number of settings before the request. */
  paused(queue: LedgerQueue, key: string, known: number): boolean {
    const since = queue.settings.slice(known);
    const holds = since.length > 0 && since.every((settings) => isPausedIn(settings, key));
    if (holds) queue.paused.add(key);
    return holds;
  }

  delete(queueId: number): void {
    this.#queues.delete(queueId);
  }

  advance({ queueId, partition, nextOffset }: Extract<ControlCommand, { kind: "queueAdvanced" }>) {
    const queue = this.#queues.get(queueId);
    if (queue === undefined) return;
    const { records } = queue.topic.partitions[partition] ?? { records: [] };
    claim(nextOffset <= records.length, `Queue ${queueId} is past the end of its partition`);
    queue.next[partition] = nextOffset;
  }

  /** Checks a committed command that changes the state of a queue message, and applies it to the model. */
  message(command: CommandCursor, header: EntryHeader): void {
    const queue = this.#queues.get(command.topicId);
    this.discards.message(command, queue);
    if (queue?.topic.isAlive !== true) return;
    const name = `${command.partition}/${messageOffsetOf(command)}`;
    const what = `Message ${name} of queue ${queue.id}`;
    const before = queue.held.get(name);
    const record = queue.topic.partitions[command.partition]?.records[messageOffsetOf(command)];
    claim(
      record !== undefined && isFor(queue, record),
      `${what} is a copy for another queue, or not committed`,
    );
    if (command.kind === COMMAND.messageHeld && queue.settled.delete(name)) {
      const letter =
        this.verbs.comesBack(queue, name) ??
        this.#takeLetter(jobOf(queue.topic.name, record), queue.group);
      claim(letter !== undefined, `${what} comes back at ${header.index} without a dead letter`);
      queue.redriven.add(name);
      this.counts.held += 1;
    } else if (
      before === undefined &&
      messageOffsetOf(command) < (queue.next[command.partition] ?? 0)
    )
      this.counts.gathered += 1;
    claim(!queue.settled.has(name), `${what} changes at ${header.index} after it was settled`);
    if (command.kind === COMMAND.messageHeld) {
      const after = trackedJobOf(command);
      this.#held(queue, what, before, after, header);
      this.#checkTimeLimit(
        queue,
        what,
        after.leasedUntilMs - (queue.startedMs.get(name) ?? 0),
        before?.tag === after.tag,
      );
      queue.held.set(name, after);
      this.verbs.held(queue, before, after, header.timestampMs);
      for (const observe of this.onTracked) observe(queue, before, after);
      return;
    }
    claim(before !== undefined, `${what} is settled before anybody got it`);
    const how = command.partition >= 0 ? command.view.getUint16(command.bodyStart + 6, true) : 0;
    const tag = settledTagOf(command);
    const isLive = this.#mayHold(before, header.timestampMs) && before.tag === tag;
    const isExhausted = queue.settings.some(({ attemptsMax }) => before.attempts >= attemptsMax);
    const { floor } = queue.topic.partitions[command.partition] ?? { floor: 0 };
    const isCancelled = before.isCancelled;
    if (isCancelled)
      claim(how === SETTLED.discarded || before.offset < floor, `${what} is cancelled, and counts`);
    else if (how === SETTLED.merged) this.verbs.merged(queue, before, header.timestampMs);
    else if (how === SETTLED.done)
      claim(isLive, `${what} is acknowledged by a worker that lost it`);
    else if (how === SETTLED.dead) claim(isLive || isExhausted, `${what} is given up too early`);
    else if (how === SETTLED.discarded) {
      claim(this.isUnwanted(queue, before), `${what} is discarded, and nobody asked for it`);
      claim(
        before.leasedUntilMs <= header.timestampMs,
        `${what} is discarded while a worker has it`,
      );
      this.counts.discarded += 1;
    } else claim(before.offset < floor, `${what} is said to be lost, and is there`);
    queue.held.delete(name);
    queue.settled.set(name, { how, tag });
    if (how !== SETTLED.dead) return;
    const origin = `${queue.topic.name} ${command.partition} ${messageOffsetOf(command)} ${queue.group}`;
    const mayBeDropped = queue.settings.some(({ deadLetter }) => deadLetter === "");
    if (this.#copies.delete(origin)) return;
    claim(mayBeDropped, `${what} is given up without a copy`);
    this.verbs.died(queue, name);
  }

  /** Whether an operator has asked to discard a job. */
  isUnwanted(queue: LedgerQueue, job: JobLocation): boolean {
    return this.isNamed(queue, job) || this.unwanted.has(`${queue.topic.name} ${queue.group} *`);
  }

  /** Whether a record is a job of the queue, and a discard has named its place or its whole key. */
  isNamed(queue: LedgerQueue, { partition, offset }: JobLocation): boolean {
    const { topic, group } = queue;
    const record = topic.partitions[partition]?.records[offset];
    if (record === undefined || !isFor(queue, record)) return false;
    return [`${partition}/${offset}`, record.produce.key?.toBase64()].some((one) =>
      this.unwanted.has(`${topic.name} ${group} ${one}`),
    );
  }

  /** Whether a job's last worker may still have it: its lease lasts, or has seen an outage. */
  #mayHold({ leasedUntilMs, tag }: TrackedJob, nowMs: number): boolean {
    const grantIndex = this.#grantIndexes.get(tag) ?? Infinity;
    return leasedUntilMs > nowMs || (leasedUntilMs > 0 && this.#outageIndex() >= grantIndex);
  }

  #held(
    queue: LedgerQueue,
    what: string,
    before: TrackedJob | undefined,
    after: TrackedJob,
    { index, timestampMs }: EntryHeader,
  ): void {
    const isLive = (before?.leasedUntilMs ?? 0) > timestampMs;
    const isHolder = before?.tag === after.tag && this.#mayHold(before, timestampMs);
    if (after.leasedUntilMs > 0 && !isHolder) {
      claim(!isLive, `${what} is leased at ${index}, and another worker has it`);
      claim((before?.readyMs ?? 0) <= timestampMs, `${what} is handed out before its time`);
      const used = Math.max(before?.attempts ?? 0, this.verbs.inheritedBy(queue, after));
      claim(after.attempts === used + 1, `${what} skips an attempt`);
      const isAllowed = queue.settings.some(({ attemptsMax }) => after.attempts <= attemptsMax);
      claim(isAllowed, `${what} is handed out too often`);
      this.#checkDelay(queue, what, after, timestampMs);
      this.#checkOrder(queue, what, after, timestampMs);
      const { partition, offset, attempts, tag } = after;
      const key = queue.topic.partitions[partition]?.records[offset]?.produce.key?.toBase64() ?? "";
      claim(!queue.paused.has("") && !queue.paused.has(key), `${what} is handed out in a pause`);
      queue.startedMs.set(`${partition}/${offset}`, timestampMs);
      this.#grantIndexes.set(tag, index);
      this.#leases.add(`${queue.id} ${partition}.${offset}.${attempts}.${tag.toString(16)}`);
      return;
    }
    const isFree = before === undefined || before.followers !== undefined;
    claim(isFree || isHolder, `${what} changes without its worker`);
    if (!isLive && after.leasedUntilMs > timestampMs)
      this.#checkOrder(queue, what, after, timestampMs);
  }

  #checkTimeLimit(
    { settings }: LedgerQueue,
    what: string,
    spanMs: number,
    isExtended: boolean,
  ): void {
    const limitMs = Math.max(...settings.map(({ timeoutMs = Infinity }) => timeoutMs));
    claim(spanMs <= limitMs, `${what} is leased for ${spanMs} ms, and its limit is ${limitMs}`);
    if (isExtended && spanMs === limitMs) this.counts.cutShort += 1;
  }

  /** Takes a job's letter that names the queue. */
  #takeLetter(
    job: string,
    group: string,
    fits: (letter: Letter) => boolean = () => true,
  ): Letter | undefined {
    const taken = this.#letters.find((one) => one.job === job && one.group === group && fits(one));
    if (taken !== undefined) this.#letters.splice(this.#letters.indexOf(taken), 1);
    return taken;
  }

  /** Checks a record that a redrive has appended to a topic. */
  copied(topic: LedgerTopic, copy: Omit<LedgerRecord, "timeMs">): void {
    const job = jobOf(topic.name, copy);
    const isGone = ({ queue, partition, offset }: Letter): boolean => {
      return queue?.topic !== topic || offset < (topic.partitions[partition]?.floor ?? 0);
    };
    const letter = this.#takeLetter(job, copy.copiedFor ?? "", isGone);
    claim(
      letter !== undefined,
      `Job ${job} is appended again for ${copy.copiedFor} without a dead letter whose record is gone`,
    );
    this.counts.copied += 1;
  }

  #checkDelay(
    { topic }: LedgerQueue,
    what: string,
    { partition, offset }: TrackedJob,
    nowMs: number,
  ): void {
    const produce = topic.partitions[partition]?.records[offset]?.produce;
    const appendedMs = this.#timeOf(produce?.stored?.index ?? 0);
    claim(appendedMs + (produce?.delayMs ?? 0) <= nowMs, `${what} is handed out before its delay`);
  }

  /** In a work queue that is ordered by key, checks that all earlier messages with the same record key are settled. */
  #checkOrder(
    queue: LedgerQueue,
    what: string,
    { partition, offset }: TrackedJob,
    nowMs: number,
  ): void {
    if (queue.settings[0]?.isOrderedByKey !== true) return;
    const { records, floor } = queue.topic.partitions[partition] ?? { records: [], floor: 0 };
    const own = records[offset]?.produce;
    if (own?.hasKey !== true) return;
    const hasKey = (at: number): boolean =>
      records[at]?.produce.key?.toBase64() === own.key?.toBase64();
    const mayMerge = queue.settings.some(({ isCoalescing }) => isCoalescing);
    for (const other of queue.held.values()) {
      const isOfKey = other.partition === partition && hasKey(other.offset);
      const isBeside = isOfKey && other.offset !== offset && other.leasedUntilMs > nowMs;
      claim(!isBeside, `${what} is leased beside ${other.offset}, which has the same key`);
    }
    for (let earlier = floor; earlier < offset; earlier++) {
      // A merge passes what is not due, and what one entry cannot take.
      const isEarlier =
        hasKey(earlier) &&
        isFor(queue, records[earlier]) &&
        !(mayMerge && this.verbs.hasMerged(queue));
      const name = `${partition}/${earlier}`;
      claim(
        !isEarlier || queue.settled.has(name) || queue.redriven.has(name),
        `${what} is handed out before ${earlier}, which has the same key`,
      );
    }
  }

  /** Notes a committed record of the dead-letter topic, whose original message the same log entry must settle. */
  deadLetter(headers: readonly (readonly [string, string])[], value: Uint8Array): void {
    const of = new Map(headers);
    const origin = `${of.get("origin_topic")} ${of.get("origin_partition")} ${of.get("origin_offset")} ${of.get("origin_group")}`;
    // A queue can be deleted while it moves a message to the dead-letter topic.
    const queue = [...this.#queues.values()].find(
      ({ topic, group }) =>
        topic.isAlive && topic.name === of.get("origin_topic") && group === of.get("origin_group"),
    );
    if (queue !== undefined) this.#copies.set(origin, queue);
    const view = viewOf(value);
    this.discards.died();
    this.#letters.push({
      job: `${of.get("origin_topic")} ${view.getUint32(0, true)}/${view.getUint32(4, true)}`,
      group: of.get("origin_group") ?? "",
      queue,
      partition: Number(of.get("origin_partition")),
      offset: Number(of.get("origin_offset")),
    });
  }

  /** Checks at the end of a log entry that each dead letter in it comes with the settlement of its original message. */
  entryEnds(index: number): void {
    this.verbs.entryEnds(index);
    // A topic can be deleted in the same entry, between a letter and its settlement.
    const [copy] = this.#copies.entries().find(([, { topic }]) => topic.isAlive) ?? [];
    this.#copies.clear();
    claim(copy === undefined, `Entry ${index} copies message ${copy}, and does not give it up`);
  }
}
