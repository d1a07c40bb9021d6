// Restores one topic of a backup into a running cluster: every record once with its key and headers, and the committed
// offsets of groups. A killed restore can be repeated, and other topics do not change.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { run } from "../../support/process/backup.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { program, SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import {
  call,
  commit,
  createTopic,
  produce,
  produceBatch,
} from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "orders";

interface Message {
  readonly offset: number;
  readonly key_b64?: string;
  readonly value_b64: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Reads all records of a partition, without their offsets and timestamps. */
async function contentOf(
  url: string,
  topic: string,
  partition: number,
): Promise<readonly object[]> {
  const records: object[] = [];
  for (let offset = 0; ; ) {
    const path = `/broker/consume/${topic}/all/${partition}?encoding=b64&limit=1000&offset=${offset}`;
    const page = (await (await call(url, path)).json()) as {
      readonly messages: readonly Message[];
      readonly next_offset: number;
    };
    if (page.messages.length === 0) return records;
    for (const { key_b64, value_b64, headers } of page.messages)
      records.push({ key_b64, value_b64, headers });
    offset = page.next_offset;
  }
}

const groupsOf = async (url: string, topic: string): Promise<unknown> =>
  ((await (await call(url, `/broker/groups/${topic}`)).json()) as { readonly groups: unknown })
    .groups;

/** Creates the test data: a topic with text, binary values, keys, events, deleted records and consumer groups, and a second topic. */
async function fill(url: string): Promise<void> {
  await createTopic(url, TOPIC, 3);
  await createTopic(url, "other", 1);
  const batch = Array.from({ length: 500 }, (_, i) => `line ${i}`.padEnd(300, "."));
  for (let i = 0; i < 30; i++) {
    await produceBatch(url, { topic: TOPIC, partition: i % 2 }, batch);
    await produceBatch(url, { topic: "other", partition: 0 }, batch);
  }
  const path = `/broker/topics/${TOPIC}/produce?partition=2`;
  const bytes = new Uint8Array([0, 10, 255, 200]);
  await call(url, `${path}&key=%FF%00a`, { method: "POST", body: bytes });
  const headers = { "ce-id": "17", "ce-source": "/a b", "ce-specversion": "1.0", "ce-type": "t" };
  await call(url, `${path}&key=k`, { method: "POST", body: "event", headers });
  await call(url, path, { method: "POST", body: "" });
  for (const [group, partition, offset] of [
    ["g1", 0, 4999],
    ["g2", 0, 2],
    ["g2", 1, 7000],
    ["gone", 1, 70],
  ] as const)
    expect(await commit(url, TOPIC, group, partition, offset)).toBe(200);
  await call(url, `/broker/groups/${TOPIC}/gone`, { method: "DELETE" });
  const floor = JSON.stringify({ topic: TOPIC, partition: 0, before_offset: 100 });
  await call(url, "/broker/delete-before", { method: "POST", body: floor });
}

test("a topic can be restored into a running cluster through any node, even if the first attempt is killed", async () => {
  const path = testDirectory();
  await using source = await startNode({ dataDir: join(path, "source"), env: SMALL_SEGMENTS });
  await fill(source.url);
  const file = join(path, "backup");
  expect((await run("backup", source.url, file)).code).toBe(0);
  await using cluster = await startCluster({ env: SMALL_SEGMENTS });
  const follower = await cluster.follower();
  const { url } = await cluster.leader();

  const words = ["restore", file, follower.url, "--topic", TOPIC, "--as", "again", "--json"];
  const killed = Bun.spawn([...program, ...words], { stdout: "ignore", stderr: "ignore" });
  await waitUntil("some records are there", async () => {
    const reply = await call(url, "/broker/topics/again");
    const shown = (await reply.json()) as {
      readonly partition_details?: readonly { readonly next_offset: number }[];
    };
    return (shown.partition_details?.[0]?.next_offset ?? 0) > 0;
  });
  killed.kill("SIGKILL");
  await killed.exited;
  const restored = await run(...words);

  expect(restored.code, restored.text).toBe(0);
  const counts = restored.json as { readonly stored: number; readonly already_there: number };
  expect(counts.already_there).toBeGreaterThan(0);
  expect(counts.stored + counts.already_there).toBe(30 * 500 + 3 - 100);
  for (const partition of [0, 1, 2])
    expect(await contentOf(url, "again", partition)).toEqual(
      await contentOf(source.url, TOPIC, partition),
    );
  // 100 records of partition 0 were deleted before the backup, and consumer group g2 had processed none of the remaining ones.
  expect(await groupsOf(url, "again")).toEqual([
    { group: "g1", partition: 0, committed_offset: 4899, lag: 2500 },
    { group: "g1", partition: 1, committed_offset: null, lag: 7500 },
    { group: "g1", partition: 2, committed_offset: null, lag: 3 },
    { group: "g2", partition: 0, committed_offset: null, lag: 7400 },
    { group: "g2", partition: 1, committed_offset: 7000, lag: 499 },
    { group: "g2", partition: 2, committed_offset: null, lag: 3 },
  ]);
  const repeated = await run(...words);
  expect(repeated.json).toMatchObject({ ok: true, stored: 0, groups: 0 });

  // A restore into a topic that already has different records is refused, and leaves that topic unchanged.
  await createTopic(url, "mine", 3);
  await produce(url, { topic: "mine", partition: 1 }, "mine");
  const refused = await run("restore", file, url, "--topic", TOPIC, "--as", "mine");
  expect(refused.code, refused.text).toBe(1);
  expect(refused.text).toContain("--as");
  expect(await contentOf(url, "mine", 0)).toEqual([]);
  const unknown = await run("restore", file, url, "--topic", "nothing");
  expect(unknown.text).toContain("--topic nothing: not in the backup, which has orders, other");
  expect((await run("restore", file, url)).code).toBe(64);
});

test("a restore stores its records although other topics, or a deleted one of its name, were restored before", async () => {
  const path = testDirectory();
  await using node = await startNode({ dataDir: join(path, "data") });
  const { url } = node;
  for (const topic of ["a", "b"]) {
    await createTopic(url, topic, 1);
    await produce(url, { topic, partition: 0 }, `of ${topic}`);
  }
  const file = join(path, "backup");
  await run("backup", url, file);

  for (const topic of ["a", "a", "b"]) {
    const as = `${topic}.restored`;
    await call(url, `/broker/topics/${as}`, { method: "DELETE" });
    const { text } = await run("restore", file, url, "--topic", topic, "--as", as);
    expect(text).toContain("1 records stored");
    expect(await contentOf(url, as, 0)).toEqual(await contentOf(url, topic, 0));
  }
});
