// The partitions for which the steps of a wide scan plan, over a model of two sorted archives.

import { expect, test } from "bun:test";
import { holeSlice } from "../../../../src/base/model/holes.ts";
import type { Call } from "../../../../src/server/kafka/api.ts";
import { type Scan, type ScanPage, scanSet } from "../../../../src/server/kafka/scan.ts";
import { SCAN_STEP_BYTES } from "../../../../src/server/kafka/tuning.ts";
import type { PinnedTopic, SetRead } from "../../../../src/server/serving/mod.ts";

const [PARTITIONS, ARCHIVES, REACHED] = [200, 2, 10];
const ENDS = { startOffset: 0, nextOffset: ARCHIVES };

/** Each archive has one offset of each partition. */
const placeOf = ({ offset, partition }: SetRead): number => offset * PARTITIONS + partition;

async function scanAll(passedBytes: number, wants = (_partition: number) => true) {
  const [widths, places]: [number[], number[]] = [[], []];
  const read = (reads: SetRead[]) => {
    const reached = reads.toSorted((a, b) => placeOf(a) - placeOf(b)).slice(0, REACHED);
    widths.push(reads.length);
    places.push(...reached.map(placeOf));
    const batches = reads.map((one) =>
      reached.includes(one) ? { ...ENDS, slices: [holeSlice(one.offset, 1, 0)] } : undefined,
    );
    return { batches, passedBytes };
  };
  const topic = { id: 1, partition: () => ENDS } as unknown as PinnedTopic;
  const scans = Array.from({ length: PARTITIONS }, (_, i): Scan => {
    const partition = (77 * i) % PARTITIONS;
    const bytesWanted = () => Number(widths.length === 0 || wants(partition));
    return { topic, partition, from: 0, to: ARCHIVES, visit: () => true, bytesWanted };
  });
  const call = { signal: {}, serving: { reading: { run: (step: () => void) => step() } } };
  const page = {
    cold: { read, isWaiting: () => false },
    passedBytes: 0,
    bytesLeft: () => Infinity,
  };
  await scanSet(call as unknown as Call, scans, page as unknown as ScanPage);
  return { widths, places };
}

test("later steps plan for a few partitions, and still read all in the order of the log", async () => {
  const { widths, places } = await scanAll(0);
  expect(widths[0]).toBe(PARTITIONS);
  expect(Math.max(...widths.slice(1))).toBe(2 * REACHED);
  expect(places).toEqual(Array.from({ length: ARCHIVES * PARTITIONS }, (_, i) => i));
});

test("after a step that has passed much of the log, the next plans for all", async () => {
  expect((await scanAll(SCAN_STEP_BYTES)).widths[1]).toBe(PARTITIONS);
});

test("the others are read when none of the planned partitions wants more", async () => {
  const { places } = await scanAll(0, (partition) => partition === 150);
  expect(places.slice(REACHED)).toEqual([150, PARTITIONS + 150]);
});
