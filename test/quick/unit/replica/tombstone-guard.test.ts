// Which records of a compacted partition may cross between two nodes in a repair.

import { expect, test } from "bun:test";
import { NO_MARKS } from "../../../../src/base/model/compaction-marks.ts";
import { TombstoneGuard } from "../../../../src/engine/replica/peer-repair/tombstone-guard.ts";

const KEY = 7;

/** A node whose files are clean up to `clean`. Tombstones below 100 may be purged, and all members are asked for 200. */
function node(clean: number, { isReady = true, cleanAtMs = 0, gapFrom = 300 } = {}) {
  const keys = {
    cleanTo: () => clean,
    limitClean: (_key: number, offset: number) => {
      clean = Math.min(clean, offset);
    },
  };
  const marksOf = () => ({ ...NO_MARKS, cleanTo: 200, purgeTo: 100, cleanAtMs });
  const offsets = { marksOf, floorOf: () => 0, endOf: () => 300 };
  const ranges = [{ nextOffset: gapFrom }, { firstOffset: gapFrom + 10, nextOffset: 400 }];
  const segments = { of: () => ranges.map((range) => ({ index: { range: () => range } })) };
  return new TombstoneGuard({ keys, segments } as never, offsets as never, () => isReady);
}

const verdict = (asker: TombstoneGuard, peer: TombstoneGuard, from: number, to: number) =>
  peer.judge(KEY, from, to, asker.ask(KEY));

test("members that have been asked repair each other, whichever has made the last pass", () => {
  expect(verdict(node(200), node(100), 0, 300)).toBe("serve");
  expect(verdict(node(100), node(200), 0, 300)).toBe("serve");
});

test("a node that takes records is no cleaner than all members have said that they are", () => {
  expect(node(200).ask(KEY)).toEqual({ cleanTo: 100, wantedTo: 100 });
  expect(node(200, { cleanAtMs: 1 }).ask(KEY)).toEqual({ cleanTo: 200, wantedTo: 200 });
});

test("files are clean only up to a gap, although an older version has marked them beyond it", () => {
  const marked = (gapFrom) => node(200, { cleanAtMs: 1, gapFrom });

  expect(marked(300).judge(KEY, 50, 120, marked(50).ask(KEY, 50))).toBe("never");
  expect(marked(300).judge(KEY, 150, 180, marked(150).ask(KEY, 150))).toBe("serve");
  expect(verdict(marked(50), marked(300), 70, 90)).toBe("serve");
  expect(verdict(marked(300), marked(150), 0, 50)).toBe("later");
  expect(verdict(marked(300), marked(150), 160, 190)).toBe("serve");
  expect(marked(150).ask(KEY, 150)).toEqual({ cleanTo: 150, wantedTo: 200 });
});

test("an old copy serves no record whose tombstone the other node may have removed", () => {
  expect(verdict(node(100), node(50), 0, 10)).toBe("later");
  expect(verdict(node(100), node(50), 99, 300)).toBe("later");
  expect(verdict(node(100), node(50), 100, 300)).toBe("serve");
});

test("an old copy gets no hole in place of a tombstone that it needs", () => {
  expect(verdict(node(50), node(100), 0, 50)).toBe("serve");
  expect(verdict(node(50), node(100), 0, 51)).toBe("never");
  expect(verdict(node(50), node(100), 99, 300)).toBe("never");
  expect(verdict(node(50), node(100), 100, 300)).toBe("serve");
});

test("a node that is not ready trusts its files, and not its marks", () => {
  expect(verdict(node(200, { isReady: false }), node(100), 0, 10)).toBe("later");
  expect(verdict(node(100), node(200, { isReady: false }), 150, 300)).toBe("later");
});
