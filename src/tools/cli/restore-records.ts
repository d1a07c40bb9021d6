// Writes the records of a backup into a topic of a running cluster, and translates the committed offsets of its groups.
//
// A restored partition begins at offset 0 and has no holes, so offsets change:
//
//   in the backup   5  6  9      a group has committed 7
//   restored        0  1  2      it commits 1, since it had read two of the records
//
// Thus a partition that has N records has the first N of the backup, and a second run skips these. Each write states the offset
// that it expects, so that neither a retry nor another writer goes unnoticed.

import { assert } from "../../base/lib/assert.ts";
import { SCHEDULE_HEADER } from "../../base/model/schedule.ts";
import { TRANSACTION_PARTS_MAX } from "../../base/model/transaction.ts";
import type { StoredPosition, StoredRecord } from "../../engine/log/mod.ts";
import { UNNAMED_PARTITIONER } from "../../engine/topics/mod.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import type { Ask, Connection } from "./connection.ts";
import { unavailable } from "./node-client.ts";
import { READER } from "./restore-target.ts";
import { isLarge, type Outgoing, refusalOf, Sender } from "./sender.ts";

/** A topic with default settings takes values up to this size. */
const DEFAULT_VALUE_BYTES = 1 << 20;
/** It takes event times up to this far ahead. */
const DEFAULT_AHEAD_MS = 3_600_000;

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
  const ends = endsOf(topic);
  const { partitioner: hash = UNNAMED_PARTITIONER } = topic;
  // A restore creates all partitions before its first record, so these records are another writer's.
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
export class RecordsRestore {
  /** Number of records that this run has written. */
  stored = 0;
  /** Number of committed offsets that this run has set. */
  groups = 0;
  readonly #ask: Ask;
  readonly #url: URL;
  readonly #topic: string;
  /** What a failure says could not be done. */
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
