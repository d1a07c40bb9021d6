// Dead, expired, postponed and cancelled jobs, and priorities.

import { expect, spyOn, test } from "bun:test";
import { Ayder, type AyderOptions, type Job } from "../../../../src/client/mod.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const DRAIN = { untilEmpty: true, onError: () => undefined };

async function started(options: AyderOptions = {}, settings = {}) {
  const node = await startHttpNode(settings);
  const ayder = new Ayder({ nodes: [node.url], silenceMs: 60_000, ...options });
  const fill = (topic: string, count: number) =>
    Promise.all(Array.from({ length: count }, (_, i) => ayder.produce(topic, i, { partition: 0 })));
  /** Leases jobs as a worker that then crashes. */
  const crash = async (topic: string, limit: number) => {
    const body = { topic, group: "w", limit, lease_ms: 100 };
    await ayder.cluster.json({ path: "/broker/lease", body });
    await waitUntil("they are back", async () => {
      const { leased, delayed } = await ayder.queues.get(topic, "w");
      return leased + delayed === 0;
    });
  };
  return { node, ayder, queues: ayder.queues, fill, crash, [Symbol.asyncDispose]: node.stop };
}

const aborted = ({ signal }: Job) =>
  new Promise((resolve) => signal.addEventListener("abort", resolve));

test("a dead job is listed with its stack trace and causes, and is redriven by its place", async () => {
  await using world = await started();
  const { ayder, queues } = world;
  await world.fill("in", 2);
  const told: unknown[] = [];
  function sendMail(): never {
    throw new Error("no mail", { cause: new RangeError("no port") });
  }
  await ayder.work("in", "w", sendMail, {
    ...DRAIN,
    queue: { maxAttempts: 1, deadLetter: null },
    onSettled: (_job, _outcome, reason) => told.push(reason),
  }).done;
  await waitUntil("both are dead", async () => (await queues.get("in", "w")).deadKept === 2);

  const dead = await Array.fromAsync(queues.jobs("in", "w", { state: "dead" }));
  expect(dead.map((job) => [job.text(), job.attempts])).toEqual([
    ["0", 1],
    ["1", 1],
  ]);
  expect(dead[0]?.reason).toBe("Error: no mail");
  expect(dead[0]?.stackTrace).toMatch(
    /^Error: no mail\n +at sendMail .*Caused by: RangeError: no port/s,
  );
  expect(told).toEqual(["Error: no mail", "Error: no mail"]);
  expect(await queues.redrive("in", "w", { partition: 0, offset: 1 })).toMatchObject({
    redriven: 1,
  });
  const again: string[] = [];
  await ayder.work("in", "w", (job) => again.push(job.text()), DRAIN).done;
  expect(again).toEqual(["1"]);
  expect((await queues.job("in", "w", 0, 0)).state).toBe("dead");
  expect(await queues.empty("in", "w", { state: "dead" })).toMatchObject({ discarded: 1 });
  expect((await queues.job("in", "w", 0, 0)).state).toBe("settled");
});

test.each([
  ["with its stack trace apart", { kept: 4000 }],
  ["without a stack trace that its topic has no room for", { bytesMax: 1000 }],
  ["with the ends of a stack trace that no URL could pass on", { line: "ошибка\n", kept: 1000 }],
  [
    "with a short stack trace beside large headers",
    { headers: { wide: "x".repeat(9000) }, kept: 1000 },
  ],
  ["without a stack trace beside larger headers", { headers: { wide: "x".repeat(12_000) } }],
  [
    "on a node that takes only small requests",
    { settings: { RF_BODY_BYTES_MAX: "4096", RF_RECORD_BYTES_MAX: "4096" } },
  ],
])("a dead letter is written %s, and its job comes back as it was", async (_, day) => {
  await using world = await started({}, day.settings);
  const { ayder, queues } = world;
  const body = { name: "dead", settings: { "max.message.bytes": day.bytesMax } };
  await ayder.cluster.json({ path: "/broker/topics", body });
  await ayder.produce("in", 1, { headers: { origin_stack_trace: "own", ...day.headers } });
  const stackTrace = (day.line ?? "at café.ts").repeat(500);
  const fail = (job: Job) => job.retry({ reason: "two\nlines", stackTrace });
  await ayder.work("in", "w", fail, { ...DRAIN, queue: { maxAttempts: 1, deadLetter: "dead" } })
    .done;

  const [dead] = await Array.fromAsync(queues.jobs("in", "w", { state: "dead" }));
  expect([dead.reason, dead.stackTrace?.length]).toEqual(["two\nlines", day.kept]);
  await queues.redrive("in", "w");
  const again: unknown[] = [];
  await ayder.work("in", "w", ({ headers }) => again.push(headers["origin_stack_trace"]), DRAIN)
    .done;
  expect(again).toEqual(["own"]);
});

