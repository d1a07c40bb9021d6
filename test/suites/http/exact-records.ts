// Tests of null values, event times and exact headers over HTTP.

import { describe, expect, test } from "bun:test";
import { type ContractClient, freshName } from "./client.ts";

const LIST = [
  { name: "a", value_b64: "MQ==" },
  { name: "a", value_b64: null },
  { name_b64: "/w==", value_b64: "/wA=" },
];

export function exactRecordTests(client: () => ContractClient): void {
  const produce = (topic: string, query: string, body = "") =>
    client().post(`/broker/topics/${topic}/produce?${query}`, body);
  const batch = async (topic: string, records: readonly object[]) =>
    (
      await client().post(
        `/broker/topics/${topic}/produce-batch`,
        { records },
        { headers: { "ayder-results": "each" } },
      )
    ).json.results;
  const stored = async (topic: string, query = "") => {
    const { json } = await client().get(`/broker/consume/${topic}/g/0?offset=0${query}`);
    return json.messages.map(
      ({ offset: _, partition: __, timestamp_ms: ___, ...rest }: Record<string, unknown>) => rest,
    );
  };

  describe("exact records", () => {
    test.each(["sealed", "rocket"])("null, empty and an event time in a %s topic", async (mode) => {
      const topic = freshName();
      await client().post("/broker/topics", { name: topic, partitions: 1, mode });
      await produce(topic, "key=k&tombstone=1");
      await produce(topic, "key=k");
      await produce(topic, "tombstone=1&event_time_ms=0");
      await client().post(`/broker/topics/${topic}/produce-ndjson?event_time_ms=77`, "a\nb");
      await batch(topic, [{ value: null, header_list: LIST, event_time_ms: "2025-06-01T12:00Z" }]);

      expect(await stored(topic)).toEqual([
        { key: "k", value: null },
        { key: "k", value: "" },
        { value: null, event_time_ms: 0 },
        { value: "a", event_time_ms: 77 },
        { value: "b", event_time_ms: 77 },
        {
          value: null,
          event_time_ms: Date.UTC(2025, 5, 1, 12),
          headers: { a: "" },
          header_list: LIST,
        },
      ]);
    });

    test("every read gives bytes that are not UTF-8 as base64, and text as text", async () => {
      const topic = await client().topic(1);
      const queue = `/broker/groups/${topic}/q`;
      await client().call("PUT", queue, { body: '{"mode":"queue"}' });
      // The second value ends inside a character, and the third is cut there by lists.
      const records = [
        { key: "é", value_b64: "CJYB" },
        { key_b64: "/w==", value_b64: "YcM=" },
        { key_b64: "gA==", value: `a${"é".repeat(511)}` },
      ];
      await batch(topic, records);
      await batch(topic, [{ value: `a${"é".repeat(512)}` }]);
      const list = async (path: string, name = "messages") => (await client().get(path)).json[name];
      const tail = await fetch(`${client().url}/broker/tail/${topic}?until=end`, {
        headers: { authorization: "Bearer dev" },
      });

      const reads = [
        (await tail.text()).split("\n").flatMap((line) => (line ? JSON.parse(line) : [])),
        await list(`/broker/consume/${topic}/g`),
        await list(`/broker/topics/${topic}/messages?order=oldest`),
        await list(`${queue}/jobs?state=ready`, "jobs"),
        (await client().post("/broker/lease", { topic, group: "q", limit: 9 })).json.messages,
      ];

      for (const read of reads) {
        expect(read).toMatchObject([...records, { value: expect.stringMatching(/^aé+$/) }]);
        expect([read[0].value, read[1].key, read[1].value]).toEqual([
          undefined,
          undefined,
          undefined,
        ]);
      }
      expect((await list(`/broker/consume/${topic}/g?only=keys`))[1].key_b64).toBe("/w==");
      expect(await list(`/broker/topics/${topic}/messages/0/1`, "message")).toMatchObject({
        ...records[1],
      });
    });

    test("what consume returns can be written again, as a batch or a transaction", async () => {
      const [from, to] = [await client().topic(1), await client().topic(1)];
      await batch(from, [
        { value: null, key: "k", event_time_ms: 5 },
        { value: "", header_list: LIST },
      ]);
      const records = await stored(from, "&encoding=b64");
      expect(records[0]).toEqual({ value_b64: null, key_b64: "aw==", event_time_ms: 5 });
      await batch(to, records);
      const parts = records.map((record: object) => ({ topic: to, ...record }));
      await client().post("/broker/txn", { produce: [...parts, { topic: to, value: null }] });

      expect(await stored(to, "&encoding=b64")).toEqual([
        ...records,
        ...records,
        { value_b64: null },
      ]);
    });

    test("an event time before 1970 may be given as a string", async () => {
      const topic = await client().topic(1);
      const record = { value: "", event_time_ms: "1969-07-20T20:17Z" };

      await produce(topic, `event_time_ms=${record.event_time_ms}`);
      await batch(topic, [record]);
      await client().post("/broker/txn", { produce: [{ topic, ...record }] });

      expect(await stored(topic)).toEqual(
        Array(3).fill({ value: "", event_time_ms: Date.UTC(1969, 6, 20, 20, 17) }),
      );
    });

    test("an event time may lie before 1970, as far as a record can hold it", async () => {
      const topic = await client().topic(1);
      const most = 2 ** 47 - 1;
      const settings = { "message.timestamp.after.max.ms": "9223372036854775807" };
      await client().post(`/broker/topics/${topic}/settings`, { settings });
      const transact = (timeMs: number) =>
        client().post("/broker/txn", { produce: [{ topic, value: "", event_time_ms: timeMs }] });
      await produce(topic, "tombstone=1&event_time_ms=-2");
      await batch(topic, [{ value: "", event_time_ms: -most }]);
      await transact(-86_400_000);
      await transact(most);
      for (const [timeMs, error] of [
        [-1, "invalid_parameter"],
        [-most - 1, "invalid_parameter"],
        [most + 1, "event_time_ahead"],
      ] as const) {
        await client().refused(produce(topic, `event_time_ms=${timeMs}`), error);
        await client().refused(transact(timeMs), error);
        expect(await batch(topic, [{ value: "", event_time_ms: timeMs }])).toMatchObject([
          { error },
        ]);
      }

      expect(await stored(topic)).toEqual([
        { value: null, event_time_ms: -2 },
        ...[-most, -86_400_000, most].map((timeMs) => ({ value: "", event_time_ms: timeMs })),
      ]);
      const { json } = await client().post("/broker/query", {
        source: { topic },
        transform: { emit_rows: 1, left_fields: ["$event_time_ms"] },
      });
      expect(json.rows).toEqual([{ $event_time_ms: -2 }]);
    });

    test("an encoded record is stored as it is, and other bytes are refused", async () => {
      const topic = await client().topic(1);
      const send = (bytes: readonly number[], query = "") =>
        client().post(`/broker/topics/${topic}/produce-encoded${query}`, Uint8Array.from(bytes));
      // A key, a header that is null, an event time of -2, and the value.
      const record = [54, 254, 255, 255, 255, 255, 255, 1, 107, 3, 1, 97, 0, 1, 118];
      expect((await send(record, "?idempotency_key=i")).json).toMatchObject({ offset: 0 });
      expect((await send(record, "?idempotency_key=i")).json).toMatchObject({ duplicate: true });
      await client().refused(send(record, "?expected_offset=0"), "offset_mismatch");
      for (const bytes of [
        [],
        record.slice(0, -1),
        [...record, ...record],
        [64, 1, ...record],
        [1, 5, 0],
        [8, 1, 118],
        [4, 2, 1, 97, 0],
        [4, 0, 0],
        [32, 0],
      ])
        await client().refused(send(bytes), "invalid_parameter");
      await client().refused(send(record, "?partition=1"), "partition_not_found");

      expect(await stored(topic)).toEqual([
        {
          key: "k",
          value: "v",
          event_time_ms: -2,
          headers: { a: "" },
          header_list: [{ name: "a", value_b64: null }],
        },
      ]);
    });

    test("header_list comes only where headers is not exact", async () => {
      const topic = await client().topic(1);
      const lists = [
        [
          ["a", "\ufffd"],
          ["b", ""],
        ],
        [
          ["a", "1"],
          ["a", "2"],
        ],
        [
          ["b", "1"],
          ["7", "2"],
        ],
        [["a", null]],
      ];
      await batch(
        topic,
        lists.map((list) => ({
          value: "v",
          header_list: list.map(([name, value]) => ({ name, value })),
        })),
      );

      expect((await stored(topic)).map((record: object) => "header_list" in record)).toEqual([
        false,
        true,
        true,
        true,
      ]);
    });

    test("bad input is refused by name, and stores nothing", async () => {
      const topic = await client().topic(1);
      const late = Date.now() + 86_400_000;
      await client().refused(produce(topic, "tombstone=1", "v"), "invalid_parameter");
      await client().refused(produce(topic, `event_time_ms=${late}`), "event_time_ahead");
      const part = { topic, value: "v", event_time_ms: Number.MAX_SAFE_INTEGER };
      await client().refused(client().post("/broker/txn", { produce: [part] }), "event_time_ahead");
      const lists = [
        {},
        [null],
        [{ name: "a" }],
        [{ name: null, value: "" }],
        [{ name: "a", value_b64: "*" }],
        [{ name: "a", value: "x".repeat(16_384) }],
      ];
      for (const list of lists) {
        const [result] = await batch(topic, [{ value: "v", header_list: list }]);
        expect(result.message).toStartWith("Parameter header_list is ");
        const produced = [{ topic, value: "v", header_list: list }];
        await client().refused(
          client().post("/broker/txn", { produce: produced }),
          "invalid_parameter",
        );
      }
      const [early] = await batch(topic, [{ value: "v", event_time_ms: late }]);
      expect(early.error).toBe("event_time_ahead");

      expect(await stored(topic)).toEqual([]);
    });

    test("a tombstone differs from an empty value under the same idempotency key", async () => {
      const topic = await client().topic(1);
      await produce(topic, "idempotency_key=i");

      expect((await produce(topic, "idempotency_key=i&tombstone=1")).json.differs).toBe(true);
    });

    test("a delay beside a null header holds a job back", async () => {
      const topic = await client().topic(1);
      await client().call("PUT", `/broker/groups/${topic}/q`, { body: { mode: "queue" } });
      await batch(topic, [
        { value: "later", header_list: LIST, delay_ms: 3_600_000 },
        { value: null, header_list: LIST },
      ]);

      const { json } = await client().post("/broker/lease", {
        topic,
        group: "q",
        limit: 9,
        wait_ms: 20_000,
      });
      expect(json.messages).toMatchObject([{ offset: 1, value: null, header_list: LIST }]);
    });

    test("SQL gives the further columns only to a statement that needs them", async () => {
      const topic = await client().topic(1);
      await batch(topic, [
        { value: null, event_time_ms: 2 ** 40, header_list: [LIST[1]] },
        { value: '{"n":1}' },
      ]);
      const sql = async (text: string, tables?: object) =>
        (await client().post("/broker/sql", { sql: text.replace("$t", `"${topic}"`), tables }))
          .json;

      expect((await sql("select * from $t")).columns.slice(5)).toEqual(["headers", "n"]);
      const text = "select value is null, t.event_time_ms, header_list ->> '$[0].name' from $t t";
      for (const tables of [
        undefined,
        { [topic]: { topic, decode: { type: "json", on_error: "fail" } } },
      ])
        expect((await sql(text, tables)).rows).toEqual([
          [true, 2 ** 40, "a"],
          [false, null, null],
        ]);
    });

    test("a query sees a null value as one without fields", async () => {
      const topic = await client().topic(1);
      await batch(topic, [{ value: null, key: "k", event_time_ms: 9, header_list: LIST }]);

      const { json } = await client().post("/broker/query", {
        source: { topic },
        transform: { emit_rows: 9, left_fields: ["$key", "$event_time_ms", "$header_list"] },
      });
      expect(json.rows).toEqual([{ $key: "k", $event_time_ms: 9, $header_list: LIST }]);
    });
  });
}
