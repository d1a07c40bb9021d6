// `ayder queue push` sends the jobs of a queue to a mock on loopback, which verifies them with the standardwebhooks package.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { Webhook } from "standardwebhooks";
import { Ayder, deliver } from "../../../src/client/mod.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { program, runCommand, startNode, waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const [OLD, NEW] = [`whsec_${btoa("old".repeat(8))}`, `whsec_${btoa("new".repeat(8))}`];

/** A node with the queue `w` of the topic `t`, and an endpoint that verifies each request under `NEW`. */
async function setUp(answer: (body: string) => Response | Promise<Response>) {
  const directory = testDirectory();
  const node = await startNode({ dataDir: join(directory, "data") });
  const ayder = new Ayder({ nodes: [node.url] });
  await ayder.topics.create("t", { partitions: 1 });
  await ayder.queues.put("t", "w", { maxAttempts: 2, backoffMs: [0], deadLetter: "t.dead" });
  const got: { id: string | undefined; body: string }[] = [];
  const endpoint = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: async (request) => {
      const [bytes, headers] = [Buffer.from(await request.bytes()), request.headers.toJSON()];
      new Webhook(NEW).verify(bytes, headers, { jsonParse: false });
      got.push({ id: headers["webhook-id"], body: bytes.toString("latin1") });
      return answer(bytes.toString("latin1"));
    },
  });
  const words = ["queue", "push", "t", "w", "--url", node.url, "--to", endpoint.url.href];
  return {
    ayder,
    directory,
    got,
    url: endpoint.url.href,
    words,
    push: (env: Record<string, string>, ...flags: string[]) =>
      runCommand([...words, "--until-empty", ...flags], { env }),
    [Symbol.asyncDispose]: async () => {
      void endpoint.stop(true);
      await node[Symbol.asyncDispose]();
    },
  };
}

test("push settles each job by its reply, past any proxy, and a job keeps its id after a redrive", async () => {
  const statuses: Record<string, number> = { "\xff\0": 200, gone: 404, broken: 500, busy: 429 };
  await using it = await setUp((body) => {
    const headers = body === "busy" ? { "retry-after": "3600" } : {};
    return new Response(null, { status: statuses[body] ?? 0, headers });
  });
  await using proxy = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response() });
  const env = { HTTP_PROXY: proxy.url.href, http_proxy: proxy.url.href };
  for (const body of Object.keys(statuses).slice(0, -1))
    await it.ayder.produce("t", Buffer.from(body, "latin1"));
  const file = join(it.directory, "secrets");
  await Bun.write(file, `${OLD}\n${NEW}\n`);

  const first = await it.push(env, "--secret-file", file);
  expect([first.code, first.err]).toEqual([0, ""]);
  await it.ayder.produce("t", "busy");
  expect((await it.push(env, "--secret", NEW)).err).toContain("sending nothing for 3600 s");
  expect(first.out).toContain('"reason":"Status 404 from 127.0.0.1:');
  expect(it.got.map(({ body }) => body).sort()).toEqual([
    "broken",
    "broken",
    "busy",
    "gone",
    "gone",
    "\xff\0",
  ]);
  expect(await it.ayder.queues.get("t", "w")).toMatchObject({ ready: 0, delayed: 1, dead: 2 });

  // The second and third redrive append copies, because the records are gone.
  for (const offset of [0, 4, 6]) {
    const body = JSON.stringify({ topic: "t", partition: 0, before_offset: offset });
    await it.ayder.cluster.text({ path: "/broker/delete-before", body });
    await it.ayder.queues.redrive("t", "w");
    await it.push({ AYDER_WEBHOOK_SECRET: NEW });
  }
  expect((await it.ayder.topics.get("t")).partitions[0]?.nextOffset).toBe(8);
  expect(it.got).toHaveLength(18);
  expect(new Set(it.got.map(({ id }) => id)).size).toBe(4);
});

test("wrong options cost no attempt, and a second signal gives a running delivery back", async () => {
  await using it = await setUp(() => new Promise(() => undefined));
  await it.ayder.produce("t", "slow");

  const [none, wrong] = await Promise.all([it.push({}), it.push({}, "--secret", "not*base64")]);
  expect([none.code, wrong.code]).toEqual([64, 64]);
  expect(none.err).toContain("--secret-file or AYDER_WEBHOOK_SECRET is missing");
  expect(wrong.output).not.toContain("not*base64");

  await using child = Bun.spawn([...program, ...it.words, "--secret", NEW, "--timeout", "5m"]);
  await waitUntil("the request has arrived", () => it.got.length === 1);
  child.kill("SIGINT");
  child.kill("SIGTERM");
  await child.exited;

  const { out } = await it.push({}, "--secret", NEW, "--timeout", "50ms");
  expect(out).toMatch(/"attempt":1,"reason":"No reply from [\d.:]+: Timed out after 50 ms"/);
});

