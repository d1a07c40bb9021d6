// How the commands read a bucket: ahead within a window, through an outage, and from the cluster that is still in use.

import { expect, test } from "bun:test";
import { ahead } from "../../../../src/engine/bucket/backup/ahead.ts";
import { type Bucket, BucketError, isReplaced } from "../../../../src/engine/bucket/mod.ts";
import { patient } from "../../../../src/tools/cli/patient-bucket.ts";

test.each([
  [1, 8],
  [30, 3],
  [500, 1],
])("items of %d bytes are started %d at a time, and taken in order", (bytes, most) => {
  const items = Array.from({ length: 50 }, (_, i) => i);
  const taken: number[] = [];
  const open: number[] = [];
  const start = async (item: number): Promise<void> => {
    open.push(item + 1 - taken.length);
    throw new Error("Nobody waits for it");
  };
  for (const [item] of ahead(items, { count: 8, bytes: 100, bytesOf: () => bytes }, start))
    taken.push(item);
  expect([taken, Math.max(...open)]).toEqual([items, most]);
});

/** A patient bucket whose requests fail until it has slept for `downMs`. */
function bucketWithOutage() {
  const state = { downMs: 0, said: [] as string[] };
  const get = async (): Promise<Uint8Array> => {
    if (state.downMs > 0) throw new BucketError("unavailable", "503 SlowDown");
    return new Uint8Array(1);
  };
  const output = {
    complain: (line: string) => void state.said.push(line),
    progress: () => undefined,
  };
  const sleep = async (ms: number): Promise<void> => {
    state.downMs -= ms;
  };
  return { state, bucket: patient({ get } as unknown as Bucket, output, sleep) };
}

test("requests wait out an outage of ten minutes, and say so once", async () => {
  const { state, bucket } = bucketWithOutage();
  await bucket.get("first");
  state.downMs = 600_000;
  await Promise.all([bucket.get("one"), bucket.get("two")]);
  expect(state.said).toEqual([
    "503 SlowDown. Waiting for up to 15 minutes",
    "The bucket answers again",
  ]);
});

test("a bucket that has never answered is given up within seconds", async () => {
  const { state, bucket } = bucketWithOutage();
  state.downMs = 10_000;
  await expect(bucket.get("first")).rejects.toMatchObject({ reason: "bucket_unavailable" });
});

test("a cluster counts as replaced only by an heir that has run and has surely taken it", () => {
  const heirs = new Map([
    ["recorded", { id: "new", isRecorded: true }],
    ["maybe borrowed", { id: "new", isRecorded: false }],
    ["only source", { id: "newer", isRecorded: false }],
    ["heir never ran", { id: "absent", isRecorded: true }],
    ["new", undefined],
    ["newer", undefined],
  ]);
  expect([...heirs.keys()].filter((id) => isReplaced(heirs, id))).toEqual([
    "recorded",
    "only source",
  ]);
});
