// Requests at the edges of the limits stay within their reservations. The batcher throws if one does not, so each test only
// has to show that its requests were stored.

import { expect, test } from "bun:test";
import fc from "fast-check";
import {
  IDEMPOTENCY_KEY_BYTES_MAX,
  KEY_BYTES_MAX,
  LABEL_CHARS_MAX,
  NAME_CHARS_MAX,
  NAMESPACES_MAX,
} from "../../../../src/base/config/limits.ts";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { BATCH_RECORDS_MAX } from "../../../../src/base/model/batch.ts";
import type { Refusal } from "../../../../src/base/model/errors.ts";
import { METADATA_BYTES_MAX } from "../../../../src/base/model/group-commands.ts";
import { KV_KEY_BYTES_MAX } from "../../../../src/base/model/kv.ts";
import { editedRecord } from "../../../../src/base/model/packed-headers.ts";
import { DUPLICATE, emptyEncodedBatch, requestFor } from "../../../../src/base/model/produce.ts";
import {
  EMPTY_TRANSACTION,
  TRANSACTION_PARTS_MAX,
  type Transaction,
} from "../../../../src/base/model/transaction.ts";
import { encodeResults, resultsBytesMax } from "../../../../src/engine/broker/batch-results.ts";
import { runs } from "../../../support/seeded.ts";
import { SimNode, type SimNodeOptions, simDisk, TestClock } from "../../../support/sim/node.ts";
import { wholeBatch } from "../../../support/whole-batch.ts";

const TOPIC = "t".repeat(NAME_CHARS_MAX);
const LABEL = "😀".repeat(LABEL_CHARS_MAX);
const PARTITIONS = 256;
const RUNS = { numRuns: runs(15) };

/** The ends of a range, and the sizes at which a length takes another byte. */
const sizeUpTo = (max: number): fc.Arbitrary<number> =>
  fc.constantFrom(...[1, 127, 128, 16_383, 16_384].filter((size) => size < max), max);
const bytesUpTo = (max: number): fc.Arbitrary<Uint8Array> =>
  sizeUpTo(max).map((size) => new Uint8Array(size).fill(97));
const textUpTo = (bytesMax: number): fc.Arbitrary<string> =>
  fc
    .tuple(fc.constantFrom("a", "é", "€", "😀"), sizeUpTo(bytesMax))
    .map(([letter, size]) => letter.repeat(Math.max(1, size / encodeText(letter).length)));
const maybe = <T>(some: fc.Arbitrary<T>): fc.Arbitrary<T | undefined> =>
  fc.option(some, { nil: undefined, freq: 3 });
const times = <T>(length: number, make: (i: number) => T): T[] =>
  Array.from({ length }, (_, i) => make(i));

/** With the prefix that a scope adds. */
const idempotencyKeys = maybe(bytesUpTo(IDEMPOTENCY_KEY_BYTES_MAX + NAME_CHARS_MAX));
const records = fc
  .tuple(
    maybe(bytesUpTo(KEY_BYTES_MAX)),
    bytesUpTo(20_000),
    maybe(textUpTo(16_000)),
    fc.constantFrom(-1, 0, new TestClock().wall + 600_000),
  )
  .map(([key, value, header, eventTimeMs]) =>
    editedRecord(
      { key, value, eventTimeMs, isNull: false, headers: { bytes: new Uint8Array(0), flags: 0 } },
      { rename: (name) => name, added: header === undefined ? [] : [["h", header]] },
    ),
  );

function start(options: SimNodeOptions = {}): SimNode {
  const node = SimNode.ready(simDisk(), { limits: { segmentBytes: 1 << 22 }, ...options });
  node.topic(TOPIC, PARTITIONS);
  return node;
}

function store(node: SimNode, submit: (waiter: number) => Refusal | undefined): void {
  node.outcomes.delete(0);
  expect(submit(0)).toBeUndefined();
  expect(node.outcome(0)).not.toHaveProperty("refused");
}

const transact = (node: SimNode, parts: Partial<Transaction>): void =>
  store(node, (waiter) =>
    node.broker.transactions.transact(waiter, { ...EMPTY_TRANSACTION, ...parts }, () => undefined),
  );

const recordsIn = ({ broker }: SimNode): number =>
  times(PARTITIONS, (i) => broker.records.count(1, i)).reduce((sum, count) => sum + count);

