// A transactional producer of Kafka without any logic. Its methods send one request each, and return Kafka's error.

import { expect } from "bun:test";
import { PRODUCE } from "../../src/server/kafka/produce.ts";
import {
  ADD_OFFSETS_TO_TXN,
  ADD_PARTITIONS_TO_TXN,
  END_TXN,
  INIT_PRODUCER_ID,
  TXN_OFFSET_COMMIT,
} from "../../src/server/kafka/transactions.ts";
import { type KafkaClient, only } from "./kafka.ts";
import { encodeBatch, type KafkaRecord } from "./kafka-batch.ts";

const TRANSACTIONAL = 16;

const partOf = <T>({ topics }: { topics: readonly { partitions: readonly T[] }[] }): T =>
  only(only(topics).partitions);

async function take(client: KafkaClient, id: string, timeoutMs: number) {
  const init = { id, timeoutMs, producerId: -1, epoch: -1 };
  const { error, producerId, epoch } = await client.ask(INIT_PRODUCER_ID, init, 4);
  expect(error).toBe(0);
  return { id, producerId, epoch };
}

interface Options {
  readonly timeoutMs?: number;
  /** Whether it speaks `transaction.version` 2. */
  readonly isVersionTwo?: boolean;
  /** A producer that has taken the id already, and continues. */
  readonly sender?: Awaited<ReturnType<typeof take>>;
}

/** Takes an id, which is also the name of its topic and group. */
export async function transactor(
  by: () => KafkaClient,
  id: string,
  { timeoutMs = 600_000, isVersionTwo = false, sender: earlier }: Options = {},
) {
  const sender = { ...(earlier ?? (await take(by(), id, timeoutMs))) };
  const write = async (sequence: number, given: string | KafkaRecord[], index = 0, name = id) => {
    const all = typeof given === "string" ? [{ value: given }] : given;
    const records = encodeBatch(all, { ...sender, sequence, attributes: TRANSACTIONAL });
    const topics = [{ name, partitions: [{ index, records }] }];
    const request = { transactionalId: id, acks: -1, timeoutMs: 60_000, topics };
    return partOf(await by().ask(PRODUCE, request, isVersionTwo ? 12 : 9));
  };
  return {
    sender,
    write,
    send: async (...args: Parameters<typeof write>) => (await write(...args)).error,
    async open(name = id) {
      const topics = [{ name, partitions: [0] }];
      return partOf(await by().ask(ADD_PARTITIONS_TO_TXN, { ...sender, topics }, 3)).error;
    },
    async move(nextOffset: number, member = { generation: -1, memberId: "" }, name = id) {
      if (!isVersionTwo) await by().ask(ADD_OFFSETS_TO_TXN, { ...sender, group: id }, 3);
      const topics = [{ name, partitions: [{ partition: 0, nextOffset }] }];
      const request = { ...sender, ...member, group: id, topics };
      return partOf(await by().ask(TXN_OFFSET_COMMIT, request, isVersionTwo ? 5 : 3)).error;
    },
    async end(isCommit: boolean) {
      const reply = await by().ask(END_TXN, { ...sender, isCommit }, isVersionTwo ? 5 : 3);
      if (reply.producerId >= 0)
        Object.assign(sender, { producerId: reply.producerId, epoch: reply.epoch });
      return reply.error;
    },
  };
}
