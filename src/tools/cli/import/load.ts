// Decides where the import of a file continues, and sends the rest of its rows.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { RUN_RECORDS_MAX } from "../../../base/model/transaction.ts";
import { choosePartition, UNNAMED_PARTITIONER } from "../../../engine/topics/mod.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Ask } from "../connection.ts";
import { isLarge, type Outgoing, Sender } from "../sender.ts";
import { BadInput } from "./bad-input.ts";
import { type Destination, explained, type Mark, type Progress } from "./destination.ts";
import type { Row, Rows } from "./rows.ts";
import type { Listener } from "./source.ts";

/** So many rows go to one partition if they have no key, so that a small file keeps its order. */
const TURN_ROWS_MAX = 996;
const TURN_CHARS_MAX = 524_288;

/** One file on its way into a topic. */
export interface Load {
  readonly rows: Rows;
  readonly marks: readonly Mark[];
  readonly topic: Wire.Topic;
  readonly partition: number | undefined;
  readonly isAgain: boolean;
}

type Digests = Pick<Progress, "digest" | "cells_digest">;

/** Computes the digests of a file's first rows. */
function hasherOf({ table }: Rows) {
  const ofRecords = new Bun.CryptoHasher("sha256");
  const ofCells = table && new Bun.CryptoHasher("sha256").update(table.reading);
  return {
    add({ key = "", value, cells }: Row): void {
      ofRecords.update(`${key.length} ${key}${value}`);
      ofCells?.update(JSON.stringify(cells));
    },
    digests: (): Digests => ({
      digest: ofRecords.copy().digest("hex"),
      ...(ofCells && { cells_digest: ofCells.copy().digest("hex") }),
    }),
  };
}

/** The progress in a mark, if it is about this topic. */
export const progressIn = (mark: Mark | undefined, topic: Wire.Topic): Progress | undefined =>
  mark?.progress?.topic_id === topic.topic_id ? mark.progress : undefined;

/** The progress of an import that starts at the first row. */
const noProgress = ({ topic, rows, isAgain }: Load): Progress => ({
  topic_id: topic.topic_id,
  stored: 0,
  rows: rows.count,
  ...hasherOf(rows).digests(),
  again: isAgain,
});

/** How many rows at the start of a file are in the topic already. Throws `BadInput` when continuing would mix two versions. */
export async function storedRowsOf(load: Load, { note }: Listener): Promise<number> {
  const [ofContent, ofPath] = load.marks.map((mark) => progressIn(mark, load.topic));
  if (ofContent !== undefined && ofContent.stored === ofContent.rows) {
    if (!load.isAgain && (await digestsOf(load.rows, load.rows.count)).digest !== ofContent.digest)
      throw new BadInput(
        "The file was imported with other options, and its rows stay as they are: import it into a new topic, or delete the topic first",
      );
    return load.rows.count;
  }
  const earlier = ofContent ?? ofPath;
  if (earlier === undefined || earlier.stored === 0) return 0;
  const digests = await digestsOf(load.rows, earlier.stored);
  if (digests.digest === earlier.digest) return earlier.stored;
  if (ofContent === undefined && (await hasSameCells(load.rows, digests, earlier))) {
    note(`The new rows change the type of a column; the ${earlier.stored} stored rows keep theirs`);
    return earlier.stored;
  }
  if (load.isAgain) return 0;
  throw new BadInput(
    `An earlier import has stored ${earlier.stored} rows, and since then ${ofContent ? "the options have" : "the file or the options have"} changed: undo that, import into a new topic, or store all rows beside those with --again`,
  );
}

async function hasSameCells(
  { table }: Rows,
  digests: Digests,
  earlier: Progress,
): Promise<boolean> {
  if (earlier.cells_digest !== undefined) return earlier.cells_digest === digests.cells_digest;
  // All rows that the file had then decided the types, also those that were not stored.
  const rows = await table?.typedBy(earlier.rows).catch((error: unknown) => {
    if (!(error instanceof BadInput)) throw error;
  });
  return rows !== undefined && (await digestsOf(rows, earlier.stored)).digest === earlier.digest;
}

async function digestsOf(rows: Rows, count: number): Promise<Digests> {
  const hasher = hasherOf(rows);
  let left = count;
  for await (const some of rows.read()) {
    for (const row of some.slice(0, left)) hasher.add(row);
    left -= some.length;
    if (left <= 0) break;
  }
  return hasher.digests();
}

/** A row as a record. */
type SentRow = Outgoing & Pick<Row, "line">;

const senderOf = (ask: Ask, { marks }: Load, progress: () => Progress): Sender<SentRow> =>
  new Sender<SentRow>(ask, {
    marks,
    progress,
    mend: (error, failed) => Promise.reject(explained(error, failed)),
  });

/** Resets the progress of a file, so that all its rows are stored again. */
export const forgetRows = ({ ask }: Destination, load: Load): Promise<void> =>
  senderOf(ask, load, () => noProgress(load)).transact();

/** Returns a function that chooses the partition of each next row. */
function placerOf(
  partition: number | undefined,
  shape: () => Wire.Topic,
): (row: Row, key: Uint8Array | undefined) => number {
  let [rows, chars, turn] = [0, 0, Math.floor(Math.random() * shape().partitions)];
  return (row, key) => {
    const { partitions, partitioner = UNNAMED_PARTITIONER } = shape();
    const rowChars = row.value.length + (row.key?.length ?? 0);
    if (rows === TURN_ROWS_MAX || chars + rowChars > TURN_CHARS_MAX)
      [rows, chars, turn] = [0, 0, (turn + 1) % partitions];
    rows += 1;
    chars += rowChars;
    return partition ?? (key === undefined ? turn : choosePartition(key, partitions, partitioner));
  };
}

/** Stores the rows after the first `skipped`. */
export async function storeRows(
  destination: Destination,
  load: Load,
  skipped: number,
): Promise<void> {
  const [{ ask, name: topic }, { rows }] = [destination, load];
  const hasher = hasherOf(rows);
  let shape = load.topic;
  const partitionOf = placerOf(load.partition, () => shape);
  let seen = 0;
  const progress = (): Progress => ({ ...noProgress(load), stored: seen, ...hasher.digests() });
  const count = (row: Row): void => {
    hasher.add(row);
    seen += 1;
  };
  const sender = senderOf(ask, load, progress);
  const store = async (row: Row): Promise<void> => {
    // Keys follow partitions that are added meanwhile, as those of any producer do.
    if (seen > 0 && seen % RUN_RECORDS_MAX === 0) shape = (await destination.find()) ?? shape;
    const key = row.key === undefined ? undefined : encodeText(row.key);
    const [value, partition, { line }] = [encodeText(row.value), partitionOf(row, key), row];
    const record = {
      topic,
      partition,
      key,
      headers: [],
      value,
      isNull: false,
      eventTimeMs: -1,
      line,
    };
    if (!isLarge(record)) {
      await sender.add(record);
      return count(row);
    }
    // As text, a long row still fits one transaction with its progress: `checkSize` has tried that form.
    await sender.flush();
    count(row);
    await sender.transact(
      { produce: [{ topic, partition, key: row.key, value: row.value }] },
      record,
    );
  };
  for await (const some of rows.read())
    for (const row of some)
      if (seen < skipped) count(row);
      else await store(row);
  if (seen !== rows.count) throw new BadInput("The file has changed while it was read");
  await sender.flush();
}
