// A read of an archive loads about as much as it wants, which can be less than the header of an entry.

import { expect, test } from "bun:test";
import { RecordCursor } from "../../../../src/base/model/record.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

test("a read of one byte from an archive with the smallest entries finds no damage", () => {
  const limits = {
    ...{ segmentBytes: 1 << 14, slabBytes: 1 << 13, tailBytes: 1 << 13, segmentsKept: 0 },
    ...{ sorts: true, archiveEntryBytes: 1 },
  };
  const node = SimNode.ready(simDisk(), { limits });
  const topicId = node.topic("t", 4);
  for (let i = 0; i < 200; i++) node.produce(topicId, `record ${i}`, { partition: i % 4 });
  node.until(() => node.replica.log.reclaimer.sorter.probe.segments > 0);

  const request = { topicId, partition: 1, offset: 0, maxRecords: 1, maxBytes: 1 };
  const values = node.wait(node.broker.records.read(request)).slices.map((slice) => {
    const cursor = new RecordCursor().open(slice);
    cursor.next();
    return Buffer.from(slice.bytes.subarray(cursor.valueStart, cursor.valueEnd)).toString();
  });
  expect(values).toEqual(["record 1"]);
});
