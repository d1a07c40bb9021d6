// `ayder restore <file> <url> --topic <name>`: restores one topic of a backup into a running cluster over the HTTP API: its
// records with keys and headers, and the committed offsets of its consumer groups. After an interruption, the same command
// resumes the restore.

import { dirname } from "node:path";
import { limits } from "../../base/config/mod.ts";
import { assert } from "../../base/lib/assert.ts";
import { decodeText } from "../../base/lib/bytes.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { withDueTime } from "../../base/model/due-time.ts";
import { isText, listedHeaders, plainOf } from "../../base/model/header-list.ts";
import { putRecord, recordSize } from "../../base/model/record.ts";
import { TRANSACTION_PARTS_MAX } from "../../base/model/transaction.ts";
import {
  openBackup,
  type StoredPosition,
  type StoredRecord,
  StoredTopic,
} from "../../engine/log/mod.ts";
import { isLabel, LABEL_RULE, UNNAMED_PARTITIONER } from "../../engine/topics/mod.ts";
import { asBackupFailure, BackupShelf } from "./backup-shelf.ts";
import { type Fields, percentEncoded } from "./client/plan.ts";
import { type Ask, Connection } from "./connection.ts";
import { missingDetails, missingLines, packedDetails, packedLines } from "./missing-records.ts";
import { NodeUnavailable, readAuthorities, unavailable } from "./node-client.ts";
import type { Given } from "./parse.ts";
import type { Output } from "./terminal.ts";
import { tokenOf } from "./token.ts";

/**
 * Maximum bytes of keys, values and headers in one transaction of a topic restore. A larger record
 * is sent alone: as a plain body if its key and headers fit the head of a request.
 */
const BATCH_BYTES = 256 << 10;
/** Maximum headers in one transaction: a JSON body has a limited number of items. */
const BATCH_HEADERS = 5000;
/** Maximum bytes of a record in a transaction: as base64, it still fits the default limit of a body. */
const JSON_RECORD_BYTES = 11 << 20;
/** Maximum characters of a key and headers in the head of a request, which may have 16 KiB. */
const HEAD_CHARS = 12_000;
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

/** A record to restore from a backup, with the offset that it must get in the target topic. */
interface NextRecord extends StoredRecord {
  readonly nextOffset: number;
}

/** What decides in which partition a key lies. */
interface Shape {
  readonly partitions: number;
  readonly partitioner: string;
}

const endsOf = (topic: Record<string, unknown>): readonly number[] =>
  (topic["partition_details"] as { next_offset: number }[]).map((one) => one.next_offset);

