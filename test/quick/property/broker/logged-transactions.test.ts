// Random transactions beside plain writers, with restarts and deletions, against a list of what each offset holds.

import { expect, test } from "bun:test";
import { decodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { RecordCursor } from "../../../../src/base/model/record.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

const OPTIONS = {
  limits: { segmentBytes: 1 << 15, slabBytes: 1 << 13, tailBytes: 1 << 14, mergeDeltasMax: 3 },
  tuning: { broker: { rangesSweptMax: 3, retentionPassMs: 0 } },
};

/** What a reader gets, by offset. */
function visible(node: SimNode, topicId: number): [number, string][] {
  const { startOffset, nextOffset } = node.broker.records.range(topicId, 0);
  const found: [number, string][] = [];
  for (let offset = startOffset; offset < nextOffset; ) {
    const request = { topicId, partition: 0, offset, maxRecords: 5, maxBytes: 1 << 20 };
    const read = Promise.resolve(node.broker.records.read(request)).then(({ slices }) => {
      expect(slices).not.toBeEmpty();
      for (const slice of slices) {
        const cursor = new RecordCursor().open(slice).skipTo(offset);
        while (cursor.next()) {
          const value = slice.bytes.subarray(cursor.valueStart, cursor.valueEnd);
          found.push([cursor.offset, decodeText(value)]);
        }
        offset = slice.baseOffset + slice.count;
      }
    });
    node.wait(read);
  }
  return found;
}

test.each(seeds(runs(8)))(
  "readers get the committed records below the first open one, seed %d",
  (seed) => {
    const prng = new Prng(seed);
    let node = SimNode.ready(simDisk(seed), OPTIONS);
    const topicId = node.topic("t");
    const producers = ["a", "b", "c"].map((id) => new SimTransactor(() => node, id));
    /** By offset: the value, and the producer whose open transaction has it; no value if it is aborted. */
    const log: { value?: string; open?: SimTransactor | undefined }[] = [];
    const end = (producer: SimTransactor, isCommit: boolean) => {
      for (const [offset, { value, open }] of log.entries())
        if (open === producer) log[offset] = isCommit && value !== undefined ? { value } : {};
    };
    let start = 0;
    for (let step = 0; step < 300; step++) {
      const producer = producers[prng.below(3)]!;
      const value = `${step}`.padEnd(prng.below(900), ".");
      const choice = prng.below(100);
      const [from, to] = [step % 37, log.length - (step % 5)];
      const stableEnd = node.broker.records.range(topicId, 0).nextOffset;
      const counted = log.slice(Math.max(from, start), Math.max(0, Math.min(to, stableEnd)));
      expect(node.broker.records.count(topicId, 0, from, to)).toBe(
        counted.filter((one) => one.value !== undefined).length,
      );
      if (choice < 55) {
        // A plain record shares the entry, and so the chunk.
        const plain = prng.chance(0.3) ? node.send(topicId, "plain") : undefined;
        if (plain !== undefined) log.push({ value: "plain" });
        expect(producer.write(topicId, 0, [value, "second"])).toBe(log.length);
        log.push({ value, open: producer }, { value: "second", open: producer });
      } else if (choice < 85 && log.some(({ open }) => open === producer)) {
        const isCommit = prng.chance(0.6);
        producer.end(isCommit);
        end(producer, isCommit);
      } else if (choice < 90) {
        producer.init();
        end(producer, false);
      } else if (choice < 93) {
        const { nextOffset } = node.broker.records.range(topicId, 0);
        const beforeOffset = start + prng.below(30);
        if (beforeOffset <= nextOffset) {
          node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset }));
          start = beforeOffset;
        }
      } else if (choice < 96) {
        node.rest();
        const { hash } = node.broker.stateHash();
        const { appliedIndex } = node.replica;
        node = node.restarted(OPTIONS);
        if (node.replica.appliedIndex === appliedIndex + 1)
          expect(node.broker.stateHash().hash).toBe(hash);
      }
      if (step % 10 !== 0) continue;
      const stable = log.findIndex(({ open }) => open !== undefined);
      const readable = [...log.entries()].slice(start, stable < 0 ? undefined : stable);
      expect(visible(node, topicId)).toEqual(
        readable.flatMap(([offset, { value }]): [number, string][] =>
          value === undefined ? [] : [[offset, value]],
        ),
      );
    }
    for (const producer of producers) producer.init();
    node.good(
      node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: log.length }),
    );
    node.until(() => node.replica.state.transactions.rangeCount === 0);
    expect([...node.replica.state.transactions.topics()]).toEqual([]);
  },
);
