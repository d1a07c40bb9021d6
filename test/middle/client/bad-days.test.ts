// What every client library promises on a bad network, as scenarios against a real node behind a faulty proxy.
// `lost-leaders.test.ts` has the scenarios that need a cluster.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { Ayder } from "../../../src/client/mod.ts";
import { makeAuthority } from "../../support/certificates/authority.ts";
import {
  type Action,
  Driver,
  JAVASCRIPT,
  type Library,
  PYTHON,
} from "../../support/clients/drivers.ts";
import { type Fault, FaultyProxy, type Seen } from "../../support/clients/faulty-proxy.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { spawnNode, startNode, waitUntil } from "../../support/process/node.ts";

const LIBRARIES = [JAVASCRIPT, ...PYTHON];
const stack = new AsyncDisposableStack();
const drivers = new Map<Library, Driver>();
let nodeUrl: string;
let untrustedUrl: string;
/** Prepares and inspects the node, past the proxy. */
let direct: Ayder;
let days = 0;

beforeAll(async () => {
  const { path } = stack.adopt(temporaryDirectory(), ({ clean }) => clean());
  const authority = stack.adopt(await makeAuthority(["node1"]), ({ clean }) => clean());
  const { certPath, keyPath } = authority.pathsOf("node1");
  const env = { RF_TLS_CERT: certPath, RF_TLS_KEY: keyPath };
  const untrusted = stack.use(spawnNode({ dataDir: join(path, "untrusted"), env }));
  nodeUrl = stack.use(await startNode({ dataDir: join(path, "node") })).url;
  untrustedUrl = `${(await untrusted.line("started")).url}`;
  direct = new Ayder({ nodes: [nodeUrl], timeoutMs: 120_000, silenceMs: 60_000 });
  for (const library of LIBRARIES.filter(({ isAvailable }) => isAvailable)) {
    const driver = stack.use(new Driver(library));
    drivers.set(library, driver);
    // No scenario's time includes the start of the process.
    await driver.client([nodeUrl]).call({ op: "add", name: "starts", value: 1 });
  }
}, 300_000);
afterAll(() => stack.disposeAsync());

/** A topic of one partition, and a client that reaches the node through two doors of a proxy. */
async function begin(driver: Driver) {
  const name = `day-${days++}`;
  await direct.topics.create(name, { partitions: 1 });
  const proxy = await FaultyProxy.start([nodeUrl, nodeUrl]);
  return { name, proxy, driver, client: driver.client(proxy.urls) };
}

type Day = Awaited<ReturnType<typeof begin>>;

type Play = (day: Day) => Promise<void>;

const scenarios: [string, Play][] = [];
const scenario = (title: string, play: Play) => scenarios.push([title, play]);
/** Scenarios in which a client must act before a deadline or the end of a lease. */
const timedScenarios: [string, Play][] = [];
const timed = (title: string, play: Play) => timedScenarios.push([title, play]);

const range = (length: number, first = 0) => Array.from({ length }, (_, at) => first + at);
const fill = (name: string, values: readonly number[]) =>
  Promise.all(values.map((value) => direct.produce(name, value)));
const sumOf = async (name: string) => (await direct.keys.get(`${name}/sum`))?.json<number>();
const summed = (name: string, sum: number) =>
  waitUntil(`the sum of ${name} is ${sum}`, async () => (await sumOf(name)) === sum);

async function valuesOf(name: string): Promise<number[]> {
  const end = (await direct.topics.get(name)).partitions[0]?.nextOffset;
  const values: number[] = [];
  if (end === 0) return values;
  for await (const message of direct.tail(name, { from: "earliest" }))
    if (values.push(message.json()) === end) break;
  return values;
}

const PAGE = "<html><h1>Something went wrong</h1></html>";
const LOST: Fault = { kind: "cut", upTo: /^/ };
/** After each of these the node has done the request, and the client cannot know it. */
const DOUBTS: Readonly<Record<string, Fault>> = {
  "is lost": LOST,
  "is cut in its body": { kind: "cut", upTo: /^.*?\r\n\r\n.{5}/s },
  "becomes a proxy's 502 in HTML": { kind: "replace", status: 502, body: PAGE },
  "becomes a proxy's 504 in JSON": {
    kind: "replace",
    status: 504,
    body: '{"error":"Gateway Timeout","message":"No reply from upstream"}',
  },
};