test("Retry-After holds back all jobs, and a 410 stops the worker and drops none", async () => {
  const times: number[] = [];
  await using it = await setUp(() =>
    times.push(performance.now()) === 1
      ? new Response(null, { status: 429, headers: { "retry-after": "1" } })
      : new Response(null, { status: 410 }),
  );
  for (const value of "abc") await it.ayder.produce("t", value);

  const { code, err } = await it.push({}, "--secret", NEW);

  expect([code, times.length]).toEqual([15, 2]);
  expect(err).toContain("the endpoint is gone");
  expect(times[1] - times[0]).toBeGreaterThanOrEqual(1000);
  const { ready, delayed, dead } = await it.ayder.queues.get("t", "w");
  expect([ready + delayed, dead]).toEqual([3, 0]);
});

test("a worker waits out a low rate and leases nothing ahead, and a caught delivery settles nothing", async () => {
  await using it = await setUp(() => new Response(null, { status: 410 }));
  const { queues } = it.ayder;
  await queues.put("t", "w", { rate: { max: 6, perMs: 400 } });
  await Promise.all(Array.from({ length: 15 }, () => it.ayder.produce("t", "job")));
  const leased: number[] = [];
  const handler = async (job) => {
    await deliver(job, { url: it.url, secret: NEW, allow: true, settle: false }).catch(() => 0);
    leased.push((await queues.get("t", "w")).leased);
  };

  await it.ayder.work("t", "w", handler, { untilEmpty: true }).done;

  expect(leased).toEqual(Array(15).fill(1));
  expect(await queues.get("t", "w")).toMatchObject({ ready: 0, dead: 0 });
});

test("no filter of a steering request is ignored", async () => {
  await using it = await setUp(() => new Response());
  const { cluster, queues } = it.ayder;
  await queues.put("t", "k", { order: "key", deadLetter: "t.dead" });
  for (const key of ["17", "17", "a b"]) await it.ayder.produce("t", "job", { key });
  const administer = (rest: string, body = {}) =>
    cluster.json({ path: `/broker/groups/t/k/${rest}`, body: JSON.stringify(body) });

  expect(await administer("discard?state=dead", { key: "17" })).toMatchObject({ discarded: 0 });
  expect(await administer("discard?key=17&limit=1")).toMatchObject({ discarded: 1 });
  expect(await administer("pause?key=a+b")).toMatchObject({ paused_keys: [{ key: "a b" }] });
  await expect(administer("pause?key=a", { key: "b" })).rejects.toThrow("two values");
  for (const verb of ["pause", "resume", "discard"])
    for (const key of [undefined, null])
      await expect(queues[verb]("t", "k", { key })).rejects.toThrow(TypeError);
  for (const verb of ["pause", "resume", "discard"])
    await expect(administer(verb, { key: null })).rejects.toThrow(/key.*must be a text/);
  expect((await queues.get("t", "k")).isPaused).toBe(false);
});

test("a misspelt filter in the URL is refused, a parameter with an underscore is not, and the URL can replace the body", async () => {
  await using it = await setUp(() => new Response());
  const { cluster, queues } = it.ayder;
  await queues.put("t", "k", { order: "key" });
  await it.ayder.produce("t", "job", { key: "a" });
  const administer = (rest: string, body = '{"key":"a"}') =>
    cluster.json({ path: `/broker/groups/t/k/${rest}`, method: "POST", body });

  expect(await administer("pause?key=bob", "")).toMatchObject({
    paused: false,
    paused_keys: [{ key: "bob" }],
  });
  await expect(administer("pause?_=1", "")).rejects.toMatchObject({ code: "invalid_json" });
  for (const name of ["status", "State", "states", "state[]", "filter%5Bstate%5D", "dead"])
    await expect(administer(`discard?${name}=dead`)).rejects.toThrow(/is not known; .*state/);
  for (const name of ["Key", "keys", "kye", "job_key", "partition"])
    for (const body of ["", "{}"])
      await expect(administer(`pause?${name}=a`, body)).rejects.toThrow(/is not known; .*key/);
  for (const name of ["dry%5Frun", "dry.run", "dry_rn"])
    await expect(administer(`discard?${name}=1`)).rejects.toThrow("is not known");
  for (const [query, body, cause] of [
    ["name=t", "", "name"],
    ["name=t", '{"max_bytes":9999}', "name"],
    ["_=1", '{"topic_name":"t"}', "topic"],
    ["_topic=t", "{}", "its topic"],
  ]) {
    const retention = { path: `/broker/retention?ttl_ms=1&${query}`, method: "POST", body };
    await expect(cluster.json(retention)).rejects.toThrow(cause);
  }
  const redrive = { path: "/broker/redrive?from=t", method: "POST", body: "" };
  expect(await cluster.json(redrive)).toMatchObject({ redriven: 0 });
  expect(await administer("discard?state=dead", '{"key":"a","state":"DEAD"}')).toMatchObject({
    discarded: 0,
  });
  const unrelated = "_=1&_cb=%ff&_key=1";
  expect(await administer(`discard?${unrelated}`, '{"key":"a","state":"dead"}')).toEqual({
    ok: true,
    discarded: 0,
    leased: 0,
    cancelled: 0,
    more: false,
  });
  const reset = { path: `/broker/groups/t/g/reset?${unrelated}`, body: '{"to":"latest"}' };
  expect(await cluster.json(reset)).toMatchObject({ ok: true });
  expect((await queues.get("t", "k")).isPaused).toBe(false);
  expect(await administer(`discard?${unrelated}`)).toMatchObject({ discarded: 1 });
});
