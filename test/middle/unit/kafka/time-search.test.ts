// ListOffsets by time on a simulated node: its answers against a list of all times, and how much of the partition it reads.

import { expect, test } from "bun:test";
import { emptyEncodedBatch } from "../../../../src/base/model/produce.ts";
import { putRecord, traitsOf } from "../../../../src/base/model/record.ts";
import { LIST_OFFSETS } from "../../../../src/server/kafka/list-offsets.ts";
import { ADMIN_GRANT } from "../../../support/grant.ts";
import { Prng } from "../../../support/prng.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const OPTIONS = { tuning: { broker: { timeMarkBytesMin: 500, timeMarksMax: 24 } } };
const RECORDS = 1500;
const VALUE = new Uint8Array(100);
const LATEST = -3;

/** Writes a record as a Kafka client does. */
function produceEncoded(node: SimNode, topicId: number, waiter: number, eventMs: number): void {
  const body = new Uint8Array(200);
  const traits = traitsOf(false, false, eventMs);
  const end = putRecord(body, 0, undefined, undefined, VALUE, 0, VALUE.length, traits);
  const timed = { eventMsMin: eventMs, eventMsMax: eventMs, isTimed: true };
  const batch = {
    ...emptyEncodedBatch(),
    ...timed,
    topicId,
    body: body.subarray(0, end),
    count: 1,
  };
  expect(node.broker.encoded.produce(waiter, batch)).toBeUndefined();
  node.outcome(waiter);
}

/** Searches partition 0 of the topic `t`. Tells also how many records the node was asked to read. */
async function search(node: SimNode, timeMs: number, readsMax = Infinity) {
  await using http = await startHttpNode();
  const { broker } = node;
  http.serving.liveBroker = broker;
  const turns = setInterval(() => node.rest(), 1);
  const read = broker.records.readSet;
  const client = new AbortController();
  let [asked, reads] = [0, 0];
  broker.records.readSet = (requests, limits) => {
    asked += requests[0]!.maxRecords;
    if (++reads >= readsMax) client.abort();
    return read.call(broker.records, requests, limits);
  };
  const call = { serving: http.serving, broker, grant: ADMIN_GRANT, signal: client.signal };
  const request = { topics: [{ name: "t", partitions: [{ index: 0, timeMs, leaderEpoch: -1 }] }] };
  try {
    const reply = await LIST_OFFSETS.handle(request as never, call as never);
    node.rest();
    return { reply, asked };
  } finally {
    clearInterval(turns);
    broker.records.readSet = read;
  }
}

/** Checks the answers of searches for many times, and that each reads less than a quarter of the records. */
async function expectCheapSearches(node: SimNode, prng: Prng, times: number[], start = 0) {
  const drawn = Array.from({ length: 20 }, () => 1000 + prng.below(15_000));
  for (const timeMs of [LATEST, 0, 99_999, ...drawn]) {
    const { reply, asked } = await search(node, timeMs);

    const wantedMs = timeMs === LATEST ? Math.max(...times) : timeMs;
    const offset = times.findIndex((own, at) => at >= start && own >= wantedMs);
    expect(reply).toMatchObject({
      topics: [{ partitions: [{ offset, timeMs: times[offset] ?? -1 }] }],
    });
    expect(asked).toBeLessThan(RECORDS / 4);
  }
}

/** Long ago, as after a migration, and a little out of order. */
const drawTimes = (prng: Prng): number[] =>
  Array.from({ length: RECORDS }, (_, i) => 1000 + 10 * i - prng.below(40));

test.each([1, 2, 3])(
  "a search finds the first record of a time, and skips most others, seed %d",
  async (seed) => {
    const prng = new Prng(seed);
    let node = SimNode.ready(simDisk(seed), OPTIONS);
    const topicId = node.topic("t");
    const times = drawTimes(prng);
    for (const [i, eventMs] of times.entries()) {
      if (i % 700 === 699) node = node.restarted(OPTIONS);
      produceEncoded(node, topicId, 2 ** 20 + i, eventMs);
    }
    const start = prng.below(200);
    node.good(
      node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: start }),
    );

    await expectCheapSearches(node, prng, times, start);
  },
);

test.each([0, 50, 90])(
  "records that one search has read are skipped by later ones, also after a restart: %d percent from Kafka",
  async (percent) => {
    const prng = new Prng(percent);
    let node = SimNode.ready(simDisk(percent), OPTIONS);
    const topicId = node.topic("t");
    const times = drawTimes(prng);
    for (const [i, eventMs] of times.entries()) {
      if (prng.below(100) < percent) produceEncoded(node, topicId, 2 ** 20 + i, eventMs);
      else node.produce(topicId, "x".repeat(100), { traits: traitsOf(false, false, eventMs) });
      // Searches between the writes, some of which their clients give up.
      if (i % 400 === 399) await search(node, LATEST, 1 + prng.below(30));
    }
    await search(node, LATEST);
    node = node.restarted(OPTIONS);

    await expectCheapSearches(node, prng, times);
  },
);

test("records without an event time are searched for the highest time only once", async () => {
  const node = SimNode.ready(simDisk(1), OPTIONS);
  const topicId = node.topic("t");
  for (let i = 0; i < RECORDS; i++) node.produce(topicId, "x".repeat(100));

  const [first, second] = [await search(node, LATEST), await search(node, LATEST)];

  expect(second.reply).toEqual(first.reply);
  expect(second.asked).toBeLessThan(RECORDS / 4);
});

test("a search whose answer is the first record that it sees reads little of an archive", async () => {
  const limits = { segmentBytes: 1 << 20, slabBytes: 1 << 16, tailBytes: 1 << 16, segmentsKept: 0 };
  const node = SimNode.ready(simDisk(1), { limits: { ...limits, sorts: true } });
  const topicId = node.topic("t", 2);
  for (let i = 0; i < 600; i++) node.produce(topicId, "x".repeat(2000), { partition: i % 2 });
  node.until(() => node.replica.log.counts.sorting.segments > 0);
  const { files } = node.replica.log.reader;
  files.diskBytes = 0;

  expect((await search(node, 0)).reply).toMatchObject({
    topics: [{ partitions: [{ offset: 0 }] }],
  });
  expect(files.diskBytes).toBeWithin(1, 100_000);
});
