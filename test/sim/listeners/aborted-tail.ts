// A partition that ends in an aborted transaction, and a reader that moves its position only on records, as librdkafka does.

import { deepStrictEqual, ok } from "node:assert";
import { LIST_OFFSETS } from "../../../src/server/kafka/list-offsets.ts";
import { type KafkaClient, only } from "../../support/kafka.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import type { Prng } from "../../support/prng.ts";

/** No drawn request names this topic. */
export const TAIL_TOPIC = "team.tail";

async function offsetAt(kafka: KafkaClient, timeMs: number): Promise<number> {
  const topics = [{ name: TAIL_TOPIC, partitions: [{ index: 0, timeMs }] }];
  return only(only((await kafka.ask(LIST_OFFSETS, { topics })).topics).partitions).offset;
}

/** Writes transactions, and leaves the last one open. Returns a function that aborts it, and judges a read to the end. */
export async function writeTail(prng: Prng, connect: () => KafkaClient) {
  let kafka = connect();
  const producer = await transactor(() => kafka, TAIL_TOPIC, { isVersionTwo: true });
  const committed: number[] = [];
  for (let left = prng.below(4); left >= 0; left--) {
    const records = Array(1 + prng.below(4)).fill({ value: "tail", timeMs: 1000 - left });
    const { error, offset: baseOffset } = await producer.write(0, records);
    const found = await offsetAt(kafka, 1000 - left);
    deepStrictEqual([error, found], [0, baseOffset], "A look-up by time misses an open record");
    if (left === 0) break;
    const isCommit = prng.chance(0.5);
    deepStrictEqual(await producer.end(isCommit), 0);
    if (isCommit) committed.push(...records.map((_, i) => baseOffset + i));
  }
  return async (): Promise<void> => {
    kafka = connect();
    await transactor(() => kafka, TAIL_TOPIC);
    const end = await offsetAt(kafka, -1);
    for (let position = 0; position < end; ) {
      const page = await kafka.fetch(TAIL_TOPIC, 0, position, { maxBytes: 1 + prng.below(300) });
      const offsets = page.records.map(({ offset }) => offset);
      const from = Math.max(position, page.startOffset);
      const next = Math.max(from - 1, ...offsets, ...page.markers) + 1;
      ok(next > position, `A reader stays at offset ${position} of ${end}`);
      deepStrictEqual(
        offsets,
        committed.filter((offset) => offset >= from && offset < next),
      );
      position = next;
    }
  };
}
