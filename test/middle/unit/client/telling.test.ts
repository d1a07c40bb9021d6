// The client tells a program what it cannot store, why a call has failed, and when there is room.

import { expect, test } from "bun:test";
import { Ayder, type AyderError, type AyderOptions } from "../../../../src/client/mod.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

async function started(options: AyderOptions = {}) {
  const node = await startHttpNode();
  const warnings: string[] = [];
  const onWarning = (text: string) => warnings.push(text);
  const ayder = new Ayder({ nodes: [node.url], silenceMs: 60_000, onWarning, ...options });
  return { ayder, url: node.url, warnings, [Symbol.asyncDispose]: node.stop };
}

const failure = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (error: AyderError) => error,
  );
/** What Node's `fetch` throws. */
const fetchError = (code: string, message = "It went wrong") =>
  new TypeError("fetch failed", { cause: Object.assign(new Error(message), { code }) });
const stored = (init: RequestInit) =>
  Response.json({
    results: JSON.parse(`${init.body}`).records.map(() => ({ partition: 0, offset: 0 })),
  });

test("warnings of the node and of the client reach the program, each once", async () => {
  await using world = await started();
  const { ayder } = world;
  await ayder.topics.create("week");

  for (const _ of [1, 2]) await ayder.schedules.put("week", "s", { everyMs: 1e6, until: 1e12 });
  await ayder.produce("jobs", 1);
  await ayder.work("jobs", "q", (job, txn) => txn.put("a/b", 1) && job.reject(), {
    untilEmpty: true,
  }).done;

  expect(world.warnings).toEqual(
    ["Schedule s has ended", "stores nothing of its txn"].map((text) =>
      expect.stringContaining(text),
    ),
  );
});

test("every call refuses an option that it does not have, and sends nothing", async () => {
  const sent: unknown[] = [];
  const ayder = new Ayder({ fetch: async (url) => Response.json(sent.push(url)) });
  const { groups, keys, queues, schedules, topics } = ayder;
  const odd = { colour: "red" } as never;
  const task = ayder.tasks("set").define("name", () => undefined);
  const calls: readonly (() => unknown)[] = [
    () => new Ayder(odd),
    () => ayder.produce("t", 1, odd),
    () => ayder.tail("t", odd).next(),
    () => ayder.consume("t", "g", () => undefined, odd),
    () => ayder.work("t", "g", () => undefined, odd),
    () => ayder.sql("select 1", odd),
    () => ayder.transact(() => undefined, odd),
    () => ayder.transact((txn) => txn.produce("t", 1, odd)),
    () => ayder.transact((txn) => txn.put("n/k", 1, odd)),
    () => ayder.transact((txn) => txn.schedule("t", "s", odd)),
    () => ayder.transact((txn) => txn.delete("n/k", odd)),
    () => task.debounce("id", 1, {}, odd),
    () => task.throttle("id", 1, {}, odd),
    () => task.schedule("id", { everyMs: 1000 }, {}, odd),
    () => task.unschedule("id", odd),
    () => topics.create("t", odd),
    () => topics.delete("t", odd),
    () => groups.get("t", "g", odd),
    () => groups.reset("t", "g", "latest", odd),
    () => keys.get("n/k", odd),
    () => keys.put("n/k", 1, odd),
    () => keys.add("n/k", 1, odd),
    () => keys.delete("n/k", odd),
    () => keys.list("n", odd).next(),
    () => keys.watch("n", odd).next(),
    () => queues.put("t", "g", {}, odd),
    () => queues.list(odd).next(),
    () => queues.discard("t", "g", odd),
    () => schedules.put("t", "s", odd),
    () => schedules.list("t", odd).next(),
    ...(["get", "delete", "cancel", "pause", "resume", "run"] as const).map(
      (verb) => () => schedules[verb]("t", "s", odd),
    ),
  ];

  for (const call of calls)
    expect([`${call}`, `${await failure(Promise.try(call))}`]).toEqual([
      `${call}`,
      expect.stringMatching(/^TypeError: .* has no option colour/),
    ]);
  expect(sent).toEqual([]);
});

