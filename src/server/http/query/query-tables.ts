// Finds the topics that an SQL statement reads, and the offset ranges to load from them.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { PartitionRange, TableSource } from "../../../query/runner/mod.ts";
import {
  findTopic,
  type Grant,
  hasLost,
  limitRanges,
  noTopic,
  PinnedTopic,
  partitionsOf,
  readGate,
  recordsGate,
  sinceOf,
  timeAt,
  topicRefusal,
} from "../../serving/mod.ts";
import type { SqlQuery } from "../schemas/sql.ts";
import type { HttpServices } from "../services.ts";
import { overtakenAt } from "./stream-source.ts";

/** A topic that an SQL statement reads as a table. */
export interface Table {
  readonly topic: PinnedTopic;
  readonly source: TableSource;
  /** Set if retention has overtaken the statement, which reads at this offset. */
  lossAt(partition: number, offset: number): Refusal | undefined;
}

/** Finds the topics that an SQL statement uses as tables. A token learns nothing about topics outside its scope, not even their names. */
export async function findTables(
  services: HttpServices,
  grant: Grant,
  query: SqlQuery,
  names: readonly string[],
  acceptsLoss: boolean,
): Promise<Result<readonly Table[], Refusal>> {
  const tables: Table[] = [];
  for (const name of names) {
    const topic = topicOf(services, grant, query, name);
    if (!topic.ok) return topic;
    const elsewhere = recordsGate(services, topic.value);
    if (elsewhere !== undefined) return fail(elsewhere);
    const source = await sourceOf(services, topic.value, query, name);
    if (!source.ok) return source;
    const offsets = entryOf(query.from_offsets, name);
    const lost = acceptsLoss ? undefined : lossBefore(services, topic.value, offsets ?? []);
    if (lost !== undefined) return fail(lost);
    // Without an offset of the client's, a partition begins at the oldest record that is left.
    const lossAt = (partition: number, offset: number): Refusal | undefined =>
      offset === source.value.ranges[partition]?.from && !offsets?.[partition]
        ? undefined
        : overtakenAt(services, topic.value, partition, offset);
    tables.push({ topic: topic.value, source: source.value, lossAt });
  }
  return succeed(tables);
}

/** The refusal of the first offset that retention has passed. 0 means the oldest record. */
function lossBefore(
  { lostReaders }: HttpServices,
  topic: PinnedTopic,
  offsets: readonly number[],
): Refusal | undefined {
  const lost = offsets
    .map((offset, partition) => ({ topicId: topic.id, partition, offset }))
    .find((start) => start.offset > 0 && hasLost(topic.broker, start));
  return lost && lostReaders.refuse(lost, topic.partition(lost.partition).startOffset);
}

/** Looks up a table name in a per-table request option, ignoring case as SQL does. */
const entryOf = <T>(entries: Readonly<Record<string, T>> | undefined, name: string) =>
  Object.entries(entries ?? {}).find(([key]) => isSameName(key, name))?.[1];

const isSameName = (one: string, other: string): boolean =>
  one.length === other.length && one.toLowerCase() === other.toLowerCase();

/** The letter cases in which a text has a word. */
const spellingsOf = (text: string, word: string): ReadonlySet<string> =>
  new Set(text.match(new RegExp(`(?<!\\w)${word.replace(/\W/g, "\\$&")}(?!\\w)`, "gi")));