for (const [what, fault] of Object.entries(DOUBTS)) {
  scenario(`writes count once and keep their order if each first reply ${what}`, async (day) => {
    const { name, proxy, client } = day;
    proxy.failOnce(fault);

    expect(await client.call({ op: "produce", name, values: [0] })).toEqual([0]);
    const values = range(1200, 1);
    expect(await client.call({ op: "produce", name, values })).toEqual(values);
    await client.call({ op: "transact", name, value: 1201 });
    expect(await client.call({ op: "add", name, value: -1 })).toBe(1200);
    expect(await client.call({ op: "claim", name })).toBe(1);

    expect(await valuesOf(name)).toEqual(range(1202));
    expect(proxy.requests.length).toBe(2 * proxy.faults);
    // Records that wait together share requests.
    expect(proxy.faults).toBeWithin(6, 100);
  });

  scenario(
    `a write without an idempotency key is not repeated if its reply ${what}`,
    async (day) => {
      const { name, proxy, client } = day;
      await direct.topics.delete(name);
      await direct.topics.create(name, { partitions: 1, mode: "rocket" });
      await client.call({ op: "produce", name, values: [0] });
      const before = proxy.requests.length;
      proxy.failOnce(fault);

      const unknown = { isOutcomeUnknown: true };
      expect(await client.failure({ op: "produce", name, values: [1] })).toMatchObject(unknown);
      expect(await valuesOf(name)).toEqual([0, 1]);
      expect(await client.failure({ op: "deleteTopic", name })).toMatchObject(unknown);
      expect(proxy.requests.length).toBe(before + 2);
    },
  );
}

scenario("a request that arrives after its repeat changes nothing", async (day) => {
  const { name, proxy, client } = day;
  proxy.failOnce({ kind: "drop" });
  await client.call({ op: "produce", name, values: [1, 2] });
  await client.call({ op: "transact", name, value: 3 });
  await client.call({ op: "add", name, value: 4 });

  for (const { path, body } of proxy.requests) await direct.cluster.json({ path, body });

  expect([await valuesOf(name), await sumOf(name)]).toEqual([[1, 2, 3], 7]);
  expect(proxy.faults).toBeGreaterThanOrEqual(3);
});

scenario("a job is settled once if the reply to its settlement is lost", async (day) => {
  const { name, proxy, client } = day;
  await direct.topics.create(`${name}.dead`, { partitions: 1 });
  await direct.queues.put(name, "g", { deadLetter: `${name}.dead` });
  proxy.failOnce(LOST, ({ body }) => /"(ack|reject)":\[[^\]]/.test(body));
  const worker = client.start({ op: "work", name });

  for (const [at, value] of [5, -1, 0].entries()) {
    await fill(name, [value]);
    await waitUntil("a reply is lost", () => proxy.faults > at);
  }
  await client.call({ op: "stop", name });

  expect(worker.items).toEqual([5, -1, 0]);
  expect([await sumOf(name), await valuesOf(`${name}.dead`)]).toEqual([5, [-1]]);
  expect(await direct.queues.get(name, "g")).toMatchObject({ ready: 0, leased: 0, delayed: 0 });
});

scenario("a call leaves a black hole for the next node", async ({ name, proxy, driver }) => {
  proxy.blackHoles.add(0);
  const client = driver.client(proxy.urls, { silenceMs: 500 });

  expect(await client.call({ op: "produce", name, values: [0, 1] })).toEqual([0, 1]);

  expect(await valuesOf(name)).toEqual([0, 1]);
  expect([proxy.requests[0]?.door, proxy.requests.at(-1)?.door]).toEqual([0, 1]);
});

/** A write that is still unsent at its deadline leaves no doubt, so this is longer than a busy machine stalls. */
const DEADLINE_MS = 10_000;
const ENDLESS: Readonly<Record<string, Fault | undefined>> = {
  "all nodes are black holes": undefined,
  "a healthy node never answers": { kind: "swallow" },
  "a reply stops in its body": { kind: "stall", upTo: /^.*?\r\n\r\n.{5}/s },
  "a reply trickles": { kind: "trickle" },
  "every reply is lost": LOST,
};

