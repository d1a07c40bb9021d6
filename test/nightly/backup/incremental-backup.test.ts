// Incremental backups of a running node: the data that they omit is in the earlier backups, even if the node has moved or
// removed it. A missing or damaged earlier backup is refused, and the next increment contains its data again.

import { expect, setDefaultTimeout, test } from "bun:test";
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { expectKept, hashOf, limitSize, run, withinLimit } from "../../support/process/backup.ts";
import { SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import {
  call,
  createTopic,
  metrics,
  produce,
  produceBatch,
} from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "kept";
const DAMAGED = 12;
const WRONG_ARGUMENTS = 64;

/** Stores records of 8 kB and returns their offsets. */
async function fill(url: string, from: number, count: number): Promise<Map<string, number>> {
  const stored = new Map<string, number>();
  for (let i = from; i < from + count; i++) {
    const value = `${i} `.padEnd(8000, ".");
    stored.set(value, (await produce(url, { topic: TOPIC, partition: 0 }, value)).offset);
  }
  return stored;
}

test("each increment contains what the earlier backups lack, also after reclaimed space and a kill", async () => {
  const path = testDirectory();
  const env = { ...SMALL_SEGMENTS, RF_SEGMENTS_KEPT: "1" };
  const dataDir = join(path, "source");
  const stored = new Map<string, number>();
  const flow = Array.from({ length: 20 }, (_, i) => `${i}`.padEnd(20_000, "."));
  let previous: string | undefined;
  const increments: number[] = [];
  for (let round = 0; round < 4; round++) {
    await using node = await startNode({ dataDir, env });
    if (round === 0) {
      await createTopic(node.url, TOPIC, 1);
      await createTopic(node.url, "flow", 1);
      await limitSize(node.url, "flow");
    }
    for (const [value, offset] of await fill(node.url, round * 100, 100)) stored.set(value, offset);
    for (let i = 0; i < 20; i++)
      await produceBatch(node.url, { topic: "flow", partition: 0 }, flow);
    if (round === 2)
      await waitUntil("records are moved", async () => {
        await call(node.url, "/admin/compact", { method: "POST" });
        const [archives = 0] = await metrics(node.url, ["ayder_archives"]);
        return archives > 0;
      });
    const file = join(path, `${round}.backup`);
    const since = previous === undefined ? [] : ["--since", previous];
    await withinLimit(node.url, "flow");
    const hash = await hashOf(node.url);
    const taken = await run("backup", node.url, file, "--json", ...since);
    expect(taken.code, taken.text).toBe(0);
    increments.push(taken.json.earlier_bytes ?? 0);
    previous = file;
    await node.kill("SIGKILL");

    const directory = join(path, `restored ${round}`);
    expect((await run("verify", file, "--json")).json).toEqual(taken.json);
    const made = await run("restore", file, directory, "--json");
    expect(made.code, made.text).toBe(0);
    expect(made.json.state_hash).toBe(taken.json.state_hash as string);
    await using other = await startNode({ dataDir: directory, env });
    expect(await hashOf(other.url)).toBe(hash);
    await expectKept(other.url, TOPIC, stored);
    await other.kill("SIGKILL");
  }
  expect(increments[0]).toBe(0);
  for (const bytes of increments.slice(1)) expect(bytes).toBeGreaterThan(500_000);

  // An incremental backup of the stopped node's directory can build on the same earlier backup files.
  const last = join(path, "last.backup");
  const taken = await run("backup", dataDir, last, "--json", "--since", previous ?? "");
  expect(taken.code, taken.text).toBe(0);
  expect(taken.json.earlier_bytes).toBeGreaterThan(500_000);
  expect((await run("restore", last, join(path, "of directory"))).code).toBe(0);
});

test("a missing or different earlier backup is refused, and the next increment contains its data again", async () => {
  const path = testDirectory();
  await using node = await startNode({ dataDir: join(path, "source"), env: SMALL_SEGMENTS });
  await createTopic(node.url, TOPIC, 1);
  const [first, second, third] = ["1", "2", "3"].map((name) => join(path, name)) as [
    string,
    string,
    string,
  ];
  const stored = await fill(node.url, 0, 600);
  expect((await run("backup", node.url, first)).code).toBe(0);
  for (const [value, offset] of await fill(node.url, 600, 300)) stored.set(value, offset);
  const taken = await run("backup", node.url, second, "--since", first, "--json");
  expect(taken.code, taken.text).toBe(0);
  expect(taken.json.backup_bytes).toBeLessThan(taken.json.earlier_bytes ?? 0);

  for (const file of [first, second]) {
    const refused = await run("backup", node.url, file, "--since", second);
    expect(refused.code, refused.text).toBe(WRONG_ARGUMENTS);
    expect(refused.text).toContain("based on this file");
  }

  const elsewhere = join(path, "elsewhere");
  mkdirSync(elsewhere);
  renameSync(first, join(elsewhere, "1"));
  const directory = join(path, "restored");
  for (const command of [
    ["verify", second],
    ["restore", second, directory],
  ]) {
    const refused = await run(...command);
    expect(refused.code, refused.text).toBe(DAMAGED);
    expect(refused.text).toMatch(/is based on the backup taken at 20..-.*, which is not in /);
    const found = await run(...command, "--earlier", elsewhere);
    expect(found.code, found.text).toBe(0);
  }

  // The first backup file is no longer in the directory of the second, so the third backup must include its data again.
  const whole = await run("backup", node.url, third, "--since", second, "--json");
  expect(whole.code, whole.text).toBe(0);
  expect(whole.json.backup_bytes).toBeGreaterThan(500 * 8000);
  const again = join(path, "again");
  expect((await run("restore", third, again)).code).toBe(0);
  await using other = await startNode({ dataDir: again, env: SMALL_SEGMENTS });
  await expectKept(other.url, TOPIC, stored);

  // A restore reports a flipped bit in an earlier backup with its position, and leaves the target directory empty.
  const bytes = readFileSync(join(elsewhere, "1"));
  bytes[1_000_000] = (bytes[1_000_000] as number) ^ 1;
  writeFileSync(first, bytes);
  const empty = join(path, "empty");
  const refused = await run("restore", second, empty);
  expect(refused.code, refused.text).toBe(DAMAGED);
  expect(refused.text).toContain(`Cannot use ${first}: at `);
  expect(readdirSync(empty)).toEqual([]);
});
