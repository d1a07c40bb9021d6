// Decides where the import of a file continues, and sends its rows in transactions, one at a time and so in order.

import { BadInput } from "./bad-input.ts";
import type { Destination, Mark, Progress, Topic } from "./destination.ts";
import type { Row, Rows } from "./rows.ts";
import type { Listener } from "./source.ts";

/** A transaction has 1,000 parts, and the progress takes four of them. */
const BATCH_ROWS_MAX = 996;
const BATCH_CHARS_MAX = 524_288;

/** One file on its way into a topic. */
export interface Load {
  readonly rows: Rows;
  readonly marks: readonly Mark[];
  readonly topic: Topic;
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
export const progressIn = (mark: Mark | undefined, topic: Topic): Progress | undefined =>
  mark?.progress?.topic_id === topic.topic_id ? mark.progress : undefined;

/** The progress of an import that starts at the first row. */
export const noProgress = ({ topic, rows, isAgain }: Load): Progress => ({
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

/** Stores the rows after the first `skipped`. Prepares each transaction while the node works on the one before. */
export async function storeRows(
  destination: Destination,
  load: Load,
  skipped: number,
): Promise<void> {
  const { rows, marks, topic, partition } = load;
  const hasher = hasherOf(rows);
  let batch: Row[] = [];
  let [seen, chars, turn] = [0, 0, Math.floor(Math.random() * topic.partitions)];
  let underWay: Promise<void> = Promise.resolve();
  const send = async (): Promise<void> => {
    const progress = { ...noProgress(load), stored: seen, ...hasher.digests() };
    // Rows without a key stay together, so that a small file keeps its order.
    const next = turn++ % topic.partitions;
    const partitionOf = ({ key }: Row) => partition ?? (key === undefined ? next : undefined);
    await underWay;
    underWay = destination.store(batch, partitionOf, marks, progress);
    // Its failure is thrown where it is awaited.
    underWay.catch(() => undefined);
    [batch, chars] = [[], 0];
  };
  for await (const some of rows.read()) {
    for (const row of some) {
      const rowChars = row.value.length + (row.key?.length ?? 0);
      if (batch.length === BATCH_ROWS_MAX || (chars > 0 && chars + rowChars > BATCH_CHARS_MAX))
        await send();
      hasher.add(row);
      if (++seen <= skipped) continue;
      batch.push(row);
      chars += rowChars;
    }
  }
  if (seen !== rows.count) throw new BadInput("The file has changed while it was read");
  if (batch.length > 0) await send();
  await underWay;
}