/** Why a topic that exists cannot take a backup. This is asked before it gets more partitions, which cannot be undone. */
function obstacleIn(
  topic: Record<string, unknown>,
  { partitions, partitioner }: Shape,
  hasKeys: () => boolean,
): string | undefined {
  const [ends, hash = UNNAMED_PARTITIONER] = [endsOf(topic), topic["partitioner"]];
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
  #topicId = 0;
  #partitions: readonly TargetPartition[] = [];
  #batch: NextRecord[] = [];
  #batchBytes = 0;
  #batchHeaders = 0;
  /** The limits that are lifted until the restore ends, each with the value that resets it. */
  readonly #lifted: Record<string, null> = {};

  constructor(connection: Connection, url: URL, topic: string) {
    this.#url = url;
    this.#topic = topic;
    this.#act = `restore the topic ${topic}`;
    this.#ask = connection.asking(this.#act);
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
    const show = () => this.#ask(`/broker/topics/${this.#topic}?consistency=linearizable`);
    const found = await show().catch((error: unknown) => {
      if (error instanceof NodeUnavailable && error.refusal["error"] === "topic_not_found") return;
      throw error;
    });
    const obstacle = found && obstacleIn(found, shape, hasKeys);
    if (obstacle !== undefined)
      throw unavailable(
        this.#url,
        this.#act,
        `${obstacle}. Delete the topic, or restore it under another name with --as`,
      );
    await this.#ask("/broker/topics", { name: this.#topic, ...shape });
    const shown = await show();
    this.#topicId = Number(shown["topic_id"]);
    this.#partitions = endsOf(shown).map((next) => new TargetPartition(next));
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
      const { messages } = await this.#ask(path);
      const [last] = messages as readonly {
        readonly value_b64: string | null;
        readonly key_b64?: string;
      }[];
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
    const next = { ...record, nextOffset: partition.taken - 1 };
    const headerBytes =
      record.headers.length === 0 ? 0 : Buffer.byteLength(JSON.stringify(headersOf(record)));
    const bytes = record.value.length + (record.key?.length ?? 0) + headerBytes;
    const isPlain = bytes > BATCH_BYTES && fitsRequestHead(record);
    const isAlone = isPlain || bytes > JSON_RECORD_BYTES || record.headers.length > BATCH_HEADERS;
    const isFull =
      this.#batch.length === TRANSACTION_PARTS_MAX ||
      this.#batchHeaders + record.headers.length > BATCH_HEADERS;
    if (isAlone || isFull || this.#batchBytes + bytes > BATCH_BYTES) await this.#flush();
    if (isAlone) return isPlain ? this.#storePlain(next) : this.#storeEncoded(next);
    this.#batch.push(next);
    this.#batchBytes += bytes;
    this.#batchHeaders += record.headers.length;
  }

  /** Ends a topic restore: writes the buffered records, and commits offsets for the consumer groups that have none yet. */
  async finish(positions: readonly StoredPosition[]): Promise<void> {
    await this.#flush();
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
      const page = await this.#ask(`/broker/groups/${this.#topic}?limit=1000${after}`);
      for (const { group, partition, committed_offset: offset } of page[
        "groups"
      ] as readonly Fields[])
        if (offset !== null) known.add(`${partition} ${group}`);
      if (page["next_after"] === null) return known;
      after = `&after=${encodeURIComponent(String(page["next_after"]))}`;
    }
  }

  /** Writes the buffered records of the backup to the target topic in one transaction. */
  async #flush(): Promise<void> {
    const batch = this.#batch;
    if (batch.length === 0) return;
    this.#batch = [];
    this.#batchBytes = 0;
    this.#batchHeaders = 0;
    const produce = batch.map((record) => ({
      topic: this.#topic,
      partition: record.partition,
      ...(record.key !== undefined && { key_b64: record.key.toBase64() }),
      ...(record.headers.length > 0 && headersOf(record)),
      ...(record.eventTimeMs !== -1 && { event_time_ms: record.eventTimeMs }),
      value_b64: base64Of(record),
    }));
    const [{ partition, nextOffset }] = batch as [NextRecord, ...NextRecord[]];
    const key = repeatKey(this.#topicId, partition, nextOffset);
    const { produced } = await this.#ask("/broker/txn?wide_headers=1", {
      produce,
      idempotency_key: key,
    });
    const offsets = produced as readonly { readonly offset: number }[];
    if (batch.some(({ nextOffset }, i) => offsets[i]?.offset !== nextOffset)) throw this.#isOther();
    this.stored += batch.length;
  }

  /** Restores a large record whose key and headers fit the head of a request. */
  async #storePlain(record: NextRecord): Promise<void> {
    const { key, value, eventTimeMs } = record;
    const timed = eventTimeMs === -1 ? "" : `&event_time_ms=${eventTimeMs}`;
    const keyed = key === undefined ? "" : `&key=${percentEncoded(key)}`;
    await this.#ask(
      `${this.#pathOf("produce", record)}${keyed}${timed}`,
      value,
      Object.fromEntries(pairsOf(record).map(([name, text]) => [`record-${name}`, text])),
    );
    this.stored += 1;
  }

  /** Restores a record that no other request can carry. */
  async #storeEncoded(record: NextRecord): Promise<void> {
    const { key, headers, value, traits } = plainOf(record);
    const body = new Uint8Array(
      recordSize(key?.length ?? -1, headers?.length ?? -1, value.length, traits),
    );
    putRecord(body, 0, key, headers, value, 0, value.length, traits);
    await this.#ask(this.#pathOf("produce-encoded", record), body);
    this.stored += 1;
  }

  #pathOf(route: string, { partition, nextOffset }: NextRecord): string {
    return `/broker/topics/${this.#topic}/${route}?partition=${partition}&expected_offset=${nextOffset}&idempotency_key=${repeatKey(this.#topicId, partition, nextOffset)}`;
  }

  #isOther(): Error {
    return unavailable(
      this.#url,
      this.#act,
      "the topic has records that are not from this backup, or another client writes to it. Restore it under another name with --as",
    );
  }
}

/** The idempotency key of a restore request, made from the place of its first record. The keys of transactions are shared by all topics. */
const repeatKey = (topicId: number, partition: number, offset: number): string =>
  `ayder.restore.${topicId}.${partition}.${offset}`;

const base64Of = ({ value, isNull }: StoredRecord): string | null =>
  isNull ? null : value.toBase64();

const pairsOf = ({ headers }: StoredRecord): (readonly [string, string])[] =>
  headers.map(({ name, value }) => [decodeText(name), value ? decodeText(value) : ""]);

/** The headers of a record as `headers`; as `header_list` if that would change or refuse them. */
function headersOf(record: StoredRecord): object {
  const pairs = pairsOf(record);
  const headers = Object.fromEntries(pairs);
  const names = Object.keys(headers);
  const isExact = record.headers.every(isText) && pairs.every(([name], i) => name === names[i]);
  return isExact && JSON.stringify(headers).length <= limits.RECORD_HEADERS_BYTES_MAX
    ? { headers }
    : { header_list: listedHeaders(record.headers) };
}

/** Whether the URL and the headers of a request can carry a record's key and headers unchanged. A node reads them sorted by name. */
function fitsRequestHead(record: StoredRecord): boolean {
  const { key, isNull } = record;
  const pairs = pairsOf(record);
  return (
    !isNull &&
    3 * (key?.length ?? 0) + JSON.stringify(pairs).length < HEAD_CHARS &&
    key?.length !== 0 &&
    pairs.length <= 50 &&
    pairs.every(
      ([name, text], i) =>
        /^[a-z0-9_.-]+$/.test(name) &&
        /^[!-~]+( +[!-~]+)*$/.test(text) &&
        name > (pairs[i - 1]?.[0] ?? ""),
    )
  );
}
