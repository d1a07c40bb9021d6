// Schedules and timers through the client library and the command line, on a running node.

import { expect, setDefaultTimeout, test } from "bun:test";
import { Ayder, type Job } from "../../../src/client/mod.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { runCommand, startNode } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const FAR = new Date("2100-01-01T00:00Z");

async function setUp() {
  const node = await startNode({ dataDir: testDirectory() });
  const warnings: string[] = [];
  const ayder = new Ayder({ nodes: [node.url], onWarning: (text) => warnings.push(text) });
  return {
    ayder,
    warnings,
    url: node.url,
    [Symbol.asyncDispose]: () => node[Symbol.asyncDispose](),
  };
}

test("the library sets, describes, runs and deletes a schedule, whatever its name and bytes", async () => {
  await using it = await setUp();
  const { schedules } = it.ayder;
  const [name, bytes] = ["a/b ?%é", Uint8Array.of(255, 0)];
  const record = { value: bytes, key: bytes, headers: { kind: "x" }, partition: 3 };
  const settings = {
    cron: "0 0 29 2 *",
    timeZone: "Asia/Tokyo",
    missed: "all",
    ...record,
  } as const;

  expect(await schedules.put("t", name, settings)).toMatchObject({ changed: true });
  expect(await schedules.put("t", name, settings)).toMatchObject({ changed: false });
  const found = await schedules.get("t", name);
  expect(found).toMatchObject({
    name,
    timeZone: "Asia/Tokyo",
    missed: "all",
    keyBytes: bytes,
    lastMs: undefined,
  });
  expect([found?.value.bytes, found?.headers, found?.partition]).toEqual([bytes, { kind: "x" }, 3]);
  expect(found?.nextMs.map((ms) => new Date(ms).toISOString().slice(5, 13))).toEqual(
    Array(3).fill("02-28T15"),
  );

  await schedules.put("t", name, { ...settings, until: found?.nextMs[1] });
  await schedules.pause("t", name);
  expect(await schedules.get("t", name)).toMatchObject({
    paused: true,
    untilMs: found?.nextMs[1],
    nextMs: found?.nextMs.slice(0, 2),
  });
  await schedules.resume("t", name);
  expect(await schedules.get("t", name)).toMatchObject({ paused: false });
  await expect(schedules.put("t", name, { ...settings, until: null as never })).rejects.toThrow(
    "until must",
  );

  const run = () => schedules.run("t", name, { idempotencyKey: "é\n1" });
  expect([await run(), await run()]).toEqual(Array(2).fill({ partition: 3, offset: 0 }));
  expect([await schedules.delete("t", name), await schedules.delete("t", name)]).toEqual([
    true,
    false,
  ]);
  expect(await schedules.get("t", name)).toBeUndefined();
  await expect(schedules.delete("t", "..")).rejects.toMatchObject({ code: "invalid_parameter" });
  await expect(schedules.put("t", "none", { at: null as never })).rejects.toThrow(TypeError);
  await expect(schedules.put("t", "c", { cron: "0 12 * * ? *" })).rejects.toThrow("AWS");
  await expect(schedules.put("t", "c", { cron: "CRON_TZ=CET 0 2 * * *" })).rejects.toThrow(
    "time_zone",
  );
  await expect(schedules.put("t", "c", { cron: "@every 5m" })).rejects.toThrow("every_ms");
  await schedules.put("t", "waits", { at: Date.now() + 3_600_000 });
  await schedules.put("t", "late", { at: Date.now() });
  while ((await schedules.get("t", "late"))?.lastMs === undefined) await Bun.sleep(5);
  expect(await schedules.cancel("t", "waits")).toBe("cancelled");
  expect(await schedules.cancel("t", "late")).toBe("fired");
  expect(await schedules.cancel("t", "waits")).toBe("missing");
  await schedules.put("t", "reused", { at: Date.now() });
  while ((await schedules.get("t", "reused"))?.lastMs === undefined) await Bun.sleep(5);
  await schedules.put("t", "reused", { at: Date.now() + 3_600_000 });
  expect(await schedules.cancel("t", "reused")).toBe("cancelled");
  await expect(schedules.put("t", "x", { at: new Date("never") })).rejects.toThrow("valid Date");
  expect(it.warnings).toEqual([]);
});