function topicOf(
  services: HttpServices,
  grant: Grant,
  { tables, sql }: SqlQuery,
  name: string,
): Result<PinnedTopic, Refusal> {
  // During a re-sync, every topic would seem to be missing.
  const gate = readGate(services, true);
  if (gate !== undefined) return fail(gate);
  const named = entryOf(tables, name);
  if (named !== undefined) return findTopic(services, grant, named.topic);
  const found = Iterator.from(services.broker.topics())
    .filter(
      (topic) =>
        isSameName(topic.name, name) && topicRefusal(grant, "read", topic.name) === undefined,
    )
    .map((topic) => new PinnedTopic(services, topic))
    .toArray();
  const [topic, another] = found;
  if (topic === undefined) return fail(topicRefusal(grant, "read", name) ?? noTopic(name));
  if (another === undefined) return succeed(topic);
  // The exact spelling decides, unless the statement has the other one, too: DuckDB would read one table for both.
  const exact = found.find((candidate) => candidate.name === name);
  const spellings = spellingsOf(sql, name);
  if (exact !== undefined && !found.some((other) => other !== exact && spellings.has(other.name)))
    return succeed(exact);
  return fail(
    refuse(
      "invalid_sql",
      `Topics ${topic.name} and ${another.name} differ only in case, which SQL ignores: give them other names in tables`,
    ),
  );
}

/** The offset range to read from a partition, and its readable range. */
interface Part extends PartitionRange {
  readonly startOffset: number;
  readonly nextOffset: number;
}

async function sourceOf(
  services: HttpServices,
  topic: PinnedTopic,
  query: SqlQuery,
  name: string,
): Promise<Result<TableSource, Refusal>> {
  const offsets = entryOf(query.from_offsets, name);
  const wanted = await partsOf(services, topic, query, offsets, name);
  if (!wanted.ok) return wanted;
  const recordsMax = query.records_max ?? Number.MAX_SAFE_INTEGER;
  // If the SQL request has offsets, read from there on, so that the next request can continue. Otherwise read the newest records.
  const parts = await limitRanges({ topic, reading: services.reading }, wanted.value, {
    recordsMax,
    isNewest: offsets === undefined,
  });
  // If the SQL request's record limit cut off a partition's older records, cut all partitions at the same timestamp.
  let sinceMs: number | undefined;
  for (const [i, { partition, from }] of parts.entries())
    if (from !== wanted.value[i]?.from)
      sinceMs = Math.max(sinceMs ?? 0, (await timeAt(services, topic, partition, from)) ?? 0);
  const decode = entryOf(query.tables, name)?.decode ?? query.decode;
  return succeed({
    topic: topic.name,
    ranges: parts.map(({ partition, from, to }) => ({ partition, from, to })),
    ...(sinceMs !== undefined && { sinceMs }),
    isWhole: parts.every(
      ({ from, to, nextOffset }, i) => from === wanted.value[i]?.from && to >= nextOffset,
    ),
    isPart: parts.some(
      ({ from, to, startOffset, nextOffset }) => from > startOffset || to < nextOffset,
    ),
    ...(decode !== undefined && { decode }),
  });
}

/** The offset ranges that an SQL request selects in a topic, before the record limit is applied. */
async function partsOf(
  services: HttpServices,
  topic: PinnedTopic,
  query: SqlQuery,
  offsets: readonly number[] | undefined,
  name: string,
): Promise<Result<readonly Part[], Refusal>> {
  // The topic may have gained partitions since a reply returned the offsets.
  if (offsets !== undefined && offsets.length > topic.partitions)
    return fail(
      invalidParameter(
        `from_offsets.${name}`,
        offsets,
        `must have at most one offset per partition: ${topic.partitions}`,
      ),
    );
  const since = sinceOf(services, query);
  if (!since.ok) return since;
  // A node that lags would answer with offsets below those asked for, and the client would read records twice.
  if (offsets?.some((offset, at) => offset > topic.writtenOffset(at))) {
    const confirmed = await topic.broker.readBarrier(services.config.writeTimeoutMs);
    if (!confirmed.ok) return confirmed;
  }
  const partitions = partitionsOf(topic, undefined);
  const firsts =
    offsets ?? (since.value === undefined ? [] : await topic.offsetsSince(partitions, since.value));
  return succeed(
    partitions.map((partition) => {
      const { startOffset, nextOffset } = topic.partition(partition);
      const first = Math.max(firsts[partition] ?? 0, startOffset);
      const from = Math.min(first, topic.writtenOffset(partition));
      return { startOffset, nextOffset, partition, from, to: Math.max(from, nextOffset) };
    }),
  );
}
