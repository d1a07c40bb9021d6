// Tests of work queues: settings, leases, settlements, delays, dead letters, and settlements in transactions.

import { describe, expect, test } from "bun:test";
import { type ContractClient, freshName, type Reply } from "./client.ts";

export function queueTests(client: () => ContractClient): void {
  const queue = async (settings: object = {}, partitions = 1): Promise<string> => {
    const topic = await client().topic(partitions);
    const made = await client().call("PUT", `/broker/groups/${topic}/g`, {
      body: { mode: "queue", ...settings },
    });
    expect(made.json).toMatchObject({ ok: true, created: true, mode: "queue" });
    return topic;
  };
  const lease = (topic: string, more: object = {}): Promise<Reply> =>
    client().post("/broker/lease", { topic, group: "g", ...more });
  const settle = (topic: string, more: object): Promise<Reply> =>
    client().post("/broker/settle", { topic, group: "g", ...more });
  const show = async (topic: string): Promise<Reply["json"]> =>
    (await client().get(`/broker/groups/${topic}/g`)).json;

  describe("work queues", () => {
    test("hand out messages with their content, and settle them", async () => {
      const topic = await queue({ backoff_ms: [3_600_000] });
      const path = `/broker/topics/${topic}/produce?key=u1`;
      await client().post(path, "one", { headers: { "ce-id": "7" } });
      await client().produce(topic, "two", "three");

      const { json } = await lease(topic, { limit: 2, lease_ms: 60_000 });
      expect(json.count).toBe(2);
      const [one, two] = json.messages;
      expect(one).toMatchObject({ partition: 0, offset: 0, key: "u1", value: "one", attempt: 1 });
      expect(one.headers).toEqual({
        "ce-id": "7",
        "content-type": "application/x-www-form-urlencoded",
      });
      expect(one.leased_until_ms).toBeGreaterThan(one.timestamp_ms + 30_000);
      expect(await show(topic)).toMatchObject({ ready: 1, leased: 2, delayed: 0, dead: 0 });

      const settled = await settle(topic, { ack: [one.lease], retry: [{ lease: two.lease }] });
      const results = [
        { lease: one.lease, outcome: "acked" },
        { lease: two.lease, outcome: "retried" },
      ];
      expect(settled.json).toEqual({ ok: true, results, synced: true });
      expect((await settle(topic, { ack: [one.lease] })).json.results[0].outcome).toBe("acked");
      expect((await settle(topic, { ack: [two.lease] })).json.results[0].outcome).toBe("expired");
      expect(await show(topic)).toMatchObject({ ready: 1, leased: 0, delayed: 1 });
      const waiting = await client().get(`/broker/groups/${topic}/g/leases?state=delayed`);
      expect(waiting.json.messages).toMatchObject([{ offset: 1, attempts: 1, lease: null }]);
    });

    test("have a time limit and a rate, and refuse bad ones without a change", async () => {
      const limits = { timeout_ms: 5000, rate: { max: 2, per_ms: 3_600_000 } };
      const topic = await queue(limits);
      const set = (body: object) =>
        client().call("PUT", `/broker/groups/${topic}/g`, { body: { mode: "queue", ...body } });
      for (const [parameter, bad] of [
        ["timeout_ms", { timeout_ms: 0 }],
        ["rate.max", { rate: { max: 0, per_ms: 1000 } }],
        ["rate.per_ms", { rate: { max: 1, per_ms: 1 } }],
      ] as const) {
        const { json } = await set({ max_attempts: 9, ...bad });
        expect(json).toMatchObject({ error: "invalid_parameter", parameter });
        expect(json.message).toMatch(/from \d+ to \d+/);
      }
      expect(await show(topic)).toMatchObject({ ...limits, max_attempts: 5 });

      await client().produce(topic, "a", "b", "c");
      const { messages } = (await lease(topic, { limit: 3 })).json;
      expect(messages).toMatchObject([{ timeout_ms: 5000 }, { timeout_ms: 5000 }]);
      await set({ timeout_ms: null, rate: null });
      const [third] = (await lease(topic)).json.messages;
      expect([third.value, third.timeout_ms]).toEqual(["c", undefined]);
    });

    test("are paused as a whole or by key, and discard jobs", async () => {
      const topic = await queue({ order: "key" });
      const administer = async (verb: string, body: object = {}) =>
        (await client().post(`/broker/groups/${topic}/g/${verb}`, body)).json;
      for (const key of ["a", "b", "b", "c"])
        await client().post(`/broker/topics/${topic}/produce?key=${key}`, "job");
      await administer("pause");
      const paused = { paused: true, paused_keys: [{ key: "a" }] };
      expect(await administer("pause", { key: "a" })).toEqual({ ok: true, ...paused });
      expect(await show(topic)).toMatchObject(paused);
      expect((await lease(topic)).json.count).toBe(0);

      expect(await administer("discard", { key: "b" })).toMatchObject({
        discarded: 2,
        more: false,
      });
      expect(await administer("discard")).toMatchObject({ error: "missing_fields" });
      expect(await administer("discard", { offset: 3 })).toMatchObject({
        error: "invalid_parameter",
      });
      await administer("resume");

      expect((await lease(topic, { limit: 9 })).json.messages).toMatchObject([{ key: "c" }]);
      await administer("resume", { key: "a" });
      expect((await lease(topic, { wait_ms: 20_000 })).json.messages).toMatchObject([{ key: "a" }]);
    });

    test("settle the last message and hand out the next one in one request", async () => {
      const topic = await queue();
      await client().produce(topic, "a", "b");
      const [a] = (await lease(topic)).json.messages;
      const next = (await lease(topic, { ack: [a.lease, "0.9.1.a"] })).json;
      expect(next.messages).toMatchObject([{ value: "b" }]);
      expect(next.results).toEqual([
        { lease: a.lease, outcome: "acked" },
        { lease: "0.9.1.a", outcome: "expired" },
      ]);
      await client().refused(lease(topic, { ack: ["x"] }), "invalid_parameter");
      expect(await show(topic)).toMatchObject({ ready: 0, leased: 1 });
    });

    test("give a message to a worker that waits, and nothing to one that waits in vain", async () => {
      const topic = await queue({}, 3);
      const waiting = lease(topic, { wait_ms: 20_000 });
      await Bun.sleep(50);
      await client().post(`/broker/topics/${topic}/produce`, "at last");
      expect((await waiting).json.messages).toMatchObject([{ value: "at last" }]);
      expect((await lease(topic, { wait_ms: 100 })).json).toEqual({
        ok: true,
        messages: [],
        count: 0,
      });
    });

    test("keep delayed messages back, for queues alone", async () => {
      const topic = await queue();
      const produce = (query: string) =>
        client().post(`/broker/topics/${topic}/produce?partition=0&${query}`, query);
      await produce("delay_ms=3600000");
      await produce(`not_before_ms=${Date.now() + 3_600_000}`);
      await produce("delay_ms=0");
      const { json } = await lease(topic, { limit: 10 });
      expect(json.messages).toMatchObject([{ offset: 2 }]);
      expect((await show(topic)).delayed).toBe(2);
      expect((await client().get(`/broker/consume/${topic}/reader/0`)).json.count).toBe(3);
    });

    test("create the dead-letter topic, fill it, and send its messages back", async () => {
      const dead = freshName("dead");
      const topic = await queue({ dead_letter: dead, max_attempts: 1, backoff_ms: [0] });
      await client().produce(topic, "bad", "worse");
      const { json } = await lease(topic, { limit: 2 });
      const [bad, worse] = json.messages;
      const reject = [{ lease: bad.lease, reason: "no such user" }];
      await settle(topic, { reject, retry: [{ lease: worse.lease, reason: "again" }] });
      const letters = await client().get(`/broker/consume/${dead}/reader/0`);
      const first = letters.json.messages.find(({ value }: { value: string }) => value === "bad");
      expect(first).toMatchObject({
        value: "bad",
        headers: {
          origin_topic: topic,
          origin_partition: "0",
          origin_offset: "0",
          attempts: "1",
          reason: "no such user",
        },
      });
      expect(letters.json.count).toBe(2);
      expect((await client().post("/broker/redrive", { from: dead })).json).toEqual({
        ok: true,
        redriven: 2,
        copied: 0,
        skipped: 0,
        more: false,
      });
      const again = (await lease(topic, { limit: 9 })).json.messages;
      expect(
        again.toSorted((a: { offset: number }, b: { offset: number }) => a.offset - b.offset),
      ).toMatchObject([
        { offset: 0, attempt: 1 },
        { offset: 1, attempt: 1 },
      ]);
      expect(again.map(({ value }: { value: string }) => value).sort()).toEqual(["bad", "worse"]);
    });

    const jobs = async (topic: string, query: string): Promise<Reply["json"]> =>
      (await client().get(`/broker/groups/${topic}/g/jobs?${query}`)).json;

    test("are listed with their counts, in pages", async () => {
      const topic = await queue({ max_attempts: 2 });
      await client().call("PUT", `/broker/groups/${topic}/a%2Fb`, { body: { mode: "queue" } });
      await client().produce(topic, "x", "y");
      await lease(topic);
      const page = async (query: string) =>
        (await client().get(`/broker/queues?topic=${topic}&limit=1${query}`)).json;
      expect(await page("")).toMatchObject({
        queues: [{ topic, group: "a/b", ready: 2 }],
        next_after: `${topic}/a/b`,
      });
      expect(await page(`&after=${topic}/a/b`)).toMatchObject({
        queues: [{ group: "g", max_attempts: 2, ready: 1, leased: 1, trouble: null }],
        next_after: null,
      });
      expect((await client().get(`/broker/groups?topic=${topic}&queues=0`)).json.groups).toEqual(
        [],
      );
    });

    test("list each job in the state in which it is counted, with why it waits", async () => {
      const topic = await queue({ order: "key", backoff_ms: [3_600_000], lease_ms: 600_000 });
      const produce = (value: string, query = "") =>
        client().post(`/broker/topics/${topic}/produce?${query}`, value);
      await produce("done");
      await produce("failed");
      await produce("held behind", "delay_ms=3600000");
      await produce("taken", "key=k");
      const [done, failed, taken] = (await lease(topic, { limit: 3 })).json.messages;
      await settle(topic, { ack: [done.lease], retry: [{ lease: failed.lease }] });
      await produce("same key", "key=k");
      await produce("later", "delay_ms=3600000");
      await produce("v".repeat(5000), "key=other");
      expect(await show(topic)).toMatchObject({ ready: 1, leased: 1, delayed: 4 });
      expect((await jobs(topic, "")).jobs).toMatchObject([
        { offset: 6, key: "other", value: "v".repeat(1024), value_bytes: 5000, attempts: 0 },
      ]);
      expect((await jobs(topic, "state=leased&encoding=b64")).jobs).toMatchObject([
        { offset: 3, value_b64: btoa("taken"), attempts: 1, until_ms: taken.leased_until_ms },
      ]);
      expect((await jobs(topic, "state=delayed")).jobs).toMatchObject([
        { value: "failed", key: null, reason: "backoff", attempts: 1 },
        { value: "held behind", reason: "delay" },
        { value: "same key", reason: "key" },
        { value: "later", reason: "delay" },
      ]);
      expect(await jobs(topic, "state=dead")).toEqual({ ok: true, jobs: [], next_after: null });
      for (const wrong of ["state=gone", "after=7"])
        await client().refused(
          client().get(`/broker/groups/${topic}/g/jobs?${wrong}`),
          "invalid_parameter",
        );
      await client().refused(client().get(`/broker/groups/${topic}/none/jobs`), "not_found");
    });

    test("reach every job by paging, also behind thousands in other states", async () => {
      const topic = await queue({ lease_ms: 600_000 }, 3);
      const fill = (partition: number, count: number, query = "") =>
        client().post(
          `/broker/topics/${topic}/produce-ndjson?partition=${partition}${query}`,
          "1\n".repeat(count),
        );
      await fill(0, 5);
      await fill(2, 9000, "&delay_ms=3600000");
      await fill(2, 4);
      const places: string[] = [];
      for (let after = ""; after !== "&after=null"; ) {
        const page = await jobs(topic, `limit=2${after}`);
        for (const { partition, offset } of page.jobs) places.push(`${partition}/${offset}`);
        after = `&after=${page.next_after}`;
      }
      expect(places.join(" ")).toBe("0/0 0/1 0/2 0/3 0/4 2/9000 2/9001 2/9002 2/9003");
    });

    test("list their own dead jobs until a redrive brings them back", async () => {
      const dead = freshName("dead");
      const [topic, other] = [
        await queue({ dead_letter: dead }),
        await queue({ dead_letter: dead }),
      ];
      for (const name of [other, topic]) {
        await client().produce(name, "a", "b", "c");
        for (const { lease: held, value } of (await lease(name, { limit: 3 })).json.messages)
          await settle(name, { reject: [{ lease: held, reason: `no ${value}` }] });
      }
      const first = await jobs(topic, "state=dead&limit=2");
      expect(first.jobs).toMatchObject([
        { offset: 0, value: "a", reason: "no a", attempts: 1, letter: { partition: 0, offset: 3 } },
        { offset: 1, value: "b", reason: "no b" },
      ]);
      expect(await jobs(topic, `state=dead&after=${first.next_after}`)).toMatchObject({
        jobs: [{ value: "c" }],
        next_after: null,
      });
      await client().post("/broker/redrive", { from: dead, ...first.jobs[1].letter });
      expect((await jobs(topic, "state=dead")).jobs).toMatchObject([
        { value: "a" },
        { value: "c" },
      ]);
      expect((await jobs(topic, "state=ready")).jobs).toMatchObject([{ value: "b" }]);
      await client().post("/broker/redrive", { from: dead, topic: other });
      expect((await jobs(other, "state=dead")).jobs).toEqual([]);
      expect((await jobs(topic, "state=dead")).jobs).toHaveLength(2);
    });

    test("are shown to a token only as far as it covers their topics", async () => {
      const [mine, other] = [`narrow.${freshName()}`, await queue()];
      await client().post("/broker/topics", { name: mine });
      const body = { mode: "queue", dead_letter: freshName("dead") };
      await client().call("PUT", `/broker/groups/${mine}/g`, { body });
      const get = (path: string) => client().call("GET", `/broker/${path}`, { token: "narrow" });
      const topics = (await get("queues")).json.queues.map(({ topic }: Reply["json"]) => topic);
      expect(topics).toContain(mine);
      expect(topics).not.toContain(other);
      expect((await get(`groups/${mine}/g/jobs`)).json.jobs).toEqual([]);
      for (const path of [
        `groups/${mine}/g/jobs?state=dead`,
        `groups/${other}/g/jobs`,
        `groups/${other}/g/leases`,
        `queues?topic=${other}`,
      ])
        await client().refused(get(path), "forbidden");
    });

    test("take part in transactions: the work and its acknowledgement, or neither", async () => {
      const topic = await queue();
      await client().produce(topic, "pay");
      const [{ lease: held }] = (await lease(topic)).json.messages;
      const transaction = (key: string) => ({
        settle: [{ topic, group: "g", ack: [held] }],
        kv: [{ op: "put", key: `${topic}/${key}`, value: "done" }],
      });
      const done = await client().post("/broker/txn", transaction("first"));
      expect(done.json).toMatchObject({ ok: true });
      const refused = await client().refused(
        client().post("/broker/txn", transaction("second")),
        "lease_expired",
      );
      expect(refused.failed).toEqual({ settle: 0 });
      expect((await client().get(`/kv/${topic}/first`)).json.value).toBe(btoa("done"));
      expect((await client().get(`/kv/${topic}/second`)).status).toBe(404);
      expect(await show(topic)).toMatchObject({ ready: 0, leased: 0 });
    });

    test("change their settings, but not their kind", async () => {
      const topic = await queue({ lease_ms: 5000 });
      const set = (group: string, body: object) =>
        client().call("PUT", `/broker/groups/${topic}/${group}`, { body });
      const changed = await set("g", { mode: "queue", max_attempts: 9 });
      expect(changed.json).toMatchObject({ created: false, lease_ms: 5000, max_attempts: 9 });
      await client().refused(set("g", { mode: "queue", order: "key" }), "invalid_parameter");
      await client().refused(set("g", { mode: "cursor" }), "invalid_parameter");
      await client().produce(topic, "x");
      const commit = { topic, partition: 0, offset: 0 };
      await client().refused(
        client().post("/broker/commit", { ...commit, group: "g" }),
        "wrong_group_mode",
      );
      await client().refused(
        client().post("/broker/txn", { commit: [{ ...commit, group: "g" }] }),
        "wrong_group_mode",
      );
      await client().post("/broker/commit", { ...commit, group: "cursor" });
      await client().refused(set("cursor", { mode: "queue" }), "wrong_group_mode");
      await client().refused(
        client().post("/broker/lease", { topic, group: "cursor" }),
        "not_found",
      );
      const deleted = await client().call("DELETE", `/broker/groups/${topic}/g`);
      expect(deleted.json).toEqual({ ok: true, deleted: true });
      await client().refused(lease(topic), "not_found");
    });

    test("refuse what is no lease", async () => {
      const topic = await queue();
      await client().refused(settle(topic, { ack: ["1.2.3"] }), "invalid_parameter");
      await client().refused(settle(topic, {}), "missing_fields");
      await client().refused(
        settle(topic, { ack: Array(1001).fill("0.0.1.a") }),
        "payload_too_large",
      );
      expect((await settle(topic, { ack: ["200.99.1.ab"] })).json.results[0].outcome).toBe(
        "expired",
      );
    });
  });
}
