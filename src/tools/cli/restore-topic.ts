// `ayder restore <file> <url> --topic <name>`: restores one topic of a backup into a running cluster over the HTTP API: its
// records with keys and headers, the committed offsets of its consumer groups, its work queues and its schedules. After an
// interruption, the same command resumes the restore.

import { dirname } from "node:path";
import { assert } from "../../base/lib/assert.ts";
import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { COMMAND, type CommandCursor, isKeyed, isMessage } from "../../base/model/command-codec.ts";
import { withDueTime } from "../../base/model/due-time.ts";
import { groupStartIn } from "../../base/model/group-starts.ts";
import { isJobTable } from "../../base/model/job-key.ts";
import { KEYED_TABLE, keyedTableOf } from "../../base/model/keyed-commands.ts";
import { REDRIVEN_QUEUE } from "../../base/model/queue.ts";
import { SCHEDULE_HEADER } from "../../base/model/schedule.ts";
import { TRANSACTION_PARTS_MAX } from "../../base/model/transaction.ts";
import {
  openBackup,
  type StoredPosition,
  type StoredRecord,
  StoredTopic,
} from "../../engine/log/mod.ts";
import { isLabel, LABEL_RULE, TopicsState, UNNAMED_PARTITIONER } from "../../engine/topics/mod.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { asBackupFailure, BackupShelf } from "./backup-shelf.ts";
import { type Ask, Connection } from "./connection.ts";
import { missingDetails, missingLines, packedDetails, packedLines } from "./missing-records.ts";
import { readAuthorities, unavailable } from "./node-client.ts";
import type { Given } from "./parse.ts";
import { DeadLetters } from "./restore-letters.ts";
import { QueueRestore } from "./restore-queues.ts";
import { SchedulesRestore } from "./restore-schedules.ts";
import { READER, RestoreTarget } from "./restore-target.ts";
import { isLarge, type Outgoing, refusalOf, Sender } from "./sender.ts";
import type { Output } from "./terminal.ts";
import { tokenOf } from "./token.ts";

/** A topic with default settings takes values of this size, and event times this far ahead. */
const DEFAULT_VALUE_BYTES = 1 << 20;
const DEFAULT_AHEAD_MS = 3_600_000;
const SEALED_MODE = 0;
const PROGRESS_MS = 200;
const NEEDED_COMMANDS: ReadonlySet<number> = new Set([
  COMMAND.topicCreated,
  COMMAND.topicDeleted,
  COMMAND.queueSet,
  COMMAND.queueDeleted,
  COMMAND.queueAdvanced,
]);
const NEEDED_TABLES: ReadonlySet<number> = new Set([
  KEYED_TABLE.schedule,
  KEYED_TABLE.deletionMarks,
  KEYED_TABLE.groupStarts,
  KEYED_TABLE.topicEnd,
]);

