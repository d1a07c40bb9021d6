// Tests of SQL statements: the columns of a table, the records that it has, forms of the reply, errors, and tokens that are limited to some topics.

import { describe, expect, test } from "bun:test";
import avsc from "avsc";
import { type ContractClient, freshName, type Reply } from "./client.ts";

const quoted = (name: string): string => `"${name}"`;

export function sqlTests(client: () => ContractClient): void {
  const sql = (body: string | object, search = "") => client().post(`/broker/sql${search}`, body);
  const rowsOf = async (reply: Promise<Reply>): Promise<unknown> => {
    const { status, json } = await reply;
    expect({ status, message: json.message }).toEqual({ status: 200, message: undefined });
    return json.rows;
  };

  describe("sql", () => {
    test("groups and sorts the records of all partitions", async () => {
      const topic = await client().topic(3);
      for (const [i, user] of ["ann", "bob", "ann", "cat", "ann", "bob"].entries())
        await client().post(`/broker/topics/${topic}/produce?partition=${i % 3}`, { user, n: i });

      const { status, json } = await sql(
        `select value->>'user' as user, count(*) as n from ${quoted(topic)} group by 1 order by n desc limit 2`,
      );

      expect(status).toBe(200);
      expect(json).toEqual({
        ok: true,
        columns: ["user", "n"],
        rows: [
          ["ann", 3],
          ["bob", 2],
        ],
        stats: {
          records: 6,
          rows: 2,
          covers: "all",
          load_ms: expect.any(Number),
          run_ms: expect.any(Number),
          tables: { [topic]: expect.objectContaining({ records: 6, next_offsets: [2, 2, 2] }) },
        },
      });
    });

    test("shows offset, time, key, value and headers of a record", async () => {
      const topic = await client().topic(1);
      await client().post(`/broker/topics/${topic}/produce?key=k1`, "text", {
        headers: { "ce-id": "1", "ce-type": "made", "ce-source": "/shop" },
      });
      await client().post(`/broker/topics/${topic}/produce`, new Uint8Array([255, 0]));

      const rows = (await rowsOf(sql(`select * from ${quoted(topic)}`))) as unknown[][];

      const now = expect.any(Number);
      expect(rows).toEqual([
        [0, 0, now, "k1", "text", expect.stringContaining('"ce-type":"made"')],
        [0, 1, now, null, "/wA=", null],
      ]);
      expect(Math.abs(Number(rows[0]?.[2]) - Date.now())).toBeLessThan(60_000);
      const types = `select distinct typeof(key), typeof(value) from ${quoted(topic)}`;
      expect(await rowsOf(sql(types))).toEqual([["VARCHAR", "BLOB"]]);
    });

    test("keeps integers exact, in parameters and in rows", async () => {
      const { text } = await sql(
        '{"sql":"select ?, ? + 1, ?, ?, 1.5","params":[9007199254740993,9007199254740993,true,"a"]}',
      );
      expect(text).toContain('"rows":[[9007199254740993,9007199254740994,true,"a",1.5]]');
    });

    test("refuses what does not read, and names the reason", async () => {
      const topic = await client().topic(1);
      const refused: readonly (readonly [string, string])[] = [
        ["", "must read"],
        ["-- nothing", "must read"],
        ["-- select 1", "only a comment"],
        ["/* select 1", "only a comment"],
        [`${"-".repeat(5000)}\nselec 1`, "syntax error"],
        [`select 1; ${"-".repeat(5000)}\nselect 2`, "more than one statement"],
        ["attach 'f' as x", "must read"],
        ["pragma version", "must read"],
        ["explain select 1", "must read"],
        [`delete from ${quoted(topic)}`, "must read"],
        [`with a as (select 1) delete from ${quoted(topic)}`, "must read"],
        [
          `with a as (select 1) insert into ${quoted(topic)}(key) select * from a returning *`,
          "must read",
        ],
        ["select * from pragma_version()", "but not pragma_version"],
        ["select 1; select 2", "more than one statement"],
        ["load x", "must read"],
        ["select nonsense(1)", "nonsense does not exist"],
        ["select 1 from", "syntax error"],
        ["select * from a-b", "double quotes"],
        ["select ?", "1 parameters"],
      ];
      for (const [statement, reason] of refused) {
        const { message } = await client().refused(sql({ sql: statement }), "invalid_sql");
        expect({ statement, message }).toEqual({
          statement,
          message: expect.stringContaining(reason),
        });
      }
      expect(await rowsOf(sql("/* a comment */ SELECT 1 ; -- the end"))).toEqual([[1]]);
      expect(await rowsOf(sql("values (1), (2)"))).toEqual([[1], [2]]);
    });

    test("ends a statement that never ends", async () => {
      const endless =
        "with recursive r(n) as (select 1 union all select n + 1 from r) select max(n) from r";
      const late = await client().refused(sql(endless, "?timeout_ms=300"), "limit_exceeded");
      expect(late).toMatchObject({ limit: "time_ms", max: 300 });
    });

    test("finds topics in any case, and refuses names that differ only in case", async () => {
      const name = freshName("Case");
      await client().topic(1, name);
      expect(await rowsOf(sql(`select count(*) from ${quoted(name.toLowerCase())}`))).toEqual([
        [0],
      ]);
      await client().topic(1, name.toUpperCase());
      const { message } = await client().refused(
        sql(`select 1 from ${quoted(name)}, ${quoted(name.toUpperCase())}`),
        "invalid_sql",
      );
      expect(message).toContain("differ only in case");
      await client().refused(sql(`select 1 from ${quoted(name.toLowerCase())}`), "invalid_sql");
      await client().produce(name, "one");
      expect(await rowsOf(sql(`select count(*) from ${quoted(name)}`))).toEqual([[1]]);
      expect(await rowsOf(sql(`select count(*) from ${quoted(name.toUpperCase())}`))).toEqual([
        [0],
      ]);
      const tables = { one: { topic: name }, Two: { topic: name.toUpperCase() } };
      expect(await rowsOf(sql({ sql: "select count(*) from ONE, two", tables }))).toEqual([[0]]);
      await client().refused(sql("select 1 from not_there"), "topic_not_found");
    });

    test("reads the newest records from one time on, and says so", async () => {
      const topic = await client().topic(2);
      for (let n = 0; n < 6; n++) {
        await client().post(`/broker/topics/${topic}/produce?partition=${n < 5 ? 0 : 1}`, { n });
        await Bun.sleep(3);
      }
      const select = `select value->>'n' from ${quoted(topic)} order by 1`;

      const { json } = await sql({ sql: select, records_max: 4 });

      // The query reads only the topic's four newest records. Three of them are in the first partition.
      expect(json.rows).toEqual([[2], [3], [4], [5]]);
      expect(json.stats).toMatchObject({ records: 4, covers: "page" });
      expect(json.stats.tables[topic]).toEqual({
        records: 4,
        next_offsets: [5, 1],
        since_ms: expect.any(Number),
      });
      expect((await sql({ sql: select, since: "1h" })).json.stats.records).toBe(6);
      await Bun.sleep(1100);
      expect((await sql({ sql: select, since: "1s" })).json).toMatchObject({
        rows: [],
        stats: { covers: "all" },
      });
    });

    test("continues from the offsets of the last reply", async () => {
      const topic = await client().topic(2);
      for (let n = 0; n < 6; n++)
        await client().post(`/broker/topics/${topic}/produce?partition=${n % 2}`, { n });
      const seen: unknown[] = [];
      let offsets = [0, 0];
      for (let i = 0; i < 4; i++) {
        const { json } = await sql({
          sql: `select value->>'n' from ${quoted(topic)} order by 1`,
          records_max: 2,
          from_offsets: { [topic]: offsets },
        });
        seen.push(...json.rows.flat());
        offsets = json.stats.tables[topic].next_offsets;
        expect(json.stats.covers).toBe(i < 2 ? "page" : "all");
      }
      expect(seen).toEqual([0, 1, 2, 3, 4, 5]);
      expect(offsets).toEqual([3, 3]);
      const wrong = sql({
        sql: `select 1 from ${quoted(topic)}`,
        from_offsets: { [topic]: [1, 1, 1] },
      });
      await client().refused(wrong, "invalid_parameter");
    });

    test("joins topics of different formats", async () => {
      const [orders, payments] = [await client().topic(1), await client().topic(1)];
      const schema = {
        type: "record",
        name: "Order",
        fields: [
          { name: "id", type: "long" },
          { name: "item", type: "string" },
        ],
      };
      const type = avsc.Type.forSchema(schema as avsc.Schema);
      await client().produce(orders, new Uint8Array(type.toBuffer({ id: 7, item: "pen" })), "?");
      await client().produce(payments, '{"order":7,"amount":3}', "not json");
      const tables = {
        orders: { topic: orders, decode: { type: "avro", schema, on_error: "skip" } },
        paid: { topic: payments, decode: { type: "json" } },
      };
      const statement =
        "select o.value->>'item', p.value->>'amount' from orders o join paid p on p.value->>'order' = o.value->>'id'";

      const { json } = await sql({ sql: statement, tables });

      expect(json.rows).toEqual([["pen", 3]]);
      expect(json.stats.tables.paid).toMatchObject({
        skipped: 1,
        first_skipped: { offset: 1, partition: 0, reason: expect.any(String) },
      });
      for (const strict of [
        { orders: { topic: orders, decode: { type: "avro", schema } } },
        { paid: { topic: payments, decode: { type: "json", on_error: "fail" } } },
      ])
        await client().refused(
          sql({ sql: statement, tables: { ...tables, ...strict } }),
          "undecodable_record",
        );
    });

    test("replies with lines and with CSV of any length", async () => {
      const count = 20_000;
      const statement = `with recursive r(n) as (select 1 union all select n + 1 from r where n < ${count}) select n, n as n, 'a "quoted", text' as text, null as none from r`;
      const lines = await client().post("/broker/sql", statement, {
        headers: { accept: "application/x-ndjson" },
      });
      const parsed = lines.text
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line));
      expect(parsed).toHaveLength(count + 1);
      expect(parsed[count - 1]).toEqual({
        row: { n: count, "n:1": count, text: 'a "quoted", text', none: null },
      });
      expect(parsed[count]).toMatchObject({ ok: true, columns: ["n", "n:1", "text", "none"] });

      const csv = await client().post("/broker/sql", statement, {
        headers: { accept: "text/csv" },
      });
      expect(csv.headers.get("content-type")).toContain("text/csv");
      expect(csv.headers.get("ayder-covers")).toBe("all");
      const [head, first, ...rest] = csv.text.trim().split("\r\n");
      expect([head, first]).toEqual(["n,n:1,text,none", '1,1,"a ""quoted"", text",']);
      expect(rest).toHaveLength(count - 1);

      const { json } = await sql(statement);
      expect(json.rows).toHaveLength(count);
    });

    test("compares keys and values with numbers, also in joins", async () => {
      const [users, orders] = [await client().topic(1), await client().topic(1)];
      await client().post(`/broker/topics/${users}/produce?key=42`, "7");
      await client().produce(orders, '{"user":42}', '{"user":"42"}', '{"user":4}');
      const statement = `select count(*) from ${quoted(orders)} o join ${quoted(users)} u
        on u.key = (o.value->>'user')::varchar where u.key = 42 and u.key in (?) and u.value = 7`;
      expect(await rowsOf(sql({ sql: statement, params: [42] }))).toEqual([[2]]);
    });

    test("compares Avro decimals as numbers", async () => {
      const topic = await client().topic(1);
      const type = { type: "bytes", logicalType: "decimal", precision: 10, scale: 2 };
      const schema = { type: "record", name: "R", fields: [{ name: "price", type }] };
      for (const cents of [500, 9900, 25_010])
        await client().produce(topic, new Uint8Array([4, cents >> 8, cents & 255]));
      const reply = sql({
        sql: "select sum(value->>'price' > 100), max(value->>'price'), sum(price) from t",
        tables: { t: { topic, decode: { type: "avro", schema } } },
      });
      expect(await rowsOf(reply)).toEqual([[1, 250.1, 354.1]]);
    });

    test("counts, orders, compares and returns integers beyond 2^63 exactly", async () => {
      const topic = await client().topic(1);
      const ids = [
        "-18446744073709551615",
        "-18446744073709551614",
        "-9223372036854775809",
        "-9223372036854775808",
        "9223372036854775807",
        "9223372036854775808",
        "9223372036854775809",
        "18446744073709551614",
        "18446744073709551615",
        "99999999999999999999999999999999999998",
        "99999999999999999999999999999999999999",
      ];
      await client().produce(topic, ...[...ids, ...ids].reverse().map((id) => `{"id":${id}}`));
      const rows = async (statement: string): Promise<string | undefined> => {
        const { text } = await sql(statement.replaceAll("$t", quoted(topic)));
        return /"rows":\[(.*)\],"stats"/.exec(text)?.[1] ?? text;
      };
      expect(await rows("select count(distinct value->>'id') from $t")).toBe(`[${ids.length}]`);
      expect(await rows("select value->>'id', count(*) from $t group by 1 order by 1")).toBe(
        ids.map((id) => `[${id},2]`).join(),
      );
      expect(await rows("select max(value->>'id') from $t")).toBe(`[${ids.at(-1)}]`);
      expect(
        await rows("select count(*) from $t a, $t b where a.value->>'id' = b.value->>'id'"),
      ).toBe(`[${4 * ids.length}]`);
      for (const [i, id] of ids.entries())
        expect(
          await rows(`select sum(value->>'id' = ${id}), sum(value->>'id' < ${id}) from $t`),
        ).toBe(`[2,${2 * i}]`);
      expect(await rows("select count(*) from $t where value->>'id' = 18446744073709551613")).toBe(
        "[0]",
      );
      const one = JSON.stringify(`select count(*) from ${quoted(topic)} where id = ?`);
      expect(await rowsOf(sql(`{"sql":${one},"params":[18446744073709551614]}`))).toEqual([[2]]);
    });

    test("reads topics that have the names of DuckDB's own tables", async () => {
      for (const name of [
        "json_each",
        "sqlite_master",
        "duckdb_tables",
        "pg_class",
        "stage",
        "main",
        "memory",
      ]) {
        await client().topic(1, name);
        await client().produce(name, "[5]");
        const { json } = await sql(
          `select ${name}.value as ${name}, item.value from ${quoted(name)}, json_each(${name}.value) item`,
        );
        expect(json).toMatchObject({
          columns: [name, "value"],
          rows: [["[5]", 5]],
          stats: { tables: { [name]: { records: 1 } } },
        });
      }
      expect(await rowsOf(sql("select json_each.value, 'stage' from json_each('[1]')"))).toEqual([
        [1, "stage"],
      ]);
    });

    test("gives named parameters their values in the order of their first use", async () => {
      for (const statement of ["select :a, :b, ':x''?', :a /* :y */", "select $1, $2, ':x''?', $1"])
        expect(await rowsOf(sql({ sql: statement, params: [1, 2] }))).toEqual([[1, 2, ":x'?", 1]]);
      const { message } = await client().refused(
        sql({ sql: "select :a", params: [1, 2] }),
        "invalid_sql",
      );
      expect(message).toBe("Statement has 1 parameters, but params has 2 values");
    });

    test.each([
      ["application/json, text/csv;q=0.1", '{"ok"'],
      ["text/csv;q=0", '{"ok"'],
      ["application/x-ndjson; q=0.5, */*", '{"ok"'],
      ["application/json, application/x-ndjson", '{"row"'],
      ["Text/CSV", 'a\r\n""\r\n'],
      ["application/x-ndjson;q=0.2, text/csv;charset=utf-8;Q=0.9", 'a\r\n""\r\n'],
    ])("follows Accept: %s", async (accept, start) => {
      const { text } = await client().post("/broker/sql", "select null as a", {
        headers: { accept },
      });
      expect(text).toStartWith(start);
    });

    test.each([
      ["=1+2", "'=1+2"],
      ["\t=A1", "'\t=A1"],
      ["@SUM(A1)", "'@SUM(A1)"],
      ["-2+log10 (5)", "'-2+log10 (5)"],
      ["+cmd|' /C calc'!A0", "'+cmd|' /C calc'!A0"],
      ['=T("a")', `"'=T(""a"")"`],
      ["-5", "-5"],
      ["+1 (555) 0100", "+1 (555) 0100"],
      ["@ann", "@ann"],
      ["f(x)=1", "f(x)=1"],
    ])("writes the text %p in CSV as %p", async (cell, field) => {
      const body = { sql: "select ? as a, -1 as b", params: [cell] };
      const { text } = await client().post("/broker/sql", body, {
        headers: { accept: "text/csv" },
      });
      expect(text).toBe(`a,b\r\n${field},-1\r\n`);
    });

    test("guards the names of columns in CSV too, and nothing with formulas=keep or in JSON", async () => {
      const statement = `select '=1' as "=2"`;
      const csv = async (path: string) =>
        (await client().post(path, statement, { headers: { accept: "text/csv" } })).text;
      expect(await csv("/broker/sql")).toBe("'=2\r\n'=1\r\n");
      expect(await csv("/broker/sql?formulas=keep")).toBe("=2\r\n=1\r\n");
      expect((await sql(statement)).json.rows).toEqual([["=1"]]);
    });

    test("shows a token nothing of the topics that it does not cover", async () => {
      const secret = freshName("secret");
      await client().topic(1, secret);
      await client().produce(secret, "hidden");
      const mine = await client().topic(1, freshName("narrow"));
      await client().produce(mine, "visible");
      const as = (body: string | object) => client().post("/broker/sql", body, { token: "narrow" });

      expect((await as(`select value from ${quoted(mine)}`)).json.rows).toEqual([["visible"]]);
      await client().refused(as(`select value from ${quoted(secret)}`), "forbidden");
      await client().refused(as(`select value from ${quoted(secret.toUpperCase())}`), "forbidden");
      await client().refused(as(`select 1 from ${quoted(mine)}, ${quoted(secret)}`), "forbidden");
      await client().refused(
        as({ sql: "select value from x", tables: { x: { topic: secret } } }),
        "forbidden",
      );
      // A token that is limited to some topics cannot find out which other topics exist.
      await client().refused(as("select 1 from not_there"), "forbidden");
    });
  });
}
