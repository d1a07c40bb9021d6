// Tests of the options of queries and joins: ordering and limits, parts of the record, lists, more aggregates, filters in joins, and
// Confluent's framing.

import { describe, expect, test } from "bun:test";
import avsc from "avsc";
import protobuf from "protobufjs";
import type { ContractClient } from "./client.ts";

export function streamQuestionTests(client: () => ContractClient): void {
  async function filled(...records: readonly (string | Uint8Array)[]): Promise<string> {
    const topic = await client().topic(1);
    await client().produce(topic, ...records);
    return topic;
  }
  const query = async (topic: string, rest: object, source: object = {}) =>
    (await client().post("/broker/query", { source: { topic, ...source }, ...rest })).json;
  const refused = async (topic: string, rest: object) =>
    client().refused(
      client().post("/broker/query", { source: { topic }, ...rest }),
      "invalid_parameter",
    );

  describe("queries", () => {
    test("return the first groups of an order, and only groups that meet a condition", async () => {
      const topic = await filled(
        ...["ann", "bob", "ann", "cleo", "cleo", "cleo", "dan"].map((user) => `{"user":"${user}"}`),
      );
      const top = async (rest: object) => {
        const aggregate = { group_by: ["user"], ...rest };
        const { aggregates, stats } = await query(topic, { aggregate });
        expect(stats.groups).toBe(4);
        return aggregates.map((row: { group: { user: string } }) => row.group.user);
      };
      const order_by = [{ field: "count", desc: true }, { field: "user" }];

      expect(await top({ order_by, limit: 3 })).toEqual(["cleo", "ann", "bob"]);
      expect(await top({ limit: 2 })).toEqual(["ann", "bob"]);
      expect(await top({ having: [{ field: "count", op: "gt", value: 1 }] })).toEqual([
        "ann",
        "cleo",
      ]);
      const { message } = await refused(topic, {
        aggregate: { group_by: ["user"], order_by: [{ field: "cuont" }] },
      });
      expect(message).toEndWith("the nearest is count");
    });

    test("return the first rows of an order", async () => {
      const topic = await filled(
        '{"n":2}',
        '{"n":"x"}',
        '{"n":null,"last":1}',
        '{"n":10}',
        '{"n":7,"a":[1]}',
      );
      const rows = async (order_by: object[], emit_rows: number) => {
        const transform = { order_by, emit_rows, left_fields: ["n"] };
        const { rows, stats } = await query(topic, { transform });
        expect(stats).toMatchObject({ rows: emit_rows, rows_left_out: 5 - emit_rows });
        return rows.map(({ n }: { n: unknown }) => n);
      };

      expect(await rows([{ field: "n", desc: true }], 2)).toEqual(["x", 10]);
      expect(await rows([{ field: "n" }], 5)).toEqual([2, 7, 10, "x", null]);
      expect(await rows([{ field: "$offset", desc: true }], 1)).toEqual([7]);
      await refused(topic, { transform: { order_by: [{ field: "n" }], emit_rows: 0 } });
    });

    test("filter, group and return keys, offsets, times and headers of records", async () => {
      const topic = await client().topic(2);
      const produce = (partition: number, key: string, value: string, type?: string) =>
        client().post(`/broker/topics/${topic}/produce?partition=${partition}&key=${key}`, value, {
          headers: type === undefined ? {} : { "ce-id": "1", "ce-type": type },
        });
      await produce(0, "k%C3%A9y", '{"$key":"own"}');
      await produce(1, "%FF", "{}", "new");
      await produce(1, "b", "{}", "old");

      const { rows } = await query(topic, {
        filter: [{ field: "$time_ms", op: "gt", value: "2020-01-01" }],
        transform: {
          left_fields: ["$partition", "$offset", "$key", "$value.$key", "$headers.ce-type"],
          order_by: [{ field: "$partition" }, { field: "$offset" }],
          emit_rows: 9,
        },
      });
      const { aggregates } = await query(topic, {
        filter: [{ field: "$headers.ce-type", op: "in", value: ["new", "old"] }],
        aggregate: { group_by: ["$partition"] },
      });

      expect(rows).toEqual([
        { $partition: 0, $offset: 0, $key: "kéy", "$value.$key": "own" },
        { $partition: 1, $offset: 0, $key: "/w==", "$headers.ce-type": "new" },
        { $partition: 1, $offset: 1, $key: "b", "$headers.ce-type": "old" },
      ]);
      expect(aggregates).toEqual([{ key: "$partition=1", group: { $partition: 1 }, count: 2 }]);
      const { message } = await refused(topic, {
        filter: [{ field: "$ofset", op: "eq", value: 1 }],
      });
      expect(message).toContain("the nearest is $offset");
      expect(message).toEndWith("$value.$ofset");
    });

    test("aggregate the last value, different values, percentiles, and some records only", async () => {
      const topic = await filled(
        '{"id":1,"status":"new","ms":10}',
        '{"id":2,"status":"new","ms":20}',
        '{"id":1,"status":"paid","ms":30}',
        '{"id":1,"ms":40}',
      );

      const { aggregates } = await query(topic, {
        aggregate: {
          group_by: ["id"],
          measures: [
            { op: "last", field: "status" },
            { op: "last" },
            { op: "distinct", field: "status" },
            { op: "percentile", field: "ms", percent: 50 },
            { op: "count", as: "slow", filter: [{ field: "ms", op: "ge", value: 20 }] },
          ],
        },
      });

      expect(aggregates).toEqual([
        {
          key: "id=1",
          group: { id: 1 },
          last_status: "paid",
          last: { id: 1, ms: 40 },
          distinct_status: 2,
          p50_ms: 30,
          slow: 2,
        },
        {
          key: "id=2",
          group: { id: 2 },
          last_status: "new",
          last: { id: 2, status: "new", ms: 20 },
          distinct_status: 1,
          p50_ms: 20,
          slow: 1,
        },
      ]);
      for (const measure of [
        { op: "percentile", field: "ms" },
        { op: "count", percent: 5 },
      ])
        await refused(topic, { aggregate: { measures: [measure] } });
    });

    test("start at a time, in all partitions", async () => {
      const topic = await client().topic(3);
      const produce = async (...numbers: readonly number[]) => {
        for (const n of numbers)
          await client().post(`/broker/topics/${topic}/produce?partition=${n % 3}`, `{"n":${n}}`);
        await Bun.sleep(5);
      };
      await produce(0, 1, 2, 3);
      const [first] = (
        await query(topic, {
          transform: {
            left_fields: ["$time_ms"],
            emit_rows: 1,
            order_by: [{ field: "n", desc: true }],
          },
        })
      ).rows;
      await produce(4, 5, 6);
      const numbers = async (source: object) => {
        const { rows, stats } = await query(topic, { transform: { emit_rows: 99 } }, source);
        return [rows.map(({ n }: { n: number }) => n).sort(), stats.covers];
      };

      expect(await numbers({ since_ms: first.$time_ms + 1 })).toEqual([[4, 5, 6], "all"]);
      expect(await numbers({ since: "1h" })).toEqual([[0, 1, 2, 3, 4, 5, 6], "all"]);
      for (const source of [{ since: "soon" }, { since: "1h", offset: 0 }])
        await client().refused(
          client().post("/broker/query", { source: { topic, ...source } }),
          "invalid_parameter",
        );
    });

    test("treat each item of a list as a record", async () => {
      const topic = await filled(
        '{"id":1,"order":{"items":[{"sku":"pen","price":1.5},{"sku":"cup","price":4}]}}',
        '{"id":2,"order":{"items":[{"sku":"pen","price":0.1}]}}',
        '{"id":3,"order":{"items":[]}}',
        '{"id":4}',
      );

      const { aggregates, rows, stats } = await query(topic, {
        unnest: "order.items",
        aggregate: {
          group_by: ["order.items.sku"],
          measures: [{ op: "sum", field: "order.items.price", as: "total" }],
        },
        transform: { emit_rows: 1 },
      });

      expect(aggregates.map(({ key, total }: Record<string, unknown>) => [key, total])).toEqual([
        ["order.items.sku=pen", 1.6],
        ["order.items.sku=cup", 4],
      ]);
      expect(rows).toEqual([{ id: 1, order: { items: { sku: "pen", price: 1.5 } } }]);
      expect(stats).toMatchObject({ scanned: 4, matched: 3 });
      await refused(topic, { unnest: "$key" });
      const long = await filled(`{"items":[${"1,".repeat(10_000)}1]}`);
      expect(
        await client().refused(
          client().post("/broker/query", { source: { topic: long }, unnest: "items" }),
          "limit_exceeded",
        ),
      ).toMatchObject({ limit: "items", max: 10_000 });
    });
  });

  test("joins filter each side, and can ask that the left record came first", async () => {
    const topic = await filled(
      '{"user":"ann","type":"buy","at":1000}',
      '{"user":"ann","type":"view","at":2000}',
      '{"user":"ann","type":"buy","at":2500}',
      '{"user":"bob","type":"view","at":3000}',
    );
    const side = (type: string) => ({ topic, filter: [{ field: "type", op: "eq", value: type }] });
    const pairs = async (left_first: boolean) => {
      const { json } = await client().post("/broker/join", {
        left: side("view"),
        right: side("buy"),
        on: { left_key: "user", right_key: "user" },
        window: { size_ms: 5000, left_field: "at", right_field: "at", left_first },
      });
      expect(json.stats).toMatchObject({ left: { scanned: 4, matched: 2 }, right: { matched: 2 } });
      return json.rows.map((row: Record<string, number>) => [
        row["left_ts_ms"],
        row["right_ts_ms"],
      ]);
    };

    expect(await pairs(true)).toEqual([[2000, 2500]]);
    expect(await pairs(false)).toEqual([
      [2000, 1000],
      [2000, 2500],
    ]);
  });

  test("records in Confluent's framing are decoded with the schema of their number", async () => {
    const framed = (number: number, ...parts: readonly Iterable<number>[]) =>
      Uint8Array.from([0, 0, 0, number >> 8, number & 255, ...parts.flatMap((part) => [...part])]);
    const user = (...fields: readonly object[]) => ({ type: "record", name: "User", fields });
    const first = user({ name: "id", type: "long" });
    const second = user({ name: "id", type: "long" }, { name: "name", type: "string" });
    const encode = (schema: object, value: object) =>
      avsc.Type.forSchema(schema as avsc.Schema).toBuffer(value);
    const avro = await filled(
      framed(7, encode(first, { id: 1 })),
      framed(300, encode(second, { id: 2, name: "Ann" })),
      framed(8, encode(first, { id: 3 })),
      new Uint8Array(encode(first, { id: 4 })),
    );
    const proto =
      'syntax = "proto3"; message A { int32 id = 1; } message B { map<string, int32> m = 2; message C { string s = 1; } C c = 1; }';
    const { root } = protobuf.parse(proto);
    const message = (name: string, value: object) => root.lookupType(name).encode(value).finish();
    const protobufs = await filled(
      framed(1, [0], message("A", { id: 5 })),
      framed(1, [2, 2], message("B", { c: { s: "x" } })),
      framed(1, [4, 2, 0], message("B.C", { s: "y" })),
      framed(1, [2, 18], message("A", { id: 5 })),
    );
    const json = await filled(framed(9, Buffer.from('{"a":1}')), '{"a":2}');
    const read = (topic: string, decode: object) =>
      query(
        topic,
        { transform: { emit_rows: 9 } },
        { decode: { encoding: "confluent", on_error: "skip", ...decode } },
      );

    const schemas = { 7: first, 300: JSON.stringify(second) };
    const found = await read(avro, { type: "avro", schemas });
    const newest = await read(avro, {
      type: "avro",
      schemas,
      schema: user({ name: "id", type: "long" }, { name: "name", type: "string", default: "?" }),
    });
    const messages = await read(protobufs, { type: "proto", schemas: { 1: proto } });

    expect(found.rows).toEqual([{ id: 1 }, { id: 2, name: "Ann" }]);
    expect(found.stats).toMatchObject({
      skipped: 2,
      first_skipped: { offset: 2, reason: "Written with schema 8, which is not in schemas" },
    });
    expect(newest.rows).toEqual([
      { id: 1, name: "?" },
      { id: 2, name: "Ann" },
    ]);
    expect(messages.rows).toEqual([{ id: 5 }, { m: {}, c: { s: "x" } }, { s: "y" }]);
    expect(messages.stats.skipped).toBe(1);
    expect((await read(json, { type: "json" })).rows).toEqual([{ a: 1 }]);
    const wrong = (decode: object, code: string) =>
      client().refused(
        client().post("/broker/query", {
          source: { topic: avro, decode: { encoding: "confluent", ...decode } },
        }),
        code,
      );
    await wrong({ type: "avro" }, "missing_fields");
    await wrong({ type: "avro", schemas: { 1: "{" } }, "invalid_schema");
    await wrong({ type: "avro", schemas: { one: first } }, "invalid_parameter");
    await wrong({ type: "proto", schemas: { 1: proto }, message: "A" }, "invalid_parameter");
    await wrong({ type: "avro", encoding: "binary", schema: first, schemas }, "invalid_parameter");
  });
}
