// Recovery, `ayder inspect` and the backup of a stopped node each decide where the log ends. All three must tell damage to
// acknowledged entries from a torn tail in the same way.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { FatalError } from "../../../../src/base/lib/fatal.ts";
import { backupOf, inspectLog } from "../../../../src/engine/log/mod.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SEGMENT_BYTES = 1 << 16;
const OPTIONS = { limits: { segmentBytes: SEGMENT_BYTES, slabBytes: 1 << 14 } };

function isRefused(act: () => unknown): boolean {
  try {
    act();
    return false;
  } catch (error) {
    if (error instanceof FatalError) return true;
    throw error;
  }
}

test.each(["garbage", "a zeroed page", "zeros to the end", "truncation"] as const)(
  "after %s in the active segment, inspect and backup report damage exactly when a start does",
  (kind) => {
    fc.assert(
      fc.property(fc.nat(20), fc.nat(30_000), fc.boolean(), (records, at, isStopped) => {
        const node = SimNode.ready(simDisk(), OPTIONS);
        const topic = node.topic("t");
        for (let i = 0; i < records; i++) node.produce(topic, `${i}`.padEnd(1000, "."));
        if (isStopped) {
          node.clock.pass(60_000);
          node.rest();
        }
        const disk = node.disk.reopened();
        const { files } = disk;
        const name = inspectLog(files).segments[0]!.name;
        if (kind === "garbage") files.write(name, at, new Uint8Array(8).fill(7));
        else if (kind === "truncation") files.truncate(name, at);
        else if (kind === "a zeroed page") files.write(name, at & ~4095, new Uint8Array(4096));
        else files.write(name, at, new Uint8Array(SEGMENT_BYTES - at));

        const inspect = inspectLog(files).isDamaged;
        const backup = isRefused(() => [...backupOf(files, {})]);
        const start = isRefused(() => new SimNode(disk, OPTIONS));
        expect({ inspect, backup }).toEqual({ inspect: start, backup: start });
      }),
    );
  },
);
