// Tests corruption on disk. Damage to data that was provably durable stops the node, which changes no file. Damage after that
// data counts as a torn write, which was never acknowledged and is removed.

import { expect, setDefaultTimeout, test } from "bun:test";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { recordValue } from "../../support/judge/log-oracle.ts";
import {
  entriesWithRecords,
  garble,
  type StoredEntry,
  type StoredWrite,
  snapshot,
  storedWrites,
} from "../../support/process/data-directory.ts";
import {
  type RunningNode,
  refusedStart,
  runCommand,
  SMALL_SEGMENTS,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import { call, createTopic, metrics, produce, readAll } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "damage";
const RECORDS = 50;
/** Retry limit for killing a node before it marks its last write as synced. On a busy machine, the kill may come too late. */
const PROOF_ATTEMPTS = 20;
const ENTRY_HEADER_BYTES = 56;

/** Writes records one by one, so that each record gets its own log entry. */
async function write(node: RunningNode, count: number, bytes: number): Promise<void> {
  await createTopic(node.url, TOPIC, 1);
  for (let i = 0; i < count; i++) {
    const reply = await produce(node.url, { topic: TOPIC }, recordValue(`r${i}`, 0, 1, bytes));
    expect(reply).toMatchObject({ status: 200, offset: i });
  }
}

/**
 * Kills a node right after a reply, and retries until the log has no later marker that the last write is synced. The
 * node's next start must then treat that write as possibly torn.
 */
async function killBeforeProof(dataDir: string): Promise<{
  readonly last: StoredWrite;
  readonly entry: StoredEntry;
  readonly acknowledged: number;
}> {
  let acknowledged = RECORDS;
  {
    await using node = await startNode({ dataDir });
    await write(node, RECORDS, 200);
    await node.kill("SIGKILL");
  }
  for (let attempt = 0; attempt < PROOF_ATTEMPTS; attempt++) {
    const writes = storedWrites(dataDir);
    const last = writes.filter((stored) => stored.entries.length > 0).at(-1);
    const entry = last?.entries.at(-1);
    if (last === undefined || entry === undefined) throw new Error("There is no last write");
    const isProved = writes.some((stored) => stored.syncedIndex >= entry.index);
    if (!isProved && entry.records > 0) return { last, entry, acknowledged };
    await using node = await startNode({ dataDir });
    await produce(node.url, { topic: TOPIC }, recordValue(`r${acknowledged}`, 0, 1, 200));
    acknowledged += 1;
    await node.kill("SIGKILL");
  }
  throw new Error(`The last write was proved ${PROOF_ATTEMPTS} times`);
}

const places: readonly { readonly name: string; readonly at: (entry: StoredEntry) => number }[] = [
  { name: "its length", at: (entry) => entry.position },
  { name: "its header", at: (entry) => entry.position + 24 },
  { name: "its records", at: (entry) => entry.position + ENTRY_HEADER_BYTES + 10 },
  { name: "its commands", at: (entry) => entry.position + entry.bytes - 24 },
];

for (const { name, at } of places) {
  test(`a changed byte in a durable entry in ${name} prevents the start without any change, and inspect finds it`, async () => {
    const dataDir = testDirectory();
    {
      await using node = await startNode({ dataDir });
      await write(node, RECORDS, 200);
      await node.kill("SIGKILL");
    }
    const entry = entriesWithRecords(dataDir)[RECORDS >> 1];
    if (entry === undefined) throw new Error("There is no entry to damage");
    garble(entry.path, at(entry), 1);
    const before = snapshot(dataDir);

    const refused = await refusedStart({ dataDir });
    const inspected = await runCommand(["inspect", dataDir]);

    expect({ code: refused.code, reason: refused.fatal?.reason }).toEqual({
      code: 3,
      reason: "log_corrupt",
    });
    expect(refused.fatal?.message).toContain("ayder inspect");
    expect(refused.fatal?.message).toContain(`at ${entry.position}`);
    expect(inspected.code).toBe(3);
    expect(inspected.output).toContain(`at ${entry.position}`);
    expect(snapshot(dataDir)).toEqual(before);
  });
}

test("a torn last write is removed, and everything acknowledged before it remains", async () => {
  const dataDir = testDirectory();
  const copies = testDirectory();
  const { last, entry, acknowledged } = await killBeforeProof(dataDir);
  const torn: readonly (readonly [number, number])[] = [
    [entry.position, entry.bytes],
    [entry.position + entry.bytes - 8, 8],
    [entry.position + ENTRY_HEADER_BYTES, 1],
    [entry.position - 48, entry.bytes + 48],
  ];
  for (const [i, [position, bytes]] of torn.entries()) {
    const copy = join(copies, String(i));
    cpSync(dataDir, copy, { recursive: true });
    garble(join(copy, last.path.slice(dataDir.length)), position, bytes);

    await using node = await startNode({ dataDir: copy });

    await node.line("torn_tail_cut");
    const records = await readAll(node.url, TOPIC, 0);
    expect(records.length).toBe(acknowledged - 1);
    for (const { offset, value } of records)
      expect(value).toBe(recordValue(`r${offset}`, 0, 1, 200));
    const next = await produce(node.url, { topic: TOPIC }, "after the cut");
    expect(next).toMatchObject({ status: 200, offset: acknowledged - 1 });
    await node.kill("SIGKILL");
    await using again = await startNode({ dataDir: copy });
    expect((await readAll(again.url, TOPIC, 0)).at(-1)?.value).toBe("after the cut");
    expect((await runCommand(["inspect", copy])).code).toBe(0);
  }
});

test("an idle node proves its last write, so later damage in it is not a torn write", async () => {
  const dataDir = testDirectory();
  {
    await using node = await startNode({ dataDir });
    await write(node, 3, 200);
    const isProved = (): boolean =>
      storedWrites(dataDir).some(
        (stored) => stored.syncedIndex >= (entriesWithRecords(dataDir).at(-1)?.index ?? 0),
      );
    await waitUntil("the idle frame is written", isProved);
    await node.kill("SIGKILL");
  }
  const entry = entriesWithRecords(dataDir).at(-1);
  if (entry === undefined) throw new Error("There is no entry to damage");
  garble(entry.path, entry.position + ENTRY_HEADER_BYTES, 1);

  const refused = await refusedStart({ dataDir });

  expect({ code: refused.code, reason: refused.fatal?.reason }).toEqual({
    code: 3,
    reason: "log_corrupt",
  });
});

test("a damaged record in a sealed segment is refused and logged once, and all others are served", async () => {
  const dataDir = testDirectory();
  const count = 60;
  const bytes = 100_000;
  {
    await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
    await write(node, count, bytes);
    await node.kill("SIGTERM");
  }
  const entry = entriesWithRecords(dataDir)[1];
  if (entry === undefined) throw new Error("There is no entry to damage");
  garble(entry.path, entry.position + ENTRY_HEADER_BYTES + 5000, 1);

  await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
  const good = await call(node.url, `/broker/consume/${TOPIC}/g/0?offset=${count - 1}`);
  expect(good.status).toBe(200);
  const read = (offset: number): Promise<Response> =>
    call(node.url, `/broker/consume/${TOPIC}/g/0?offset=${offset}&limit=100`);
  expect(await (await read(0)).json()).toMatchObject({ count: 1 });
  for (let i = 0; i < 3; i++) {
    const refused = await read(1);
    expect(refused.status).toBe(500);
    const reply = (await refused.json()) as { readonly next_offset: number };
    expect(reply).toMatchObject({ ok: false, error: "records_damaged" });
    expect(reply.next_offset).toBeWithin(2, 12);
    const rest = (await (await read(reply.next_offset)).json()) as { readonly count: number };
    expect(rest.count).toBeGreaterThan(30);
  }
  const tail = await call(node.url, `/broker/tail/${TOPIC}/0?offset=1`);
  expect(await tail.text()).toContain('{"reason":"records_damaged"}');
  expect(await produce(node.url, { topic: TOPIC }, "goes on")).toMatchObject({ status: 200 });
  expect(await metrics(node.url, ["ayder_damaged_segments"])).toEqual([1]);
  await node.line("segment_damaged");
  expect(node.lines.filter((line) => line.event === "segment_damaged")).toHaveLength(1);
  expect(await node.kill("SIGTERM")).toMatchObject({ code: 0 });
  await using again = await startNode({ dataDir, env: SMALL_SEGMENTS });
  expect(again.isAlive()).toBe(true);
  expect((await runCommand(["inspect", dataDir])).code).toBe(3);
});
