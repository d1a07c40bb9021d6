// Tests of joins: the documented example, all join types, Avro with Protobuf, pages, and errors.

import { describe, expect, test } from "bun:test";
import avsc from "avsc";
import protobuf from "protobufjs";
import type { ContractClient } from "./client.ts";

const ORDER = {
  type: "record",
  name: "Order",
  fields: [
    { name: "uid", type: "string" },
    { name: "city", type: "string" },
    { name: "at", type: { type: "long", logicalType: "timestamp-millis" } },
  ],
};
const PAYMENT = `syntax = "proto3";
package shop;
message Payment { int64 user = 1; string city = 2; int64 at = 3; }`;

export function joinTests(client: () => ContractClient): void {
  const join = (body: object) => client().post("/broker/join", body);
  const on = { left_keys: ["uid", "city"], right_keys: ["uid", "city"] };
  const window = { size_ms: 600_000, allowed_lateness_ms: 0 };

  async function sides(left: readonly string[], right: readonly string[]) {
    const [leftTopic, rightTopic] = [await client().topic(), await client().topic()];
    await client().produce(leftTopic, ...left);
    await client().produce(rightTopic, ...right);
    return {
      left: { topic: leftTopic, group: "gl", partition: 0, offset: 0, limit: 500 },
      right: { topic: rightTopic, group: "gr", partition: 0, offset: 0, limit: 500 },
    };
  }

  describe("join", () => {
    test("returns rows, next offsets and stats as documented", async () => {
      const sources = await sides(
        ['{"uid":1,"city":"NY","name":"Ann"}', '{"uid":2,"city":"LA","name":"Bob"}'],
        ['{"uid":"1","city":"NY","item":"pen"}', '{"uid":3,"city":"SF","item":"cup"}', "{"],
      );

      const { status, json } = await join({
        ...sources,
        on,
        join: { type: "inner" },
        window,
        dedupe_once: false,
        emit: { left_fields: ["name"], right_fields: ["item"], max_rows: 200, missing_as: "null" },
      });
      const full = await join({
        ...sources,
        on,
        window,
        join: { type: "full" },
        emit: { missing_as: "empty" },
      });

      expect(status).toBe(200);
      expect(json.rows).toEqual([
        {
          key: "1|NY",
          left_ts_ms: expect.any(Number),
          right_ts_ms: expect.any(Number),
          left: { name: "Ann" },
          right: { item: "pen" },
        },
      ]);
      expect(json.next_offsets).toEqual({ left: 2, right: 3 });
      expect(json.stats).toMatchObject({
        left_scanned: 2,
        right_scanned: 3,
        rows: 1,
        watermark_ms: expect.any(Number),
        outer_left: 0,
        outer_right: 0,
        dedupe_once: false,
        late: 0,
        skipped: 1,
        covers: "all",
      });
      expect(full.json.rows.map(({ key }: { key: string }) => key)).toEqual([
        "1|NY",
        "2|LA",
        "3|SF",
      ]);
      expect(full.json.rows[1].right).toEqual({});
      expect(full.json.rows[2].left).toEqual({});
      expect(full.json.stats).toMatchObject({ outer_left: 1, outer_right: 1 });
    });

    test("joins Avro with Protobuf, where a numeric string equals the number", async () => {
      const [orders, payments] = [await client().topic(), await client().topic()];
      const order = avsc.Type.forSchema(ORDER as avsc.Schema);
      const payment = protobuf.parse(PAYMENT).root.lookupType("shop.Payment");
      await client().produce(
        orders,
        ...["7", "8", "9007199254740993"].map(
          (uid) => new Uint8Array(order.toBuffer({ uid, city: "NY", at: 1000 })),
        ),
      );
      await client().produce(
        payments,
        ...["7", "9", "9007199254740992", "9007199254740993"].map(
          (user) =>
            new Uint8Array(
              payment.encode(payment.fromObject({ user, city: "NY", at: 1500 })).finish(),
            ),
        ),
      );

      const { text, json } = await join({
        left: { topic: orders, decode: { type: "avro", schema: ORDER } },
        right: { topic: payments, decode: { type: "proto", schema_text: PAYMENT } },
        on: { left_keys: ["uid", "city"], right_keys: ["user", "city"] },
        window: { size_ms: 500, left_field: "at", right_field: "at" },
        emit: { left_fields: ["uid"], right_fields: ["user"] },
      });

      expect(json.rows.map(({ key }: { key: string }) => key)).toEqual([
        "7|NY",
        "9007199254740993|NY",
      ]);
      expect(text).toContain(
        '"left_ts_ms":1000,"right_ts_ms":1500,"left":{"uid":"9007199254740993"},"right":{"user":9007199254740993}',
      );
    });

    test("dedupe keeps each pair once, or uses each record once", async () => {
      const record = '{"uid":1,"city":"NY"}';
      const sources = await sides([record, record, record], [record, record, record]);

      const all = await join({ ...sources, on, window });
      const once = await join({ ...sources, on, window, dedupe_once: true });
      const { left, right } = sources;
      const turned = { left: right, right: left, on, window, dedupe: { mode: "once" } };
      const other = await join(turned);
      const single = await join({
        ...sources,
        on,
        window,
        dedupe: { mode: "one_to_one" },
        emit: { max_rows: 2 },
      });

      expect(all.json.stats.rows).toBe(9);
      expect(once.json.stats.dedupe_once).toBe(true);
      expect(other.json.stats.dedupe_once).toBe(true);
      // Joining topic `a` with `b` and `b` with `a` must together return each pair of records once, also pairs with equal offsets.
      expect(once.json.stats.rows + other.json.stats.rows).toBe(9);
      expect(single.json.stats).toMatchObject({ rows: 2, rows_left_out: 1 });
    });

    test("records are joined by their own times in any order, unless a lateness is given", async () => {
      const sources = await sides(
        ['{"id":1,"t":1000}', '{"id":2,"t":9000}'],
        ['{"id":2,"t":9100}', '{"id":1,"t":1200}'],
      );
      const times = { size_ms: 1000, left_field: "t", right_field: "t" };
      const body = { ...sources, on: { left_key: "id", right_key: "id" }, join: { type: "left" } };

      const all = await join({ ...body, window: times });
      const strict = await join({ ...body, window: { ...times, allowed_lateness_ms: 0 } });

      const pairs = (json: { rows: { left: { id: number }; right: { id: number } | null }[] }) =>
        json.rows.map(({ left, right }) => [left.id, right?.id ?? null]);
      expect(pairs(all.json)).toEqual([
        [1, 1],
        [2, 2],
      ]);
      expect(all.json.stats.late).toBe(0);
      expect(strict.json.stats.late).toBe(1);
    });

    test("outer joins return records without a key, which match nothing", async () => {
      const sources = await sides(['{"id":1}', '{"id":null}', "{}"], ['{"id":1}', '{"id":null}']);

      const { json } = await join({
        ...sources,
        on: { left_key: "id", right_key: "id" },
        join: { type: "full" },
      });

      expect(json.stats).toMatchObject({ rows: 4, outer_left: 2, outer_right: 1, no_key: 3 });
    });

    test("each page joins only its own records and reports this", async () => {
      const record = '{"uid":1,"city":"NY"}';
      const sources = await sides([record, record], [record, record]);
      const page = { ...sources, left: { ...sources.left, limit: 1 } };

      const first = await join({ ...page, on, window });
      const second = await join({
        ...page,
        left: { ...page.left, offset: first.json.next_offsets.left },
        on,
        window,
      });

      expect(first.json).toMatchObject({
        next_offsets: { left: 1, right: 2 },
        stats: { rows: 2, covers: "page" },
      });
      expect(second.json).toMatchObject({
        next_offsets: { left: 2, right: 2 },
        stats: { rows: 2, covers: "all" },
      });
    });

    test("supports NDJSON, all partitions and single keys", async () => {
      const sources = await sides(['{"uid":1}'], ['{"uid":1}', '{"uid":1}']);
      const reply = await client().post(
        "/broker/join",
        {
          left: { ...sources.left, partition: "*" },
          right: { ...sources.right, partition: "*" },
          on: { left_key: "uid", right_key: "uid" },
          window,
          emit: { max_rows: 100_000 },
        },
        { headers: { accept: "application/x-ndjson" } },
      );
      const read = reply.text
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line));

      expect(read).toHaveLength(3);
      expect(read[0]).toMatchObject({ row: { key: "1", left: { uid: 1 } } });
      expect(read[2]).toMatchObject({
        ok: true,
        next_offsets: { left: [1, 0], right: [2, 0] },
        stats: { rows: 2 },
      });
    });

    test("reads Avro unions with and without labels, and schemas that a shell script has quoted again", async () => {
      const avro = JSON.stringify({
        type: "record",
        name: "User",
        fields: [
          { name: "uid", type: ["int", "string"] },
          { name: "name", type: ["null", "string"], default: null },
        ],
      });
      const proto = 'syntax = "proto3";\nmessage Order { int32 uid = 1; string item = 2; }';
      const sources = await sides(
        ['{"uid":7,"name":"Ann"}', '{"uid":{"int":8},"name":{"string":"Bob"}}', '{"uid":"9"}'],
        ['{"uid":7,"item":"pen"}', '{"uid":8,"item":"cup"}', '{"uid":9,"item":"hat"}'],
      );
      // Accepted spellings of a schema: the schema itself, the schema as a JSON string, and that string without its outer quotes.
      const spellings = [
        (text: string) => text,
        (text: string) => JSON.stringify(text),
        (text: string) => JSON.stringify(text).slice(1, -1),
      ];

      for (const spell of spellings) {
        const left = { type: "avro", encoding: "json", schema_text: spell(avro) };
        const right = { type: "proto", encoding: "json", schema_text: spell(proto) };
        const { json } = await join({
          left: { ...sources.left, decode: { ...left, apply_defaults: true } },
          right: { ...sources.right, decode: right },
          on: { left_key: "uid", right_key: "uid" },
          emit: { left_fields: ["name"], right_fields: ["item"] },
        });

        expect({ schema: right.schema_text, rows: json.rows }).toMatchObject({
          rows: [
            { key: "7", left: { name: "Ann" }, right: { item: "pen" } },
            { key: "8", left: { name: "Bob" }, right: { item: "cup" } },
            { key: "9", left: { name: null }, right: { item: "hat" } },
          ],
        });
      }
    });

    test("errors name the missing or wrong field", async () => {
      const sources = await sides([], []);
      const refused = (body: object, code: string) => client().refused(join(body), code);

      await refused({ on, window }, "missing_source");
      await refused({ left: sources.left, on, window }, "missing_source");
      await refused({ ...sources, left: {}, on, window }, "missing_topic");
      await refused({ ...sources, window }, "missing_join_keys");
      await refused({ ...sources, on: {}, window }, "missing_join_keys");
      await refused(
        { ...sources, on: { left_keys: [], right_keys: [] }, window },
        "missing_join_keys",
      );
      await refused(
        { ...sources, on: { left_keys: ["a", "b"], right_keys: ["a"] }, window },
        "invalid_parameter",
      );
      await refused({ ...sources, on, window: { size_ms: 0 } }, "invalid_parameter");
      await refused({ ...sources, on, window: { size_ms: -5 } }, "invalid_parameter");
      await refused({ ...sources, on, window, join: { type: "cross" } }, "invalid_parameter");
      await refused({ ...sources, on, window, emit: { max_rows: 0 } }, "invalid_parameter");
      await client().refused(
        client().post("/broker/join", { ...sources, on, window }, { token: "exact" }),
        "forbidden",
      );
    });
  });
}
