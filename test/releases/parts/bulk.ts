// Records that fill segments, so that the node writes bases, archives, compressed files and packs.

import type { Session } from "../session.ts";
import type { Part } from "./part.ts";

const PARTITIONS = 50;

/** Writes about so many MiB to a topic, and deletes them. */
export async function writeWaste(node: Session, mebibytes: number): Promise<void> {
  await node.ask("/broker/topics", { name: "waste", partitions: 1 });
  for (let at = 0; at < 5 * mebibytes; at++)
    await node.ask("/broker/topics/waste/produce", "w".repeat(210_000));
  await node.delete("/broker/topics/waste");
}

/** Writes the same value to every partition. A value compresses only beside its copies, so 0.8.0 sorts them by time. */
async function writeCopies(node: Session, topic: string, rounds: number): Promise<void> {
  for (let round = 0; round < rounds; round++) {
    const parts = [1, 2, 3, 4, 5].map((part) => Bun.SHA512.hash(`${round} ${part}`));
    // Earlier releases would only make a large fixture of them.
    const value = node.since("0.8.0") ? Buffer.concat(parts) : Buffer.alloc(320, `${round} `);
    const produce = Array.from({ length: PARTITIONS }, (_, partition) => ({
      topic,
      partition,
      value_b64: value.toBase64(),
    }));
    await node.ask("/broker/txn", { produce });
  }
}

/** The number of the records of a topic's partitions, and a hash of their offsets, times and values. */
export async function digestOf(node: Session, topic: string, partitions: number) {
  const hash = new Bun.SHA256();
  const reads = Array.from({ length: partitions }, (_, at) => node.records(topic, at));
  const records = (await Promise.all(reads)).flat();
  for (const { partition, offset, timestamp_ms, value_b64 } of records)
    hash.update(`${partition} ${offset} ${timestamp_ms} ${value_b64}\n`);
  return { count: records.length, hash: hash.digest("hex") };
}

/** Fills a segment with records that stay. */
export async function writeLarge(node: Session, name: string): Promise<void> {
  await node.ask("/broker/topics", { name, partitions: 1 });
  for (let at = 0; at < 6; at++)
    await node.ask(`/broker/topics/${name}/produce`, `${at}`.repeat(200_000));
}

export const bulk: Part = {
  since: "0.1.0",
  async write(node, name) {
    await node.ask("/broker/topics", { name, partitions: PARTITIONS });
    await writeCopies(node, name, name.startsWith("early") ? 80 : 1);
  },
  read: async (node, name) => [
    await digestOf(node, name, PARTITIONS),
    name.startsWith("early") && (await digestOf(node, "large", 1)),
  ],
};
