// ListOffsets by time on a simulated node: its answers against a list of all times, and how much of the partition it reads.

import { expect, test } from "bun:test";
import { LIST_OFFSETS } from "../../../src/kafka/list-offsets.ts";
import { Prng } from "../../../src/lib/prng.ts";
import { emptyEncodedBatch } from "../../../src/model/produce.ts";
import { putRecord, traitsOf } from "../../../src/model/record.ts";
import { startHttpNode } from "../../support/sim/http-node.ts";
import { SimNode, simDisk } from "../../support/sim/node.ts";

const OPTIONS = { tuning: { broker: { timeMarkBytesMin: 500, timeMarksMax: 24 } } };
const RECORDS = 1500;
const VALUE = new Uint8Array(100);
const LATEST = -3;

test.each([1, 2, 3])(
  "a search finds the first record of a time, and skips most others, seed %d",
  async (seed) => {
    const prng = new Prng(seed);
    let node = SimNode.ready(simDisk(seed), OPTIONS);
    const topicId = node.topic("t");
    const times: number[] = [];
    for (let i = 0; i < RECORDS; i++) {
      if (i % 700 === 699) node = node.restarted(OPTIONS);
      // Long ago, as after a migration, and a little out of order.
      const eventMs = 1000 + 10 * i - prng.below(40);
      const body = new Uint8Array(200);
      const end = putRecord(
        body,
        0,
        undefined,
        undefined,
        VALUE,
        0,
        100,
        traitsOf(false, false, eventMs),
      );
      const timed = { eventMsMin: eventMs, eventMsMax: eventMs, isTimed: true };
      const batch = {
        ...emptyEncodedBatch(),
        ...timed,
        topicId,
        body: body.subarray(0, end),
        count: 1,
      };
      expect(node.broker.produceEncoded(2 ** 20 + i, batch)).toBeUndefined();
      node.outcome(2 ** 20 + i);
      times.push(eventMs);
    }
    const start = prng.below(200);
    node.good(node.broker.deleteBefore({ topic: "t", partition: 0, beforeOffset: start }));
    await using http = await startHttpNode();
    const { broker } = node;
    http.serving.broker = broker;
    const turns = setInterval(() => node.rest(), 1);
    using _ = { [Symbol.dispose]: () => clearInterval(turns) };
    let asked = 0;
    const read = broker.read.bind(broker);
    broker.read = (request) => {
      asked += request.maxRecords;
      return read(request);
    };
    const grant = { allows: () => true, covers: () => true };
    const call = { serving: http.serving, broker, grant, signal: new AbortController().signal };

    for (const timeMs of [
      LATEST,
      0,
      99_999,
      ...Array.from({ length: 20 }, () => 1000 + prng.below(15_000)),
    ]) {
      asked = 0;
      const request = {
        topics: [{ name: "t", partitions: [{ index: 0, timeMs, leaderEpoch: -1 }] }],
      };
      const reply = await LIST_OFFSETS.handle(request as never, call as never);

      const wantedMs = timeMs === LATEST ? Math.max(...times) : timeMs;
      const offset = times.findIndex((own, at) => at >= start && own >= wantedMs);
      expect(reply).toMatchObject({
        topics: [{ partitions: [{ offset, timeMs: times[offset] ?? -1 }] }],
      });
      expect(asked).toBeLessThan(RECORDS / 4);
    }
  },
);