/** Restores one topic from a backup. Returns the exit status, 3 if the backup lacks records, also packed ones, or a part of a group, a queue or a schedule is left out; throws when the topic is missing, or could not be restored completely. */
export async function restoreTopic(
  given: Given<"restore">,
  url: URL,
  name: string,
  output: Output,
): Promise<number> {
  const { as = name, earlier, json } = given.values;
  const [file = ""] = given.words;
  const token = tokenOf(given.values);
  const ca = readAuthorities(given.values.ca);
  using shelf = new BackupShelf(earlier ?? dirname(file));
  const state = new TopicsState();
  const topic = storedTopic(file, shelf, name, (command) => {
    if (isNeeded(command)) state.fold(command);
  });
  const { partitions } = topic.metadata ?? { partitions: 0 };
  const connection = new Connection({ urls: [url], token, ca });
  const target = new Target(connection, url, as);
  const jobs = new RestoreTarget(connection, as);
  const topicId = state.byName(name)?.id ?? 0;
  const queues = Array.from(state.queues.all(topicId), (queue) => {
    const letters = new DeadLetters(queue, state, (other) => storedTopic(file, shelf, other));
    return new QueueRestore(queue, letters, jobs);
  });
  const schedules = new SchedulesRestore(state, topicId, jobs);
  const { partitioner = UNNAMED_PARTITIONER, replicas, ...settings } = topic.settings;
  const shape = { partitions, partitioner, replication_factor: replicas && Number(replicas) };
  const hasKeys = (): boolean =>
    storedTopic(file, shelf, name)
      .records()
      .some(({ key }) => key !== undefined);
  await target.open(shape, hasKeys);
  const hasRecords =
    target.found > 0 && (await target.verify(storedTopic(file, shelf, name).records()));
  const wasInterrupted = queues.length > 0 && (await jobs.wasInterrupted());
  // Equal records that no run has stored would be other jobs.
  if (queues.length > 0 && target.found > 0 && !hasRecords && !wasInterrupted)
    throw target.isOther();
  for (const queue of queues) await queue.open(hasRecords, wasInterrupted);
  let shownMs = 0;
  for (const record of topic.records()) {
    const headers = withDueTime(record.headers, record.appendedMs);
    const offset = await target.take({ ...record, headers });
    for (const queue of queues) queue.take(record, offset);
    const now = performance.now();
    if (now - shownMs < PROGRESS_MS) continue;
    shownMs = now;
    output.progress(`${target.stored} records stored`);
  }
  // Kafka clients can give a group a name with which no HTTP request can create one.
  const positions = topic.positions();
  await target.finish(positions.filter(({ group }) => isLabel(group)));
  for (const name of new Set(positions.map(({ group }) => group)))
    if (!isLabel(name))
      output.complain(`Left out the group ${JSON.stringify(name)}: its name ${LABEL_RULE}`);
  jobs.leftOut.push(...lossesOf(positions, state, topicId));
  await target.configure(settings);
  if (state.byId(topicId)?.end?.isClosed)
    await jobs.attempt("the closing of the topic", () => target.close());
  let settled = 0;
  for (const queue of queues) if (await queue.settle()) settled += 1;
  const command = `ayder restore ${file} ${url.origin}${earlier ? ` --earlier ${earlier}` : ""} --topic`;
  for (const { letters } of queues) await letters.check(jobs, command);
  await schedules.set();
  for (const queue of queues) await queue.resume();
  // Beside the original, a copy's schedules would do all their work a second time.
  const isCopy = given.values.as !== undefined;
  if (!isCopy) await schedules.resume();
  if (queues.length > 0) await jobs.end();
  if (state.queues.byName(topicId, REDRIVEN_QUEUE)?.tracked.size)
    jobs.leftOut.push(
      "which dead letters a redrive with a filter has sent back: another redrive sends them again",
    );
  output.progress("");
  return report(
    {
      isCopy,
      as,
      partitions,
      topic,
      target,
      queues: settled,
      schedules: schedules.count,
      leftOut: jobs.leftOut,
    },
    json,
    output,
  );
}

/** What a restore has done. */
interface Restored {
  readonly isCopy: boolean;
  readonly as: string;
  readonly partitions: number;
  readonly topic: StoredTopic;
  readonly target: Target;
  readonly queues: number;
  readonly schedules: number;
  readonly leftOut: readonly string[];
}

/** Prints the result, and returns the exit status. */
function report(restored: Restored, json: boolean, output: Output): number {
  const { isCopy, as, partitions, queues, schedules, leftOut } = restored;
  const { stored, found, groups } = restored.target;
  const { missing, packed } = restored.topic;
  const isWhole = missing.length + packed.length + leftOut.length === 0;
  const paused = !isCopy || schedules === 0 ? "" : ", which are paused";
  const jobs =
    queues + schedules === 0 ? "" : `, ${queues} queues, ${schedules} schedules${paused}`;
  output.print(
    json
      ? JSON.stringify({
          ok: isWhole,
          topic: as,
          partitions,
          stored,
          already_there: found,
          groups,
          ...(queues + schedules > 0 && { queues, schedules }),
          missing: missingDetails(missing),
          ...(leftOut.length > 0 && { left_out: leftOut }),
          ...packedDetails(packed),
        })
      : `Restored ${as}: ${stored} records stored, ${found} already there, ${groups} committed offsets of groups set${jobs}`,
  );
  if (!json)
    for (const line of [...missingLines(missing), ...packedLines(packed)]) output.complain(line);
  for (const what of leftOut) output.complain(`Left out ${what}`);
  return isWhole ? EXIT_CODES.ok : EXIT_CODES.log_corrupt;
}

