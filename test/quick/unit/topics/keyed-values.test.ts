// Values with and without a key behave alike, although the latter are stored without objects of their own.

import { expect, test } from "bun:test";
import { PrintSum } from "../../../../src/base/lib/codecs/checksum.ts";
import { NO_KEY } from "../../../../src/base/model/keyed-commands.ts";
import { KeyedValues } from "../../../../src/engine/topics/keyed-values.ts";

const placeOf = (topicId: number, key = NO_KEY) => ({ table: 1, topicId, partition: 0, key });

function hashOf(values: KeyedValues): string {
  const sum = new PrintSum();
  values.addTo(sum);
  return sum.text();
}

test("topics share an equal value, and each can change or lose it alone", () => {
  const values = new KeyedValues();
  const set = (place: ReturnType<typeof placeOf>, ...bytes: number[]): void =>
    values.apply({ kind: "keyedSet", ...place, value: Uint8Array.from(bytes) });
  for (const topicId of [3, 2, 1]) set(placeOf(topicId), 0, 255);
  set(placeOf(1, Uint8Array.of(7)), 9);
  expect(values.get(placeOf(1))).toBe(values.get(placeOf(2)));
  expect(values.topicIds(1)).toEqual([1, 2, 3]);
  set(placeOf(2), 5);
  expect(values.all(1, 1).map(({ value }) => [...value])).toEqual([[9], [0, 255]]);
  expect(values.get(placeOf(2))).toEqual(Uint8Array.of(5));

  values.apply({ kind: "keyedRemoved", ...placeOf(2) });
  values.forgetTopic(1);
  expect(values.topicIds(1)).toEqual([3]);
  values.forgetTopic(3);
  expect([values.memoryBytes, hashOf(values)]).toEqual([0, hashOf(new KeyedValues())]);
});
