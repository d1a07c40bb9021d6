// Which requests count as waiting readers, and what those get that find no room.

import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { FETCH } from "../../../../src/server/kafka/fetch.ts";
import { limitOf, waitingFetch } from "../../../suites/shares/listener-rows.ts";
import { joining, member, type Scene, startScene } from "../../../suites/shares/scene.ts";
import { waitUntil } from "../../../support/process/node.ts";

setDefaultTimeout(120_000);

/** A node for four waiting readers, with the queue `q` of `a.t`. Without scopes it has no reserves. */
async function startSmall(): Promise<Scene> {
  const scene = await startScene({ env: { RF_BEARER_TOKENS: "dev", RF_WAITING_READERS_MAX: "4" } });
  await scene.http("dev", "PUT", "/broker/groups/a.t/q", { mode: "queue" });
  return scene;
}

const produce = (scene: Scene, value: string) =>
  scene.http("dev", "POST", "/broker/topics/a.t/produce?partition=0", value);

const lease = (scene: Scene, more = {}) =>
  scene.http("dev", "POST", "/broker/lease", {
    topic: "a.t",
    group: "q",
    wait_ms: 50_000,
    ...more,
  });

const untilPolls = (scene: Scene, count: number) =>
  waitUntil(`${count} polls wait`, () => scene.node.serving.longPolls.polls === count);

async function fill(scene: Scene): Promise<void> {
  for (let i = 0; i < 4; i++)
    (await scene.kafka("dev")).ask(FETCH, waitingFetch()).catch(() => undefined);
  await untilPolls(scene, 4);
}

test("a lease that finds a job does not count as waiting", async () => {
  await using scene = await startSmall();
  using counts = spyOn(scene.node.serving.longPolls, "countPoll");
  await produce(scene, "ready");

  expect((await lease(scene)).json.count).toBe(1);
  expect((await lease(scene, { wait_ms: 0 })).json.count).toBe(0);
  expect(counts.mock.calls).toEqual([]);

  expect((await lease(scene, { wait_ms: 100 })).json.count).toBe(0);
  expect(counts.mock.calls.map(([, change]) => change)).toEqual([1, -1]);
});

test("without room, only a lease that has no job and no acknowledgement is refused", async () => {
  await using scene = await startSmall();
  await fill(scene);
  await produce(scene, "ready");

  const [job] = (await lease(scene)).json.messages;
  const acknowledged = await lease(scene, { ack: [job.lease] });
  const refused = await lease(scene);

  expect(job.value).toBe("ready");
  expect([acknowledged.status, acknowledged.json.count]).toEqual([200, 0]);
  expect((await scene.http("dev", "GET", "/broker/groups/a.t/q")).json.leased).toBe(0);
  expect([refused.status, refused.json]).toMatchObject([
    503,
    { error: "overloaded", limit: "waiting_readers", max: 4, setting: "RF_WAITING_READERS_MAX" },
  ]);
  expect(limitOf(scene, "waiting_readers").refusals.total()).toBe(1);
});

test("without room, readers get the records that exist, and members their heartbeats", async () => {
  await using scene = await startSmall();
  const kafka = await scene.kafka("dev");
  await fill(scene);
  await produce(scene, "ready");
  const consume = (query: string) =>
    scene.http("dev", "GET", `/broker/consume/a.t/g/0?wait_ms=50000&${query}`);

  expect((await consume("offset=0")).json.count).toBe(1);
  expect((await consume("offset=0&min_count=5")).json.count).toBe(1);
  expect((await kafka.fetch("a.t", 0, 0, { waitMs: 50_000 })).records.length).toBe(1);
  expect(await (await member(kafka, joining("k", ["a.t"]))).beat()).toBe(0);
  expect(limitOf(scene, "waiting_readers").refusals.total()).toBe(0);
  expect((await consume("offset=1")).json.error).toBe("overloaded");
});