/** Names the groups that retention had passed. The restored topic begins at offset 0, so it cannot refuse them. */
function lossesOf(
  positions: readonly StoredPosition[],
  state: TopicsState,
  topicId: number,
): string[] {
  const committed = new Set(positions.map(({ group, partition }) => `${partition} ${group}`));
  const { partitions = 0 } = state.byId(topicId) ?? {};
  const uncommitted = [...new Set(positions.map(({ group }) => group))].flatMap((group) => {
    const starts = state.groupStarts.get(topicId, encodeText(group));
    if (starts === undefined) return [];
    return Array.from({ length: partitions }, (_, partition) => ({
      group,
      partition,
      committedOffset: groupStartIn(starts, partition) - 1,
    })).filter(({ partition }) => !committed.has(`${partition} ${group}`));
  });
  return [...positions, ...uncommitted].flatMap(({ group, partition, committedOffset }) => {
    const lastLost = (state.deletionMarksOf(topicId, partition)?.expiredTo ?? 0) - 1;
    if (committedOffset >= lastLost) return [];
    return `the loss of the group ${group} in partition ${partition}: retention had deleted its unread offsets ${committedOffset + 1} to ${lastLost}. It reads on from the first restored record, without a 410`;
  });
}

/** Whether the state of queues, schedules and deletions needs a command. */
function isNeeded(command: CommandCursor): boolean {
  if (!isKeyed(command.kind)) return isMessage(command.kind) || NEEDED_COMMANDS.has(command.kind);
  const table = keyedTableOf(command);
  return isJobTable(table) || NEEDED_TABLES.has(table);
}

function storedTopic(
  file: string,
  shelf: BackupShelf,
  name: string,
  fold?: (command: CommandCursor) => void,
): StoredTopic {
  try {
    const { head, files } = openBackup(shelf.open(file), shelf.find, () => undefined);
    const topic = new StoredTopic(files, name, head, fold);
    const { metadata, names } = topic;
    if (metadata === undefined)
      throw new FatalError(
        "invalid_arguments",
        `--topic ${name}: not in the backup, which has ${names.length === 0 ? "no topics" : names.join(", ")}`,
      );
    if (metadata.mode !== SEALED_MODE)
      throw new FatalError(
        "invalid_arguments",
        `--topic ${name}: this is a rocket topic, whose records are not included in backups`,
      );
    return topic;
  } catch (error) {
    throw asBackupFailure(error);
  }
}

/** A range of consecutive offsets in one partition of the backup. */
interface Run {
  readonly offset: number;
  count: number;
}

/** The progress of a topic restore in one partition of the target topic. */
class TargetPartition {
  /** Number of records that the target partition had before this run of the restore. */
  readonly found: number;
  /** Number of the backup's records processed so far, which is also the offset that the next record gets. */
  taken = 0;
  /** The original offsets of the records restored so far, as ranges of consecutive offsets in the backup. */
  readonly #runs: Run[] = [];

  constructor(found: number) {
    this.found = found;
  }

  take(offset: number): void {
    const last = this.#runs.at(-1);
    if (last !== undefined && last.offset + last.count === offset) last.count += 1;
    else this.#runs.push({ offset, count: 1 });
    this.taken += 1;
  }

  /** How many of the records restored so far had an offset up to `offset` in the backup. */
  countTo(offset: number): number {
    return this.#runs.reduce(
      (sum, run) => sum + Math.min(run.count, Math.max(0, offset - run.offset + 1)),
      0,
    );
  }
}

/** What decides in which partition a key lies. */
interface Shape {
  readonly partitions: number;
  readonly partitioner: string;
}

