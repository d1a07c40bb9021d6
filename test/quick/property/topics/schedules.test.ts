// The table of schedules against a map, with pages so small that slots move.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { decodeText, encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { PrintSum } from "../../../../src/base/lib/codecs/checksum.ts";
import { decodeRow, encodeRow } from "../../../../src/base/model/schedule.ts";
import { ScheduleTable } from "../../../../src/engine/topics/schedules.ts";
import { TOPICS_TUNING } from "../../../../src/engine/topics/tuning.ts";

const newTable = () =>
  new ScheduleTable({
    ...TOPICS_TUNING,
    schedulePageBytes: 512,
    schedulesFreedMax: 2,
    groupBlockAddressesMax: 3,
  });

function setIn(table: ScheduleTable, topicId: number, name: string, dueMs: number) {
  const record = { key: undefined, headers: undefined, value: new Uint8Array(dueMs % 90) };
  const timing = { kind: "at", atMs: dueMs } as const;
  const value = encodeRow({
    timing,
    missed: "last",
    partition: -1,
    record,
    dueMs,
    lastMs: -1,
    late: 0,
  });
  table.apply({ kind: "keyedSet", table: 17, topicId, partition: 0, key: encodeText(name), value });
}

function hashOf(table: ScheduleTable): string {
  const sum = new PrintSum();
  table.addTo(sum);
  return sum.text();
}

test("names, due times, bytes and the hash depend only on what is set", () => {
  const step = fc.tuple(fc.nat(99), fc.integer({ min: 1, max: 2 }), fc.nat(60), fc.nat(1000));
  const check = (steps: [number, number, number, number][]) => {
    const table = newTable();
    const model = [0, 1, 2].map(() => new Map<string, number>());
    for (const [kind, topicId, number, dueMs] of steps) {
      const [name, own] = [`n${number}`, model[topicId] as Map<string, number>];
      if (kind === 50) {
        table.forgetTopic(topicId);
        own.clear();
      } else if (kind % 3 === 0) {
        table.apply({
          kind: "keyedRemoved",
          table: 17,
          topicId,
          partition: 0,
          key: encodeText(name),
        });
        own.delete(name);
      } else {
        setIn(table, topicId, name, dueMs);
        own.set(name, dueMs);
      }
    }
    const fresh = newTable();
    for (const [topicId, own] of model.entries()) {
      for (const [name, dueMs] of own) setIn(fresh, topicId, name, dueMs);
      const listed = Array.from(table.from(topicId, new Uint8Array(0)), ({ name, row }) => [
        decodeText(name),
        decodeRow(row).dueMs,
      ]);
      expect(listed).toEqual([...own].sort(([one], [other]) => (one < other ? -1 : 1)));
      const due: number[] = [];
      for (
        let one = table.takeDue(topicId, 500, 2000);
        one;
        one = table.takeDue(topicId, 500, 2000)
      )
        due.push(decodeRow(one.row).dueMs);
      expect(due).toEqual([...own.values()].filter((ms) => ms <= 500).sort((a, b) => a - b));
    }
    expect([table.size, table.bytes, hashOf(table)]).toEqual([
      fresh.size,
      fresh.bytes,
      hashOf(fresh),
    ]);
  };
  fc.assert(fc.property(fc.array(step, { maxLength: 600, size: "max" }), check), { seed: 1 });
});
