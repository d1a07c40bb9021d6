// Batches of encoded records: the sequences of idempotent producers, when producers are forgotten, and time leads.

import { describe, expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { type EncodedBatch, emptyEncodedBatch } from "../../../../src/base/model/produce.ts";
import { putRecord, recordSize } from "../../../../src/base/model/record.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";

const SMALL = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, mergeBytesMin: 1 } };
const DAY_MS = 86_400_000;
let lastWaiter = 1_000_000;

/** Sends a batch of producer 7 to topic 1. The value of each record is its sequence number. */
function send(node: SimNode, fields: Partial<EncodedBatch>): number {
  const batch = { ...emptyEncodedBatch(), topicId: 1, producerId: 7, count: 1, ...fields };
  const values = Array.from({ length: batch.count }, (_, i) => encodeText(`${batch.sequence + i}`));
  batch.body = new Uint8Array(values.reduce((sum, v) => sum + recordSize(-1, -1, v.length), 0));
  values.reduce((at, v) => putRecord(batch.body, at, undefined, undefined, v, 0, v.length), 0);
  lastWaiter += 1;
  const refused = node.broker.encoded.produce(lastWaiter, batch);
  if (refused !== undefined) node.outcomes.set(lastWaiter, { refused });
  return lastWaiter;
}

/** The first offset of a stored batch, `again N` for a repeated one, or the code of the refusal. */
function answerOf(node: SimNode, waiter: number): number | string {
  const outcome = node.outcome(waiter);
  if ("refused" in outcome) return outcome.refused.code;
  return outcome.duplicate === 1 ? `again ${outcome.firstOffset}` : outcome.firstOffset;
}

/** Sends batches one by one, or all before the first is applied. Both must get the same answers. */
const WAYS = {
  applied: (node: SimNode, ...batches: Partial<EncodedBatch>[]) =>
    batches.map((batch) => answerOf(node, send(node, batch))),
  "in flight": (node: SimNode, ...batches: Partial<EncodedBatch>[]) =>
    batches.map((batch) => send(node, batch)).map((waiter) => answerOf(node, waiter)),
};
const answers = WAYS.applied;

function start(options: SimNodeOptions = {}): SimNode {
  const node = SimNode.ready(simDisk(), options);
  node.topic("t", 2);
  return node;
}

/** Cuts the power once everything so far is in a base. */
function throughBase(node: SimNode, options: SimNodeOptions = SMALL): SimNode {
  const filler = node.topic(`filler${node.replica.appliedIndex}`);
  for (let i = 0; i < 30; i++) node.produce(filler, new Uint8Array(8000));
  node.rest();
  expect(node.replica.log.counts.merges).toBeGreaterThan(0);
  const { hash } = node.broker.stateHash();
  const next = node.crashed(options);
  expect(next.broker.stateHash().hash).toBe(hash);
  return next;
}

describe.each(Object.entries(WAYS))("with earlier batches %s", (_, run) => {
  test("the last five batches are answered again, and an older one or a gap is refused", () => {
    const node = start();
    const six = [0, 2, 4, 6, 8, 10].map((at) => ({ sequence: 100 + at, count: 2 }));
    const odd = [{ sequence: 113 }, { sequence: 110 }, { sequence: 111 }];
    expect(run(node, ...six, ...six, ...odd, { sequence: 112 })).toEqual([
      ...[0, 2, 4, 6, 8, 10],
      ...["out_of_sequence", "again 2", "again 4", "again 6", "again 8", "again 10"],
      ...["out_of_sequence", "out_of_sequence", "out_of_sequence", 12],
    ]);
    expect(node.texts(1)).toEqual(Array.from({ length: 13 }, (_, i) => `${100 + i}`));
  });

  test("a new epoch begins at 0, and fences the old one", () => {
    const batches = [{}, { sequence: 1 }, { epoch: 1, sequence: 2 }, { epoch: 1 }, { sequence: 1 }];
    expect(run(start(), ...batches, { epoch: 1 }, { epoch: 1, sequence: 1 })).toEqual([
      ...[0, 1, "out_of_sequence", 2, "stale_epoch", "again 2", 3],
    ]);
  });

  test("sequence numbers continue at 0 after 2^31 - 1", () => {
    const across = { sequence: 2 ** 31 - 2, count: 3 };
    expect(run(start(), across, { sequence: 1 }, across)).toEqual([0, 3, "again 0"]);
  });

  test("each producer and partition has its own sequence, and other producers have none", () => {
    const others = [{ producerId: 2 ** 52 + 7 }, { partition: 1 }, { producerId: -1 }];
    expect(run(start(), {}, ...others, ...others)).toEqual([0, 1, 0, 2, "again 1", "again 0", 3]);
  });
});

