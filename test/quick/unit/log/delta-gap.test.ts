// A merge must not pass over a segment whose delta is being rebuilt: the new base would lack its changes for good.

import { expect, test } from "bun:test";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const limits = { segmentBytes: 1 << 15, slabBytes: 1 << 14, tailBytes: 1 << 14, segmentsKept: 99 };

test.each([[[0]], [[1]], [[2]], [[0, 2]]])(
  "keys outlast the loss of deltas %j, with a merge due at the start",
  (lost) => {
    const first = SimNode.ready(simDisk(), { limits: { ...limits, mergeBytesMin: 1 << 30 } });
    for (let i = 0; i < 150; i++) first.transactKeys([`key ${i}`, "v".repeat(1000)]);
    first.rest();
    const { files } = first.disk;
    const keysOf = ({ broker }) => [...broker.keyReads.namespaces()];
    const before = keysOf(first);
    const deltas = files
      .list()
      .filter((name) => name.endsWith(".delta"))
      .sort();
    for (const number of lost) files.write(deltas[number], 5000, new Uint8Array(8));

    const second = first.restarted({ limits: { ...limits, mergeBytesMin: 1 } });
    second.rest();

    expect(files.list().some((name) => name.endsWith(".base"))).toBeTrue();
    expect(keysOf(second.restarted({ limits }))).toEqual(before);
  },
);