test("records fit, alone, in batches, in transactions, from hooks and from schedules", () => {
  fc.assert(
    fc.property(records, idempotencyKeys, (record, idempotencyKey) => {
      const node = start();
      const { broker } = node;
      const bytes = (record.key?.length ?? 0) + (record.headers?.length ?? 0) + record.value.length;
      const count = Math.min(PARTITIONS, Math.floor(500_000 / bytes));
      const spread = times(count, (partition) => ({
        ...record,
        topic: TOPIC,
        partition,
        idempotencyKey,
      }));
      const batch = {
        topicId: 1,
        records: spread,
        source: record.value,
        valueBytesMax: Infinity,
        idempotencyKey,
        ack: "configured",
      } as const;
      store(node, (waiter) =>
        broker.produce(waiter, { ...requestFor(1, 0, record), idempotencyKey }),
      );
      store(node, (waiter) => broker.batches.produce(waiter, batch, () => undefined));
      transact(node, { produce: spread, idempotencyKey });
      node.good(
        broker.hooks.receive({
          topic: TOPIC,
          digest: new Uint8Array(16),
          rememberMs: 1,
          record: { ...record, traits: undefined },
        }),
      );
      expect(recordsIn(node)).toBe(2 * count + (idempotencyKey ? 1 : 2));
      const schedule = {
        timing: { kind: "every", everyMs: 1000 },
        missed: "all",
        partition: -1,
        record,
      } as const;
      transact(node, { schedules: [{ op: "set", topic: TOPIC, name: LABEL, part: 0, schedule }] });
      node.clock.pass(5000);
      node.until(() => broker.firings.counts.fired >= 5);
    }),
    RUNS,
  );
});

test("whole batches fit: alone, and between the records of their own and of other partitions", () => {
  const write = fc.tuple(fc.nat(2), bytesUpTo(20_000), fc.boolean(), fc.boolean());
  fc.assert(
    fc.property(fc.array(write, { minLength: 1, maxLength: 20 }), (writes) => {
      const node = start();
      for (const [i, [partition, value, isIdempotent, isAfterRecord]] of writes.entries()) {
        if (isAfterRecord) node.send(1, value, { partition });
        const body = wholeBatch(times(8, () => value));
        const producerId = isIdempotent ? i : -1;
        const batch = { ...emptyEncodedBatch(), topicId: 1, partition, producerId, count: 8, body };
        expect(node.broker.encoded.produce(1000 + i, batch)).toBeUndefined();
      }
      node.outcome(999 + writes.length);
      expect(recordsIn(node)).toBe(8 * writes.length + writes.filter((one) => one[3]).length);
    }),
    RUNS,
  );
});

test("jobs fit: leased from all partitions, as dead letters, and redriven or copied", () => {
  fc.assert(
    fc.property(records, textUpTo(1024), fc.boolean(), (record, reason, isDeleted) => {
      const node = start();
      const { queues } = node.broker;
      const queue = { topic: TOPIC, group: LABEL };
      const small = { key: undefined, headers: undefined, value: new Uint8Array(1) };
      node.topic("dead");
      node.good(queues.set({ ...queue, settings: { deadLetter: "dead" }, from: "earliest" }));
      transact(node, {
        produce: times(PARTITIONS, (partition) => ({
          ...(partition === 0 ? record : small),
          topic: TOPIC,
          partition,
        })),
      });
      for (let left = PARTITIONS; left > 0; ) {
        const { messages } = node.good(
          queues.lease({ ...queue, limit: left, leaseMs: undefined, isWaiting: true }).leased,
        );
        const settlements = messages.map(({ lease }) => ({
          kind: "reject" as const,
          lease,
          reason,
        }));
        node.good(queues.settle({ ...queue, settlements }));
        left -= messages.length;
      }
      if (isDeleted)
        node.good(
          node.broker.deletions.deleteBefore({ topic: TOPIC, partition: 0, beforeOffset: 1 }),
        );
      const redriven = node.good(
        queues.resend({ topic: "dead", max: PARTITIONS, only: {}, mayWrite: () => true }),
      );
      expect(redriven).toMatchObject({ redriven: PARTITIONS, copied: Number(isDeleted) });
    }),
    RUNS,
  );
});

test("the results of the largest batch fit, with the highest offsets", () => {
  const result = {
    partition: PARTITIONS - 1,
    offset: Number.MAX_SAFE_INTEGER,
    duplicate: DUPLICATE.differs,
  };
  for (const count of [0, 1, BATCH_RECORDS_MAX]) {
    const encoded = encodeResults(
      times(count, () => result),
      { partitions: PARTITIONS, rotation: PARTITIONS - 1 },
    );
    expect(encoded.length).toBeLessThanOrEqual(resultsBytesMax(count));
  }
});