test("tails and watches leave half of the room to workers and Kafka's consumers", async () => {
  await using scene = await startSmall();
  const left = new AbortController();
  const open = (path: string) =>
    fetch(scene.node.url + path, { headers: { authorization: "Bearer dev" }, signal: left.signal });
  const streams = [await open("/broker/tail/b.t"), await open("/kv/n?watch=true")];

  const refused = [await open("/broker/tail/b.t/0"), await open("/kv/n?watch=true")];
  const leased = lease(scene);
  const fetched = (await scene.kafka("dev")).fetch("a.t", 0, 0, { waitMs: 50_000 });
  await untilPolls(scene, 2);
  await produce(scene, "new");

  expect(streams.map(({ status }) => status)).toEqual([200, 200]);
  for (const reply of refused)
    expect(await reply.json()).toMatchObject({ error: "overloaded", limit: "streams", max: 2 });
  expect(refused.map(({ headers }) => headers.get("connection"))).toEqual(["close", "close"]);
  expect([(await leased).json.count, (await fetched).records.length]).toEqual([1, 1]);
  left.abort();
});

test("writes and heartbeats are answered while no reader gets a turn", async () => {
  await using scene = await startSmall();
  const [reader, kafka] = [await scene.kafka("dev"), await scene.kafka("dev")];
  const { beat } = await member(kafka, joining("k", ["a.t"]));
  const turn = Promise.withResolvers<void>();
  using turns = spyOn(scene.node.serving.pollScheduler, "take").mockReturnValue(turn.promise);
  let answered = 0;
  const reads = [
    reader.ask(FETCH, { ...waitingFetch(2000, "a.t"), waitMs: 0 }),
    scene.http("dev", "GET", "/broker/consume/a.t/g"),
    scene.http("dev", "HEAD", "/broker/tail/a.t"),
  ].map((read) => read.then(() => ++answered));
  await waitUntil("all stand in line", () => turns.mock.calls.length === 3);

  expect(scene.node.serving.admission.bytes).toBe(0);
  expect((await produce(scene, "v")).status).toBe(200);
  expect((await kafka.produce("a.t", 0, [{ value: "v" }])).error).toBe(0);
  expect(await beat()).toBe(0);
  expect((await scene.http("dev", "GET", "/broker/consume/a.t/h?member=m")).json.count).toBe(2);
  expect(answered).toBe(0);
  expect(turns.mock.calls.flat().sort()).toEqual(["narrow", "narrow", "wide"]);

  turn.resolve();
  expect((await Promise.all(reads)).sort()).toEqual([1, 2, 3]);
});

test("replies with records or outcomes are sent while idle readers get no turn", async () => {
  await using scene = await startSmall();
  const { pollScheduler } = scene.node.serving;
  const enter = pollScheduler.enter.bind(pollScheduler);
  using turns = spyOn(pollScheduler, "enter").mockImplementation((readerClass, look) =>
    readerClass.startsWith("idle") ? () => undefined : enter(readerClass, look),
  );
  const kafka = await scene.kafka("dev");
  await produce(scene, "ready");
  const [job] = (await lease(scene)).json.messages;

  const leased = await lease(scene, { ack: [job.lease], wait_ms: 50 });
  const path = "/broker/consume/a.t/g/0?offset=0&wait_ms=50000&linger_ms=50";
  const consumed = await scene.http("dev", "GET", path);
  const fetched = await kafka.fetch("a.t", 0, 0, { waitMs: 50, minBytes: 10_000 });

  expect([leased.status, consumed.json.count, fetched.records.length]).toEqual([200, 1, 1]);
  expect(turns.mock.calls.map(([readerClass]) => readerClass)).toEqual(["narrow", "narrow"]);
});

test("watches that arrive together keep to the limit, and none opens on a crowded node", async () => {
  await using scene = await startSmall();
  const { reading, longPolls } = scene.node.serving;
  const left = new AbortController();
  const headers = { authorization: "Bearer dev" };
  const open = () => fetch(`${scene.node.url}/kv/n?watch=true`, { headers, signal: left.signal });
  using crowded = spyOn(longPolls, "isCrowded").mockReturnValueOnce(true);
  expect(await (await open()).json()).toMatchObject({ error: "overloaded", limit: "streams" });

  const turn = Promise.withResolvers<void>();
  using reads = spyOn(reading, "run").mockImplementation((read) => turn.promise.then(read));
  const replies = [open(), open(), open(), open()];
  await waitUntil("all wait for their read", () => reads.mock.calls.length === 4);
  turn.resolve();

  expect((await Promise.all(replies)).map(({ status }) => status).sort()).toEqual([
    200, 200, 503, 503,
  ]);
  expect(crowded).toHaveBeenCalledTimes(5);
  left.abort();
});
