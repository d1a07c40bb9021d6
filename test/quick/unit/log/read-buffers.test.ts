// Tests the pool of read buffers: a used buffer is reused only after `recycle`, and the pool's owner is told when to call that.

import { expect, test } from "bun:test";
import { ReadBuffers } from "../../../../src/engine/log/read/read-buffers.ts";
import { LOG_TUNING } from "../../../../src/engine/log/tuning.ts";
import { simDisk } from "../../../support/sim/node.ts";

test("retired buffers are reused only after they are recycled, and the owner is asked once each time", () => {
  const buffers = new ReadBuffers(simDisk(), LOG_TUNING);
  let asked = 0;
  buffers.onRetire = () => {
    asked += 1;
  };
  for (const round of [1, 2]) {
    const [first, second] = [buffers.take(1), buffers.take(1)];
    buffers.retire([first]);
    buffers.retire([second]);

    expect([buffers.hasRetired, asked]).toEqual([true, round]);
    expect([first, second].includes(buffers.take(1))).toBe(false);

    buffers.recycle();

    expect(buffers.hasRetired).toBe(false);
    expect(buffers.take(1)).toBe(second);
  }
});