test("queues and jobs are listed beyond one page, and by a key of any bytes", async () => {
  await using world = await started();
  const { ayder, queues } = world;
  for (const topic of ["b", "a"]) await queues.put(topic, "w");
  await world.fill("a", 1100);
  const key = Uint8Array.of(0xff, 0x26, 0x2b);
  await ayder.produce("b", "x".repeat(2000), { key });
  await ayder.produce("b", "other", { key: "k" });

  expect(await Array.fromAsync(queues.list())).toMatchObject([
    { topic: "a", group: "w" },
    { topic: "b" },
  ]);
  expect(await Array.fromAsync(queues.list({ topic: "b" }))).toHaveLength(1);
  expect(await Array.fromAsync(queues.jobs("a", "w"))).toHaveLength(1100);
  const keyed = await Array.fromAsync(queues.jobs("b", "w", { key }));
  expect(keyed.map((job) => [job.keyBytes, job.isTruncated, job.state])).toEqual([
    [key, true, "ready"],
  ]);
});

test.each([
  [5, 5],
  [3, 1],
])(
  "with %d attempts, %d expired jobs run at once, beside a long one",
  async (maxAttempts, most) => {
    await using world = await started();
    const { ayder, queues } = world;
    await queues.put("in", "w", { backoffMs: [0], maxAttempts });
    await world.fill("in", 6);
    await world.crash("in", 5);
    const attempts: number[] = [];
    let [running, peak] = [0, 0];
    const handler = async ({ offset, attempt }: Job) => {
      if (offset === 5) return waitUntil("the others have run", () => attempts.length === 5);
      peak = Math.max(peak, ++running);
      await queues.get("in", "w");
      running -= 1;
      return attempts.push(attempt);
    };

    await ayder.work("in", "w", handler, { ...DRAIN, concurrency: 8 }).done;

    expect([peak, attempts]).toEqual([most, [2, 2, 2, 2, 2]]);
  },
);

test("last attempts after ordinary failures run together", async () => {
  await using world = await started();
  await world.queues.put("in", "w", { backoffMs: [50], maxAttempts: 2 });
  await world.fill("in", 4);
  let begun = 0;
  const allRun = () => waitUntil("all run", () => begun === 4, 10_000);
  const worker = world.ayder.work(
    "in",
    "w",
    (job) => (job.attempt === 1 ? job.retry() : ++begun && allRun()),
    { concurrency: 4 },
  );
  await allRun();
  expect((await world.queues.get("in", "w")).dead).toBe(0);
  await worker.stop();
});

test("a lease that commits after its deadline costs no attempt", async () => {
  await using world = await started({}, { RF_WRITE_TIMEOUT_MS: "500" });
  await world.queues.put("in", "w", { leaseMs: 600_000 });
  await world.fill("in", 1);
  const stall = spyOn(world.node.disk, "completeAll").mockReturnValue(undefined);
  const lease = (waitMs: number) =>
    world.ayder.cluster.json({
      path: "/broker/lease",
      body: { topic: "in", group: "w", wait_ms: waitMs },
    });
  await expect(lease(0)).rejects.toMatchObject({ status: 504 });
  stall.mockRestore();
  expect(await lease(10_000)).toMatchObject({ messages: [{ attempt: 1 }] });
});

