// Tests repeated restarts of a node: ids keep increasing, and the data directory does not grow.

import { expect, setDefaultTimeout, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { preparedSegments, sizeOf, storedWrites } from "../../support/process/data-directory.ts";
import { spawnNode, startNode, waitUntil } from "../../support/process/node.ts";
import {
  call,
  createTopic,
  lastSyncedBatchId,
  produce,
} from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const RESTARTS = 20;
const GROWTH_BYTES_MAX = 65_536;
const TOPIC = "again";

/** Number of bytes written to a node's log files, without their preallocated zeros. */
const writtenBytes = (dataDir: string): number =>
  storedWrites(dataDir).reduce(
    (sum, write) => sum + write.entries.reduce((bytes, entry) => bytes + entry.bytes, 48),
    0,
  );

test(`${RESTARTS} restarts of an idle node create no additional files and write hardly any bytes`, async () => {
  const dataDir = testDirectory();
  const measure = async (): Promise<{ files: number; bytes: number; written: number }> => {
    await using node = await startNode({ dataDir });
    await createTopic(node.url, TOPIC, 1);
    await waitUntil("the spare is ready", () => preparedSegments(dataDir) === 2);
    await node.kill("SIGTERM");
    return { ...sizeOf(dataDir), written: writtenBytes(dataDir) };
  };
  const before = await measure();

  for (let i = 0; i < RESTARTS; i++) {
    await using node = await startNode({ dataDir });
    await node.kill(i % 2 === 0 ? "SIGTERM" : "SIGKILL");
  }

  const after = await measure();
  expect(after.files).toBe(before.files);
  expect(after.bytes - before.bytes).toBeLessThan(GROWTH_BYTES_MAX);
  expect(after.written - before.written).toBeLessThan(GROWTH_BYTES_MAX);
  console.log(
    `idle restarts: ${after.files} files, ${after.bytes - before.bytes} bytes more on the disk, ` +
      `${after.written - before.written} of log in ${RESTARTS + 1} restarts`,
  );
});

test("batch_id increases over restarts and is comparable with last_synced_batch_id", async () => {
  const dataDir = testDirectory();
  let last = 0;
  for (let i = 0; i < 5; i++) {
    await using node = await startNode({ dataDir });
    await createTopic(node.url, TOPIC, 1);
    expect(await lastSyncedBatchId(node.url)).toBeGreaterThanOrEqual(last);
    const replies = await Promise.all(
      Array.from({ length: 10 }, () => produce(node.url, { topic: TOPIC }, "a record")),
    );
    replies.sort((left, right) => left.offset - right.offset);
    for (const { batchId, offset } of replies) {
      expect(batchId, `offset ${offset}`).toBeGreaterThanOrEqual(last);
      last = batchId;
    }
    expect(await lastSyncedBatchId(node.url)).toBeGreaterThanOrEqual(last);
    last += 1;
    await node.kill(i % 2 === 0 ? "SIGKILL" : "SIGTERM");
  }
});

test("a new topic is immediately available on all connections", async () => {
  const dataDir = testDirectory();
  await using node = await startNode({ dataDir });
  for (let i = 0; i < 20; i++) {
    const topic = `topic-${i}`;
    await createTopic(node.url, topic, 1 + i);
    const statuses = await Promise.all(
      Array.from({ length: 10 }, async () => {
        const reply = await call(node.url, `/broker/consume/${topic}/g/${i}`, {
          keepalive: false,
        });
        const beyond = await call(node.url, `/broker/consume/${topic}/g/${i + 1}`, {
          keepalive: false,
        });
        return `${reply.status} ${beyond.status}`;
      }),
    );
    expect(new Set(statuses)).toEqual(new Set(["200 404"]));
  }
});

test("a single node accepts requests as soon as it listens", async () => {
  const dataDir = testDirectory();
  for (let i = 0; i < 5; i++) {
    await using node = spawnNode({ dataDir });
    const { url } = await node.line("started");
    const reply = await fetch(`${url}/ready`);
    expect({ status: reply.status, text: await reply.text() }).toEqual({
      status: 200,
      text: '{"ready":true}\n',
    });
    await node.kill("SIGKILL");
  }
});

test("acknowledged changes of groups and keys, and the headers of records, survive a SIGKILL", async () => {
  const dataDir = testDirectory();
  const send = async (url: string, method: string, path: string, body?: object | string) => {
    const reply = await fetch(`${url}${path}`, {
      method,
      headers: { authorization: "Bearer dev", "record-source": "shop" },
      ...(body !== undefined && { body: typeof body === "string" ? body : JSON.stringify(body) }),
    });
    const text = await reply.text();
    expect({ path, status: reply.status, text }).toMatchObject({ status: 200 });
    return JSON.parse(text);
  };
  const seen = async (url: string) => {
    const records = await send(url, "GET", `/broker/consume/${TOPIC}/other`);
    const committed = async (group: string): Promise<number[]> =>
      (await send(url, "GET", `/broker/groups/${TOPIC}/${group}`)).partitions.map(
        (one: { readonly committed_offset: number }) => one.committed_offset,
      );
    return {
      headers: records.messages.map((one: { readonly headers: object }) => one.headers),
      offsets: [await committed("together"), await committed("again")],
      key: await send(url, "GET", "/kv/locks/one?meta=1"),
    };
  };

  let before: Awaited<ReturnType<typeof seen>>;
  {
    await using node = await startNode({ dataDir });
    await createTopic(node.url, TOPIC, 3);
    for (const partition of [0, 0, 1, 2, 2])
      await send(node.url, "POST", `/broker/topics/${TOPIC}/produce?partition=${partition}`, "a");
    const offsets = { 0: 1, 1: 0, 2: 1 };
    for (const group of ["together", "again"])
      await send(node.url, "POST", "/broker/commit", { topic: TOPIC, group, offsets });
    await send(node.url, "POST", `/broker/groups/${TOPIC}/again/reset`, { to: { offset: 1 } });
    await send(node.url, "PUT", "/kv/locks/one?ttl_ms=60000", "held");
    await send(node.url, "POST", "/kv/locks/one?renew=1&ttl_ms=3600000");
    before = await seen(node.url);
    await node.kill("SIGKILL");
  }
  await using node = await startNode({ dataDir });

  const after = await seen(node.url);

  expect(after).toEqual(before);
  expect(after.headers).toEqual(Array.from({ length: 5 }, () => ({ source: "shop" })));
  expect(after.offsets).toEqual([
    [1, 0, 1],
    [0, 0, 0],
  ]);
});
