// Tests of `produce-batch` over HTTP: records with their own keys and headers, and a result for each.

import { describe, expect, test } from "bun:test";
import { type CallOptions, type ContractClient, freshName } from "./client.ts";

export function recordBatchTests(client: () => ContractClient): void {
  const send = (topic: string, records: unknown, query = "", options?: CallOptions) =>
    client().post(
      `/broker/topics/${topic}/produce-batch${query}`,
      typeof records === "string" ? records : { records },
      { ...options, headers: { "ayder-results": "each", ...options?.headers } },
    );
  const stored = async (topic: string, query = "") =>
    (await client().get(`/broker/consume/${topic}/g/0?offset=0${query}`)).json.messages;
  const next = async (topic: string, partition = 0): Promise<number> =>
    (await client().post(`/broker/topics/${topic}/produce?partition=${partition}`, "x")).json
      .offset;

  describe("produce-batch", () => {
    test("each record keeps its value, key and headers, in order", async () => {
      const topic = await client().topic(1);
      const { json } = await send(
        topic,
        `{"records":[{"value":"é\\n\\ud83d\\ude00","key":"k","headers":{"__proto__":"ü"}},
          {"value":{ "n": 12345678901234567890.10 }},{"value":false,"delay_ms":5},{"value":""},
          {"value_b64":"/wA=","key_b64":"/g=="}]}`,
      );
      const results = [0, 1, 2, 3, 4].map((offset) => ({ partition: 0, offset }));
      expect(json).toEqual({ ok: true, results, synced: true });
      const [text, exact, delayed, empty] = await stored(topic);
      expect([text.value, text.key, Object.entries(text.headers)]).toEqual([
        "é\n😀",
        "k",
        [["__proto__", "ü"]],
      ]);
      expect([exact.value, empty.value]).toEqual(['{"n":12345678901234567890.10}', ""]);
      expect([delayed.value, Object.values(delayed.headers)]).toEqual(["false", ["5"]]);
      expect((await stored(topic, "&encoding=b64"))[4]).toMatchObject({
        value_b64: "/wA=",
        key_b64: "/g==",
      });
    });

    test("a bad record does not stop the others", async () => {
      const topic = await client().topic(1);
      const bad = [
        [{ value: "x".repeat(1_048_577) }, "payload_too_large"],
        [{ value: "x", partition: 1 }, "partition_not_found"],
        [{ key: "k" }, "missing_fields"],
        [{ value: "x", value_b64: "" }, "invalid_parameter"],
        [{ value_b64: "!" }, "invalid_parameter"],
        [{ value: "x", delay_ms: "5" }, "invalid_parameter"],
        [{ value: "x", headers: { a: 1 } }, "invalid_parameter"],
        [{ value: "x", headers: { a: "x".repeat(100_000) } }, "invalid_parameter"],
        [7, "invalid_parameter"],
      ] as const;
      const records = bad.flatMap(([record], i) => [record, { value: i }]);
      const { json } = await send(topic, records);
      expect(json.results).toEqual(
        bad.flatMap(([, error], offset) => [
          { error, message: expect.stringMatching(/^[A-Z]/) },
          { partition: 0, offset },
        ]),
      );
      const twice = await send(topic, '{"records":[{"value":1,"partition":0,"partition":0}]}');
      expect(twice.json.results[0].message).toBe("Parameter partition is repeated");
      expect(await next(topic)).toBe(bad.length);
    });

    test("a repeated batch stores nothing and gets the same results", async () => {
      const topic = await client().topic(3);
      await client().post(`/broker/topics/${topic}/produce?idempotency_key=own`, "first");
      const kinds = (i: number): object[] => [
        { value: i },
        { value: i, key: `k${i}` },
        { value: i, partition: i % 4 },
        { value: "first", idempotency_key: i % 2 === 0 ? "own" : `own${i % 7}` },
        {},
      ];
      const records = Array.from({ length: 2000 }, (_, i) => kinds(i)).flat();
      const [first, meanwhile] = await Promise.all([
        send(topic, records, "?idempotency_key=own"),
        send(topic, records, "", { headers: { "idempotency-key": "own" } }),
      ]);
      expect(meanwhile.json.results).toEqual(first.json.results);
      await client().post("/broker/topics", { name: topic, partitions: 5 });
      const again = await send(topic, records, "?idempotency_key=own");
      expect(again.json).toMatchObject({ results: first.json.results, duplicate: true });
      const ends = await Promise.all([0, 1, 2, 3].map((partition) => next(topic, partition)));
      expect(ends.reduce((sum, end) => sum + end)).toBe(1 + 2000 + 2000 + 1500 + 7);
      await client().refused(send(topic, [], "?idempotency_key=own"), "idempotency_key_reused");
    });

    test("a record shares its idempotency key and its partition with produce", async () => {
      const topic = await client().topic(8);
      const record = { value: "a", key: "u17", idempotency_key: "once" };
      const { results } = (await send(topic, [record, record, { ...record, value: "b" }])).json;
      const single = (query: string) =>
        client().post(`/broker/topics/${topic}/produce?key=u17${query}`, "a");
      const place = { partition: (await single("")).json.partition, offset: 0 };
      const duplicate = { ...place, duplicate: true };
      expect(results).toEqual([place, duplicate, { ...duplicate, differs: true }]);
      const { json } = await single("&idempotency_key=once");
      expect(json).toEqual({ ok: true, ...duplicate, sealed: true, synced: null });
      expect((await send(topic, [record])).json.results).toEqual([duplicate]);
    });

    test("a missing topic is created, if the token covers it and the body is valid", async () => {
      const topic = freshName("narrow.batch");
      const options = { token: "narrow" };
      await client().refused(send(freshName(), [{ value: 1 }], "", options), "forbidden");
      await client().refused(send(topic, '{"records":[{"value":1},', "", options), "invalid_json");
      await client().refused(send(topic, "{}"), "missing_fields");
      await client().refused(send(topic, '{"records":[],"key":"k"}'), "invalid_parameter");
      await client().refused(send(topic, [{ value: 1 }], "?partition=1"), "invalid_parameter");
      await client().refused(send(topic, Array(10_001).fill({ value: 1 })), "payload_too_large");
      const { json } = await send(topic, [{ value: 1 }], "", options);
      expect(json).toMatchObject({ results: [{ offset: 0 }], created: true });
      expect((await send(topic, [])).json.results).toEqual([]);
    });

    test("a rocket topic takes batches, but no idempotency keys", async () => {
      const topic = freshName();
      await client().post("/broker/topics", { name: topic, partitions: 2, mode: "rocket" });
      const records = [{ value: "a" }, { value: "b", idempotency_key: "k" }, { value: "c" }];
      expect((await send(topic, records)).json.results).toMatchObject([
        { partition: 0, offset: 0 },
        { error: "invalid_parameter" },
        { partition: 1, offset: 0 },
      ]);
      expect(await stored(topic)).toMatchObject([{ value: "a" }]);
      await client().refused(send(topic, records, "?idempotency_key=k"), "invalid_parameter");
    });
  });
}