test("a release with a delay postpones a job at no cost", async () => {
  await using world = await started();
  await world.fill("in", 1);
  const attempts: number[] = [];
  const worker = world.ayder.work(
    "in",
    "w",
    (job) => {
      job.release({ delayMs: attempts.push(job.attempt) < 3 ? 10 : 3_600_000 });
    },
    { queue: { maxAttempts: 1 } },
  );

  await waitUntil("it has run three times", () => attempts.length === 3);
  expect(worker.isAlive).toBe(true);
  await worker.stop();
  expect([attempts, worker.isAlive]).toEqual([[1, 1, 1], false]);
  expect((await world.queues.job("in", "w", 0, 0)).untilMs).toBeGreaterThan(Date.now() + 3_000_000);
});

test("queues are worked off in their order, and each job is settled in its own", async () => {
  await using world = await started();
  const topics = ["high", "middle", "low"];
  for (const topic of topics) await world.fill(topic, 50);
  const [order, outcomes]: [string[], string[]] = [[], []];
  await world.ayder.work(
    topics,
    "w",
    (job) => order.push(job.topic) && job.topic === "middle" && job.reject(),
    {
      untilEmpty: true,
      onSettled: (job, outcome) => outcomes.push(`${job.topic} ${outcome}`),
    },
  ).done;

  expect(order).toEqual(topics.flatMap((topic) => Array(50).fill(topic)));
  expect(new Set(outcomes)).toEqual(new Set(["high acked", "middle rejected", "low acked"]));
});

test("jobs that were leased ahead yield to a higher queue, which one poll watches", async () => {
  const seen = { polls: 0, hasHigh: false };
  await using world = await started({
    fetch: async (url, init) => {
      if (!url.endsWith("/lease")) return fetch(url, init);
      if (JSON.parse(`${init.body}`).topic === "high") seen.polls += 1;
      const reply = await fetch(url, init);
      const text = await reply.text();
      seen.hasHigh ||= text.includes(btoa("urgent"));
      return new Response(text, reply);
    },
  });
  await world.fill("low", 400);
  const order: string[] = [];
  const holdsNoOther = async () => (await world.queues.get("low", "w")).leased === 1;
  await world.ayder.work(
    ["high", "low"],
    "w",
    ({ topic, attempt }) => {
      if (order.push(`${topic} ${attempt}`) !== 200) return;
      return world.ayder
        .produce("high", "urgent")
        .then(() =>
          waitUntil(
            "the lower jobs have yielded",
            async () => (await holdsNoOther()) || seen.hasHigh,
          ),
        );
    },
    DRAIN,
  ).done;

  expect([order[200], seen.polls > 0]).toEqual(["high 1", true]);
  expect(order.filter((one) => one === "low 1")).toHaveLength(400);
});

test("weights share a worker between queues, each with its own group and settings", async () => {
  await using world = await started();
  for (const topic of ["a", "b"]) await world.fill(topic, 200);
  const order: string[] = [];
  const topics = [
    { topic: "a", group: "own", queue: { maxLeased: 7 } },
    { topic: "b", weight: 4 },
  ];
  const worker = world.ayder.work(
    topics,
    "w",
    (job) => {
      if (order.push(`${job.topic}/${job.group}`) === 150) void worker.stop();
    },
    { prefetch: 0 },
  );
  await worker.done;

  expect(order.filter((one) => one === "b/w").length).toBeGreaterThan(80);
  expect(order).toContain("a/own");
  expect((await world.queues.get("a", "own")).settings.maxLeased).toBe(7);
});

test.each([
  [[], "1 to 100 topics"],
  [["a", { topic: "a" }], "a/w twice"],
  [[{ topic: "a", weight: 0.5 }], "weight of a"],
  [[{ topic: "a", wieght: 2 }], "wieght"],
  [[null], "must be a topic"],
])("work refuses the topics %j", (topics, words) => {
  expect(() => new Ayder().work(topics as string[], "w", () => undefined)).toThrow(words);
});