test("a value that JSON would empty is refused", async () => {
  const ayder = new Ayder({ fetch: async (_, init) => stored(init) });
  const opaque = [
    Promise.resolve(1),
    new Map([[1, 2]]),
    new Set([1]),
    new Blob(["a"]),
    new Error("a"),
    /a/,
  ];

  for (const value of [...opaque, { inner: [new Map([[1, 2]])] }, Number.NaN, { a: [1 / 0] }])
    expect(await failure(ayder.produce("t", value))).toBeInstanceOf(TypeError);
  expect(await failure(ayder.produce("t", 1, { headers: new Map() as never }))).toBeInstanceOf(
    TypeError,
  );
  for (const value of [
    {},
    Object.create(null),
    { a: {}, at: new Date(), b: new Uint8Array() },
    new ArrayBuffer(1),
    null,
  ])
    expect(await failure(ayder.produce("t", value))).toBeUndefined();
});

test("a group name that would lead to another route is refused", async () => {
  const ayder = new Ayder({ fetch: async () => Response.json({ ok: true }) });

  for (const call of [
    ayder.queues.pause("t", ".."),
    ayder.consume("t", ".", () => undefined).done,
  ].map(failure))
    expect(await call).toMatchObject({ code: "invalid_parameter" });
});

test("a condition counts in a transaction without changes", async () => {
  await using world = await started();
  const { ayder } = world;
  const { cas } = await ayder.keys.put("locks/x", 1);
  await ayder.produce("jobs", 1);
  const errors: unknown[] = [];

  await ayder.work("jobs", "q", (_, txn) => txn.expect("locks/x", 0), {
    untilEmpty: true,
    queue: { maxAttempts: 1 },
    onError: (error) => errors.push(error),
  }).done;

  expect(errors).toMatchObject([{ code: "cas_mismatch" }]);
  expect(
    await failure(ayder.transact((txn) => txn.expect("locks/x", cas).expect("locks/y", 0))),
  ).toBeUndefined();
  expect(await failure(ayder.transact((txn) => txn.expect("locks/x", 0)))).toMatchObject({
    code: "cas_mismatch",
    reply: { current: cas },
  });
});

test("ready() keeps a fast producer within its room, and flush() waits for the earlier calls only", async () => {
  const ayder = new Ayder({
    queueBytesMax: 10_000,
    silenceMs: 60_000,
    fetch: async (url, init) =>
      url.includes("/slow/") ? new Promise(() => undefined) : stored(init),
  });
  let count = 0;
  const stop = new AbortController();

  for (let i = 0; i < 2000; i++) {
    await ayder.ready();
    void ayder.produce(`t${i % 3}`, "x".repeat(500)).then(() => count++);
  }
  const flushed = ayder.flush();
  const later = failure(ayder.produce("slow", 1, { signal: stop.signal }));
  await flushed;

  expect(count).toBe(2000);
  stop.abort();
  await Promise.all([later, ayder.flush()]);
});

test("an untrusted certificate is named and does not pass, but other nodes are tried", async () => {
  const fetch = async (url: string, init: RequestInit) => {
    if (url.startsWith("https://good")) return stored(init);
    throw fetchError("UNABLE_TO_VERIFY_LEAF_SIGNATURE", "unable to verify");
  };
  const bad = new Ayder({ nodes: ["https://a", "https://b"], fetch });

  expect(await failure(bad.produce("t", 1))).toMatchObject({
    message: "No reply from https://b: unable to verify (UNABLE_TO_VERIFY_LEAF_SIGNATURE)",
    isPassing: false,
    isRetriable: false,
    isOutcomeUnknown: false,
  });
  expect(await failure(bad.work("t", "q", () => undefined).done)).toMatchObject({
    code: "unreachable",
  });
  expect(
    await failure(new Ayder({ nodes: ["https://a", "https://good"], fetch }).produce("t", 1)),
  ).toBeUndefined();
});

