// `ayder restore <file> <url> --topic <name>`: restores one topic of a backup into a running cluster over the HTTP API: its
// records with keys and headers, and the committed offsets of its consumer groups. After an interruption, the same command
// resumes the restore.

import { dirname } from "node:path";
import { assert } from "../../base/lib/assert.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { withDueTime } from "../../base/model/due-time.ts";
import { TRANSACTION_PARTS_MAX } from "../../base/model/transaction.ts";
import {
  openBackup,
  type StoredPosition,
  type StoredRecord,
  StoredTopic,
} from "../../engine/log/mod.ts";
import { isLabel, LABEL_RULE, UNNAMED_PARTITIONER } from "../../engine/topics/mod.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { asBackupFailure, BackupShelf } from "./backup-shelf.ts";
import { type Ask, Connection } from "./connection.ts";
import { missingDetails, missingLines, packedDetails, packedLines } from "./missing-records.ts";
import { readAuthorities, unavailable } from "./node-client.ts";
import type { Given } from "./parse.ts";
import { isLarge, type Outgoing, refusalOf, Sender } from "./sender.ts";
import type { Output } from "./terminal.ts";
import { tokenOf } from "./token.ts";

/** A topic with default settings takes values of this size, and event times this far ahead. */
const DEFAULT_VALUE_BYTES = 1 << 20;
const DEFAULT_AHEAD_MS = 3_600_000;
const SEALED_MODE = 0;
const PROGRESS_MS = 200;
/** The consumer group under which a topic restore reads the last record of a partition. No offset is committed for the group. */
const READER = "ayder.restore";

/** Restores one topic from a backup. Returns the exit status, 3 if the backup lacks records, also packed ones; throws when the topic is missing, or could not be restored completely. */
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
  const topic = storedTopic(file, shelf, name);
  const { partitions } = topic.metadata ?? { partitions: 0 };
  const target = new Target(new Connection({ urls: [url], token, ca }), url, as);
  const { partitioner = UNNAMED_PARTITIONER, replicas, ...settings } = topic.settings;
  const shape = { partitions, partitioner, replication_factor: replicas && Number(replicas) };
  const hasKeys = (): boolean =>
    storedTopic(file, shelf, name)
      .records()
      .some(({ key }) => key !== undefined);
  await target.open(shape, hasKeys);
  if (target.found > 0) await target.verify(storedTopic(file, shelf, name).records());
  let shownMs = 0;
  for (const record of topic.records()) {
    await target.take({ ...record, headers: withDueTime(record.headers, record.appendedMs) });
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
  await target.configure(settings);
  output.progress("");
  const { stored, found, groups } = target;
  const { missing, packed } = topic;
  const isWhole = missing.length + packed.length === 0;
  output.print(
    json
      ? JSON.stringify({
          ok: isWhole,
          topic: as,
          partitions,
          stored,
          already_there: found,
          groups,
          missing: missingDetails(missing),
          ...packedDetails(packed),
        })
      : `Restored ${as}: ${stored} records stored, ${found} already there, ${groups} committed offsets of groups set`,
  );
  if (!json)
    for (const line of [...missingLines(missing), ...packedLines(packed)]) output.complain(line);
  return isWhole ? EXIT_CODES.ok : EXIT_CODES.log_corrupt;
}

function storedTopic(file: string, shelf: BackupShelf, name: string): StoredTopic {
  try {
    const { head, files } = openBackup(shelf.open(file), shelf.find, () => undefined);
    const topic = new StoredTopic(files, name, head);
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
        Promise.reject(refusalOf(error)["error"] === "offset_mismatch" ? this.#isOther() : error),
    });
  }

  /** Number of records that an earlier run of the restore has stored. */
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

  /** Lifts a limit of the target that a record of the backup exceeds. */
  async #lift(name: string, value: string): Promise<void> {
    if (name in this.#lifted) return;
    this.#lifted[name] = null;
    await this.#ask(`/broker/topics/${this.#topic}/settings`, { settings: { [name]: value } });
  }

  /** Checks that the target topic's existing records come from this backup, by comparing the last record of each partition. */
  async verify(records: Iterable<StoredRecord>): Promise<void> {
    const counts = this.#partitions.map(() => 0);
    for (const record of records) {
      const { partition } = record;
      const count = (counts[partition] ?? 0) + 1;
      counts[partition] = count;
      if (count !== this.#partitions[partition]?.found) continue;
      const path = `/broker/consume/${this.#topic}/${READER}/${partition}?offset=${count - 1}&limit=1&encoding=b64&strict=0`;
      const { messages } = await this.#ask<Wire.PartitionRecords>(path);
      const [last] = messages;
      if (last?.value_b64 !== base64Of(record) || last.key_b64 !== record.key?.toBase64())
        throw this.#isOther();
    }
    if (this.#partitions.some(({ found }, i) => found > (counts[i] ?? 0))) throw this.#isOther();
  }

  /** Writes a record of the backup to the target topic, unless an earlier run of the restore has already written it. */
  async take(record: StoredRecord): Promise<void> {
    const partition = this.#partitions[record.partition];
    assert(partition !== undefined, "A topic must have the partitions that it was made with");
    partition.take(record.offset);
    if (record.value.length > DEFAULT_VALUE_BYTES)
      await this.#lift("max.message.bytes", "2147483647");
    if (record.eventTimeMs > Date.now() + DEFAULT_AHEAD_MS)
      await this.#lift("message.timestamp.after.max.ms", `${Number.MAX_SAFE_INTEGER}`);
    if (partition.taken <= partition.found) return;
    const next = { ...record, topic: this.#topic, expectedOffset: partition.taken - 1 };
    if (isLarge(next)) {
      await this.#sender.flush();
      await this.#sender.storeAlone(next);
    } else await this.#sender.add(next);
    this.stored += 1;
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

  #isOther(): Error {
    return unavailable(
      this.#url,
      this.#act,
      "the topic has records that are not from this backup, or another client writes to it. Restore it under another name with --as",
    );
  }
}

const base64Of = ({ value, isNull }: StoredRecord): string | null =>
  isNull ? null : value.toBase64();
