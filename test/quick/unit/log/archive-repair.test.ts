// The repair of a file with records from a peer whose batches have other bounds, because it has compacted by key.

import { expect, test } from "bun:test";
import { encodeKept, slicesOfKept } from "../../../../src/engine/log/format/archive.ts";
import { ArchiveRepair } from "../../../../src/engine/log/peer-repair/archive-repair.ts";
import { holeySlice, offsetsIn } from "../../../support/holes.ts";
import { CLUSTER_ID } from "../../../support/log/segment-builder.ts";

const KEY = 256;

test("a repair keeps only the offsets and log indexes of the damaged file", () => {
  const pieces: Uint8Array[] = [];
  const host = {
    allocate: () => [9],
    run: ({ bytes }: { bytes: Uint8Array }) => pieces.push(bytes),
  };
  const ranges = () => [{ key: KEY, firstOffset: 100, nextOffset: 200 }];
  const damaged = { firstIndex: 50, chain: { index: 60 }, index: { ranges } };
  const form = { isSorted: false, entryBytes: 100, firstIndex: 50 };
  const repair = new ArchiveRepair(damaged as never, host as never, CLUSTER_ID, () => 0, form);
  const add = (baseOffset: number, parts: readonly number[], raftIndex: number) => {
    const slice = { ...holeySlice(parts, baseOffset), raftIndex, term: 1 };
    return repair.add(encodeKept(KEY, [slice]), 0, () => undefined);
  };

  expect(add(10, [0, 109], 3)).toBe(true);
  // Another peer answers the next request, and has joined other batches.
  expect(add(110, [40, 0, 0], 55)).toBe(true);
  expect(add(152, [500, 0], 99)).toBe(true);

  const stored = slicesOfKept(Buffer.concat(pieces), KEY) ?? [];
  expect(stored.map((one) => [one.baseOffset, one.count, one.raftIndex, offsetsIn(one)])).toEqual([
    [100, 20, 50, []],
    [120, 32, 55, [150, 151]],
    [152, 48, 60, []],
  ]);
  expect(repair.wanted).toEqual([]);
});
