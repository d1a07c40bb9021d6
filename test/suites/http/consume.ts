// Tests of consume and commit: start offsets, limits and encodings of values.

import { describe, expect, test } from "bun:test";
import { type ContractClient, freshName } from "./client.ts";

export function consumeTests(client: () => ContractClient): void {
  const read = async (topic: string, query = "", group = "g") =>
    (await client().get(`/broker/consume/${topic}/${group}/0?${query}`)).json;
  const offsets = ({ messages }: { messages: { offset: number }[] }) =>
    messages.map(({ offset }) => offset);
  const commit = (topic: string, offset: number, group = "g") =>
    client().post("/broker/commit", { topic, group, partition: 0, offset });

  describe("consume", () => {
    test("the reply has the documented fields in their order", async () => {
      const topic = await client().topic();
      await client().post(`/broker/topics/${topic}/produce?partition=0&key=key`, "hello");

      const { text } = await client().get(`/broker/consume/${topic}/g/0?encoding=b64`);

      expect(text).toMatch(
        /^\{"messages":\[\{"offset":0,"partition":0,"timestamp_ms":\d{13},"value_b64":"aGVsbG8=","key_b64":"a2V5"\}\],"count":1,"next_offset":1,"committed_offset":null,"truncated":false\}$/,
      );
    });

    test("the reply contains the id of the log, which does not change", async () => {
      const topic = await client().topic();
      const ids = [];
      for (const path of [`consume/${topic}/g/0`, `tail/${topic}/0`]) {
        const { headers } = await client().call(
          path.startsWith("tail") ? "HEAD" : "GET",
          `/broker/${path}`,
        );
        ids.push(headers.get("ayder-log-id"));
      }

      expect(ids[0]).toMatch(/^[0-9a-f]{32}$/);
      expect(ids[1]).toBe(ids[0]);
    });

    test("offset 0 or less starts at the first readable record, even after retention", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b", "c");
      await client().post("/broker/delete-before", { topic, partition: 0, before_offset: 2 });

      for (const offset of [0, -1, -9_007_199_254_740_991, 1]) {
        expect(offsets(await read(topic, `offset=${offset}`))).toEqual([2]);
      }
    });

    test("a read without an offset continues after the committed offset of the group", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b", "c");

      const before = await read(topic);
      await commit(topic, 0);
      const after = await read(topic);

      expect(before).toMatchObject({ count: 3, committed_offset: null });
      expect(after).toMatchObject({ count: 2, committed_offset: 0 });
      expect(offsets(after)).toEqual([1, 2]);
    });

    test("a read beyond the end is empty and returns the same offset", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a");

      expect(await read(topic, "offset=7")).toEqual({
        messages: [],
        count: 0,
        next_offset: 7,
        committed_offset: null,
        truncated: false,
      });
    });

    test("limit ends the list, and truncated is set only if more records follow", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b", "c");

      expect(await read(topic, "limit=2")).toMatchObject({
        count: 2,
        next_offset: 2,
        truncated: true,
      });
      expect(await read(topic, "limit=3")).toMatchObject({
        count: 3,
        next_offset: 3,
        truncated: false,
      });
    });

    test("max_bytes ends the list, but never before the first record", async () => {
      const topic = await client().topic();
      await client().produce(topic, "12345", "12345", "12345");

      expect(await read(topic, "max_bytes=10")).toMatchObject({ count: 2, truncated: true });
      expect(await read(topic, "max_bytes=14")).toMatchObject({ count: 2, truncated: true });
      expect(await read(topic, "max_bytes=1")).toMatchObject({
        count: 1,
        next_offset: 1,
        truncated: true,
      });
      expect(await read(topic, "max_bytes=15")).toMatchObject({ count: 3, truncated: false });
    });

    test("a limit above the maximum becomes the maximum, and 0 or an empty value the default", async () => {
      const topic = await client().topic();
      const lines = Array.from({ length: 1001 }, (_, i) => i).join("\n");
      await client().post(`/broker/topics/${topic}/produce-ndjson?partition=0`, lines);

      for (const limit of ["1001", "99999999999999999999"])
        expect(await read(topic, `limit=${limit}`)).toMatchObject({ count: 1000, truncated: true });
      for (const query of ["limit=0", "limit=", "limit", "limit=&offset=&encoding=&wait_ms="])
        expect(await read(topic, query)).toMatchObject({ count: 100, truncated: true });
      expect(await read(topic, "max_bytes=0&strict=")).toMatchObject({ count: 100 });
      expect(await read(topic, "max_bytes=99999999")).toMatchObject({ count: 100 });
    });

    test.each([
      "limit=-1",
      "limit=x",
      "offset=1.5",
      "offset=9007199254740993",
      "offset=%ZZ",
      "wait_ms=60001",
      "wait_ms=-1",
      "max_bytes=-1",
      "encoding=hex",
      "consistency=strong",
      "strict=maybe",
      "limit=1&limit=2",
    ])("the query %s is refused", async (query) => {
      const topic = await client().topic();

      await client().refused(
        client().get(`/broker/consume/${topic}/g/0?${query}`),
        "invalid_parameter",
      );
    });

    test("errors name a wrong part of the path", async () => {
      const topic = await client().topic(2);

      await client().refused(client().get(`/broker/consume/${topic}/g/2`), "partition_not_found");
      await client().refused(client().get(`/broker/consume/${topic}/g/x`), "invalid_parameter");
      await client().refused(client().get(`/broker/consume/${topic}/g%0Ah/0`), "invalid_parameter");
      await client().refused(client().get(`/broker/consume/${topic}/%ZZ/0`), "invalid_parameter");
      await client().refused(
        client().get(`/broker/consume/${topic}/${"g".repeat(256)}/0`),
        "invalid_parameter",
      );
    });

    test("strict refuses an offset that retention removed, and returns the first readable one", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b", "c");
      await client().post("/broker/delete-before", { topic, partition: 0, before_offset: 2 });

      const path = `/broker/consume/${topic}/g/0?strict=1`;
      const refusal = await client().refused(
        client().get(`${path}&offset=1`),
        "offset_out_of_range",
      );

      expect(refusal.first_offset).toBe(2);
      await client().refused(client().get(`${path}&offset=0`), "offset_out_of_range");
      expect((await client().get(`${path}&offset=2`)).json.count).toBe(1);
      expect((await client().get(`${path}&offset=-1`)).json.count).toBe(1);
    });

    test("text values are valid JSON for any bytes", async () => {
      const topic = await client().topic();
      const values = [
        'quote " backslash \\ slash /',
        "line\nbreak\ttab\rreturn\b\f\u0000\u001f\u007f",
        "häßlich 漢字 🎉 \u2028",
        "",
      ];
      await client().produce(
        topic,
        ...values,
        Uint8Array.of(97, 255, 34, 98),
        Uint8Array.of(0xe6, 0xbc),
      );

      const { messages } = await read(topic);

      expect(messages).toMatchObject([
        ...values.map((value) => ({ value })),
        { value_b64: "Yf8iYg==" },
        { value_b64: "5rw=" },
      ]);
    });

    test("a reply with many large records is valid and complete", async () => {
      const topic = await client().topic();
      const value = "0123456789".repeat(3000);
      await client().produce(topic, ...Array.from({ length: 20 }, () => value));

      const reply = await read(topic);

      expect(reply).toMatchObject({ count: 20, next_offset: 20, truncated: false });
      expect(reply.messages.every((message: { value: string }) => message.value === value)).toBe(
        true,
      );
    });

    test("a long poll returns as soon as there is a record", async () => {
      const topic = await client().topic();

      const waiting = read(topic, "wait_ms=60000");
      await Bun.sleep(100);
      await client().produce(topic, "now");
      // The time of the write does not count: it depends on the disk.
      const started = performance.now();
      const reply = await waiting;

      expect(reply).toMatchObject({ count: 1, next_offset: 1 });
      expect(performance.now() - started).toBeLessThan(5000);
    });

    test("a long poll returns an empty list after its timeout", async () => {
      const topic = await client().topic();
      const started = performance.now();

      const reply = await read(topic, "wait_ms=150");

      expect(reply).toMatchObject({ count: 0, next_offset: 0 });
      expect(performance.now() - started).toBeGreaterThan(140);
    });

    test("a missing topic returns the same reply as an empty one", async () => {
      const started = performance.now();

      for (const query of ["", "offset=7&strict=1", "wait_ms=120", "consistency=linearizable"])
        expect(await read(freshName(), query)).toEqual({
          messages: [],
          count: 0,
          next_offset: 0,
          committed_offset: null,
          truncated: false,
        });

      expect(performance.now() - started).toBeGreaterThan(110);
    });

    test("a consumer that waits for a missing topic receives its first record", async () => {
      const topic = freshName();

      const waiting = [read(topic, "wait_ms=20000"), read(topic, "wait_ms=20000&offset=5")];
      await client().longPolls(2);
      const made = await client().post(`/broker/topics/${topic}/produce?partition=0`, "first");

      expect(made.json).toMatchObject({ offset: 0, created: true });
      for (const reply of await Promise.all(waiting))
        expect(reply).toMatchObject({ messages: [{ offset: 0, value: "first" }], next_offset: 1 });
    });

    test("a consumer of a deleted and recreated topic reads the new one from its start", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b", "c");

      const waiting = read(topic, "wait_ms=20000&offset=3");
      await client().longPolls(1);
      await client().call("DELETE", `/broker/topics/${topic}`);
      await client().produce(topic, "new");

      expect(await waiting).toMatchObject({ messages: [{ offset: 0, value: "new" }] });
    });

    test("a linearizable read returns previously acknowledged records", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a");

      expect(await read(topic, "consistency=linearizable")).toMatchObject({ count: 1 });
    });
  });

  describe("commit", () => {
    test("the documented example works", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a");

      const reply = await client().post(
        "/broker/commit",
        `{"topic":"${topic}","group":"g1","partition":0,"offset":0}`,
      );

      expect(reply.text).toBe('{"ok":true,"committed_offset":0}');
    });

    test("a commit that goes back is ignored", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b", "c");
      await commit(topic, 2);

      const back = await commit(topic, 0);

      expect(back.text).toBe('{"ok":true,"ignored":true,"committed_offset":2}');
      expect((await commit(topic, 2)).text).toBe('{"ok":true,"committed_offset":2}');
      expect((await read(topic)).committed_offset).toBe(2);
    });

    test("a commit beyond the end commits the last record and does not skip the next one", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a");

      const replies = [await commit(topic, 10), await commit(topic, 124)];
      await client().produce(topic, "b");

      for (const { text } of replies) expect(text).toBe('{"ok":true,"committed_offset":0}');
      expect(offsets(await read(topic))).toEqual([1]);
    });

    test("a commit for an empty partition or a missing topic has no effect and returns null", async () => {
      const topic = await client().topic();

      for (const name of [topic, freshName()])
        expect((await commit(name, 0)).text).toBe('{"ok":true,"committed_offset":null}');
      await client().produce(topic, "a");

      expect(await read(topic)).toMatchObject({ count: 1, committed_offset: null });
    });

    test("a group name may contain any printable text and is compared by its bytes", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b");
      const names = [
        "app:prod",
        "a@b",
        "équipe",
        "e\u0301quipe",
        "команда 7",
        "a/b",
        "100%",
        "a+b",
        "a b",
      ];
      names.push('say "hi"\\', "👩‍🚀", "漢".repeat(255), "?#&=");

      for (const name of names) {
        const path = encodeURIComponent(name);
        expect({ name, ...(await read(topic, "", path)) }).toMatchObject({ name, count: 2 });
        expect((await commit(topic, 0, name)).json).toEqual({ ok: true, committed_offset: 0 });
        expect({ name, ...(await read(topic, "", path)) }).toMatchObject({ name, count: 1 });
      }

      const { groups } = (await client().get(`/broker/topics/${topic}`)).json;
      expect(groups.map(({ group }: { group: string }) => group).sort()).toEqual([...names].sort());
      const metrics = (await client().get("/metrics", { token: null })).text;
      expect(metrics).not.toContain('say "hi"');
      // Some clients send non-ASCII group names without percent-encoding.
      expect((await read(topic, "", "équipe")).committed_offset).toBe(0);
    });

    test("groups are independent of each other", async () => {
      const topic = await client().topic();
      await client().produce(topic, "a", "b");
      await commit(topic, 1, "one");

      expect((await read(topic, "", "one")).count).toBe(0);
      expect((await read(topic, "", "other")).count).toBe(2);
    });

    test("errors list all missing fields", async () => {
      const refusal = await client().refused(
        client().post("/broker/commit", { topic: "t", offset: 1 }),
        "missing_fields",
      );

      expect(refusal.missing).toEqual(["group", "partition"]);
      await client().refused(client().post("/broker/commit", {}), "missing_fields");
      const noTopic = { group: "g", partition: 0, offset: 0 };
      await client().refused(client().post("/broker/commit", noTopic), "missing_topic");
    });

    test.each([
      ["offset", "9007199254740993"],
      ["offset", "-1"],
      ["offset", "0.5"],
      ["offset", '"0"'],
      ["offset", "null"],
      ["partition", "-1"],
      ["group", '"a\\nb"'],
      ["group", '".."'],
      ["group", '""'],
    ])("a %s of %s is refused, not rounded", async (field, value) => {
      const topic = await client().topic();
      const fields = {
        topic: `"${topic}"`,
        group: '"g"',
        partition: "0",
        offset: "0",
        [field]: value,
      };
      const body = `{${Object.entries(fields).map(([name, text]) => `"${name}":${text}`)}}`;

      await client().refused(client().post("/broker/commit", body), "invalid_parameter");
    });

    test("a missing partition is partition_not_found", async () => {
      const topic = await client().topic(1);
      const body = { topic, group: "g", partition: 1, offset: 0 };

      await client().refused(client().post("/broker/commit", body), "partition_not_found");
    });
  });
}
