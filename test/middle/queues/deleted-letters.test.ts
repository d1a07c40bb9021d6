// A dead job whose letter is deleted no longer counts, and raises no problem.

import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { patientClient } from "../../support/console-data.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";

test("queues with one dead-letter topic each count their own letters that are left", async () => {
  await using node = await startNode({ dataDir: `${testDirectory()}/data` });
  const ayder = patientClient([node.url]);
  await ayder.topics.create("dead", { partitions: 1 });
  const kill = async (topic, count) => {
    await ayder.queues.put(topic, "w", { deadLetter: "dead" });
    await Promise.all(Array.from({ length: count }, () => ayder.produce(topic, "x")));
    await ayder.work(topic, "w", (job) => job.reject("no"), { untilEmpty: true, concurrency: 50 })
      .done;
  };
  const counts = async () =>
    (await Array.fromAsync(ayder.queues.list(), ({ dead }) => dead)).join();
  await kill("a", 3);
  await kill("b", 300);

  await ayder.cluster.json({
    path: "/broker/delete-before",
    body: { topic: "dead", partition: 0, before_offset: 13 },
  });

  await waitUntil("the counts fall", async () => (await counts()) === "0,290", 20_000);
  await kill("a", 1);
  await waitUntil("a new letter counts", async () => (await counts()) === "1,290", 20_000);
  for (const topic of ["a", "b"]) await ayder.queues.empty(topic, "w", { state: "dead" });
  expect(await counts()).toBe("0,0");
  const problems = async () => (await ayder.cluster.json({ path: "/admin/problems" })).problems;
  await waitUntil(
    "the problem ends",
    async () => (await problems()).every(({ code }) => code !== "dead_letters"),
    20_000,
  );
});

test("a set keeps the retention of its letters, and a restart counts none of an earlier topic", async () => {
  const dataDir = `${testDirectory()}/data`;
  await using node = await startNode({ dataDir });
  const ayder = patientClient([node.url]);
  const kill = async () => {
    await ayder.topics.create("mail.dead", { ttlMs: 1e9 });
    await ayder.tasks("mail").send("a");
    await ayder.work("mail.normal", "tasks", (job) => job.reject("no"), { untilEmpty: true }).done;
  };
  await kill();
  expect((await ayder.cluster.json({ path: "/broker/topics/mail.dead" })).retention.ttl_ms).toBe(
    1e9,
  );
  await ayder.topics.delete("mail.dead");
  await kill();
  await ayder.queues.empty("mail.normal", "tasks", { state: "dead" });
  await node.kill("SIGTERM");

  await using again = await startNode({ dataDir });
  const tasks = patientClient([again.url]).tasks("mail");
  await waitUntil("none is dead", async () => (await tasks.counts()).dead === 0, 20_000);
});

test("a wrong dead-letter topic that is corrected at once hides no dead job", async () => {
  await using node = await startNode({ dataDir: `${testDirectory()}/data` });
  const ayder = patientClient([node.url]);
  const dead = async (deadLetter) => {
    await ayder.queues.put("a", "w", { deadLetter });
    return (await ayder.queues.get("a", "w")).dead;
  };
  await dead("dead");
  await Promise.all(Array.from({ length: 2000 }, () => ayder.produce("a", "x")));
  await ayder.work("a", "w", (job) => job.reject("no"), { untilEmpty: true, concurrency: 200 })
    .done;
  await ayder.cluster.json({
    path: "/broker/delete-before",
    body: { topic: "dead", partition: 0, before_offset: 1 },
  });
  expect(await dead("dead")).toBe(1999);
  // Lets a count end, after which the queue rests for seconds.
  await Bun.sleep(1500);

  expect([await dead("wrong"), await dead("dead")]).toEqual([0, 1999]);
});

test("a damaged letter still counts", async () => {
  const dataDir = `${testDirectory()}/data`;
  const env = { ...SMALL_SEGMENTS, RF_COMPRESS_FILES: "off", RF_SORT_SEGMENTS: "off" };
  await using node = await startNode({ dataDir, env });
  const ayder = patientClient([node.url]);
  await ayder.queues.put("a", "w", { deadLetter: "dead" });
  await ayder.produce("a", "x");
  await ayder.work("a", "w", (job) => job.reject("the reason"), { untilEmpty: true }).done;
  for (let i = 0; i < 16; i++) await ayder.produce("filler", "x".repeat(250_000));
  await node.kill("SIGTERM");
  const path = [...new Bun.Glob("**/*").scanSync({ cwd: dataDir, absolute: true })].find((file) =>
    readFileSync(file).includes("the reason"),
  );
  const bytes = readFileSync(path);
  bytes[bytes.indexOf("the reason")] ^= 1;
  writeFileSync(path, bytes);

  await using again = await startNode({ dataDir, env });
  const dead = async () => (await patientClient([again.url]).queues.get("a", "w")).dead;
  const before = await dead();
  await Bun.sleep(1000);

  expect(
    (await patientClient([again.url]).cluster.json({ path: "/broker/groups/a/w/jobs?state=dead" }))
      .jobs,
  ).toEqual([]);
  expect([before, await dead()]).toEqual([1, 1]);
});