test("the last change of a timer in a transaction counts, and its job has the name and the due time", async () => {
  await using it = await setUp();
  const { ayder } = it;
  const at = new Date();
  await ayder.topics.create("t", { partitions: 1 });

  await ayder.transact((txn) => {
    txn.schedule("t", "cancelled", { at }).unschedule("t", "cancelled");
    txn
      .unschedule("t", "due")
      .schedule("t", "due", { at: FAR })
      .schedule("t", "due", { at, value: { n: 1 } });
  });
  const first = Promise.withResolvers<Job>();
  const worker = ayder.work("t", "w", (job, txn) => {
    txn.schedule("t", "next", { at: FAR });
    first.resolve(job);
  });
  const job = await first.promise;
  await worker.stop();

  expect([job.schedule, job.scheduledAt, job.json()]).toEqual(["due", at, { n: 1 }]);
  expect(await Array.fromAsync(ayder.schedules.list("t"))).toMatchObject([
    { name: "due", nextMs: [], lastMs: at.getTime() },
    { name: "next", nextMs: [FAR.getTime()] },
  ]);
  expect(it.warnings).toEqual([]);
});

test("the command line sets, runs and deletes schedules, and lists all pages like the library", async () => {
  await using it = await setUp();
  const run = (...words: string[]) => runCommand(["schedules", ...words, "--url", it.url]);
  const reply = async (...words: string[]) => JSON.parse((await run(...words)).out);
  const names = Array.from({ length: 1100 }, (_, i) => `trial/${1000 + i}`);
  await it.ayder.topics.create("t", { partitions: 1 });
  for (let from = 0; from < names.length; from += 100)
    await it.ayder.transact((txn) => {
      for (const name of names.slice(from, from + 100)) txn.schedule("t", name, { at: FAR });
    });

  await run("put", "t", "a/b", "v", "--every", "30d", "--key", "k", "--headers", '{"h":"1"}');
  expect(await reply("get", "t", "a/b")).toMatchObject({
    every_ms: 2_592_000_000,
    value: "v",
    key: "k",
    headers: { h: "1" },
  });
  expect(await reply("put", "t", "z", "--at", "2100-01-01")).toMatchObject({
    next_ms: [FAR.getTime()],
  });
  const lines = (await run("list", "t", "trial/")).out.trim().split("\n");
  expect(lines.map((line) => JSON.parse(line).name)).toEqual(names);
  expect(
    await Array.fromAsync(it.ayder.schedules.list("t", { prefix: "trial/" }), ({ name }) => name),
  ).toEqual(names);
  expect(await reply("put", "t", "z", "--every", "1d", "--until", "2100-01-01")).toMatchObject({
    until_ms: FAR.getTime(),
  });
  expect((await run("pause", "t", "z", "--until", "2100-01-01")).err).toContain("only for put");
  expect(await reply("pause", "t", "z")).toMatchObject({ changed: true, paused: true });
  expect(await reply("resume", "t", "z")).toMatchObject({ changed: true });
  const west = ["--time-zone", "America/Los_Angeles"];
  for (const [timing, time, utc] of [
    [["--cron", "0 18 * * *", "--until"], "2099-12-31T18:00", "2100-01-01T02:00Z"],
    [["--every", "1d", "--until"], "2099-07-01", "2099-07-01T07:00Z"],
    [["--at"], "2099-07-01 09:00", "2099-07-01T16:00Z"],
    [["--at"], "2099-07-01T09:00Z", "2099-07-01T09:00Z"],
  ] as const) {
    const set = await reply("put", "t", "west", ...west, ...timing, time);
    expect(set.until_ms ?? set.at_ms).toBe(Date.parse(utc));
  }
  expect((await run("put", "t", "x", "--at", "2099-07-01", "--time-zone", "Mars")).err).toContain(
    "must be a zone",
  );
  // Only a timer that is due shows at once whether the node was asked to skip.
  const atMs = Date.now() + 1000;
  await it.ayder.schedules.put("t", "due", { at: atMs });
  await it.ayder.schedules.pause("t", "due");
  await Bun.sleep(atMs + 50 - Date.now());
  expect((await run("resume", "t", "due", "--skip-missed")).err).toContain("cannot skip a timer");
  await expect(it.ayder.schedules.resume("t", "due", { skipMissed: true })).rejects.toThrow(
    "cannot skip a timer",
  );
  const path = "/broker/topics/t/schedules/due/resume?skip_missed=true";
  await expect(it.ayder.cluster.text({ method: "POST", path })).rejects.toThrow(
    "cannot skip a timer",
  );
  expect(await reply("run", "t", "a/b")).toMatchObject({ partition: 0, offset: 0 });
  expect(await reply("delete", "t", "a/b")).toMatchObject({ deleted: true });
  expect((await run("get", "t", "a/b")).err).toContain("schedule_not_found");
  expect((await run("put", "t", "x")).err).toContain("one of --cron, --every and --at");
  expect((await run("delete", "t", "..")).code).toBe(64);
});