test("keys fit: in new namespaces, over expired values, renewed, and as the longest counters", () => {
  fc.assert(
    fc.property(
      textUpTo(4 * LABEL_CHARS_MAX),
      bytesUpTo(KV_KEY_BYTES_MAX),
      bytesUpTo(20_000),
      idempotencyKeys,
      sizeUpTo(TRANSACTION_PARTS_MAX),
      (namespace, key, value, idempotencyKey, parts) => {
        const node = start({ brokerLimits: { namespacesMax: NAMESPACES_MAX } });
        const by = -Number.MAX_SAFE_INTEGER;
        const put = {
          namespace,
          key,
          value,
          ttlMs: 1000,
          expectedCas: -1,
          idempotencyKey: undefined,
          ack: "configured",
        } as const;
        store(node, (waiter) => node.broker.writeKey(waiter, put));
        store(node, (waiter) => node.broker.writeKey(waiter, { ...put, isRenewal: true }));
        node.clock.pass(2000);
        store(node, (waiter) =>
          node.broker.writeKey(waiter, {
            ...put,
            idempotencyKey,
            addition: { by, note: () => undefined },
          }),
        );
        transact(node, {
          idempotencyKey,
          kv: times(parts, (i) => ({ ...put, namespace: `${i}${namespace}`, by })),
        });
        expect(node.replica.kv.lastNamespaceId).toBe(parts + 1);
      },
    ),
    RUNS,
  );
});

test("transactions and positions of Kafka fit", () => {
  fc.assert(
    fc.property(
      textUpTo(512),
      textUpTo(4 * LABEL_CHARS_MAX),
      bytesUpTo(METADATA_BYTES_MAX),
      sizeUpTo(PARTITIONS),
      fc.constantFrom("", TOPIC),
      fc.boolean(),
      fc.array(fc.boolean(), { minLength: 6, maxLength: 6 }),
      (id, group, metadata, partitions, scope, isCommit, areWhole) => {
        const whole = wholeBatch(times(8, () => new Uint8Array(0)));
        const bodies = areWhole.map((isWhole) => (isWhole ? whole : new Uint8Array(16)));
        const node = start();
        const { kafkaTransactions: transactions, kafkaGroups } = node.broker;
        const fresh = {
          id,
          scope,
          scopeName: scope,
          producerId: -1,
          epoch: -1,
          connectedMs: Infinity,
          isVersionTwo: false,
        };
        const sender = { ...fresh, producerId: 7, epoch: 0 };
        const caller = { group, generation: -1, memberId: "", instanceId: undefined };
        const positions = times(partitions, (partition) => ({
          topic: TOPIC,
          partition,
          nextOffset: 1,
          leaderEpoch: 1,
          metadata,
        }));
        const stored = { ok: true as const, value: positions.map(() => undefined) };
        expect(node.wait(transactions.init(fresh, 600_000, 7)).ok).toBe(true);
        expect(node.wait(transactions.open(sender)).ok).toBe(true);
        for (let i = 0; i < 6 * partitions; i++) {
          const batch = {
            ...emptyEncodedBatch(),
            topicId: 1,
            partition: Math.floor(i / 6),
            producerId: 7,
            sequence: 8 * (i % 6),
            count: 8,
            body: bodies[i % 6] as Uint8Array,
          };
          if (transactions.admit(sender, batch) === undefined)
            node.broker.encoded.produce(i, batch);
        }
        expect(node.wait(transactions.addPositions(sender, caller, positions))).toEqual(stored);
        expect(node.wait(kafkaGroups.commit(caller, positions))).toEqual(stored);
        expect(node.wait(transactions.addPositions(sender, caller, positions))).toEqual(stored);
        expect(node.wait(transactions.end(sender, isCommit, 8)).ok).toBe(true);
        expect(recordsIn(node)).toBe(isCommit ? 48 * partitions : 0);
        node.good(
          node.broker.groupChanges.reset({
            topic: { id: 1, name: TOPIC },
            group,
            to: "earliest",
            partition: undefined,
            isDryRun: false,
          }),
        );
        node.good(node.broker.deleteGroup({ topic: TOPIC, group }));
      },
    ),
    RUNS,
  );
});