const endsOf = (topic: Wire.Topic): readonly number[] =>
  topic.partition_details.map((one) => one.next_offset);

/** Why a topic that exists cannot take a backup. This is asked before it gets more partitions, which cannot be undone. */
function obstacleIn(
  topic: Wire.Topic,
  { partitions, partitioner }: Shape,
  hasKeys: () => boolean,
): string | undefined {
  const [ends, hash = UNNAMED_PARTITIONER] = [endsOf(topic), topic.partitioner];
  // An interrupted restore has left all its partitions.
  if (ends.length < partitions && ends.some((end) => end > 0))
    return "it has records that are not from this backup";
  const other =
    ends.length > partitions
      ? `${ends.length} partitions, and the backup has ${partitions}`
      : hash !== partitioner && partitions > 1
        ? `the partitioner ${hash}, and the backup has ${partitioner}`
        : undefined;
  return other && hasKeys() ? `it has ${other}, so a key would be in two partitions` : undefined;
}

/** The topic of a running cluster into which the backup is restored. */
class Target {
  stored = 0;
  groups = 0;
  readonly #ask: Ask;
  readonly #url: URL;
  readonly #topic: string;
  readonly #act: string;
  readonly #sender: Sender<Outgoing>;
  #partitions: readonly TargetPartition[] = [];
  /** The limits that are lifted until the restore ends, each with the value that resets it. */
  readonly #lifted: Record<string, null> = {};