for (const [what, fault] of Object.entries(ENDLESS))
  timed(`a write ends in doubt at its deadline if ${what}`, async ({ name, proxy, driver }) => {
    if (fault === undefined) proxy.blackHoles.add(0).add(1);
    proxy.rule = () => fault;
    const client = driver.client(proxy.urls, { timeoutMs: DEADLINE_MS, silenceMs: 500 });
    const startMs = performance.now();

    const failures = await Promise.all([
      client.failure({ op: "produce", name, values: [1] }),
      client.failure({ op: "add", name, value: 1 }),
    ]);

    // A client begins no attempt just before its deadline, and a busy machine reports late. The default deadline is 30 s.
    expect(performance.now() - startMs).toBeWithin(DEADLINE_MS - 500, DEADLINE_MS + 15_000);
    const doubt = { code: "unreachable", isOutcomeUnknown: true };
    expect(failures).toMatchObject([doubt, doubt]);
  });

const NO_LEADER: Fault = {
  kind: "answer",
  status: 503,
  body: '{"ok":false,"error":"not_leader","message":"No leader"}',
};

scenario("a write that no node has accepted ends as not written", async (day) => {
  const { name, proxy, driver } = day;
  proxy.rule = () => NO_LEADER;
  const client = driver.client(proxy.urls, { timeoutMs: 3000 });

  const failure = await client.failure({ op: "add", name, value: 1 });

  // Only an attempt that the deadline cuts off leaves a doubt.
  expect(failure).toMatchObject({ isOutcomeUnknown: failure?.code !== "not_leader" });
  expect(proxy.requests.length).toBeLessThan(40);
});

scenario("a write goes to the next node if one knows no leader", async (day) => {
  const { name, proxy, client } = day;
  proxy.rule = ({ door }) => (door === 0 ? NO_LEADER : undefined);

  await client.call({ op: "deleteTopic", name });

  expect(proxy.requests.map(({ door }) => door)).toEqual([0, 1]);
});

/**
 * A worker renews after a third of its lease, so a stall for the other two thirds takes the job from a correct client too.
 * This length leaves 16 s, and is no default of a client or a node.
 */
const LEASE_MS = 24_000;

for (const op of ["work", "consume"] as const)
  timed(`${op} keeps what a handler has while that blocks for longer than a lease`, async (day) => {
    const { name, proxy, client } = day;
    const isRenewal = ({ method, body }: Seen) =>
      op === "work" ? body.includes('"extend":[{') : method === "PUT";
    proxy.failOnce(LOST, isRenewal);
    await fill(name, [7]);
    const service = client.start({ op, name, leaseMs: LEASE_MS, permits: 0 });
    await service.has(1);
    const beganMs = performance.now();
    const overMs = beganMs + LEASE_MS;

    await waitUntil("the first lease is over", () =>
      proxy.requests.some((request) => isRenewal(request) && request.atMs > overMs),
    );
    // The handler ends just after a renewal, so its transaction may arrive while the node still writes that.
    await client.call({ op: "allow", name, permits: 10 });
    await summed(name, 7);
    await client.call({ op: "stop", name });

    expect([service.items, proxy.faults]).toEqual([[7], 1]);
    // The pace follows from the lease, and is no constant. A stall lengthens one pause, so only the shortest counts.
    const times = proxy.requests.filter(isRenewal).map(({ atMs }) => atMs);
    const pauses = times.map((atMs, at) => atMs - (times[at - 1] ?? beganMs));
    // The second request repeats the first at once.
    expect(Math.min(...pauses.toSpliced(1, 1))).toBeLessThan(0.4 * LEASE_MS);
  });

const actionsOf = (name: string): Action[] => [
  { op: "produce", name, values: [1] },
  { op: "transact", name, value: 1 },
  { op: "tail", name, count: 1, from: "earliest" },
  { op: "watch", name, count: 1 },
  { op: "work", name },
  { op: "consume", name },
];

for (const [what, token, fault, refusal] of [
  ["a wrong token", "wrong", undefined, { code: "unauthorized", status: 401 }],
  [
    "a proxy's 403 in HTML",
    "dev",
    { kind: "answer", status: 403, body: PAGE },
    { code: "bad_reply", status: 403 },
  ],
] as const)
  scenario(`${what} ends every call after one request`, async ({ name, proxy, driver }) => {
    proxy.rule = () => fault;
    const client = driver.client(proxy.urls, { token });
    const expected = { ...refusal, isRetriable: false, isOutcomeUnknown: false };

    for (const action of actionsOf(name))
      expect(await client.failure(action)).toMatchObject(expected);

    // A consumer also says that it leaves.
    const asked = proxy.requests.filter(({ method }) => method !== "DELETE");
    expect(asked.length).toBe(actionsOf(name).length);
  });

