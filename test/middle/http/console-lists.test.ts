// The lists behind the console's pages: the schedules of all topics, hooks, and dead jobs by time.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import * as v from "valibot";
import { HooksReply } from "../../../src/server/http/schemas/hooks.ts";
import { JobsReply, QueueReply } from "../../../src/server/http/schemas/queues.ts";
import { AllSchedulesReply } from "../../../src/server/http/schemas/schedules.ts";
import { patientClient } from "../../support/console-data.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { deliver, HOOKS, SECRET } from "../../support/hooks.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(300_000);

const READER = "the-secret-of-the-reader";
const META = { topic: "b", scheme: "meta", secret: SECRET, verify_token: "the-verify-token" };
const env = {
  RF_BEARER_TOKENS: "dev",
  RF_USERS: JSON.stringify({ reader: { secret: READER, read: ["b", "jobs"] } }),
  RF_HOOKS: JSON.stringify({ github: HOOKS.github, plain: HOOKS.plain, meta: META }),
  RF_HTTP_THREADS: "2",
};
const directory = temporaryDirectory();
let node: Awaited<ReturnType<typeof startNode>>;
beforeAll(async () => {
  node = await startNode({ dataDir: directory.path, env });
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  directory.clean();
});

async function api(path: string, body?: object, method = "POST", token = "dev") {
  const init = body && { method, body: JSON.stringify(body) };
  const headers = { authorization: `Bearer ${token}` };
  return JSON.parse(await (await fetch(`${node.url}/broker/${path}`, { ...init, headers })).text());
}
const asReader = (path: string) => api(path, undefined, "GET", READER);

/** Follows `next_after`, and returns the pages. */
async function pagesOf<Page extends { next_after: string | null }>(
  schema: v.GenericSchema<unknown, Page>,
  path: string,
): Promise<Page[]> {
  const pages = [v.parse(schema, await api(path))];
  for (let next = pages[0]?.next_after; next; next = pages.at(-1)?.next_after)
    pages.push(v.parse(schema, await api(`${path}&after=${encodeURIComponent(next)}`)));
  return pages;
}

test("the schedules of all topics are paged by topic and name, and a token sees those of its topics", async () => {
  const ayder = patientClient([node.url]);
  for (const topic of ["b", "a.b", "a"]) {
    await ayder.topics.create(topic, { partitions: 1 });
    for (const name of ["x/ü", "y"]) await ayder.schedules.put(topic, name, { everyMs: 3_600_000 });
  }
  const names = async (query: string) =>
    (await pagesOf(AllSchedulesReply, `schedules?${query}`)).map(({ schedules }) =>
      schedules.map(({ topic, name }) => `${topic} ${name}`),
    );
  expect(await names("limit=3")).toEqual([
    ["a x/ü", "a y", "a.b x/ü"],
    ["a.b y", "b x/ü", "b y"],
  ]);
  expect(await names("limit=2&prefix=x")).toEqual([["a x/ü", "a.b x/ü"], ["b x/ü"]]);
  expect(await asReader("schedules")).toMatchObject({
    total: 2,
    schedules: [{ topic: "b" }, { topic: "b" }],
  });
});

test("if_absent creates a schedule once, also in a race or a transaction, and can be repeated", async () => {
  await api("topics", { name: "once", partitions: 1 });
  const bodyOf = (value: string) => ({ every_ms: 3_600_000, value, if_absent: true });
  const put = (value: string) => api("topics/once/schedules/s", bodyOf(value), "PUT");
  const replies = await Promise.all(["0", "1", "2"].map(put));
  expect(replies.map(({ error }) => error ?? "ok").sort()).toEqual([
    "cas_mismatch",
    "cas_mismatch",
    "ok",
  ]);
  const winner = `${replies.findIndex(({ ok }) => ok)}`;
  expect(await put(winner)).toMatchObject({ ok: true, changed: false });
  const schedule = [{ topic: "once", name: "s", ...bodyOf("3") }];
  expect(await api("txn", { schedule })).toMatchObject({ error: "cas_mismatch" });
  expect(await api("topics/once/schedules/s")).toMatchObject({ value: winner });
});

test("if_absent does not take a past timer for the schedule that has its name", async () => {
  await api("topics", { name: "past", partitions: 1 });
  await api("topics/past/schedules/s", { every_ms: 1000, value: "" }, "PUT");
  while (!(await api("topics/past/schedules/s")).last_ms) await Bun.sleep(50);
  const timer = { at_ms: Date.now() - 60_000, value: "", if_absent: true };
  expect(await api("topics/past/schedules/s", timer, "PUT")).toMatchObject({
    error: "cas_mismatch",
  });
}, 300_000);

