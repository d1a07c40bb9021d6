// Regression tests for queries and joins whose results were once wrong or surprising.

import { describe, expect, test } from "bun:test";
import avsc from "avsc";
import protobuf from "protobufjs";
import type { ContractClient } from "./client.ts";

interface Pair {
  readonly left: { readonly id: unknown } | null;
  readonly right: { readonly id: unknown } | null;
}

export function streamAnswerTests(client: () => ContractClient): void {
  /** Creates a topic with one partition that contains the given records. */
  async function filled(...records: readonly (string | Uint8Array)[]): Promise<string> {
    const topic = await client().topic(1);
    await client().produce(topic, ...records);
    return topic;
  }
  const query = async (topic: string, rest: object, source: object = {}) =>
    (await client().post("/broker/query", { source: { topic, ...source }, ...rest })).json;
  const measure = async (topic: string, measures: readonly object[], source: object = {}) =>
    (await query(topic, { aggregate: { measures } }, source)).aggregates[0];
  const join = async (left: string, right: string, rest: object) =>
    (
      await client().post("/broker/join", {
        left: { topic: left, limit: 1000 },
        right: { topic: right, limit: 1000 },
        on: { left_key: "id", right_key: "id" },
        ...rest,
      })
    ).json;
  const pairs = (json: { readonly rows: readonly Pair[] }) =>
    json.rows.map(({ left, right }) => [left?.id ?? null, right?.id ?? null]);

  describe("joins", () => {
    test("on the time of an event find all pairs, whichever topic was filled first", async () => {
      const orders = ['{"id":1,"t":1000}', '{"id":2,"t":9000}'];
      const payments = ['{"id":2,"t":9100}', '{"id":1,"t":1200}'];
      const [first, second] = [await filled(...orders), await filled(...payments)];
      const third = await filled(...orders);
      const window = { size_ms: 1000, left_field: "t", right_field: "t" };

      for (const [left, right] of [
        [first, second],
        [third, second],
      ] as const) {
        const json = await join(left, right, { join: { type: "left" }, window });
        expect(pairs(json)).toEqual([
          [1, 1],
          [2, 2],
        ]);
        expect(json.stats).toMatchObject({ late: 0, covers: "all" });
      }
    });

    test("return records without a key on their outer side", async () => {
      const users = await filled('{"id":1}', '{"id":null}');
      const orders = await filled('{"id":1}');

      const json = await join(users, orders, { join: { type: "left" } });

      expect(pairs(json)).toEqual([
        [1, 1],
        [null, null],
      ]);
    });

    test("from both sides with dedupe_once return each pair once", async () => {
      const [one, other] = [await filled('{"id":1}'), await filled('{"id":1}')];

      const rows = [
        ...(await join(one, other, { dedupe_once: true })).rows,
        ...(await join(other, one, { dedupe_once: true })).rows,
      ];

      expect(rows).toHaveLength(1);
    });

    test("of a topic with itself and dedupe_once return each pair once, also across partitions", async () => {
      const topic = await client().topic(2);
      for (const partition of [0, 1])
        await client().post(`/broker/topics/${topic}/produce?partition=${partition}`, '{"id":1}');

      const json = await join(topic, topic, { dedupe_once: true });

      // The self-join pairs each of the two records with itself, and the two records with each other once.
      expect(json.rows).toHaveLength(3);
    });

    test("read all partitions", async () => {
      const [left, right] = [await client().topic(8), await client().topic(8)];
      const body = Array.from({ length: 50 }, (_, id) => `{"id":${id}}`).join("\n");
      for (const topic of [left, right])
        for (let i = 0; i < 8; i++)
          await client().post(
            `/broker/topics/${topic}/produce-ndjson?partition=${i}`,
            body.replaceAll(/\d+/g, (id) => String(Number(id) * 8 + (topic === left ? i : 7 - i))),
          );

      const json = await join(left, right, { emit: { max_rows: 1000 } });

      expect(json.rows).toHaveLength(400);
      expect(json.stats).toMatchObject({ left_scanned: 400, right_scanned: 400, covers: "all" });
      expect(json.next_offsets).toEqual({ left: Array(8).fill(50), right: Array(8).fill(50) });
    });
  });

  describe("queries", () => {
    test("read all partitions of a topic, and say what they covered", async () => {
      const topic = await client().topic(8);
      for (let n = 1; n <= 8; n++)
        await client().post(`/broker/topics/${topic}/produce?partition=${n % 8}`, `{"n":${n}}`);

      const all = await query(topic, { aggregate: {} });
      const page = await query(topic, { aggregate: {} }, { limit: 5 });
      const one = await query(topic, { aggregate: {} }, { partition: 3 });

      expect([all.aggregates[0].count, all.stats.covers]).toEqual([8, "all"]);
      expect(all.source).toMatchObject({ partition: "*", next_offset: Array(8).fill(1) });
      expect([page.aggregates[0].count, page.stats.covers]).toEqual([5, "page"]);
      expect(one.source).toEqual({ topic, partition: 3, next_offset: 1, consumed: 1 });
    });

    test("continue from the offsets of a reply when the topic has got more partitions", async () => {
      const topic = await filled('{"n":0}', '{"n":1}');
      const before = await query(topic, {});
      await client().post("/broker/topics", { name: topic, partitions: 3 });
      for (const n of [2, 3, 4])
        await client().post(`/broker/topics/${topic}/produce?partition=${n % 3}`, `{"n":${n}}`);
      const rest = { transform: { emit_rows: 9 } };

      const after = await query(topic, rest, { offset: before.source.next_offset });
      const asList = await query(topic, rest, { offset: [before.source.next_offset] });

      expect(before.source.next_offset).toBe(2);
      expect(after.rows).toEqual(asList.rows);
      expect(after.rows.map(({ n }: { n: number }) => n).sort()).toEqual([2, 3, 4]);
      expect(after.source.next_offset).toEqual([3, 1, 1]);
    });

    test("refuse members that they do not know", async () => {
      const topic = await filled('{"id":1}', '{"id":2}');
      const source = { topic };
      for (const [path, body, parameter] of [
        ["query", { source, filters: [] }, "filters"],
        ["query", { source, where: [] }, "where"],
        ["query", { source, order_by: [] }, "order_by"],
        ["query", { source, limit: 1 }, "limit"],
        ["query", { source, aggregate: { groupBy: ["id"] } }, "aggregate.groupBy"],
        ["query", { source, filter: [{ not: { feild: "id" } }] }, "filter.0.not.feild"],
        ["join", { left: source, right: source, on: {}, filter: [] }, "filter"],
        ["join", { left: source, right: source, on: {}, type: "left" }, "type"],
      ] as const) {
        const refused = await client().refused(
          client().post(`/broker/${path}`, body),
          "invalid_parameter",
        );
        expect(refused).toMatchObject({
          parameter,
          message: expect.stringContaining("it is not known"),
        });
      }
    });

    test("compare texts as texts in min and max", async () => {
      const topic = await filled(
        '{"zip":"07030","v":"1.10","mixed":9}',
        '{"zip":"10001","v":"1.9","mixed":"10"}',
        '{"zip":"10001","v":"1.9","mixed":"none"}',
      );
      const measures = ["zip", "v", "mixed"].flatMap((field) => [
        { op: "min", field },
        { op: "max", field },
      ]);

      const { aggregates, stats } = await query(topic, { aggregate: { measures } });

      expect(aggregates[0]).toMatchObject({
        min_zip: "07030",
        max_zip: "10001",
        min_v: "1.10",
        max_v: "1.9",
        min_mixed: 9,
        max_mixed: "10",
      });
      // Both aggregates of the query skip the text "none", because the aggregated field also contains numbers.
      expect(stats.not_measured).toBe(2);
    });

    test("keep the digits of decimals", async () => {
      const topic = await filled(
        '{"text":"90071992547409.93","number":90071992547409.93,"price":0.1}',
        '{"text":"10.5","number":1,"price":0.2}',
      );
      const { text } = await client().post("/broker/query", {
        source: { topic },
        aggregate: {
          measures: [
            { op: "max", field: "text" },
            { op: "max", field: "number" },
            { op: "sum", field: "text" },
            { op: "sum", field: "price" },
          ],
        },
        transform: { emit_rows: 1, left_fields: ["number"] },
      });

      expect(text).toContain('"rows":[{"number":90071992547409.93}]');
      expect(text).toContain('"max_text":"90071992547409.93","max_number":90071992547409.93');
      expect(text).toContain('"sum_text":90071992547420.43,"sum_price":0.3');
    });

    test("treat decimals of Avro as numbers with all digits", async () => {
      const schema = {
        type: "record",
        name: "R",
        fields: [
          { name: "p", type: { type: "bytes", logicalType: "decimal", precision: 20, scale: 2 } },
        ],
      };
      const record = (unscaled: bigint): Uint8Array => {
        const bytes = Uint8Array.fromHex(unscaled.toString(16).padStart(18, "0"));
        return Uint8Array.of(2 * bytes.length, ...bytes);
      };
      const topic = await filled(record(9_007_199_254_740_993n), record(900n), record(1010n));
      const decode = { type: "avro", schema };

      const found = await measure(
        topic,
        ["min", "max", "sum"].map((op) => ({ op, field: "p" })),
        { decode },
      );
      const { rows } = await query(
        topic,
        { filter: [{ field: "p", op: "lt", value: "10.1" }], transform: { emit_rows: 9 } },
        { decode },
      );

      expect(found).toMatchObject({ min_p: "9.00", max_p: "90071992547409.93" });
      expect(found.sum_p).toBe(90_071_992_547_429.03);
      expect(rows).toEqual([{ p: "9.00" }]);
    });

    test("leave a late record out of closed windows only", async () => {
      const topic = await filled('{"t":1000}', '{"t":8000}', '{"t":4000}');

      const { aggregates, stats } = await query(topic, {
        window: {
          type: "hopping",
          size_ms: 10_000,
          hop_ms: 5000,
          field: "t",
          allowed_lateness_ms: 1000,
        },
      });

      expect(
        aggregates.map((row: Record<string, unknown>) => [row["window_start_ms"], row["count"]]),
      ).toEqual([
        [-5000, 1],
        [0, 3],
        [5000, 1],
      ]);
      expect(stats.late).toBe(1);
    });

    test("warn about Unix seconds, and read them with a unit", async () => {
      const topic = await filled(
        '{"ts":1714557600}',
        '{"ts":1714561200}',
        '{"ts":"2024-05-01 12:00:00+00"}',
      );
      const starts = async (unit?: string) => {
        const { aggregates, stats } = await query(topic, {
          window: { type: "tumbling", size_ms: 3_600_000, field: "ts", unit },
        });
        return {
          starts: aggregates.map((row: Record<string, number>) => row["window_start_ms"]),
          warnings: stats.warnings,
        };
      };
      const first = Date.UTC(2024, 4, 1, 10);

      expect(await starts("s")).toEqual({
        starts: [first, first + 3_600_000, first + 7_200_000],
        warnings: undefined,
      });
      expect((await starts()).warnings).toEqual([
        "2 times in ts were read as milliseconds, but look like seconds. If they are, set window.unit to s, otherwise to ms",
      ]);
      expect((await starts("ms")).warnings).toBeUndefined();
      const on = { left_key: "ts", right_key: "ts" };
      const window = { size_ms: 1, left_field: "ts", right_field: "ts", right_unit: "s" };
      expect((await join(topic, topic, { on, window })).stats.warnings).toEqual([
        expect.stringContaining("set window.left_unit to s"),
      ]);
    });

    test("answer an unknown operator with all operators and the nearest one", async () => {
      const topic = await filled('{"a":1}');
      const ask = (op: string) =>
        client().post("/broker/query", {
          source: { topic },
          filter: [{ field: "a", op, value: 1 }],
          transform: { emit_rows: 1 },
        });

      const { message } = await client().refused(ask("containz"), "invalid_parameter");

      expect(message).toStartWith(
        "Parameter filter.0.op is containz: it must be one of eq, ne, lt,",
      );
      expect(message).toEndWith("the nearest is contains");
      for (const op of ["lte", "gte", ">=", "="]) expect((await ask(op)).json.rows).toHaveLength(1);
    });

    test("compare times that are numbers with times that are texts", async () => {
      const topic = await filled('{"at":1714557600000}', '{"at":1714561200000}');

      const { rows } = await query(topic, {
        filter: [{ field: "at", op: "gt", value: "2024-05-01T10:00:00Z" }],
        transform: { emit_rows: 9 },
      });

      expect(rows).toEqual([{ at: 1_714_561_200_000 }]);
    });

    test("show a float of Avro and Protobuf as the number that was written", async () => {
      const schema = { type: "record", name: "R", fields: [{ name: "f", type: "float" }] };
      const proto = 'syntax = "proto3"; message R { float f = 1; }';
      const message = protobuf.parse(proto).root.lookupType("R");
      const avro = await filled(
        new Uint8Array(avsc.Type.forSchema(schema as avsc.Schema).toBuffer({ f: 1.1 })),
      );
      const protobufs = await filled(new Uint8Array(message.encode({ f: 1.1 }).finish()));

      for (const [topic, decode] of [
        [avro, { type: "avro", schema }],
        [protobufs, { type: "proto", schema_text: proto }],
      ] as const) {
        const { rows } = await query(
          topic,
          { filter: [{ field: "f", op: "eq", value: 1.1 }], transform: { emit_rows: 1 } },
          { decode },
        );
        expect(rows).toEqual([{ f: 1.1 }]);
      }
    });
  });
}