  constructor(connection: Connection, url: URL, topic: string) {
    this.#url = url;
    this.#topic = topic;
    this.#act = `restore the topic ${topic}`;
    this.#ask = connection.asking(this.#act);
    this.#sender = new Sender(this.#ask, {
      marks: [],
      mend: (error) =>
        Promise.reject(refusalOf(error)["error"] === "offset_mismatch" ? this.isOther() : error),
    });
  }

  /** Number of records that the topic had before this run. */
  get found(): number {
    return this.#partitions.reduce((sum, { found }) => sum + found, 0);
  }

  /**
   * Creates the target topic of the restore if it does not exist, and reads how many records each partition has.
   * @param hasKeys Whether later records of a key must find the partition of the restored ones.
   */
  async open(shape: Shape, hasKeys: () => boolean): Promise<void> {
    const show = () =>
      this.#ask<Wire.Topic>(`/broker/topics/${this.#topic}?consistency=linearizable`);
    const found = await show().catch((error: unknown) => {
      if (refusalOf(error)["error"] === "topic_not_found") return;
      throw error;
    });
    const obstacle = found && obstacleIn(found, shape, hasKeys);
    if (obstacle !== undefined)
      throw unavailable(
        this.#url,
        this.#act,
        `${obstacle}. Restore it under another name with --as, or delete the topic`,
      );
    await this.#ask("/broker/topics", { name: this.#topic, ...shape });
    this.#partitions = endsOf(await show()).map((next) => new TargetPartition(next));
  }

  /** Gives the topic its settings. That comes last, because they may refuse records that were stored before they were set. */
  async configure(own: Readonly<Record<string, string>>): Promise<void> {
    const settings = { ...this.#lifted, ...own };
    if (Object.keys(settings).length > 0)
      await this.#ask(`/broker/topics/${this.#topic}/settings`, { settings });
  }

  async close(): Promise<void> {
    await this.#ask(`/broker/topics/${this.#topic}/close`, {});
  }

  /** Lifts a limit of the target that a record of the backup exceeds. */
  async #lift(name: string, value: string): Promise<void> {
    if (name in this.#lifted) return;
    this.#lifted[name] = null;
    await this.#ask(`/broker/topics/${this.#topic}/settings`, { settings: { [name]: value } });
  }

  /** Checks that the target topic's existing records come from this backup, by comparing the last record of each partition. Returns whether it has all. */
  async verify(records: Iterable<StoredRecord>): Promise<boolean> {
    const counts = this.#partitions.map(() => 0);
    const lasts = new Map<number, StoredRecord>();
    for (const record of records) {
      const { partition } = record;
      const count = (counts[partition] ?? 0) + 1;
      counts[partition] = count;
      if (count <= (this.#partitions[partition]?.found ?? 0)) lasts.set(partition, record);
    }
    const isComplete = this.#partitions.every(({ found }, i) => found >= (counts[i] ?? 0));
    for (const [partition, { found }] of this.#partitions.entries()) {
      const count = Math.min(found, counts[partition] ?? 0);
      const last = count > 0 ? await this.#recordAt(partition, count - 1) : undefined;
      const own = lasts.get(partition);
      if (own && (last?.value_b64 !== base64Of(own) || last.key_b64 !== own.key?.toBase64()))
        throw this.isOther();
      if (found === count) continue;
      // The last step of an earlier run resumes the schedules, which then write to the topic.
      const next = await this.#recordAt(partition, count);
      if (!isComplete || next?.headers?.[SCHEDULE_HEADER] === undefined) throw this.isOther();
    }
    return isComplete;
  }

  async #recordAt(partition: number, offset: number): Promise<Wire.Message | undefined> {
    const path = `/broker/consume/${this.#topic}/${READER}/${partition}?offset=${offset}&limit=1&encoding=b64&strict=0`;
    return (await this.#ask<Wire.PartitionRecords>(path)).messages[0];
  }

  /** Writes a record of the backup to the target topic, unless an earlier run of the restore has already written it. Returns its new offset. */
  async take(record: StoredRecord): Promise<number> {
    const partition = this.#partitions[record.partition];
    assert(partition !== undefined, "A topic must have the partitions that it was made with");
    partition.take(record.offset);
    if (record.value.length > DEFAULT_VALUE_BYTES)
      await this.#lift("max.message.bytes", "2147483647");
    if (record.eventTimeMs > Date.now() + DEFAULT_AHEAD_MS)
      await this.#lift("message.timestamp.after.max.ms", `${Number.MAX_SAFE_INTEGER}`);
    const expectedOffset = partition.taken - 1;
    if (expectedOffset < partition.found) return expectedOffset;
    const next = { ...record, topic: this.#topic, expectedOffset };
    if (isLarge(next)) {
      await this.#sender.flush();
      await this.#sender.storeAlone(next);
    } else await this.#sender.add(next);
    this.stored += 1;
    return expectedOffset;
  }

  /** Ends a topic restore: writes the buffered records, and commits offsets for the consumer groups that have none yet. */
  async finish(positions: readonly StoredPosition[]): Promise<void> {
    await this.#sender.flush();
    const known = await this.#knownGroups();
    const commits = positions.flatMap(({ group, partition, committedOffset }) => {
      const count = this.#partitions[partition]?.countTo(committedOffset) ?? 0;
      if (count === 0 || known.has(`${partition} ${group}`)) return [];
      return { topic: this.#topic, group, partition, offset: count - 1 };
    });
    for (let at = 0; at < commits.length; at += TRANSACTION_PARTS_MAX)
      await this.#ask("/broker/txn", {
        commit: commits.slice(at, at + TRANSACTION_PARTS_MAX),
      });
    this.groups = commits.length;
  }

  async #knownGroups(): Promise<ReadonlySet<string>> {
    const known = new Set<string>();
    for (let after = ""; ; ) {
      const page = await this.#ask<Wire.CommitPage>(
        `/broker/groups/${this.#topic}?limit=1000${after}`,
      );
      for (const { group, partition, committed_offset: offset } of page.groups)
        if (offset !== null) known.add(`${partition} ${group}`);
      if (page.next_after === null) return known;
      after = `&after=${encodeURIComponent(page.next_after)}`;
    }
  }

  /** The failure for a topic with other records. */
  isOther(): Error {
    return unavailable(
      this.#url,
      this.#act,
      "the topic has records that are not from this backup, or another client writes to it. Restore it under another name with --as",
    );
  }
}

const base64Of = ({ value, isNull }: StoredRecord): string | null =>
  isNull ? null : value.toBase64();