test("dead jobs are listed newest first over all partitions, without those that were retried", async () => {
  const queue = { topic: "jobs", group: "q" };
  const ayder = patientClient([node.url]);
  for (const name of ["jobs", "dead"]) await ayder.topics.create(name, { partitions: 4 });
  await api("groups/jobs/q", { mode: "queue", dead_letter: "dead" }, "PUT");
  const settle = async (key: string, how: (lease: string) => object): Promise<void> => {
    await ayder.produce("jobs", key, { key });
    const { messages } = await api("lease", queue);
    await api("settle", { ...queue, ...how(messages[0].lease) });
    const settledMs = Date.now();
    await waitUntil("the next millisecond", () => Date.now() > settledMs + 1 || undefined);
  };
  expect(await api("groups/jobs/q")).not.toHaveProperty("done_ago_ms");
  await settle("fine", (lease) => ({ ack: [lease] }));
  expect(v.parse(QueueReply, await api("groups/jobs/q")).done_ago_ms).toBeLessThan(60_000);
  for (const key of "abcdefg") await settle(key, (lease) => ({ reject: [{ lease }] }));

  const list = "groups/jobs/q/jobs?state=dead&order=newest";
  const keys = async (query: string) =>
    (await pagesOf(JobsReply, `${list}&${query}`)).map(({ jobs }) =>
      jobs.map(({ key }) => key).join(""),
    );
  const { jobs } = v.parse(JobsReply, await api(list));
  expect(new Set(jobs.map(({ letter }) => letter?.partition)).size).toBeGreaterThan(1);
  expect(await keys("limit=3")).toEqual(["gfe", "dcb", "a"]);
  expect(await keys("limit=1&key=d")).toEqual(["d"]);
  for (const key of "ae") await api("redrive", { from: "dead", key });
  expect(await keys("limit=5")).toEqual(["gfdcb"]);
  await api("redrive", { from: "dead" });
  expect(await keys("limit=5")).toEqual([""]);

  expect(await asReader(list)).toMatchObject({ error: "forbidden" });
  for (const wrong of [`${list}&after=0/1`, "groups/jobs/q/jobs?order=newest"])
    expect(await api(wrong)).toMatchObject({ error: "invalid_parameter" });
});

/** A search gives up after a second, which a busy machine can take. */
const searchedHooks = (path: string) =>
  waitUntil("the hooks are searched", async () => {
    const pages = await pagesOf(HooksReply, path);
    const all = pages.flatMap(({ hooks }) => hooks);
    return all.every((hook) => hook.last_event !== null || hook.searched_all) && pages;
  });

test("hooks are listed without secrets, and their last events outlast a restart while the counts begin anew", async () => {
  await deliver(node.url, "plain", "quiet");
  await deliver(node.url, "github", "1", { secret: "wrong" });
  await deliver(node.url, "github", "1");
  const { offset } = await deliver(node.url, "github", "2", { id: "2" });
  const ayder = patientClient([node.url]);
  const headers = { from: "plain" };
  await Promise.all(Array.from({ length: 2000 }, () => ayder.produce("events", "x", { headers })));
  const pages = await searchedHooks("hooks?limit=2");
  expect(JSON.stringify(pages)).not.toMatch(/whsec|MfKQ|verify|sha256=/);
  const [github, meta, plain] = pages.flatMap(({ hooks }) => hooks);
  expect(github).toMatchObject({
    name: "github",
    stored: 2,
    refused: { signature: 1 },
    refused_in_a_row: 0,
    last_refusal: { message: "The signature matches no secret of the hook" },
    last_event: { offset },
  });
  expect(meta).toMatchObject({ last_event: null, searched_all: true, last_refusal: null });
  const { partition, offset: at } = plain!.last_event!;
  expect((await api(`topics/events/messages/${partition}/${at}`)).message.value).toBe("quiet");
  expect(await asReader("hooks")).toMatchObject({ hooks: [{ name: "meta" }], next_after: null });

  await node[Symbol.asyncDispose]();
  node = await startNode({ dataDir: directory.path, env });
  const [{ hooks }] = await searchedHooks("hooks");
  expect(hooks.map((one) => one.last_event)).toEqual([github!.last_event, null, plain!.last_event]);
  expect(hooks[0]).toMatchObject({ stored: 0, last_refusal: null });
  expect(hooks[0]?.counted_since_ms).toBeGreaterThan(github!.counted_since_ms);
});