test("a record that never left is not written, also when the rest of its batch is", async () => {
  const bodies: string[] = [];
  let isUp = false;
  const ayder = new Ayder({
    fetch: async (_, init) => {
      if (!isUp) throw fetchError("ECONNREFUSED");
      bodies.push(`${init.body}`);
      return stored(init);
    },
  });

  const [hasty, patient] = [
    ayder.produce("t", "hasty", { timeoutMs: 500 }),
    ayder.produce("t", "patient"),
  ];
  expect(await failure(hasty)).toMatchObject({ code: "unreachable", isOutcomeUnknown: false });
  isUp = true;
  await patient;

  expect(bodies).toEqual(['{"records":[{"value":"patient"}]}']);
});

test.each([
  ["a conflict", () => Response.json({ error: "cas_mismatch", message: "" }, { status: 409 })],
  [
    "a refused record",
    () => Response.json({ results: [{ error: "partition_not_found", message: "" }] }),
  ],
])("%s after a lost request leaves the outcome unknown", async (_, refuse) => {
  let calls = 0;
  const fetch = async () => (++calls === 1 ? Promise.reject(fetchError("ECONNRESET")) : refuse());

  expect(await failure(new Ayder({ fetch }).produce("t", 1))).toMatchObject({
    isOutcomeUnknown: true,
  });
});

test("a tail outlives its token, and an expired token is called so", async () => {
  await using world = await started();
  const { ayder } = world;
  await ayder.topics.create("feed", { partitions: 2 });
  await ayder.produce("feed", "old", { partition: 1 });
  const tokens: string[] = [];
  const token = async () => {
    const made = await ayder.tokens.create({
      topics: "feed",
      ttlMs: tokens.length === 0 ? 2000 : 600_000,
    });
    return tokens[tokens.push(made.token) - 1] as string;
  };
  const opened = Promise.withResolvers<void>();
  const reader = new Ayder({
    nodes: [world.url],
    token,
    silenceMs: 60_000,
    fetch: (url, init) => fetch(url, init).finally(opened.resolve),
  });
  const tail = reader.tail("feed");
  const first = tail.next();
  await opened.promise;
  const stale = new Ayder({ nodes: [world.url], token: tokens[0] });
  await waitUntil(
    "the token has expired",
    async () => (await failure(stale.topics.get("feed"))) !== undefined,
  );

  await ayder.produce("feed", "new", { partition: 1 });

  expect([(await first).value?.text(), tokens.length]).toEqual(["new", 2]);
  expect(await failure(stale.topics.get("feed"))).toMatchObject({
    code: "unauthorized",
    message: expect.stringContaining("has expired"),
  });
  await tail.return();
});

test("a token function that is of no use ends the call", async () => {
  await using node = await startHttpNode();
  let asked = 0;
  const write = (token: AyderOptions["token"], timeoutMs = 30_000) =>
    failure(new Ayder({ nodes: [node.url], token, timeoutMs }).keys.put("a/b", 1));

  expect(await write(() => `wrong${++asked}`)).toMatchObject({ code: "unauthorized" });
  expect(asked).toBe(2);
  expect(await write(() => new Promise(() => undefined), 50)).toMatchObject({
    isOutcomeUnknown: false,
  });
  expect((await write(() => Promise.reject(new Error("logged out")), 50))?.message).toContain(
    "logged out",
  );
});

test("an overloaded node's refusal is retriable", async () => {
  const fetch = async () => Response.json({ ok: false, error: "overloaded" }, { status: 503 });
  const ayder = new Ayder({ nodes: ["https://a"], fetch, timeoutMs: 300 });

  expect(await failure(ayder.topics.get("t"))).toMatchObject({
    isRetriable: true,
    isPassing: true,
  });
});