scenario("a condition that fails is not tried again", async ({ name, proxy, client }) => {
  await direct.keys.put(`${name}/key`, 1);

  const refusal = { code: "cas_mismatch", status: 409, isOutcomeUnknown: false };
  expect(await client.failure({ op: "claim", name })).toMatchObject(refusal);
  expect(proxy.requests.length).toBe(1);
});

scenario("a refusal does not end the doubt about an earlier attempt", async (day) => {
  const { name, proxy, client } = day;
  proxy.rule = ({ door }) => (door === 0 ? LOST : { kind: "answer", status: 403, body: PAGE });

  const failure = await client.failure({ op: "produce", name, values: [1] });

  expect(failure).toMatchObject({ status: 403, isOutcomeUnknown: true });
  expect(await valuesOf(name)).toEqual([1]);
});

scenario("a proxy's 200 in HTML leaves a write in doubt", async (day) => {
  const { name, proxy, client } = day;
  proxy.rule = () => ({ kind: "replace", status: 200, body: PAGE });

  const doubt = { code: "bad_reply", isOutcomeUnknown: true };
  expect(await client.failure({ op: "add", name, value: 1 })).toMatchObject(doubt);
  expect(await client.failure({ op: "produce", name, values: [1] })).toMatchObject(doubt);
});

for (const [whose, body] of [
  ["a node's", '{"ok":false,"error":"rate_limited","message":"Too many","retry_after":2}'],
  ["a proxy's", PAGE],
] as const)
  scenario(`a write waits as long as ${whose} 429 asks`, async ({ name, proxy, client }) => {
    proxy.failOnce({ kind: "answer", status: 429, body, headers: { "retry-after": "2" } });

    expect(await client.call({ op: "produce", name, values: [1] })).toEqual([0]);

    const [first = 0, second = 0] = proxy.requests.map(({ atMs }) => atMs);
    expect(second - first).toBeGreaterThan(1950);
  });

scenario("an untrusted certificate fails at once, unless another node is good", async (day) => {
  const { name, proxy, driver } = day;
  // No test lasts until this deadline.
  const client = driver.client([untrustedUrl], { timeoutMs: 3_600_000 });

  for (const action of actionsOf(name))
    expect(await client.failure(action)).toMatchObject({
      message: expect.stringMatching(/certificate/i),
      isRetriable: false,
      isOutcomeUnknown: false,
    });
  const mixed = driver.client([untrustedUrl, ...proxy.urls]);
  expect(await mixed.call({ op: "produce", name, values: [1] })).toEqual([0]);
});

/** Matches a stream up to the middle of the event after `count` whole ones. */
const events = (count: number) => new RegExp(`^(?:.*?\\ndata: ){${count + 1}}.{5}`, "s");
const isStream = ({ path }: Seen) => /tail|watch=/.test(path);

for (const partitions of [1, 4, 40])
  scenario(
    `a tail of ${partitions} partitions that is cut yields each record once`,
    async (day) => {
      const { name, proxy, client } = day;
      await direct.topics.create(name, { partitions });
      await Promise.all(
        range(80).map((n) => direct.produce(name, n, { partition: n % partitions })),
      );
      proxy.rule = () => (proxy.faults < 3 ? { kind: "cut", upTo: events(7) } : undefined);

      const tail = client.start({ op: "tail", name, count: 80, from: "earliest" });
      await tail.has(80);

      const byPartition = (a: number, b: number) => (a % partitions) - (b % partitions);
      expect(tail.items.toSorted(byPartition)).toEqual(range(80).sort(byPartition));
      expect(proxy.faults).toBe(3);
    },
  );

scenario("a tail that is interrupted before its first record misses nothing", async (day) => {
  const { name, proxy, driver } = day;
  await fill(name, [1]);
  // A client that gives up on silence has read the opening. A closed connection can overtake it.
  proxy.rule = ({ door }) => {
    proxy.blackHoles.add(0);
    return door === 0 ? { kind: "stall", upTo: /^.*?\n\n/s } : { kind: "drop" };
  };
  const client = driver.client(proxy.urls, { silenceMs: 2000 });
  const tail = client.start({ op: "tail", name, count: 1, from: "latest" });
  await waitUntil("the tail tries again", () => proxy.requests.some(({ door }) => door === 1));

  await fill(name, [2]);
  proxy.rule = () => undefined;
  await tail.has(1);

  expect(tail.items).toEqual([2]);
});

