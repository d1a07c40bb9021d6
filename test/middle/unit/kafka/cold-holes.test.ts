// Fetches in holes: scans that must wait for the bucket in the middle of one, and readers that do not move past one.

import { expect, spyOn, test } from "bun:test";
import { AT } from "../../../../src/base/model/batches/layout.ts";
import { coldWait } from "../../../../src/base/model/cold-reads.ts";
import { holeSlice } from "../../../../src/base/model/holes.ts";
import { MARKER_BYTES } from "../../../../src/server/kafka/batches/batch-writer.ts";
import { FETCH } from "../../../../src/server/kafka/fetch.ts";
import { PinnedTopic } from "../../../../src/server/serving/pinned-topic.ts";
import { ADMIN_GRANT } from "../../../support/grant.ts";
import { only } from "../../../support/kafka.ts";
import { decodeBatches } from "../../../support/kafka-batch.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const [BLOCK, END] = [400, 1200];

/** A connection to a partition that is one hole in the bucket. The cache has only the block of the last call of `load`. */
async function reader(version: number) {
  const http = await startHttpNode();
  const node = SimNode.ready(simDisk());
  node.topic("t");
  const ends = { startOffset: 0, nextOffset: END, bytes: 100 };
  let cached = 0;
  const spies = [
    spyOn(PinnedTopic.prototype, "isCold").mockImplementation((_, offset) => offset < END),
    spyOn(node.broker.records, "range").mockReturnValue(ends),
    spyOn(node.broker.records, "writtenOffset").mockReturnValue(END),
    spyOn(PinnedTopic.prototype, "recordCount").mockImplementation((_, offset) => END - offset),
    spyOn(PinnedTopic.prototype, "read").mockImplementation(({ offset }) =>
      Math.floor(offset / BLOCK) === cached
        ? { ...ends, slices: [holeSlice(cached * BLOCK, BLOCK, 0)] }
        : coldWait(new Promise(() => 0)),
    ),
  ];
  const { signal } = new AbortController();
  const seen = { waits: 0 };
  const call = {
    ...{ version, signal, serving: http.serving, broker: node.broker, grant: ADMIN_GRANT },
    // Without room, a fetch that wants to wait is answered at once.
    keep: () => false,
    rest: () => seen.waits++,
  };
  http.serving.liveBroker = node.broker;
  return {
    seen,
    load: (block: number) => (cached = block),
    async fetch(offset: number) {
      const partitions = [{ index: 0, leaderEpoch: -1, offset, maxBytes: 1000 }];
      const topics = [{ name: "t", partitions }];
      const request = { sessionId: 0, waitMs: 60_000, minBytes: 1, maxBytes: 1000, topics };
      const reply = await FETCH.handle(request, call);
      const batch = Buffer.from(only(only(reply.topics).partitions).records);
      const markers: number[] = [];
      expect(decodeBatches(batch, markers)).toEqual([]);
      const last = batch.subarray(version < 10 ? MARKER_BYTES : 0);
      const next = Number(last.readBigInt64BE(0)) + last.readInt32BE(AT.lastOffsetDelta) + 1;
      return { next, markers, hasBody: last.length > AT.records };
    },
    async [Symbol.asyncDispose]() {
      for (const spy of spies) spy.mockRestore();
      await http[Symbol.asyncDispose]();
    },
  };
}

test("a fetch keeps its progress through a hole when the next block is not cached", async () => {
  await using client = await reader(11);

  expect(await client.fetch(0)).toMatchObject({ next: BLOCK, markers: [BLOCK - 1] });
});

test("kafka-go gets an empty batch with a body, without which it goes back to offset 1", async () => {
  await using client = await reader(10);

  expect(await client.fetch(0)).toEqual({ next: BLOCK, markers: [], hasBody: true });
});

test("kafka-python 2.0.2, which fails without a record, gets one before its offset", async () => {
  await using client = await reader(4);

  expect(await client.fetch(0)).toEqual({ next: BLOCK, markers: [-1], hasBody: false });
  client.load(1);
  expect(await client.fetch(7)).toEqual({ next: 2 * BLOCK, markers: [6], hasBody: false });
});

test("a reader that stays in a hole gets further with each fetch, and waits at the end", async () => {
  await using client = await reader(10);
  const reached: number[][] = [];

  for (const [block, offset] of [0, 0, 1, 1].entries()) {
    client.load(block);
    reached.push([(await client.fetch(offset)).next, client.seen.waits]);
  }

  expect(reached).toEqual([
    [BLOCK, 0],
    [2 * BLOCK, 0],
    [END, 0],
    [END, 1],
  ]);
  client.load(0);
  expect((await client.fetch(0)).next).toBe(BLOCK);
});
