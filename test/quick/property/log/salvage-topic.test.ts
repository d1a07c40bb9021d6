// The salvage of one topic through the indexes returns what a scan of the whole log returns, and reads far less.

import { expect, spyOn, test } from "bun:test";
import fc from "fast-check";
import { Salvage } from "../../../../src/engine/log/mod.ts";
import { stateProblems } from "../../../../src/tools/cli/export.ts";
import { ByteFiles } from "../../../support/log/byte-files.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

/** A quiet topic of three partitions between the records of a busy one. An earlier topic had the same name. */
function written(
  rounds: number,
  busyBytes: number,
  segmentBytes: number,
  mergeBytesMin: number,
): ByteFiles {
  const node = SimNode.ready(simDisk(), {
    limits: { segmentBytes, slabBytes: 1 << 15, mergeBytesMin },
  });
  node.produce(node.topic("quiet"), "deleted");
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("quiet")!));
  const quiet = node.topic("quiet", 3);
  const busy = node.topic("busy");
  for (let i = 0; i < rounds; i++) {
    // Both records go into one entry.
    node.send(busy, "busy".padEnd(20_000, "."));
    node.produce(quiet, `quiet ${i}`, { partition: i % 3 });
    for (let bytes = 0; bytes < busyBytes; bytes += 20_000)
      node.produce(busy, "busy".padEnd(20_000, "."));
  }
  node.good(node.broker.deletions.deleteBefore({ topic: "quiet", partition: 0, beforeOffset: 2 }));
  if (mergeBytesMin === 1) node.good(node.broker.deletions.deleteTopic(node.broker.topic("busy")!));
  node.replica.log.reclaimer.hurry();
  for (let i = 0; i < 5; i++) node.rest();
  // As a stop does. After a crash, a tail of zeros is unused space.
  node.replica.consensus.savePosition();
  node.rest();
  return ByteFiles.copyOf(node.disk.files);
}

function salvaged(files: ByteFiles, topic: string | undefined) {
  const salvage = new Salvage(files, { topic });
  const records: string[] = [];
  for (const { topic, partition, firstOffset, bytes, start, end } of salvage.records())
    if (topic === "quiet")
      records.push(`${partition}/${firstOffset} ${bytes.subarray(start, end).toHex()}`);
  const missing = salvage.missing.filter((range) => range.topic === "quiet");
  return { records, missing, isDamaged: salvage.damagedPlaces > 0 };
}

test("the bytes read for a quiet topic do not grow with the log between its records", () => {
  const [few = 0, many = 0] = [300_000, 1_200_000].map((busyBytes) => {
    const files = written(18, busyBytes, 1 << 20, 1 << 30);
    const expected = salvaged(files, undefined);
    using read = spyOn(files, "read");
    expect(salvaged(files, "quiet")).toEqual(expected);
    expect(expected.records).toHaveLength(16);
    return read.mock.results.reduce((sum, { value }) => sum + Number(value), 0);
  });

  expect(many).toBeLessThan(1.5 * few);
});

test.each([
  ["segments", 1 << 30],
  ["archives", 1],
])("after any damage, a topic in %s has the records that a scan finds", (kind, mergeBytesMin) => {
  const whole = written(24, 0, 1 << 17, mergeBytesMin);
  expect(whole.list().some((name) => name.endsWith(".archive"))).toBe(kind === "archives");
  expect(salvaged(whole, "quiet")).toEqual(salvaged(whole, undefined));
  const harms = fc.constantFrom("missing", "cut", "garbage", "zeros");
  const names = fc.constantFrom(...whole.list());
  fc.assert(
    fc.property(
      harms,
      names,
      fc.nat(1 << 17),
      fc.integer({ min: -200, max: 200 }),
      (harm, name, from, shift) => {
        const files = ByteFiles.copyOf(whole);
        const bytes = Buffer.from(files.bytesOf(name));
        const record = bytes.indexOf("quiet ", from % bytes.length);
        const at = record < 0 ? from % bytes.length : record + shift;
        if (harm === "missing") files.remove(name);
        else if (harm === "cut") files.truncate(name, at);
        else
          files.write(
            name,
            at,
            new Uint8Array(Math.min(64, Math.max(0, bytes.length - at))).fill(
              harm === "zeros" ? 0 : 7,
            ),
          );

        const scanned = salvaged(files, undefined);
        const found = salvaged(files, "quiet");
        // Damage that costs the topic no record may go unnoticed.
        const isDamaged = scanned.isDamaged && (found.isDamaged || scanned.missing.length > 0);
        expect(found).toEqual({ ...scanned, isDamaged });
      },
    ),
  );
});

test.each(["missing", "zeros", "garbage"])(
  "a file without an intact entry is damage: %s",
  (harm) => {
    const files = written(24, 0, 1 << 17, 1);
    const name = files.list().find((one) => one.endsWith(".archive"));
    expect(salvaged(files, undefined).isDamaged).toBe(false);
    if (harm === "missing") files.remove(name);
    else files.write(name, 0, new Uint8Array(files.size(name)).fill(harm === "zeros" ? 0 : 7));

    for (const topic of [undefined, "quiet"]) expect(salvaged(files, topic).isDamaged).toBe(true);
  },
);

test.each([
  ["segments", 1 << 30],
  ["archives", 1],
])("an export from %s is whole, or says that it may not be", (_kind, mergeBytesMin) => {
  const whole = written(24, 0, 1 << 17, mergeBytesMin);
  const { records } = salvaged(whole, undefined);
  expect(stateProblems(whole)).toEqual([]);
  const check = (prefixes, harm = "missing", from = 0) => {
    const files = ByteFiles.copyOf(whole);
    for (const name of whole.list().filter((one) => prefixes.some((p) => one.startsWith(p)))) {
      const at = from % (files.size(name) || 1);
      if (harm === "missing") files.remove(name);
      else if (harm === "cut") files.truncate(name, at);
      else files.write(name, at, new Uint8Array(files.size(name) - at));
    }
    if (stateProblems(files).length > 0) return;
    for (const found of [salvaged(files, undefined), salvaged(files, "quiet")])
      if (!found.isDamaged) expect(found.records, `${harm} ${prefixes}`).toEqual(records);
  };
  // One file, or all of one stem, such as a segment with its index and delta.
  const prefixes = [...new Set(whole.list().flatMap((name) => [name, name.split(".")[0]]))];
  for (const prefix of prefixes) for (const more of [[], ["meta"]]) check([prefix, ...more]);
  fc.assert(
    fc.property(
      fc.subarray(prefixes, { minLength: 1, maxLength: 3 }),
      fc.constantFrom("missing", "cut", "zeros"),
      fc.nat(1 << 17),
      check,
    ),
  );
});