scenario("a tail leaves a node that goes silent in an event", async ({ name, proxy, driver }) => {
  await fill(name, range(20));
  proxy.rule = ({ door }) => {
    if (door === 1) return undefined;
    proxy.blackHoles.add(0);
    return { kind: "stall", upTo: events(7) };
  };
  const client = driver.client(proxy.urls, { silenceMs: 500 });

  const tail = client.start({ op: "tail", name, count: 20, from: "earliest" });
  await tail.has(20);

  expect(tail.items).toEqual(range(20));
});

for (const op of ["tail", "watch"] as const)
  scenario(`a ${op} that ends with not_ready goes on at another node`, async (day) => {
    const { name, proxy, client } = day;
    const body = 'event: end\ndata: {"reason":"not_ready"}\n\n';
    proxy.rule = (request) =>
      isStream(request) && request.door === 0 ? { kind: "answer", status: 200, body } : undefined;
    const doors = (): number[] => proxy.requests.filter(isStream).map(({ door }) => door);

    const stream = client.start({ op, name, count: 1, from: "earliest" });
    await waitUntil("the stream is opened again", () => doors().length > 1);

    expect(doors().slice(0, 2)).toEqual([0, 1]);
    await direct.transact((txn) => txn.produce(name, 1).put(`${name}/key`, 1));
    await stream.has(1);
    expect(stream.items).toEqual([1]);
  });

scenario("a watch that is cut inside a transaction yields each change once", async (day) => {
  const { name, proxy, client } = day;
  proxy.failOnce({ kind: "cut", upTo: events(2) }, isStream);
  const watch = client.start({ op: "watch", name, count: 5 });
  await waitUntil("the watch is open", () => proxy.requests.some(isStream));

  await direct.transact((txn) => range(4, 1).map((n) => txn.put(`${name}/${n}`, n)));
  await direct.keys.put(`${name}/last`, 5);
  await watch.has(5);

  expect([watch.items, proxy.faults]).toEqual([range(5, 1), 1]);
});

scenario("a consumer gets each record once though pages and commits are lost", async (day) => {
  const { name, proxy, client } = day;
  await fill(name, range(1400, 1));
  // Of a page and of a commit in turn, the first reply is lost.
  proxy.rule = () => (proxy.requests.length % 2 === 1 ? LOST : undefined);

  const consumer = client.start({ op: "consume", name });
  await summed(name, (1400 * 1401) / 2);
  await client.call({ op: "stop", name });

  expect(consumer.items).toEqual(range(1400, 1));
  expect(proxy.faults).toBeGreaterThanOrEqual(8);
});

scenario("producer, tail and consumer go on in a topic that is created anew", async (day) => {
  const { name, client } = day;
  const tail = client.start({ op: "tail", name, count: 5, from: "earliest" });
  const consumer = client.start({ op: "consume", name });
  await client.call({ op: "produce", name, values: [1, 2] });
  await Promise.all([tail.has(2), summed(name, 3)]);

  await direct.topics.delete(name);
  await direct.topics.create(name, { partitions: 1 });

  expect(await client.call({ op: "produce", name, values: [3, 4, 5] })).toEqual([0, 1, 2]);
  await Promise.all([tail.has(5), summed(name, 15)]);
  await client.call({ op: "stop", name });
  expect([tail.items, consumer.items]).toEqual([range(5, 1), range(5, 1)]);
});

scenario("a worker whose topic is deleted stops, and says why", async ({ name, client }) => {
  await fill(name, [1]);
  const worker = client.start({ op: "work", name });
  await summed(name, 1);

  await direct.topics.delete(name);

  expect((await worker.ended).error).toMatchObject({ status: 404, isRetriable: false });
});

function playAll(library: Library, plays: readonly [string, Play][]): void {
  describe.if(library.isAvailable)(library.title, () => {
    for (const [title, play] of plays)
      test.concurrent(title, async () => {
        const day = await begin(drivers.get(library)!);
        using _ = day.proxy;
        await play(day);
      }, 120_000);
  });
}

// The timed scenarios mostly wait, so those of all libraries share that time.
for (const library of LIBRARIES) playAll(library, timedScenarios);
// A test that is not concurrent runs alone, and so keeps the load of later scenarios away from earlier ones.
for (const library of LIBRARIES) {
  test.if(library.isAvailable)(
    `${library.title} writes on a good day with one request`,
    async () => {
      const { name, proxy, client } = await begin(drivers.get(library)!);
      using _ = proxy;

      expect(await client.call({ op: "add", name, value: 1 })).toBe(1);
      expect(proxy.requests.length).toBe(1);
    },
    120_000,
  );
  playAll(library, scenarios);
}