test("a cancelled job is aborted, keeps its key until its handler ends, and stores nothing", async () => {
  await using world = await started();
  const { ayder, queues } = world;
  await queues.put("in", "w", { order: "key", coalesce: true, leaseMs: 1500 });
  await ayder.produce("in", "first", { key: "k" });
  const [events, errors]: [unknown[], unknown[]] = [[], []];
  await ayder.work(
    "in",
    "w",
    async (job, txn) => {
      txn.put(`done/${job.text()}`, 1);
      if (job.text() !== "first") return;
      const told = aborted(job);
      events.push(await queues.cancel("in", "w", { key: "k" }));
      for (const value of ["merged", "last"]) await ayder.produce("in", value, { key: "k" });
      await told;
      events.push(job.signal.reason.code);
      job.signal.throwIfAborted();
    },
    {
      concurrency: 2,
      untilEmpty: true,
      onError: (error) => errors.push(error),
      onSettled: (job, outcome) => events.push(`${job.text()} ${outcome}`),
    },
  ).done;

  expect(events.slice(0, 2)).toEqual([{ discarded: 0, cancelled: 1, more: false }, "cancelled"]);
  expect([events.slice(2).sort(), errors]).toEqual([["first cancelled", "last acked"], []]);
  expect((await Array.fromAsync(ayder.keys.list("done"))).map(({ key }) => key)).toEqual([
    "done/last",
  ]);
});

test("empty drops more jobs than one request can", async () => {
  await using world = await started();
  await world.queues.put("in", "w");
  await world.fill("in", 10_500);

  expect(await world.queues.empty("in", "w")).toEqual({
    discarded: 10_500,
    cancelled: 0,
    more: false,
  });
});

test.each([
  ["1", "acked", undefined],
  ["0", "rejected", expect.stringMatching(/^Topic new(er)? does not exist$/)],
])(
  "with RF_AUTO_CREATE_TOPICS=%s, a job that writes to missing topics runs once and is %s",
  async (creates, ...end) => {
    await using world = await started({}, { RF_AUTO_CREATE_TOPICS: creates });
    await world.queues.put("in", "w", { backoffMs: [0] });
    await world.fill("in", 1);
    const ends: unknown[] = [];
    await world.ayder.work(
      "in",
      "w",
      (_, txn) => txn.produce("new", 1).schedule("newer", "s", { everyMs: 60_000 }),
      {
        ...DRAIN,
        onSettled: (_job, ...told) => ends.push(told),
      },
    ).done;

    expect(ends).toEqual([end]);
    expect(await Array.fromAsync(world.ayder.topics.list())).toHaveLength(creates === "1" ? 4 : 2);
  },
);

test("a signal ends a tail and a watch that wait", async () => {
  await using world = await started();
  await world.ayder.topics.create("in");
  const options = { signal: AbortSignal.timeout(100) };
  const streams = [world.ayder.tail("in", options), world.ayder.keys.watch("in", options)];

  expect(await Promise.all(streams.map((stream) => stream.next()))).toMatchObject([
    { done: true },
    { done: true },
  ]);
});

test("an expired job holds up no other worker of its process", async () => {
  await using world = await started();
  const { ayder } = world;
  const mailed = Promise.withResolvers();
  for (const topic of ["report", "mail"]) {
    await world.queues.put(topic, "w", { backoffMs: [0] });
    await world.fill(topic, 1);
    await world.crash(topic, 1);
  }

  const report = ayder.work("report", "w", () => mailed.promise, DRAIN);
  await waitUntil("it runs", async () => (await world.queues.get("report", "w")).leased);
  await ayder.work("mail", "w", mailed.resolve, DRAIN).done;
  await report.done;

  expect(await mailed.promise).toMatchObject({ attempt: 2 });
});

test("untilEmpty over a list waits out a rate", async () => {
  await using world = await started();
  await world.fill("a", 4);
  let runs = 0;

  const queue = { rate: { max: 2, perMs: 200 } };
  await world.ayder.work(["a", "b"], "w", () => void runs++, { ...DRAIN, queue }).done;

  expect(runs).toBe(4);
});

test("a txn to a topic that cannot exist runs its handler once", async () => {
  await using world = await started();
  await world.fill("a", 1);

  await world.ayder.work("a", "w", (_job, txn) => txn.produce("no such name", 1), DRAIN).done;

  const dead = await Array.fromAsync(world.queues.jobs("a", "w", { state: "dead" }));
  expect(dead).toMatchObject([{ attempts: 1 }]);
});
