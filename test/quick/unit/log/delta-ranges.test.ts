// Tests the delta of a segment whose keys outgrow their memory, and are collected range by range.

import { expect, test } from "bun:test";
import { ByteWriter, encodeText, viewOf } from "../../../../src/base/lib/codecs/bytes.ts";
import {
  CommandCursor,
  newRemembered,
  putCommand,
  putRemembered,
} from "../../../../src/base/model/command-codec.ts";
import {
  putGroupCommitted,
  putGroupDeleted,
  putGroupPositioned,
  putGroupReset,
} from "../../../../src/base/model/group-commands.ts";
import { KEYED_TABLE } from "../../../../src/base/model/keyed-commands.ts";
import {
  kvKeyEnd,
  kvKeyStart,
  putKvDeleted,
  putKvPut,
} from "../../../../src/base/model/kv-codec.ts";
import { newJob } from "../../../../src/base/model/queue.ts";
import { HELD, putMessageHeld, putMessageSettled } from "../../../../src/base/model/queue-codec.ts";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { deriveSegment } from "../../../../src/engine/log/state/derive.ts";
import { KeyItems } from "../../../../src/engine/log/state/key-items.ts";
import { RangedItems } from "../../../../src/engine/log/state/ranged-items.ts";
import { StateFileWriter } from "../../../../src/engine/log/state/state-file.ts";
import { CLUSTER_ID, SegmentBuilder } from "../../../support/log/segment-builder.ts";
import { Prng } from "../../../support/prng.ts";
import { SimDirectory } from "../../../support/sim/directory.ts";

const newFiles = (): SimDirectory => new SimDirectory(new Prng(1), 4096, 2 ** 30);

/** Sets or deletes a key or a schedule. Names repeat, and some begin with others. */
function putChange(writer: ByteWriter, random: Prng, cas: number): void {
  const [id, key] = [1 + random.below(3), encodeText(random.below(600).toString(4))];
  const [value, isSet] = [new Uint8Array(random.below(60)).fill(cas), random.chance(0.8)];
  const place = { table: KEYED_TABLE.schedule, topicId: id, partition: 0, key };
  if (random.chance(0.5))
    putCommand(
      writer,
      isSet ? { kind: "keyedSet", ...place, value } : { kind: "keyedRemoved", ...place },
    );
  else if (isSet) putKvPut(writer, { namespaceId: id, key, cas }, 0, value);
  else putKvDeleted(writer, { namespaceId: id, key, cas }, false);
}

/** Changes an offset, a job, a start offset or the idempotency keys. */
function putOther(writer: ByteWriter, random: Prng): void {
  const [topicId, partition, offset] = [1 + random.below(2), random.below(2), random.below(400)];
  const [name, job] = [encodeText(random.below(200).toString(4)), newJob(partition, offset, 0, 0)];
  const pick = <T>(choices: T[]): T => choices[random.below(choices.length)]!;
  pick([
    () => putGroupCommitted(writer, topicId, partition, offset, name),
    () => pick([putGroupReset, putGroupPositioned])(writer, topicId, partition, offset, name, 0),
    () => putGroupDeleted(writer, topicId, partition, name),
    () => putMessageHeld(writer, topicId, job, HELD.first),
    () => putMessageSettled(writer, topicId, job, 0),
    () => putRemembered(writer, { ...newRemembered(), topicId }, name),
    () =>
      putCommand(writer, {
        kind: "floorRaised",
        topicId,
        partition,
        startOffset: offset,
        bytesBelow: 0,
      }),
  ])();
}

const CASES = [1, 2, 3].flatMap((seed) => [putChange, putOther].map((put) => [seed, put] as const));

test.each(CASES)("a delta has the same bytes in ranges as in one piece, case %#", (seed, put) => {
  const [random, segment] = [new Prng(seed), new SegmentBuilder(1, { fileBytes: 1 << 18 })];
  for (let entry = 0; entry < 30; entry++) {
    const commands = (writer: ByteWriter): void => {
      for (let i = 1; i <= 100; i++) put(writer, random, 100 * entry + i);
    };
    segment.write([{ commands }]);
  }
  const { sequence, salt, position: validBytes, previous, chain } = segment;
  const job = { sequence, salt, clusterId: CLUSTER_ID, validBytes, lastIndex: chain.index };
  const derive = (deltaKeyBytes: number): { delta: Uint8Array; passes: number } => {
    const [files, name] = [newFiles(), fileName(sequence, "delta")];
    segment.putInto(files);
    let passes = 0;
    const read = files.read.bind(files);
    files.read = (file, position, into): number => {
      if (file === segment.name && position === 0) passes += 1;
      return read(file, position, into);
    };
    deriveSegment(files, { kind: "derive_segment", ...job, chain: previous, deltaKeyBytes });
    const delta = new Uint8Array(files.size(name) ?? 0);
    read(name, 0, delta);
    return { delta, passes };
  };
  const [whole, ranged] = [derive(1 << 20), derive(validBytes / 4)];
  expect(whole.passes).toBe(1);
  expect(ranged.passes).toBeWithin(6, 12);
  expect(whole.delta.length).toBeGreaterThan(50_000);
  expect(ranged.delta).toEqual(whole.delta);
});

/** Collects 10,000 puts in 200,000 bytes. Returns how many keys were written after each pass. */
function keysByPass(numberOf: (i: number) => number): readonly number[] {
  const log = new ByteWriter();
  for (let i = 0; i < 10_000; i++) {
    const key = encodeText(String(numberOf(i)).padStart(8, "0"));
    putKvPut(log, { namespaceId: 1, key, cas: 1 }, 0, new Uint8Array(108));
  }
  const counts: number[] = [];
  const readAgain = (visit: (item: CommandCursor) => void): void => {
    counts.push(0);
    const cursor = new CommandCursor().reset(log.bytes, viewOf(log.bytes), 0, log.length);
    while (cursor.next()) visit(cursor);
  };
  const kind = { has: (): boolean => true, id: () => 1, keyStart: kvKeyStart, keyEnd: kvKeyEnd };
  const items = new RangedItems(new KeyItems(kind), { bytesMax: 200_000, readAgain });
  readAgain((item) => items.add(item));
  const writer = new StateFileWriter(newFiles(), "delta");
  writer.item = (): void => void counts.push((counts.pop() ?? 0) + 1);
  items.write(writer);
  return counts;
}

test.each<[string, (i: number) => number]>([
  ["ascending", (i) => i],
  ["descending", (i) => 10_000 - i],
  ["scattered", (i) => (i * 7919) % 10_007],
])("a range of %s keys holds about as many as fit its memory", (_, numberOf) => {
  const counts = keysByPass(numberOf);
  expect(counts.reduce((sum, count) => sum + count)).toBe(10_000);
  // Each key counts 200 bytes.
  expect(Math.max(...counts)).toBeLessThan(1300);
  expect(counts.length).toBeLessThanOrEqual(12);
});

test("many changes of a few keys take one pass", () => {
  expect(keysByPass((i) => i % 50)).toEqual([50]);
});
