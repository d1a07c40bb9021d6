// What only Kafka's clients store: the sequences of producers, transactions, and groups with their members.

import { expect } from "bun:test";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { HEARTBEAT, JOIN_GROUP, SYNC_GROUP } from "../../../src/server/kafka/groups/membership.ts";
import { OFFSET_COMMIT, OFFSET_FETCH } from "../../../src/server/kafka/groups/offsets.ts";
import { PRODUCE } from "../../../src/server/kafka/produce.ts";
import { INIT_PRODUCER_ID } from "../../../src/server/kafka/transactions.ts";
import { type KafkaClient, only } from "../../support/kafka.ts";
import { encodeBatch, GZIPPED } from "../../support/kafka-batch.ts";
import { assignmentOf, subscriptionOf } from "../../support/kafka-consumer-bytes.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import { committedRecords } from "../committed.ts";
import { pick, SCOPED_TOKEN, type Session } from "../session.ts";
import type { Part } from "./part.ts";

const SESSION_MS = 1_800_000;
/** Enough for a batch that is stored whole. */
const BATCH = Array.from({ length: 40 }, (_, at) => ({
  key: `k${at}`,
  value: at === 1 ? null : `${at}`.padEnd(200, "\xff"),
  headers: [["h", at === 2 ? null : "v"]] as const,
  timeMs: 1_500_000_000_000 + at,
}));

async function connectTo(node: Session, topic: string, token?: string): Promise<KafkaClient> {
  await node.ask("/broker/topics", { name: topic, partitions: 1 });
  return node.kafka(token);
}

/** In the newest version that 0.3.0 knows. */
async function produce(
  client: KafkaClient,
  name: string,
  ...batch: Parameters<typeof encodeBatch>
) {
  const topics = [{ name, partitions: [{ index: 0, records: encodeBatch(...batch) }] }];
  const reply = await client.ask(PRODUCE, { acks: -1, timeoutMs: 30_000, topics }, 9);
  return only(only(reply.topics).partitions);
}

/** The position of the group that has the name of its topic. */
async function positionOf(client: KafkaClient, name: string) {
  const request = { group: name, topics: [{ name, partitions: [0] }] };
  const { topics } = await client.ask(OFFSET_FETCH, request, 6);
  const { nextOffset, metadata, error } = only(only(topics).partitions);
  return { nextOffset, error, metadata: Buffer.from(metadata ?? []).toString() };
}

/** Its notes are the producer's id. */
export const producer: Part<number> = {
  since: "0.3.0",
  async write(node, name) {
    const client = await connectTo(node, name);
    const init = { id: null, timeoutMs: 0, producerId: -1, epoch: -1 };
    const { producerId } = await client.ask(INIT_PRODUCER_ID, init, 4);
    expect(await produce(client, name, [{ value: "plain" }])).toMatchObject({ error: 0 });
    const stored = await produce(client, name, BATCH, { producerId, ...GZIPPED });
    expect(stored).toMatchObject({ error: 0 });
    return producerId;
  },
  read: async (node, name) => ({
    kafka: await committedRecords(await node.kafka(), name),
    http: await node.records(name),
  }),
  /** A repeat, a batch after a gap, and the next batch. */
  async resume(node, name, producerId) {
    const client = await node.kafka();
    const replies = [];
    for (const sequence of [0, 2 * BATCH.length, BATCH.length]) {
      const reply = await produce(client, name, BATCH, { producerId, sequence, ...GZIPPED });
      replies.push(pick(reply, "error", "offset", "baseOffset"));
    }
    return replies;
  },
};

type Sender = Awaited<ReturnType<typeof transactor>>["sender"];

/** A committed, an aborted and a committed transaction, and one that stays open. */
const transactionsOf = (token?: string): Part<Sender> => ({
  since: "0.3.0",
  async write(node, name) {
    const client = await connectTo(node, name, token);
    const one = await transactor(() => client, name);
    for (const [sequence, end] of ["commit", "abort", "commit", "open"].entries()) {
      const errors = [await one.open(), await one.send(sequence, end), await one.move(sequence)];
      if (end !== "open") errors.push(await one.end(end === "commit"));
      expect(errors.filter(Boolean)).toEqual([]);
    }
    return one.sender;
  },
  async read(node, name) {
    const client = await node.kafka(token);
    return {
      records: await committedRecords(client, name),
      position: await positionOf(client, name),
    };
  },
  /**
   * The open transaction holds back a later record until it commits. If 0.3.0 had it in memory, it holds back nothing, and its
   * commit fails. Either way its producer goes on with a new epoch, which fences the old one.
   */
  async resume(node, _, sender) {
    const { id } = sender;
    const client = await node.kafka(token);
    const values = async () => (await committedRecords(client, id)).map(({ value }) => value);
    await produce(client, id, [{ value: "plain" }]);
    const before = await values();
    const old = await transactor(() => client, id, { sender });
    const more = [await old.open(), await old.send(4, "more")];
    const commit = await old.end(true);
    expect(commit === 0, `The commit gets ${commit}`).toBe(node.since("0.4.0"));
    const renewed = await client.ask(INIT_PRODUCER_ID, { ...sender, timeoutMs: 60_000 }, 4);
    const { producerId, epoch } = renewed;
    const next = await transactor(() => client, id, { sender: { id, producerId, epoch } });
    const errors = [await next.open(), await next.send(0, "next"), await next.end(true)];
    expect([renewed.error, ...errors]).toEqual([0, 0, 0, 0]);
    expect([CODE.invalidProducerEpoch, CODE.producerFenced]).toContain(await old.open());
    return { before, more, commit, after: await values(), position: await positionOf(client, id) };
  },
});

export const transactions = transactionsOf();
/** An id belongs to the scope of its token, whose stored form has changed over the releases. */
export const scopedTransactions = transactionsOf(SCOPED_TOKEN);

/** A group with a member and a position. */
export const group: Part<{ group: string; memberId: string; generation: number }> = {
  since: "0.3.0",
  async write(node, name) {
    const client = await connectTo(node, name);
    await produce(client, name, [{ value: "read" }, { value: "unread" }]);
    const protocols = [{ name: "range", metadata: subscriptionOf([name]) }];
    const join = { group: name, sessionMs: SESSION_MS, protocolType: "consumer", protocols };
    const { memberId, generation } = await client.ask(JOIN_GROUP, { ...join, memberId: "" }, 3);
    const member = { group: name, memberId, generation };
    const assignments = [{ memberId, assignment: assignmentOf({ [name]: [0] }) }];
    expect(await client.ask(SYNC_GROUP, { ...member, assignments }, 3)).toMatchObject({ error: 0 });
    const partitions = [{ partition: 0, nextOffset: 1, metadata: Buffer.from("a note") }];
    await client.ask(OFFSET_COMMIT, { ...member, topics: [{ name, partitions }] }, 7);
    return member;
  },
  read: async (node, name) => positionOf(await node.kafka(), name),
  resume: async (node, _, member) => (await (await node.kafka()).ask(HEARTBEAT, member, 3)).error,
};
