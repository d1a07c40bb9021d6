// Every route gets its largest request from many clients at once, on a warm node with a full pool.

import { expect, test } from "bun:test";
import { send } from "../../../bench/growth/subject.ts";
import { crowds, fillPool } from "../../../bench/memory/crowds.ts";
import { storeLargest } from "../../../bench/memory/largest.ts";
import { startLimited } from "../../../bench/memory/limited.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { metrics } from "../../support/process/node-client.ts";

/** A request without a body that its route refuses unless it names something. */
const REFUSED = /^deleteKeys /;
/** A full node may have no memory for these: it refuses them, or ends their query. */
const SHORT_OF_MEMORY = ["503", "413", "422", "cut"];

test.each([
  [512, "0"],
  [1024, "2"],
])(
  "in %d MiB with %s HTTP threads, no crowd takes a node beyond its limit",
  async (mib, threads) => {
    const env = { RF_MEMORY_BYTES: `${mib}MiB`, RF_HTTP_THREADS: threads };
    await using node = await startLimited(mib, { dataDir: testDirectory(), wrapper: [], env });
    await storeLargest(node);
    const faults = [];
    for (const isFull of [false, true]) {
      if (isFull) await fillPool(node);
      let highestMib = 0;
      for await (const crowd of crowds(node)) {
        const { name, wanted, replies, peakMib } = crowd;
        const others = Object.keys(replies).filter((status) => !SHORT_OF_MEMORY.includes(status));
        const isRight =
          wanted === undefined ||
          REFUSED.test(name) ||
          (others.every((status) => Number(status) === wanted) && (isFull || others.length > 0));
        if (peakMib > mib || !isRight) faults.push({ isFull, ...crowd });
        highestMib = Math.max(highestMib, peakMib);
        if (peakMib > 0.94 * mib) console.log(`${name}: ${peakMib} of ${mib} MiB`);
      }
      console.log(`${isFull ? "full" : "empty"}: ${highestMib} of ${mib} MiB at most`);
    }
    expect(faults).toEqual([]);

    await send(node, "POST", "/broker/topics/sink/produce", "x".repeat(1_000_000));
    await send(node, "GET", "/broker/consume/big/r/0?offset=0");
    await send(node, "GET", "/kv/big?key=1&key=3");
    const names = ["ayder_memory_gate_waiting", "ayder_gc_pauses_total"];
    expect(await metrics(node.url, names)).toEqual([0, expect.any(Number)]);
  },
  1_500_000,
);
