// Runs the commands of docs/operating/recovery.md: damages the data directory of a node in different ways, and checks that
// the documented commands recover all undamaged data.

import { expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { garble, storedWrites } from "../../support/process/data-directory.ts";
import { refusedStart, runCommand, SMALL_SEGMENTS, startNode } from "../../support/process/node.ts";
import { call, createTopic, produce } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "orders";
const RECORDS = 400;
const RECORD_BYTES = 8000;
/** The offsets that a partition skips after a cut. */
const SKIPPED = 1_000_000_000;
const env = SMALL_SEGMENTS;

/** Creates the data directory of a killed node, with several log files. */
async function written(): Promise<string> {
  const dataDir = testDirectory();
  await using node = await startNode({ dataDir, env });
  await createTopic(node.url, TOPIC, 1);
  for (let i = 0; i < RECORDS; i++)
    await produce(node.url, { topic: TOPIC }, `${i} `.padEnd(RECORD_BYTES, "."));
  await node.kill("SIGKILL");
  return dataDir;
}

/** Returns the offsets of the old records that a consumer receives. No reply may be an error. */
async function consume(url: string): Promise<readonly number[]> {
  const read: number[] = [];
  for (let offset = 0; ; ) {
    const reply = await call(url, `/broker/consume/${TOPIC}/g/0?offset=${offset}&limit=1000`);
    expect(reply.status).toBe(200);
    const page = (await reply.json()) as {
      readonly messages: readonly { readonly offset: number; readonly value: string }[];
      readonly next_offset: number;
    };
    for (const message of page.messages) {
      if (message.value === "new") continue;
      expect(message.value.startsWith(`${message.offset} `)).toBe(true);
      read.push(message.offset);
    }
    if (page.next_offset === offset) return read;
    offset = page.next_offset;
  }
}

const small = ["manifest", "meta.json"].map((file) => ({
  name: `${file} is damaged and has no copy`,
  act: (dataDir: string) => {
    garble(join(dataDir, file), 20, 1);
    rmSync(join(dataDir, `${file}.copy`), { force: true });
  },
  lost: 0,
}));

const damages: readonly {
  readonly name: string;
  readonly act: (dataDir: string) => void;
  /** The most records that the repair may cut off. */
  readonly lost: number;
}[] = [
  {
    name: "a record of the newest log file is damaged",
    act: (dataDir) => {
      const entries = storedWrites(dataDir).flatMap(({ path, entries: of }) =>
        of.filter(({ records }) => records > 0).map((entry) => ({ ...entry, path })),
      );
      const newest = entries.filter(({ path }) => path === entries.at(-1)?.path);
      // Damage a log entry in the middle: an invalid last entry would count as a torn write, not as corruption.
      const entry = newest[newest.length >> 1];
      if (entry === undefined || newest.length < 5) throw new Error("There is no entry to damage");
      garble(entry.path, entry.position + 1000, 1);
    },
    lost: RECORDS / 3,
  },
  {
    name: "the newest log file with records is missing",
    act: (dataDir) => {
      const path = storedWrites(dataDir).findLast(({ entries }) => entries.length > 0)?.path;
      if (path === undefined) throw new Error("There is no file to remove");
      rmSync(path);
    },
    lost: RECORDS / 3,
  },
  ...small,
];

for (const { name, act, lost } of damages)
  test(`${name}: ayder repair reports this, and the node continues with the remaining data`, async () => {
    const dataDir = await written();
    act(dataDir);
    const refused = await refusedStart({ dataDir, env });
    expect(refused.fatal?.reason).toBe(lost === 0 ? "data_unusable" : "log_corrupt");
    const names = readdirSync(dataDir).sort();

    const report = await runCommand(["repair", dataDir]);
    expect(report.code).toBe(3);
    expect(report.output).toContain("--accept-loss");
    expect(readdirSync(dataDir).sort()).toEqual(names);
    expect((await runCommand(["repair", dataDir, "--accept-loss"])).code).toBe(0);

    await using node = await startNode({ dataDir, env });
    const read = await consume(node.url);
    expect(read).toEqual([...new Set(read)].sort((left, right) => left - right));
    expect(read.length < RECORDS).toBe(lost > 0);
    expect(read.length).toBeGreaterThanOrEqual(RECORDS - lost);
    const next = await produce(node.url, { topic: TOPIC }, "new");
    // A lost record leaves a hole, and a lost entry ends the log.
    const isCut = report.output.includes("The log goes back");
    expect(next).toMatchObject({ status: 200, offset: isCut ? read.length + SKIPPED : RECORDS });
    await node.kill("SIGKILL");
    await using again = await startNode({ dataDir, env });
    expect(await consume(again.url)).toEqual(read);
  });
