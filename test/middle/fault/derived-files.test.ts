// Damages each kind of derived file under a running node, and lets maintenance run. No record is lost, and the node stays up.

import { expect, test } from "bun:test";
import { rmSync, statSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { garble, liveManifest } from "../../support/process/data-directory.ts";
import { runCommand, SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import {
  call,
  createTopic,
  metrics,
  produceBatch,
  readAll,
} from "../../support/process/node-client.ts";

const HARMS = {
  flipped: (path) => garble(path, 49, 1),
  "flipped at its end": (path) => garble(path, statSync(path).size - 12, 1),
  truncated: (path) => truncateSync(path, 20),
  deleted: (path) => rmSync(path),
};
const nameOf = (sequence, kind) => `${String(sequence).padStart(12, "0")}.${kind}`;

test.each(Object.keys(HARMS))("every index, delta and copy of the base is %s", async (harm) => {
  const dataDir = testDirectory();
  await using node = await startNode({
    dataDir,
    env: { ...SMALL_SEGMENTS, RF_SEGMENTS_KEPT: "0" },
  });
  const values = [];
  const write = async (batches) => {
    for (let i = 0; i < batches; i++) {
      const batch = Array.from(
        { length: 50 },
        (_, at) => `${values.length + at} ${"x".repeat(1000)}`,
      );
      values.push(...batch);
      expect((await produceBatch(node.url, { topic: "kept" }, batch)).status).toBe(200);
      expect((await produceBatch(node.url, { topic: "flow" }, [...batch, ...batch])).status).toBe(
        200,
      );
    }
  };
  /** Deletes most of each file, so that the node merges its deltas and moves the rest to archives. */
  const reclaim = async () => {
    const { lastIndex } = liveManifest(dataDir).segments.findLast(({ isDerived }) => isDerived);
    expect((await call(node.url, "/broker/topics/flow", { method: "DELETE" })).status).toBe(200);
    await waitUntil("the segments are reclaimed", async () => {
      await call(node.url, "/admin/compact", { method: "POST" });
      return (liveManifest(dataDir).compacted?.index ?? 0) >= lastIndex;
    });
    await createTopic(node.url, "flow", 1);
  };
  const expectAll = async () =>
    expect((await readAll(node.url, "kept", 0)).map(({ value }) => value)).toEqual(values);
  await createTopic(node.url, "kept", 1);
  await createTopic(node.url, "flow", 1);
  await write(30);
  await reclaim();
  await write(24);
  await expectAll();
  const { archives, base, segments } = await waitUntil("three segments have their deltas", () => {
    const manifest = liveManifest(dataDir);
    return manifest.segments.filter(({ isDerived }) => isDerived).length >= 3 && manifest;
  });
  const deltas = segments
    .filter(({ lastIndex }) => lastIndex > base.lastIndex)
    .map(({ sequence }) => nameOf(sequence, "delta"));
  const indexes = [...archives, ...segments].map(({ sequence }) => nameOf(sequence, "index"));
  expect([archives.length, deltas.length]).not.toContain(0);

  for (const name of [...indexes, ...deltas, nameOf(base.sequence, "copy")])
    HARMS[harm](join(dataDir, name));
  await expectAll();
  await reclaim();

  await expectAll();
  const rebuilt = () =>
    node.lines.filter(({ event }) => event === "delta_rebuilt").map(({ file }) => file);
  await waitUntil("the log names each delta", () => rebuilt().length === deltas.length);
  expect(rebuilt().sort()).toEqual(deltas);
  expect(await metrics(node.url, ["ayder_damaged_segments", "ayder_missing_records"])).toEqual([
    0, 0,
  ]);
  expect(await node.kill("SIGTERM")).toMatchObject({ code: 0 });
  expect((await runCommand(["inspect", dataDir])).code).toBe(0);
});

test("a command that hangs is killed, and names itself", async () => {
  const hung = runCommand(["60"], { program: ["sleep"], boundMs: 200 });
  await expect(hung).rejects.toThrow("Waited 200 ms in vain until ayder 60 exits");
});
