// The client library and the commands stop when retention has deleted records that they would have got, or skip them if told so.

import { afterAll, expect, test } from "bun:test";
import { Ayder, type Message } from "../../../src/client/mod.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { runCommand, startNode, waitUntil } from "../../support/process/node.ts";

const directory = temporaryDirectory();
const node = await startNode({ dataDir: directory.path });
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  directory.clean();
});
const ayder = new Ayder({ nodes: [node.url], silenceMs: 30_000 });
const LOST = { code: "offset_out_of_range", status: 410 };

/** Creates a topic in which the group `g` has committed offset 0, also as an export to `to`, retention has deleted the offsets up to 2, and 3 is left. */
async function overtaken(topic: string, isEmpty = false, to?: string): Promise<void> {
  const post = (path: string, body: object) => ayder.cluster.json({ path, body });
  await ayder.topics.create(topic, { partitions: 1 });
  await ayder.produce(topic, 0);
  if (to !== undefined)
    await runCommand(["export", node.url, "--topic", topic, "--group", "g", "--to", to]);
  for (const value of [1, 2]) await ayder.produce(topic, value);
  await post("/broker/commit", { topic, group: "g", partition: 0, offset: 0 });
  await post("/broker/retention", { topic, ttl_ms: 1 });
  await waitUntil(
    "retention has deleted the records",
    async () => (await ayder.topics.get(topic)).partitions[0]?.startOffset === 3,
  );
  await post("/broker/retention", { topic, ttl_ms: 0 });
  if (!isEmpty) await ayder.produce(topic, 3);
}

test("a consumer stops with the error, or goes on with skipDeleted", async () => {
  await overtaken("consumed");
  const seen: number[] = [];
  const handler = (page: readonly Message[]) => seen.push(...page.map(({ offset }) => offset));

  await expect(ayder.consume("consumed", "g", handler).done).rejects.toMatchObject(LOST);
  expect(seen).toEqual([]);

  const consumer = ayder.consume("consumed", "g", handler, { skipDeleted: true });
  await waitUntil("the last record has come", () => seen.length > 0);
  await consumer.stop();
  expect(seen).toEqual([3]);
});

test("a tail throws the error, or goes on with skipDeleted", async () => {
  await overtaken("tailed");
  const from = { 0: 1 };

  await expect(ayder.tail("tailed", { from }).next()).rejects.toMatchObject(LOST);

  const tail = ayder.tail("tailed", { from, skipDeleted: true });
  expect((await tail.next()).value).toMatchObject({ offset: 3 });
  await tail.return();
});

test.each([
  ["consume", { offset: 3 }],
  ["export", { records: 1, passed_over: 2 }],
])("ayder %s fails and commits nothing, or goes on with --skip-deleted", async (verb, result) => {
  const to = testDirectory();
  await overtaken(verb, false, verb === "export" ? to : undefined);
  const words =
    verb === "consume"
      ? [verb, verb, "g", "--url", node.url]
      : [verb, node.url, "--topic", verb, "--group", "g", "--to", to, "--json"];

  const failed = await runCommand(words);

  expect(failed.code).not.toBe(0);
  expect(failed.output).toMatch(/offsets 1 to 2 of partition 0.*--skip-deleted/);
  expect((await ayder.groups.get(verb, "g")).partitions[0]?.committedOffset).toBe(0);
  const skipping = await runCommand([...words, "--skip-deleted"]);
  expect([skipping.code, JSON.parse(skipping.out)]).toMatchObject([0, result]);
});

test("an export that skips a loss moves its position, also if no record is left", async () => {
  const to = testDirectory();
  await overtaken("emptied", true, to);
  const words = ["export", node.url, "--topic", "emptied", "--group", "g", "--to", to];

  const codes = [];
  for (const more of [[], ["--skip-deleted"], []])
    codes.push((await runCommand([...words, ...more])).code === 0);

  expect(codes).toEqual([false, true, true]);
});
