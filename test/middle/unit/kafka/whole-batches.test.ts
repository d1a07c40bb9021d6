// Which batches the log stores whole, and which it converts. None is refused, and a fetch gets the records of each.

import { afterAll, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { constants, zstdCompressSync } from "node:zlib";
import { DamagedRecords } from "../../../../src/base/lib/fatal.ts";
import { emptyEncodedBatch } from "../../../../src/base/model/produce.ts";
import { CODEC } from "../../../../src/base/model/record.ts";
import { inspectLog, Salvage } from "../../../../src/engine/log/mod.ts";
import { unpack } from "../../../../src/server/kafka/batches/unpack.ts";
import { PinnedTopic } from "../../../../src/server/serving/pinned-topic.ts";
import { localTimeAt } from "../../../../src/server/serving/record-times.ts";
import { expected } from "../../../support/fuzz/kafka-parsers.ts";
import { only } from "../../../support/kafka.ts";
import {
  type BatchOptions,
  batchesIn,
  checksum,
  decodeBatches,
  encodeBatch,
  type KafkaRecord,
  seal,
} from "../../../support/kafka-batch.ts";
import { portablePack } from "../../../support/kafka-codecs.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";
import { KafkaNode } from "../../../support/sim/kafka-node.ts";
import type { SimNodeOptions } from "../../../support/sim/node.ts";
import { unreadableBatch } from "../../../support/whole-batch.ts";

const http = await startHttpNode();
afterAll(() => http.stop());

const MIB = 1 << 20;
const noise = (bytes: number, seed = 0): Buffer =>
  createHash("shake128", { outputLength: bytes }).update(`${seed}`).digest();
const events = (count: number, more: (i: number) => KafkaRecord = () => ({})): KafkaRecord[] =>
  Array.from({ length: count }, (_, i) => ({
    value: `${i} an event that repeats itself, an event`,
    timeMs: 1000 + ((7 * i) % 10),
    ...more(i),
  }));
const EVENTS = events(10);
const packed = (codec: number): BatchOptions => ({
  attributes: codec,
  pack: (records) => portablePack(codec, records),
});
const ZSTD = packed(CODEC.zstd);
/** Records of 64 KiB that shrink to a half. */
const large = (count: number): KafkaRecord[] =>
  events(count, (i) => ({ value: noise(32_768, i).toHex() }));

interface Case {
  readonly records?: KafkaRecord[];
  readonly batch?: BatchOptions;
  /** Changes the header. */
  readonly edit?: (batch: Buffer) => unknown;
  readonly settings?: Readonly<Record<string, string>>;
  readonly node?: SimNodeOptions;
}

function start({ settings, node }: Case = {}): KafkaNode {
  const side = new KafkaNode(http.serving, {
    limits: { segmentBytes: 8 * MIB },
    tuning: { broker: { wholeBytesMin: 0 } },
    ...node,
  });
  for (const [name, value] of Object.entries({ "compression.type": "producer", ...settings }))
    side.set(name, value);
  return side;
}

/** Produces a batch and checks the records of a fetch. Returns its form, and the batches that were sent and fetched. */
async function stored(given: Case) {
  const { records = EVENTS, batch, edit, settings } = given;
  const side = start(given);
  const sent = encodeBatch(records, batch);
  edit?.(sent);
  await side.send(0, seal(sent));
  side.commit();
  const batches: Buffer[] = [];
  const read = [];
  while (read.length < records.length)
    for (const { codec, bytes } of batchesIn((await side.fetch(0, read.length)).records ?? null)) {
      expect(bytes.readInt32BE(17)).toBe(checksum(bytes.subarray(21)));
      const body = codec === 0 ? bytes.subarray(61) : await unpack(codec, bytes.subarray(61), 1e7);
      const plain = Buffer.concat([bytes.subarray(0, 61), body]);
      plain.writeInt16BE(bytes.readInt16BE(21) & ~7, 21);
      read.push(...decodeBatches(seal(plain)));
      batches.push(bytes);
    }
  const hasOwnTime = (timeMs = -1) => timeMs !== -1 && !settings?.["message.timestamp.type"];
  const { wall } = side.node.clock;
  const shown = records.map((one) => (hasOwnTime(one.timeMs) ? one : { ...one, timeMs: wall }));
  expect<unknown>(read).toEqual(expected(shown));
  const [form] = only([...side.stats.forms].filter(([, count]) => count === records.length));
  return { form, sent, batches };
}

/** Changes the first record, whose length, attributes, time delta and offset delta take one byte each. */
const withFirst = (pack: (records: Buffer) => Uint8Array): BatchOptions => ({ pack });

/** A batch with so many bytes of records, for a node with the default least size. */
const sized = (bytes: number, batch: BatchOptions = {}): Case => ({
  records: events(1, () => ({
    value: noise(bytes >> 2)
      .toHex()
      .padEnd(bytes - 11),
  })),
  batch,
  node: { tuning: {} },
});

const WHOLE: Readonly<Record<string, Case>> = {
  "14 KiB, uncompressed": sized(14_336),
  "14 KiB in zstd": sized(14_336, ZSTD),
  gzip: { batch: packed(CODEC.gzip) },
  snappy: { batch: packed(CODEC.snappy) },
  lz4: { batch: packed(CODEC.lz4) },
  zstd: { batch: ZSTD },
  "one compressed record": { records: events(1, () => ({ value: "ab".repeat(99) })), batch: ZSTD },
  "the topic's own codec": { batch: ZSTD, settings: { "compression.type": "zstd" } },
  "an idempotent producer": { batch: { producerId: 7 } },
  "the time 0": { records: events(10, (i) => ({ timeMs: i })) },
  "a latest time that is too low": { edit: (batch) => batch.writeBigInt64BE(-1n, 35) },
  "a latest time that is too high": { edit: (batch) => batch.writeBigInt64BE(5000n, 35) },
  "the flag of LogAppendTime": { batch: { attributes: 8 } },
  "an offset and a leader epoch": { edit: (batch) => batch.fill(3, 0, 8).fill(3, 12, 16) },
  "just below 4 MiB": { records: large(63), batch: ZSTD },
};

test.each(Object.entries(WHOLE))(
  "a batch stays whole, with a true header: %s",
  async (_, given) => {
    const { form, sent, batches } = await stored(given);

    const { records = EVENTS, batch } = given;
    const clean = encodeBatch(records, {
      attributes: (batch?.attributes ?? 0) & 7,
      pack: () => sent.subarray(61),
    });
    only(batches).copy(clean, 12, 12, 16);
    expect(form).toBe("whole");
    expect(only(batches).equals(clean)).toBe(true);
  },
);

const CONVERTED: Readonly<Record<string, Case>> = {
  ...Object.fromEntries(
    [0, 1, 2, 3, 4].map((codec) => [
      `a byte less than 14 KiB in codec ${codec}`,
      sized(14_335, packed(codec)),
    ]),
  ),
  "an overlong length": {
    batch: withFirst((all) =>
      Buffer.concat([Buffer.of(all.readUInt8(0) | 128, 0), all.subarray(1)]),
    ),
  },
  "an overlong offset delta": {
    batch: withFirst((all) =>
      Buffer.concat([Buffer.of(all.readUInt8(0) + 2, 0, 0, 128, 0), all.subarray(4)]),
    ),
  },
  "attributes of a record": { batch: withFirst((all) => all.fill(1, 1, 2)) },
  "a time delta in the first record": {
    records: events(10, (i) => ({ timeMs: i === 0 ? 1001 : 1005 })),
    batch: {
      pack: () =>
        encodeBatch(events(10, (i) => ({ timeMs: i === 0 ? 1000 : 1005 })))
          .subarray(61)
          .fill(2, 2, 3),
    },
    edit: (batch) => batch.writeBigInt64BE(1000n, 27),
  },
  "no times": { records: events(10, () => ({ timeMs: -1 })) },
  "one record without a time": { records: events(10, (i) => ({ timeMs: i === 5 ? -1 : 9 })) },
  "a time before 1970": { records: events(10, (i) => ({ timeMs: i === 5 ? -2 : 9 })) },
  LogAppendTime: { settings: { "message.timestamp.type": "LogAppendTime" } },
  "records that do not shrink": {
    records: events(2, (i) => ({ value: noise(999, i) })),
    batch: ZSTD,
  },
  "records that shrink more than 64 times": {
    records: events(10, () => ({ value: "a".repeat(5000) })),
    batch: ZSTD,
  },
  "more than 4 MiB": { records: large(64), batch: ZSTD },
  "a topic in another codec": { batch: ZSTD, settings: { "compression.type": "gzip" } },
  "a topic without compression": { batch: ZSTD, settings: { "compression.type": "uncompressed" } },
  "no compression for a topic in zstd": { settings: { "compression.type": "zstd" } },
  "a wrong checksum of an LZ4 header": {
    batch: { attributes: CODEC.lz4, pack: (all) => portablePack(CODEC.lz4, all).fill(0, 6, 7) },
  },
};

test.each(Object.entries(CONVERTED))("a batch is converted: %s", async (_, given) => {
  expect((await stored(given)).form).toBe("converted");
});

test("the window of a zstd frame is widened to cover its output, and nothing else changes", async () => {
  const params = { [constants.ZSTD_c_windowLog]: 16, [constants.ZSTD_c_contentSizeFlag]: 0 };
  const pack = (records: Buffer) => zstdCompressSync(records, { params });

  const { form, sent, batches } = await stored({ records: large(3), batch: { ...ZSTD, pack } });

  const windowOf = (batch: Buffer): number => 1024 << (batch.readUInt8(66) >> 3);
  expect([form, windowOf(sent), windowOf(only(batches))]).toEqual(["whole", 65_536, MIB]);
  expect(only(batches).subarray(67).equals(sent.subarray(67))).toBe(true);
});

test("a read that ended at the stable end, inside an entry, goes on after the commit", async () => {
  const side = start();
  const { node, topicId } = side;
  const { kafkaTransactions } = node.broker;
  const own = { id: "p", scope: "", scopeName: "", connectedMs: 0, isVersionTwo: true };
  const given = node.wait(kafkaTransactions.init({ ...own, producerId: -1, epoch: -1 }, 9e5, 7));
  if (!given.ok) throw new Error(given.error);
  await side.send(0, encodeBatch(EVENTS));
  await side.send(0, encodeBatch(EVENTS, { ...given.value, attributes: 16 }), "p");
  side.commit();
  expect(node.values(topicId)).toHaveLength(10);

  expect(node.wait(kafkaTransactions.end({ ...own, ...given.value }, true, 8)).ok).toBe(true);

  expect(node.values(topicId, 0, 10)).toHaveLength(10);
});

test("a zstd frame is checked with the window that is stored", async () => {
  const [blockBytes, size, source] = [65_536, 3 * 65_536 + 1000, 100];
  const records = [{ value: "a".repeat(size - 11) }, { value: "second" }].map((one) => ({
    ...one,
    timeMs: 1,
  }));
  const block = (kind: number, length: number, bytes: Uint8Array, last = 0): Buffer => {
    const head = Buffer.alloc(3);
    head.writeUIntLE((length << 3) | (kind << 1) | last, 0, 3);
    return Buffer.concat([head, bytes]);
  };
  // The second record is one match beyond the window of 64 KiB. It is valid only for a decoder whose buffer has wrapped.
  const pack = (plain: Buffer): Buffer => {
    plain.copy(plain, 3 * blockBytes + source, size);
    const match = Buffer.of(0, 1, 0x54, 0, 17, plain.length - size - 3, 0, 0, 0);
    match.writeUIntLE(size - source + 3, 6, 3);
    const run = block(1, blockBytes, Buffer.from("a"));
    const raw = (from: number, to: number) => block(0, to - from, plain.subarray(from, to));
    const head = Buffer.from("28b52ffd0030", "hex");
    return Buffer.concat([
      head,
      raw(0, blockBytes),
      run,
      run,
      raw(3 * blockBytes, size),
      block(2, match.length, match, 1),
    ]);
  };

  await expect(start().send(0, encodeBatch(records, { ...ZSTD, pack }))).rejects.toThrow("Refused");
});

test("looking up a lag, or a time that a header has, opens no batch", async () => {
  const side = start();
  const { node, topicId } = side;
  for (let i = 0; i < 3; i++)
    await side.send(
      0,
      encodeBatch(
        events(10, (j) => ({ timeMs: 100 * i + j })),
        ZSTD,
      ),
    );
  side.commit();
  const { wall } = node.clock;

  expect(await side.search(0, 150)).toMatchObject({ offset: 20, timeMs: 200 });
  const topic = new PinnedTopic(http.serving, node.broker.topic("t")!);
  for (const offset of [10, 15])
    expect(await localTimeAt(http.serving, topic, 0, offset)).toBe(wall);
  expect(await side.search(0, 105)).toMatchObject({ offset: 15, timeMs: 105 });
  expect(await side.search(0, -3)).toMatchObject({ offset: 29, timeMs: 209 });

  expect(node.replica.log.reader.opened.count).toBe(0);
  expect(node.values(topicId)).toHaveLength(30);
});

test("a stored batch that does not open is damage for readers and tools, and can be deleted", async () => {
  const side = start();
  const { node, topicId } = side;
  await side.send(0, encodeBatch(EVENTS));
  side.commit();
  const body = unreadableBatch(Array(10).fill(noise(20)));
  node.broker.encoded.produce(1, { ...emptyEncodedBatch(), topicId, count: 10, body });
  node.outcome(1);
  const read = async (offset: number) =>
    node.broker.records.read({ topicId, partition: 0, offset, maxRecords: 99, maxBytes: MIB });

  expect((await read(0)).slices).toMatchObject([{ baseOffset: 0, count: 10 }]);
  const error = await read(12).catch((thrown: unknown) => thrown);
  expect(error).toBeInstanceOf(DamagedRecords);
  expect(error).toMatchObject({ nextOffset: 20, isRepairing: false });

  const salvage = new Salvage(node.disk.files);
  expect([...salvage.records()]).toMatchObject([{ baseOffset: 0 }]);
  expect(salvage).toMatchObject({ damagedPlaces: 1, missing: [{ offset: 10, endOffset: 20 }] });
  expect(inspectLog(node.disk.files).problems.join()).toContain(
    "Cannot open the batch at offset 10",
  );

  for (const beforeOffset of [15, 20])
    node.good(node.broker.controls.deleteBefore({ topic: "t", partition: 0, beforeOffset }));
  expect(node.broker.records.range(topicId, 0)).toMatchObject({ startOffset: 20, bytes: 0 });
});
