// The free space that a node reserves depends on the size of its volume.

import { expect, test } from "bun:test";
import { reserveFor } from "../../../../src/engine/log/mod.ts";

const MIB = 1 << 20;

test.each([
  // Segment size, volume size and the free space that the node must reserve, in MiB. First: volumes of 500 MiB, 1 GiB and 100 GiB.
  [64, 500, 72],
  [64, 1024, 128],
  [64, 102_400, 192],
  // With smaller segments, the node reserves less free space, and so can use more of a small volume.
  [16, 500, 62.5],
  [1, 100, 12.5],
])(
  "with segments of %d MiB on a volume of %d MiB, the node leaves %d MiB free",
  (segment, volume, reserve) => {
    expect(reserveFor(segment * MIB, volume * MIB)).toBe(reserve * MIB);
  },
);
