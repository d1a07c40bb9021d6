// Tests of schedules and timers over HTTP.

import { describe, expect, test } from "bun:test";
import { waitUntil } from "../../support/process/node.ts";
import { type ContractClient, freshName } from "./client.ts";

const FAR_MS = 4_102_444_800_000;

export function scheduleTests(client: () => ContractClient): void {
  const pathOf = (topic: string, name: string) =>
    `/broker/topics/${topic}/schedules/${encodeURIComponent(name)}`;
  const put = (topic: string, name: string, body: object | string, token?: string) =>
    client().call("PUT", pathOf(topic, name), { body, ...(token && { token }) });
  const get = (topic: string, name: string) => client().get(pathOf(topic, name));
  const records = async (topic: string) =>
    (await client().get(`/broker/consume/${topic}/g/0?offset=0`)).json.messages;

  describe("schedules", () => {
    test("a timer fires once with its due time and name, also when it is set again", async () => {
      const topic = await client().topic(1);
      const atMs = Date.now() - 5000;
      const body = `{"at_ms":${atMs},"key":"u7","headers":{"constructor":"x"},"value":{"n":12345678901234567890}}`;

      expect((await put(topic, "trial/ü 7", body)).json).toMatchObject({
        changed: true,
        next_ms: [atMs],
      });
      await waitUntil("it has fired", async () => (await records(topic)).length > 0);
      const again = await put(topic, "trial/ü 7", body);

      expect(again.json).toMatchObject({ changed: false, next_ms: [], last_ms: atMs });
      expect((await put(topic, "trial/ü 7", { at_ms: atMs - 1 })).json).toMatchObject({
        changed: false,
        warnings: [expect.stringContaining("was not set")],
      });
      expect(await records(topic)).toMatchObject([
        {
          key: "u7",
          value: '{"n":12345678901234567890}',
          event_time_ms: atMs,
          headers: { constructor: "x", "ayder-schedule": "trial/ü 7" },
        },
      ]);
    });

    test("a schedule is shown in the fields that set it", async () => {
      const topic = await client().topic(2);
      const fields = [
        {
          cron: "0 2 * * *",
          time_zone: "Europe/Berlin",
          missed: "all",
          value: "\ufeffa",
          partition: 1,
        },
        {
          every_ms: 86_400_000,
          until_ms: FAR_MS,
          key_b64: "/w==",
          value_b64: "/v8=",
          headers: { a: "b" },
        },
        { at_ms: FAR_MS, key: "", value_b64: null, header_list: [{ name: "a", value_b64: null }] },
      ];
      for (const [i, body] of fields.entries()) {
        expect((await put(topic, `s${i}`, body)).json.changed).toBe(true);
        expect((await get(topic, `s${i}`)).json).toMatchObject({ ...body, last_ms: null });
        expect((await put(topic, `s${i}`, body)).json.changed).toBe(false);
      }
      expect((await get(topic, "s0")).json.next_ms).toHaveLength(3);
      expect((await put(topic, "text", { at_ms: "2100-01-01T00:00Z" })).json.at_ms).toBe(FAR_MS);
    });

    test("the list has pages and a prefix, and a deleted topic takes its schedules along", async () => {
      const topic = await client().topic(1);
      const names = ["a", "b/1", "b/2", "b/3", "c"];
      const schedule = names.map((name) => ({ topic, name, at_ms: FAR_MS }));
      expect((await client().post("/broker/txn", { schedule })).json.ok).toBe(true);
      const page = async (query: string) => {
        const { json } = await client().get(`/broker/topics/${topic}/schedules?${query}`);
        return [
          json.schedules.map(({ name }: { name: string }) => name),
          json.next_after,
          json.total,
        ];
      };

      expect(await page("")).toEqual([names, null, 5]);
      expect(await page("prefix=b%2F&limit=2")).toEqual([["b/1", "b/2"], "b/2", 5]);
      expect(await page("prefix=b%2F&limit=1&after=b%2F2")).toEqual([["b/3"], null, 5]);
      await client().call("DELETE", `/broker/topics/${topic}`);
      await client().topic(1, topic);
      expect(await page("")).toEqual([[], null, 0]);
    });

    test("running writes the record now, once for an idempotency key, and leaves the due time", async () => {
      const topic = await client().topic(1);
      await put(topic, "n", { at_ms: FAR_MS, value: "v" });
      const options = { headers: { "idempotency-key": freshName("key") } };
      const run = () => client().call("POST", `${pathOf(topic, "n")}/run`, options);

      expect((await run()).json).toEqual({ ok: true, partition: 0, offset: 0, duplicate: false });
      expect((await run()).json).toEqual({ ok: true, partition: 0, offset: 0, duplicate: true });
      expect(await records(topic)).toMatchObject([
        { value: "v", headers: { "ayder-schedule": "n" } },
      ]);
      expect((await get(topic, "n")).json).toMatchObject({ next_ms: [FAR_MS], last_ms: null });
      const cancel = () => client().call("DELETE", pathOf(topic, "n"));
      expect((await cancel()).json).toEqual({
        ok: true,
        deleted: true,
        fired: false,
        last_ms: null,
      });
      expect((await cancel()).json.deleted).toBe(false);
      await client().refused(get(topic, "n"), "schedule_not_found");
      await client().refused(
        client().call("POST", `${pathOf(topic, "n")}/run`),
        "schedule_not_found",
      );
    });

    test("setting a schedule that is paused or has ended succeeds with a warning", async () => {
      const topic = await client().topic(1);
      const administer = (op: string, body?: object) =>
        client().call("POST", `${pathOf(topic, "n")}/${op}`, body && { body });
      await client().refused(administer("pause"), "schedule_not_found");
      await put(topic, "n", { cron: "@yearly" });
      await client().refused(administer("pause", { until_ms: FAR_MS }), "invalid_parameter");

      expect((await administer("pause")).json).toMatchObject({ changed: true, paused: true });
      expect((await put(topic, "n", { cron: "@yearly" })).json).toMatchObject({
        changed: false,
        paused: true,
        warnings: [expect.stringContaining("stays paused")],
      });
      expect((await administer("resume")).json.changed).toBe(true);
      expect((await get(topic, "n")).json).not.toHaveProperty("paused");
      expect(
        (await put(topic, "n", { cron: "@yearly", until_ms: "2020-01-01T00:00Z" })).json,
      ).toMatchObject({
        cron: "@yearly",
        changed: true,
        next_ms: [],
        warnings: [expect.stringContaining("has ended")],
      });
    });

    test("a transaction sets and cancels timers with its other parts, or not at all", async () => {
      const topic = await client().topic(1);
      await put(topic, "old", { at_ms: FAR_MS });
      const parts = {
        schedule: [{ topic, name: "new", at_ms: FAR_MS, value: { a: 1 } }],
        unschedule: [{ topic, name: "old" }],
      };
      const unmet = { ...parts, expect: [{ kv: `${freshName("ns")}/k`, cas: 1 }] };

      await client().refused(client().post("/broker/txn", unmet), "cas_mismatch");
      expect([(await get(topic, "old")).status, (await get(topic, "new")).status]).toEqual([
        200, 404,
      ]);
      expect((await client().post("/broker/txn", parts)).json.ok).toBe(true);
      expect([(await get(topic, "old")).status, (await get(topic, "new")).json.value]).toEqual([
        404,
        '{"a":1}',
      ]);
      const twice = { ...parts, unschedule: [{ topic, name: "new" }] };
      const refused = await client().refused(
        client().post("/broker/txn", twice),
        "invalid_parameter",
      );
      expect(refused.failed).toEqual({ schedule: 0 });
    });

    test("a short-lived token sets, pauses and resumes a timer, and no recurring schedule", async () => {
      const topic = await client().topic(1);
      const { token } = (await client().post("/auth/token", { access: "write", topics: topic }))
        .json;
      const administer = (name: string, op: string) =>
        client().call("POST", `${pathOf(topic, name)}/${op}`, { token });
      const send = (method: string, path: string, body: object) =>
        client().call(method, path, { token, body: JSON.stringify(body) });
      await send("PUT", pathOf(topic, "once"), { at_ms: FAR_MS });
      await put(topic, "often", { cron: "@yearly" });
      await administer("once", "pause");
      await client().refused(administer("often", "pause"), "forbidden");
      expect((await client().call("POST", `${pathOf(topic, "often")}/pause`)).json.changed).toBe(
        true,
      );

      expect((await administer("once", "resume")).json.changed).toBe(true);
      await client().refused(administer("often", "resume"), "forbidden");
      expect((await send("PUT", pathOf(topic, "own"), { at_ms: FAR_MS })).status).toBe(200);
      await client().refused(send("PUT", pathOf(topic, "own"), { every_ms: 1000 }), "forbidden");
      const schedule = [{ topic, name: "own", cron: "@daily" }];
      await client().refused(send("POST", "/broker/txn", { schedule }), "forbidden");
      const ending = { cron: "@yearly", until_ms: FAR_MS };
      await client().refused(send("PUT", pathOf(topic, "often"), ending), "forbidden");
      const parts = { schedule: [{ topic, name: "often", ...ending }] };
      await client().refused(send("POST", "/broker/txn", parts), "forbidden");
      expect((await get(topic, "often")).json.paused).toBe(true);

      // It may replace one, as it may delete one. The owner's next PUT undoes that, with any pause.
      expect((await send("PUT", pathOf(topic, "often"), { at_ms: FAR_MS })).status).toBe(200);
      expect((await get(topic, "often")).json.paused).toBe(true);
      expect((await put(topic, "often", { cron: "@yearly" })).json).not.toHaveProperty("paused");
      expect((await client().call("DELETE", pathOf(topic, "often"), { token })).json.deleted).toBe(
        true,
      );
    });

    test("a short-lived token neither pauses another's timer nor ends another's pause", async () => {
      const topic = await client().topic(1);
      const { token } = (await client().post("/auth/token", { access: "write", topics: topic }))
        .json;
      const path = pathOf(topic, "t");
      const administer = (op: string) => client().call("POST", `${path}/${op}`, { token });
      const set = (atMs: number) =>
        client().call("PUT", path, { token, body: JSON.stringify({ at_ms: atMs }) });
      await put(topic, "t", { at_ms: FAR_MS });
      await client().refused(administer("pause"), "forbidden");
      expect((await set(FAR_MS)).json.changed).toBe(false);
      await client().refused(administer("pause"), "forbidden");

      // It can take the name, but its pause ends when the owner sets the timer, even to the same time.
      for (const atMs of [FAR_MS, FAR_MS + 1]) {
        await set(FAR_MS + 1);
        expect((await administer("pause")).json.paused).toBe(true);
        const { json } = await put(topic, "t", { at_ms: atMs });
        expect([json.changed, json.paused]).toEqual([true, undefined]);
        await client().refused(administer("pause"), "forbidden");
      }

      const schedule = [{ topic, name: "t", at_ms: FAR_MS + 3 }];
      await client().call("POST", "/broker/txn", { token, body: JSON.stringify({ schedule }) });
      const wider = await client().post("/auth/token", { access: "write", topics: `${topic}*` });
      const other = client().call("POST", `${path}/pause`, { token: wider.json.token });
      await client().refused(other, "forbidden");
      expect((await administer("pause")).json.changed).toBe(true);
      expect((await client().call("POST", `${path}/pause`)).json.changed).toBe(false);
      expect((await set(FAR_MS + 2)).json.paused).toBe(true);
      await client().refused(administer("resume"), "forbidden");
      expect((await put(topic, "t", { at_ms: FAR_MS })).json.paused).toBe(true);
    });

    test("? stands for any day of the month or of the week", async () => {
      const topic = await client().topic(1);
      for (const cron of [
        "0 ? * * *",
        "0 18 ? * MON",
        "0 18 1 * ?",
        "0 0 18 ? * MON",
        " 0 0 18 1 * ? ",
      ])
        expect((await put(topic, "n", { cron })).json.changed).toBe(true);
    });

    test("a token for other topics can neither see nor change them", async () => {
      const topic = await client().topic(1);
      await put(topic, "n", { at_ms: FAR_MS });
      const [path, token] = [pathOf(topic, "n"), "narrow"];
      for (const reply of [
        put(topic, "n", { at_ms: 1 }, token),
        client().get(path, { token }),
        client().get(`/broker/topics/${topic}/schedules`, { token }),
        client().call("DELETE", path, { token }),
        client().call("POST", `${path}/run`, { token }),
        client().call("POST", `${path}/pause`, { token }),
        client().call("POST", `${path}/resume`, { token }),
        client().post("/broker/txn", { unschedule: [{ topic, name: "n" }] }, { token }),
        client().post("/broker/txn", { schedule: [{ topic, name: "n", at_ms: 1 }] }, { token }),
      ])
        await client().refused(reply, "forbidden");
    });

    test.each([
      [{}, "missing_fields", "exactly one of"],
      [{ every_ms: 100, at_ms: 1 }, "invalid_parameter", "exactly one of"],
      [{ at_ms: FAR_MS, until_ms: FAR_MS }, "invalid_parameter", "needs cron or every_ms"],
      [{ every_ms: 100, until_ms: FAR_MS / 1000 }, "invalid_parameter", "since 1970"],
      [{ every_ms: 100, until_ms: FAR_MS * 1000 }, "invalid_parameter", "until_ms"],
      [{ every_ms: 100, until_ms: "soon" }, "invalid_parameter", "until_ms"],
      [{ every_ms: 100, until: FAR_MS }, "invalid_parameter", "until_ms"],
      [{ every_ms: 99 }, "invalid_parameter", "every_ms"],
      [{ cron: "0 18 ? * * *" }, "invalid_parameter", "AWS"],
      [{ cron: "0 8 ? * 2 *" }, "invalid_parameter", "AWS"],
      [{ cron: "0 8 1 * ? *" }, "invalid_parameter", "AWS"],
      [{ cron: "0 0 * ? *" }, "invalid_parameter", "AWS"],
      [{ cron: "61 * * * *" }, "invalid_parameter", "minute: 61"],
      [{ cron: "0 0 30 2 *" }, "invalid_parameter", "a date that exists"],
      [{ cron: "@daily", time_zone: "Europe/Berln" }, "invalid_parameter", "time_zone"],
      [{ every_ms: 100, time_zone: "UTC" }, "invalid_parameter", "needs cron"],
      [{ at_ms: 1_800_000_000_000_000 }, "invalid_parameter", "at_ms"],
      [{ at_ms: FAR_MS, partition: 1 }, "partition_not_found", "1"],
      [{ at_ms: FAR_MS, timezone: "UTC" }, "invalid_parameter", "time_zone"],
    ])("%j is refused with its cause", async (body, error, cause) => {
      const refused = await client().refused(put(await client().topic(1), "n", body), error);

      expect(refused.message).toContain(cause);
    });
  });
}