test("a repeated batch is not answered before its first copy is committed", () => {
  const node = start();
  send(node, {});
  node.outcome(send(node, {}));
  expect(node.broker.records.range(1, 0).nextOffset).toBe(1);
});

test("a batch that cannot be stored is refused by name, and leaves the sequence as it was", () => {
  const node = start();
  const invalid = [{ count: 0 }, { producerId: 2 ** 53 }, { epoch: -1 }, { sequence: -1 }];
  expect(answers(node, ...invalid)).toEqual(invalid.map(() => "invalid_parameter"));
  const late = { sequence: 1, eventMsMax: node.broker.now() + DAY_MS };
  expect(answers(node, {}, { topicId: 9 }, { partition: 2 }, late, { sequence: 1 })).toEqual([
    ...[0, "topic_not_found", "partition_not_found", "event_time_ahead", 1],
  ]);
});

test("producers are known after a crash, from the log and from a base, and go with their topic", () => {
  let node = start(SMALL);
  answers(node, {}, { sequence: 1, count: 2 });
  node = node.crashed(SMALL);
  expect(answers(node, {}, { sequence: 3 })).toEqual(["again 0", 3]);
  node = throughBase(node);
  expect(answers(node, { sequence: 1, count: 2 }, { sequence: 5 })).toEqual([
    ...["again 1", "out_of_sequence"],
  ]);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
  expect(node.replica.state.producers.size).toBe(0);
  expect(throughBase(node).replica.state.producers.size).toBe(0);
});

test("a producer is forgotten 24 hours and a grace period after its last batch", () => {
  let node = start(SMALL);
  answers(node, { producerId: 9 }, { producerId: 1 });
  node.clock.pass(DAY_MS - 60_000);
  node.rest();
  expect(answers(node, { producerId: 9 }, { producerId: 1, sequence: 1 })).toEqual(["again 0", 2]);
  node = throughBase(node);
  node.clock.pass(120_000);
  node.rest();
  expect(node.replica.state.producers.size).toBe(2);
  for (let i = 0; i < 2; i++) {
    node.clock.pass(600_000);
    node.rest();
  }
  node = throughBase(node);
  expect(answers(node, { producerId: 9 }, { producerId: 1 })).toEqual([3, "again 1"]);
});

test("beyond the limit the oldest producers are forgotten, but none with a batch in flight", () => {
  const node = start({ tuning: { broker: { producersMax: 3 } } });
  const first = (producerId: number) => ({ producerId });
  answers(node, ...[1, 2, 3].map(first));
  expect(WAYS["in flight"](node, { producerId: 1, sequence: 1 }, first(4))).toEqual([3, 4]);
  expect([node.replica.state.producers.size, node.broker.sequences.evicted]).toEqual([3, 1]);
  expect(answers(node, ...[1, 3, 4, 2].map(first))).toEqual(["again 0", "again 2", "again 4", 5]);

  WAYS["in flight"](node, ...Array.from({ length: 500 }, (_, i) => first(100 + i)));
  node.rest();
  expect(node.replica.state.producers.size).toBe(3);
  expect(answers(node, first(599))).toEqual(["again 505"]);
});

test("the time lead of a partition is a power of two that only grows", () => {
  let node = start(SMALL);
  const ahead = (ms: number) => ({ producerId: -1, eventMsMax: node.broker.now() + ms });
  answers(node, ahead(-DAY_MS), ahead(1000));
  expect(node.broker.producer.leads.of(1, 0)).toBe(1000);
  WAYS["in flight"](node, ahead(9000), ahead(3000));
  answers(node, ahead(5000));
  node = throughBase(node);
  expect([node.broker.producer.leads.of(1, 0), node.broker.producer.leads.of(1, 1)]).toEqual([
    16_384, 1000,
  ]);
  expect(answers(node, ahead(3_600_001), ahead(3_600_000))).toEqual(["event_time_ahead", 5]);
  expect(node.broker.producer.leads.of(1, 0)).toBe(2 ** 22);
});

test("the broker is backlogged while more than the limit is unapplied", () => {
  const node = start({ tuning: { broker: { backlogBytes: 1000 } } });
  const waiter = send(node, { count: 1000 });
  node.until(() => node.broker.isBacklogged);
  node.outcome(waiter);
  expect(node.broker.isBacklogged).toBe(false);
});
