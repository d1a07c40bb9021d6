// Topics with every kind of record, their retention and settings, and the offsets of groups.

import { batchesIn } from "../../support/kafka-batch.ts";
import { waitUntil } from "../../support/process/node.ts";
import { fetchCommitted } from "../committed.ts";
import { HOUR_MS, pick, type Session } from "../session.ts";
import type { Part } from "./part.ts";

const BYTES = new Uint8Array([0, 255, 10, 200]);
const LONG_AGO_MS = 1_500_000_000_000;

async function writeRecords(node: Session, name: string): Promise<void> {
  const path = `/broker/topics/${name}/produce`;
  await node.ask(`${path}-ndjson?partition=0`, 'deleted\n{"n":1}\nGrüße\nlast');
  await node.ask(`${path}?partition=1`, BYTES);
  for (const key of "abcd") await node.ask(`${path}?key=${key}`, `of ${key}`);
  await node.ask(`${path}?partition=1`, "event", {
    headers: { "ce-id": "1", "ce-source": "shop", "ce-specversion": "1.0", "ce-type": "paid" },
  });
  if (node.since("0.2.0"))
    await node.ask(`${path}?partition=1`, "headed", { headers: { "record-source": "shop" } });
  if (!node.since("0.3.0")) return;
  const header_list = [
    { name: "a", value_b64: BYTES.toBase64() },
    { name: "a", value_b64: null },
  ];
  await node.ask(`${path}?partition=1&key=gone&tombstone=1`, "");
  await node.ask(`${path}-batch`, {
    records: [
      { partition: 1, key_b64: BYTES.toBase64(), value: "", header_list },
      { partition: 1, value: "timed", event_time_ms: LONG_AGO_MS },
    ],
  });
}

async function describe(node: Session, name: string) {
  const topic = await node.ask(`/broker/topics/${name}`);
  return {
    ...pick(
      topic,
      "partitions",
      "mode",
      "retention",
      "partitioner",
      "settings",
      "partition_details",
    ),
    // Only from 0.3.0 does it list partitions without a commit, and 0.1.0 has no order.
    groups: topic.groups
      .filter((row) => row.committed_offset !== null)
      .sort((a, b) => a.partition - b.partition || a.group.localeCompare(b.group)),
  };
}

export const topics: Part = {
  since: "0.1.0",
  async write(node, name) {
    const commit = (group: string, partition: number, offset: number) =>
      node.ask("/broker/commit", { topic: name, group, partition, offset });
    await node.ask("/broker/topics", { name, partitions: 2, retention: { max_bytes: 1 << 30 } });
    await writeRecords(node, name);
    await node.ask("/broker/delete-before", { topic: name, partition: 0, before_offset: 1 });
    await node.ask("/broker/retention", { topic: name, ttl_ms: 1000 * HOUR_MS });
    await commit("billing", 0, 2);
    await commit("billing", 1, 0);
    await node.ask("/broker/topics", { name: `${name}.rocket`, partitions: 1, mode: "rocket" });
    await node.ask("/broker/topics", { name: `${name}.deleted`, partitions: 1 });
    await node.ask(`/broker/topics/${name}.deleted/produce`, "deleted");
    await node.delete(`/broker/topics/${name}.deleted`);
    if (!node.since("0.2.0")) return;
    await node.ask("/broker/topics", { name, partitions: 3 });
    await node.ask(`/broker/topics/${name}/produce?partition=2`, "grown");
    await commit("deleted", 0, 2);
    await node.delete(`/broker/groups/${name}/deleted`);
    await commit("reset", 0, 3);
    await node.ask(`/broker/groups/${name}/reset/reset`, { to: { offset: 2 }, partition: 0 });
  },
  async read(node, name) {
    const topic = await describe(node, name);
    const partitions = Array.from({ length: topic.partitions }, (_, partition) => partition);
    return {
      topic,
      records: await Promise.all(partitions.map((partition) => node.records(name, partition))),
      rocket: pick(await node.ask(`/broker/topics/${name}.rocket`), "mode", "partitions"),
      deleted: (await node.send(`/broker/topics/${name}.deleted`)).status,
    };
  },
  /** A key must keep its partition. */
  async use(node, name) {
    const places = [];
    for (const key of "abcdefgh") {
      const reply = await node.ask(`/broker/topics/${name}/produce?key=${key}`, "more");
      places.push(pick(reply, "partition", "offset"));
    }
    return places;
  },
};

/** 0.3.0 stored these two without effect, and they must not begin to have one. */
export const settings: Part = {
  since: "0.3.0",
  async write(node, name) {
    await node.ask("/broker/topics", { name, partitions: 1, partitioner: "crc32" });
    await node.ask(`/broker/topics/${name}/settings`, {
      settings: { "message.timestamp.before.max.ms": `${HOUR_MS}`, "compression.type": "gzip" },
    });
    await node.ask(`/broker/topics/${name}/produce`, "x".repeat(500));
  },
  async read(node, name) {
    const { records } = await fetchCommitted(await node.kafka(), name, 0);
    return {
      topic: await describe(node, name),
      codecs: batchesIn(records).map((one) => one.codec),
    };
  },
  async use(node, name) {
    const path = `/broker/topics/${name}/produce?event_time_ms=${LONG_AGO_MS}`;
    return (await node.send(path, "late")).status;
  },
};

/** The node may compact at any time, so only the last record of each key counts. */
export const compacted: Part = {
  since: "0.3.0",
  async write(node, name) {
    const settings = { "cleanup.policy": "compact" };
    await node.ask("/broker/topics", { name, partitions: 1, settings });
    for (const [at, key] of [..."abacab"].entries())
      await node.ask(`/broker/topics/${name}/produce?key=${key}`, `${key}${at}`);
    await node.ask(`/broker/topics/${name}/produce?key=c&tombstone=1`, "");
  },
  read: async (node, name) =>
    Object.fromEntries((await node.records(name)).map((record) => [record.key_b64, record])),
};

/** Retention has deleted the offsets up to 2, which is a loss for a reader. `delete-before` has deleted 3 and 4, which is none. */
export const expired: Part = {
  since: "0.10.0",
  async write(node, topic) {
    const produce = `/broker/topics/${topic}/produce-ndjson`;
    await node.ask("/broker/topics", { name: topic, partitions: 1 });
    await node.ask(produce, "a\nb\nc");
    await node.ask("/broker/retention", { topic, ttl_ms: 1 });
    await waitUntil("retention has deleted the records", async () => {
      const { partition_details } = await node.ask(`/broker/topics/${topic}`);
      return partition_details[0].start_offset === 3 || undefined;
    });
    await node.ask("/broker/retention", { topic, ttl_ms: 1000 * HOUR_MS });
    await node.ask(produce, "d\ne\nf");
    await node.ask("/broker/delete-before", { topic, partition: 0, before_offset: 5 });
  },
  async read(node, topic) {
    const from = async (offset: number) => {
      const reply = await node.send(`/broker/consume/${topic}/reader/0?offset=${offset}`);
      return pick(await reply.json(), "error", "lost_from", "lost_to", "first_offset", "messages");
    };
    return { lost: await from(1), deleted: await from(3) };
  },
};
