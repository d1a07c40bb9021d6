// Data directories that a node must refuse with a documented status and without any change.

import { expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  encodeStateSlot,
  readState,
  stateSlotPosition,
} from "../../../src/engine/log/format/metadata.ts";
import { canMount, mount } from "../../support/disk/mount.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { editChecked, garble, snapshot } from "../../support/process/data-directory.ts";
import { refusedStart, startNode } from "../../support/process/node.ts";
import { createTopic, produce, readAll } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "kept";

/** Creates a data directory with one record. The node is killed, because a clean shutdown would save its state again. */
async function usedDirectory(path: string): Promise<void> {
  await using node = await startNode({ dataDir: path });
  await createTopic(node.url, TOPIC, 1);
  await produce(node.url, { topic: TOPIC }, "a record");
  await node.kill("SIGKILL");
}

/** Leaves the Raft state file with only one intact slot, which is from before the node's first vote. */
function loseVote(dataDir: string): void {
  const path = join(dataDir, "state");
  const bytes = readFileSync(path);
  const { counter, state } = readState(bytes)!;
  const older = encodeStateSlot(counter - 1, { ...state, term: 0, vote: "" });
  bytes.set(older, stateSlotPosition(counter - 1));
  writeFileSync(path, bytes);
  garble(path, stateSlotPosition(counter) + 100, 1);
}

const cases: readonly {
  readonly name: string;
  readonly damage: (dataDir: string) => void;
  readonly code: number;
  readonly reason: string;
  readonly says: string;
}[] = [
  {
    name: "a directory of another format version",
    damage: (dataDir) => editChecked(join(dataDir, "meta.json"), { format: 1 }),
    code: 9,
    reason: "data_format",
    says: "format 1",
  },
  {
    name: "data without meta.json",
    damage: (dataDir) => rmSync(join(dataDir, "meta.json")),
    code: 10,
    reason: "data_unusable",
    says: "meta.json is missing",
  },
  {
    name: "a meta.json whose checksum does not hold",
    damage: (dataDir) => garble(join(dataDir, "meta.json"), 10, 1),
    code: 10,
    reason: "data_unusable",
    says: "meta.json",
  },
  {
    name: "data without a manifest",
    damage: (dataDir) => rmSync(join(dataDir, "manifest")),
    code: 10,
    reason: "data_unusable",
    says: "manifest",
  },
  {
    name: "a state with both slots damaged",
    damage: (dataDir) => {
      garble(join(dataDir, "state"), 100, 1);
      garble(join(dataDir, "state"), stateSlotPosition(1) + 100, 1);
    },
    code: 10,
    reason: "data_unusable",
    says: "state",
  },
  {
    name: "a state whose newest slot is damaged, behind the log",
    damage: loseVote,
    code: 10,
    reason: "data_unusable",
    says: "state",
  },
  {
    name: "a manifest that notes damage",
    damage: (dataDir) => editChecked(join(dataDir, "manifest"), { damage: "found at a read" }),
    code: 3,
    reason: "log_corrupt",
    says: "found at a read",
  },
];

for (const { name, damage, code, reason, says } of cases) {
  test(`${name} is refused with ${reason} and not changed`, async () => {
    const dataDir = testDirectory();
    await usedDirectory(dataDir);
    // A start would mend a small file from its copy.
    for (const file of ["manifest", "meta.json", "state"]) rmSync(join(dataDir, `${file}.copy`));
    damage(dataDir);
    const before = snapshot(dataDir);

    const refused = await refusedStart({ dataDir });

    expect(refused.code).toBe(code);
    expect(refused.fatal?.reason).toBe(reason);
    expect(refused.fatal?.message).toContain(says);
    expect(snapshot(dataDir)).toEqual(before);
  });
}

test("a damaged older slot of the state file does not matter", async () => {
  const dataDir = testDirectory();
  await usedDirectory(dataDir);
  const { counter } = readState(readFileSync(join(dataDir, "state")))!;
  garble(join(dataDir, "state"), stateSlotPosition(counter - 1) + 100, 1);

  await using node = await startNode({ dataDir });

  expect(await readAll(node.url, TOPIC, 0)).toHaveLength(1);
});

test("a file instead of the directory is refused with data_unusable", async () => {
  const path = testDirectory();
  const dataDir = join(path, "file");
  writeFileSync(dataDir, "mine");

  const refused = await refusedStart({ dataDir });

  expect({ code: refused.code, reason: refused.fatal?.reason }).toEqual({
    code: 10,
    reason: "data_unusable",
  });
  expect(await Bun.file(dataDir).text()).toBe("mine");
});

test.if(canMount("ext4"))(
  "a read-only file system is refused with data_unusable, with and without data",
  async () => {
    using disk = mount("ext4", 256);
    const used = join(disk?.path ?? "", "used");
    mkdirSync(used);
    await usedDirectory(used);
    disk?.lock();

    for (const dataDir of [used, join(disk?.path ?? "", "new")]) {
      const refused = await refusedStart({ dataDir });
      expect({ dataDir, code: refused.code, reason: refused.fatal?.reason }).toEqual({
        dataDir,
        code: 10,
        reason: "data_unusable",
      });
    }
  },
);

test("a node ends after its directory was removed, and no longer acknowledges writes", async () => {
  const path = testDirectory();
  const dataDir = join(path, "data");
  await using node = await startNode({ dataDir });
  expect((await produce(node.url, { topic: "t" }, "one")).status).toBe(200);
  // A running node creates and renames files, which would make the removal itself fail.
  process.kill(node.pid, "SIGSTOP");
  rmSync(dataDir, { recursive: true });
  process.kill(node.pid, "SIGCONT");

  expect((await node.exited).code).toBe(10);
  expect(JSON.stringify(node.lines)).toContain("unmounted under the running node");
});
