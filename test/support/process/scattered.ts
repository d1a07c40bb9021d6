// Writes as a Kafka producer with random keys does: each request has one record for every partition.

import { expect } from "bun:test";
import { PRODUCE } from "../../../src/server/kafka/produce.ts";
import { KafkaClient, kafkaPort, only } from "../kafka.ts";
import { encodeBatch } from "../kafka-batch.ts";
import type { NodeProcess } from "./node.ts";

/** The value at an offset of a partition. */
export const scatteredValue = (partition: number, offset: number, bytes = 200): string =>
  `${partition} ${offset} `.padEnd(bytes, "an event ");

interface Scattering {
  readonly partitions: number;
  readonly rounds: number;
  /** The rounds that were written before. */
  readonly from?: number;
  readonly bytes?: number;
}

/** Appends `rounds` records to each of the first partitions of a topic. */
export async function scatter(
  node: Pick<NodeProcess, "line">,
  name: string,
  { partitions, rounds, from = 0, bytes }: Scattering,
  connection: { host?: string; token?: string } = {},
): Promise<void> {
  using client = await KafkaClient.connect(await kafkaPort(node), connection);
  for (let offset = from; offset < from + rounds; offset++) {
    const batches = Array.from({ length: partitions }, (_, index) => ({
      index,
      records: encodeBatch([{ value: scatteredValue(index, offset, bytes), timeMs: 1000 }]),
    }));
    const request = { acks: -1, timeoutMs: 30_000, topics: [{ name, partitions: batches }] };
    const { topics } = await client.ask(PRODUCE, request);
    expect(only(topics).partitions.filter(({ error }) => error !== 0)).toEqual([]);
  }
}
