// `ayder export --data` beside a node that takes writes and replaces its files meanwhile.

import { expect, spyOn, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { lockDirectory, NodeFiles } from "../../../src/adapters/io/mod.ts";
import { Ayder } from "../../../src/client/mod.ts";
import { PlainFiles, pinnedLog, Salvage, startProblems } from "../../../src/engine/log/mod.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import {
  program,
  runCommand,
  SMALL_SEGMENTS,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import { createTopic } from "../../support/process/node-client.ts";
import { scatter } from "../../support/process/scattered.ts";

const ENV = { ...SMALL_SEGMENTS, RF_KAFKA_ADDR: "127.0.0.1:0", RF_COMPRESS_AFTER_MS: "0" };
const WRITES = { partitions: 50, rounds: 200 };
const RECORDS = WRITES.partitions * WRITES.rounds;

const segmentsIn = (path: string): string[] =>
  readdirSync(path)
    .flatMap((name) => /^\d+\.log/.exec(name) ?? [])
    .sort();

test("an export has exactly the records of its start, although their files are sorted meanwhile", async () => {
  const dataDir = testDirectory();
  await using node = await startNode({ dataDir, env: ENV });
  await createTopic(node.url, "t", WRITES.partitions);
  await scatter(node, "t", WRITES);
  const written = segmentsIn(dataDir).slice(0, -1);
  writeFileSync(join(dataDir, "000000009999.archive"), "an unfinished sort".repeat(1000));

  // The pipe passes one line, and then blocks the export until the test closes its standard input.
  const script =
    'set -o pipefail; exec 3<&0; "$@" | { read -r line; echo "$line"; read <&3; cat; }';
  await using child = Bun.spawn(
    ["bash", "-c", script, "-", ...program, "export", "--data", dataDir],
    { stdin: "pipe", stderr: "pipe" },
  );
  const parts: Uint8Array[] = [];
  for await (const part of child.stdout) {
    if (parts.push(part) > 1) continue;
    await scatter(node, "t", { ...WRITES, rounds: 400, from: WRITES.rounds });
    await waitUntil(
      "the files are sorted",
      () => !segmentsIn(dataDir).some((name) => written.includes(name)),
    );
    await node.kill("SIGTERM");
    // To the checks of a start, a file that changes under them looks like this one.
    writeFileSync(join(dataDir, "000000009998.log"), "half a header");
    await child.stdin.end();
  }
  expect([await child.exited, await child.stderr.text()]).toEqual([0, ""]);
  expect(Bun.JSONL.parse(Buffer.concat(parts).toString()).length).toBe(RECORDS);
}, 120_000);

test("the files are opened anew if the manifest changes meanwhile, and one by one if descriptors are short", async () => {
  const [dataDir, earlier] = [join(testDirectory(), "data"), join(testDirectory(), "earlier")];
  await using first = await startNode({
    dataDir: earlier,
    env: { ...ENV, RF_SORT_SEGMENTS: "off" },
  });
  await createTopic(first.url, "t", WRITES.partitions);
  await scatter(first, "t", WRITES);
  await first.kill("SIGTERM");
  cpSync(earlier, dataDir, { recursive: true });
  await using node = await startNode({ dataDir, env: { ...ENV, RF_SEGMENTS_KEPT: "0" } });
  await waitUntil("the files are sorted", () => segmentsIn(dataDir).length <= 2);
  await node.kill("SIGTERM");

  const opened = new NodeFiles(earlier);
  const pin = opened.pin.bind(opened);
  const spy = spyOn(opened, "pin").mockImplementation((name) => {
    if (name.endsWith(".log")) {
      rmSync(earlier, { recursive: true });
      renameSync(dataDir, earlier);
      spy.mockRestore();
    }
    return pin(name);
  });
  const salvage = new Salvage(
    pinnedLog(opened, PlainFiles.of(new NodeFiles(earlier)), () => undefined)!,
  );
  expect(salvage.records().reduce((sum, { count }) => sum + count, 0)).toBe(RECORDS);
  expect(salvage.damagedPlaces).toBe(0);
  opened.unpinAll();

  const lock = lockDirectory(earlier);
  const wrapper = ["bash", "-c", 'ulimit -n 20; exec "$@"', "-"];
  const { code, err } = await runCommand(["export", "--data", earlier, "--json"], {
    wrapper,
  }).finally(lock.release);
  expect([code, JSON.parse(err)]).toEqual([0, { ok: true, records: RECORDS, in_use: true }]);
}, 120_000);

test("a broken last entry is damage, unless the node completes it", async () => {
  const dataDir = testDirectory();
  await using node = await startNode({ dataDir, env: ENV });
  await createTopic(node.url, "t", 1);
  for (const body of ["first", "newest"]) await new Ayder({ nodes: [node.url] }).produce("t", body);
  await node.kill("SIGKILL");
  const path = segmentsIn(dataDir)
    .map((name) => join(dataDir, name))
    .find((file) => readFileSync(file).includes("newest"))!;
  const whole = readFileSync(path);
  writeFileSync(path, Buffer.from(whole).fill(0, whole.indexOf("newest")));
  const exported = (sleep: () => void) => {
    const opened = new NodeFiles(dataDir);
    const view = pinnedLog(opened, new NodeFiles(dataDir), sleep)!;
    const salvage = new Salvage(view);
    const found = [[...salvage.records()].length, salvage.damagedPlaces > 0, startProblems(view)];
    opened.unpinAll();
    return found;
  };

  expect(exported(() => undefined)).toEqual([1, true, []]);
  expect(exported(() => writeFileSync(path, whole))).toEqual([1, false, []]);
});
