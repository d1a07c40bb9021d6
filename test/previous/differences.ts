// Where the tests of the previous release disagree with this version. A new release empties both lists.

/** A replacement of text in a file of the previous release. */
export type Edit = readonly [before: string, after: string];

/** A test of the previous release that fails for an accepted reason. */
export interface Difference {
  readonly file: string;
  readonly test: string;
  /** A phrase from each line of CHANGELOG.md that announces it. */
  readonly lines: readonly string[];
  /** Make the test expect the new result, so that its later assertions run too. */
  readonly edits: readonly Edit[];
  /** Edits before the first run, which make the test fail where it would hang. */
  readonly bounds?: readonly Edit[];
  /** The file that the edits are for, if the test's file only imports it. */
  readonly edited?: string;
}

const NODE = "test/quick/contract/node.test.ts";
const NODE_REST = "test/middle/contract/node-rest.test.ts";
const COMMANDS = "test/middle/contract/client-commands.test.ts";
const ALL_RECORDS = "Queries and joins answer from all records";
const MISTAKES = "Queries and joins refuse mistakes";
const SQL_SUITE = "test/suites/http/sql.ts";
const DUCKDB = "SQL runs on [DuckDB]";
const BOOLEANS = "`x > 1`, or a boolean field, in a reply";
const NO_COMMON_TYPE = "a field or `value->>` with numbers and strings";

/** One difference for each of several tests that share their code. The first has the edits. */
const forEach = (tests: readonly string[], shared: Omit<Difference, "test">): Difference[] =>
  tests.map((test, i) => ({ ...shared, test, edits: i === 0 ? shared.edits : [] }));

export const DIFFERENCES: readonly Difference[] = [
  {
    file: NODE_REST,
    test: "the OpenAPI document contains every content type of a reply and the supported headers",
    lines: ["Clients that are generated from `/openapi.json` work"],
    edited: "test/suites/http/admin.ts",
    edits: [['"ce-type",\n        "Idempotency-Key",', '"ce-type",']],
  },
  {
    file: "test/middle/contract/reload.test.ts",
    test: "a run that is killed after each write stores every record once",
    lines: ["A transaction takes [runs of encoded records]"],
    edits: [["expect(kills).toBe(6)", "expect(kills).toBe(5)"]],
  },
  {
    file: NODE,
    test: "a key determines the partition by xxHash32 and is returned",
    lines: ["New topics hash keys with `murmur2`"],
    edited: "test/suites/http/produce.ts",
    edits: [
      [
        'by xxHash32 and is returned", async () => {\n      const topic = await client().topic(8);',
        `by xxHash32 and is returned", async () => {
          const topic = "hashed";
          await client().post("/broker/topics", { name: topic, partitioner: "xxhash32" });`,
      ],
    ],
  },
  {
    file: NODE,
    test: "unknown parameters are ignored",
    lines: ["A change refuses what it does not know"],
    edited: "test/suites/http/produce.ts",
    edits: [["color=%ZZ&color=red", "_color=%ZZ&_color=red"]],
  },
  {
    file: NODE,
    test: "text values are valid JSON for any bytes",
    lines: ["Reads never replace bytes"],
    edited: "test/suites/http/consume.ts",
    edits: [
      [
        "messages.map(({ value }: { value: string }) => value)).toEqual([\n        ...values",
        "messages.map((one) => one.value ?? Buffer.from(one.value_b64, 'base64').toString())).toEqual([\n        ...values",
      ],
    ],
  },
  {
    file: NODE,
    test: "an offset that retention removed is refused",
    lines: ["A tail from an offset above 0 no longer gets it for `delete-before`"],
    edited: "test/suites/http/tail.ts",
    bounds: [
      [
        'client().get(path), "offset_out_of_range"',
        'Promise.race([client().get(path), Bun.sleep(5000)]), "offset_out_of_range"',
      ],
    ],
    edits: [["/0?offset=1`;", "/0?offset=1&strict=1`;"]],
  },
  {
    file: NODE,
    test: "records have headers, long keys and values of any JSON",
    lines: ["in a record of a transaction or a schedule is a tombstone"],
    edited: "test/suites/http/transactions.ts",
    edits: [['"null",', "null,"]],
  },
  ...forEach(
    [
      "concepts/client redirects to concepts/javascript",
      "concepts/clients redirects to concepts/other-languages",
      "concepts/export redirects to concepts/import",
      "concepts/streams redirects to concepts/queries",
      "operating/console redirects to operating/monitoring",
    ].map((redirect) => `the former page ${redirect}`),
    {
      file: NODE_REST,
      lines: ["Older addresses are not redirected"],
      edited: "test/suites/http/admin.ts",
      edits: [
        [
          "async (former, present, heading) => {",
          "async (_, present, heading, former = present) => {",
        ],
        ['"the-console"', '"the-web-console-ui"'],
      ],
    },
  ),
  {
    file: NODE_REST,
    test: "a bad record does not stop the others",
    lines: ["An unknown field or a wrong `not_before_ms` in one record refuses a whole batch"],
    edited: "test/suites/http/record-batches.ts",
    edits: [['[{ value: "x", delay: 5 }, "invalid_parameter"],', ""]],
  },
  ...forEach(
    ["sealed", "rocket"].map((mode) => `null, empty and an event time in a ${mode} topic`),
    {
      file: NODE_REST,
      lines: ["Such a header is only in `header_list`"],
      edited: "test/suites/http/exact-records.ts",
      edits: [[', "\\ufffd": "\\ufffd\\0"', ""]],
    },
  ),
  {
    file: NODE_REST,
    test: "what consume returns can be written again, as a batch or a transaction",
    lines: ["in a record of a transaction or a schedule is a tombstone"],
    edited: "test/suites/http/exact-records.ts",
    edits: [['btoa("null")', "null"]],
  },
  {
    file: "test/middle/contract/unchanged-records.test.ts",
    test: "a delay beyond the retention gets a warning, unless the queues retain their jobs",
    lines: ["The warning about delays beyond the retention is gone"],
    edits: [['[expect.stringContaining("600000 ms")]', "undefined"]],
  },
  {
    file: COMMANDS,
    test: "produce reads lines, consume prints lines, and a group gets each record once",
    lines: ["the dead-letter topic `TOPIC.dead`"],
    edits: [["{ ttl_ms: 604_800_000 } },", '{ ttl_ms: 604_800_000 } }, { topic: "t.dead" },']],
  },
  {
    file: COMMANDS,
    test: "a queue's dead jobs are listed, retried and discarded, and the queue is emptied",
    lines: ["A dead job now shows as `settled`"],
    edits: [
      ["--coalesce --max-leased 2", "--coalesce --max-leased 2 --no-retain --no-dead-letter"],
    ],
  },
  {
    file: COMMANDS,
    test: "a command says what it has not done, and a dry run changes nothing",
    lines: ["`ayder import` stores nothing that it doubts", "the dead-letter topic `TOPIC.dead`"],
    edits: [
      ["two.json --dry-run", "two.json --dry-run --format ndjson"],
      ["four.json --dry-run", "four.json --dry-run --format ndjson"],
      [
        '{ topic: "t", group: "q", ready: 0 },',
        '{ topic: "t.dead" }, { topic: "t", group: "q", ready: 0 },',
      ],
      ["import t two.json;", "import t two.json --format ndjson;"],
      ["a,NA", "a,2"],
      ["--null v=NA", "--text v"],
      ['"imported with other options"', '"imported with other options", 64'],
    ],
  },
  ...forEach(
    ["create t q --coalesce", "create t q --max-leased 2", "discard t q --all", "retry t q"].map(
      (words) => `queue ${words} names the feature that an older node lacks`,
    ),
    {
      file: COMMANDS,
      lines: ["The clients and the commands need nodes of 0.9.0 or later"],
      edits: [['test.each([\n  [\n    "create t q', 'test.skip.each([\n  [\n    "create t q']],
    },
  ),
  {
    file: NODE_REST,
    test: "the documentation link of every error leads to an existing heading",
    lines: ["The error `upgrade_pending`"],
    edited: "test/suites/http/admin.ts",
    edits: [
      ["if (heading !== undefined)", 'if (heading !== undefined && code !== "upgrade_pending")'],
    ],
  },
  {
    file: "test/middle/kafka/groups.test.ts",
    test: "a commit of -2 stores the start offset, also in a transaction in memory",
    lines: ["Kafka's transactions are never kept in the leader's memory"],
    edits: [
      ['  ["memory", { RF_FEATURE_LEVEL_MAX: "3" }],\n])("a commit of -2', '])("a commit of -2'],
    ],
  },
  {
    file: NODE_REST,
    test: "reads Avro and Protobuf",
    lines: [MISTAKES],
    edited: "test/suites/http/query.ts",
    edits: [
      ['encoding: "binary", schema }', 'encoding: "binary", schema, on_error: "skip" }'],
      ["JSON.stringify(schema) } },", 'JSON.stringify(schema), on_error: "skip" } },'],
    ],
  },
  {
    file: NODE_REST,
    test: "records in Confluent's framing are decoded with the schema of their number",
    lines: [MISTAKES],
    edited: "test/suites/http/stream-questions.ts",
    edits: [['"confluent", ...decode }', '"confluent", on_error: "skip", ...decode }']],
  },
  {
    file: NODE_REST,
    test: "streams rows as NDJSON, with all other fields in the last line",
    lines: [ALL_RECORDS],
    edited: "test/suites/http/query.ts",
    edits: [
      ['await client().refused(client().post("/broker/query", request), "invalid_parameter");', ""],
    ],
  },
  ...(
    [
      ["query", "[-1, 5001, ", "[-1, "],
      ["join", "max_rows: 5001", "max_rows: -1"],
    ] as const
  ).map(([suite, before, after]) => ({
    file: NODE_REST,
    test: "errors name the missing or wrong field",
    lines: [ALL_RECORDS],
    edited: `test/suites/http/${suite}.ts`,
    edits: [[before, after] as const],
  })),
  {
    file: NODE_REST,
    test: "say when they read only the usual number of records",
    lines: [ALL_RECORDS],
    edited: "test/suites/http/stream-answers.ts",
    edits: [['test("say when they read only', 'test.skip("say when they read only']],
  },
  {
    file: NODE_REST,
    test: "return the first rows of an order",
    lines: [ALL_RECORDS],
    edited: "test/suites/http/stream-questions.ts",
    edits: [['order_by: [{ field: "n" }] } });', 'order_by: [{ field: "n" }], emit_rows: 0 } });']],
  },
  {
    file: COMMANDS,
    test: "statements print their rows as lines",
    lines: ["text, which is not added or ordered"],
    edits: [["value * 1 as n", "value::int as n"]],
  },
  {
    file: "test/middle/contract/sql-answers.test.ts",
    test: "ten questions have the same answers as in DuckDB, each in one request",
    lines: ["`(x > 1)::int`, also in `avg`", "the `value` of `json_each`"],
    edited: "docs/concepts/sql.md",
    edits: [
      ["avg(status >= 400)", "avg((status >= 400)::int)"],
      ["sum(item.value->>'price')", "sum((item.value->>'price')::int)"],
    ],
  },
  {
    file: NODE_REST,
    test: "SQL gives the further columns only to a statement that needs them",
    lines: ["| `select *` | the built-in columns | also the fields", BOOLEANS],
    edited: "test/suites/http/exact-records.ts",
    edits: [
      ['from $t")).columns).toHaveLength(6)', 'from $t")).columns).toHaveLength(7)'],
      ["toEqual([7, 2])", "toEqual([9, 0])"],
      ["select value is null,", "select (value is null)::int,"],
    ],
  },
  {
    file: NODE_REST,
    test: "shows offset, time, key, value and headers of a record",
    lines: [DUCKDB],
    edited: SQL_SUITE,
    edits: [['["text"],\n        ["blob"],', '["BLOB"], ["BLOB"]']],
  },
  {
    file: NODE_REST,
    test: "keeps integers exact, in parameters and in rows",
    lines: [BOOLEANS],
    edited: SQL_SUITE,
    edits: [['9007199254740994,1,"a"', '9007199254740994,true,"a"']],
  },
  {
    file: NODE_REST,
    test: "refuses what does not read, and names the reason",
    lines: [DUCKDB],
    edited: SQL_SUITE,
    edits: [
      ['selec 1`, "must read"', 'selec 1`, "syntax error"'],
      ['\\nx`, "more than one', '\\nselect 2`, "more than one'],
      [`"vacuum into 'f'"`, '"vacuum"'],
      ['"pragma user_version"', '"pragma version"'],
      ['pragma_user_version", "must read"', 'pragma_version()", "not pragma_version"'],
      ['"not authorized"', '"does not exist"'],
      ['"no such function"', '"does not exist"'],
      ['"incomplete input"', '"syntax error"'],
    ],
  },
  {
    file: NODE_REST,
    test: "ends a statement that never ends or creates a huge value",
    lines: ["SQLite's other functions"],
    edited: SQL_SUITE,
    edits: [
      ["zeroblob(999999999)", "repeat('x', 999999999)"],
      ['limit: "value_bytes"', 'limit: "memory_bytes"'],
    ],
  },
  {
    file: NODE_REST,
    test: "joins topics of different formats",
    lines: ["a record that does not fit its schema fails the statement", DUCKDB],
    edited: SQL_SUITE,
    edits: [
      [
        'orders, decode: { type: "avro", schema }',
        'orders, decode: { type: "avro", schema, on_error: "skip" }',
      ],
      [
        `const { message } = await client().refused(
        sql(\`select value->>'order' from \${quoted(payments)}\`),
        "invalid_sql",
      );
      expect(message).toContain("json_valid");
      expect(message).toContain('"encoding":"confluent"');`,
        `expect(await rowsOf(sql(\`select value->>'order' from \${quoted(payments)}\`))).toEqual([[7], [null]]);`,
      ],
    ],
  },
  {
    file: NODE_REST,
    test: "compares keys and values with numbers, also in joins",
    lines: [NO_COMMON_TYPE],
    edited: SQL_SUITE,
    edits: [["u.key = o.value->>'user'", "u.key = (o.value->>'user')::varchar"]],
  },
  {
    file: NODE_REST,
    test: "compares Avro decimals as numbers",
    lines: [DUCKDB, "an object, a list, `->` or `json_object` in a reply"],
    edited: SQL_SUITE,
    edits: [
      ["value->'price' from t", "arg_max(value->'price', price) from t"],
      ['250.1, "250.10"', "250.1, 250.1"],
    ],
  },
  {
    file: NODE_REST,
    test: "keeps integers beyond 2^63 exact, and warns of what rounds them",
    lines: ["`stats.warnings` is gone"],
    edited: SQL_SUITE,
    edits: [
      ['toEqual([\n        expect.stringContaining("arithmetic"),\n      ])', "toBeUndefined()"],
      ['toEqual([expect.stringContaining("use ->")])', "toBeUndefined()"],
    ],
  },
  {
    file: NODE_REST,
    test: "counts, orders, compares and returns integers beyond 2^63 exactly",
    lines: [DUCKDB],
    edited: SQL_SUITE,
    edits: [
      ['        "1.5",\n', ""],
      ['        "1e+30",\n', ""],
      ["340282366920938463463374607431768211454", `${"9".repeat(37)}8`],
      ["340282366920938463463374607431768211455", "9".repeat(38)],
      ['toContain("A value is not JSON")', 'toEndWith("[null]")'],
      [
        'toContain("No record has this field")',
        "toMatch(/No record that was read has|Cannot extract field/)",
      ],
      ['toContain("include id")', 'toContain("are id")'],
    ],
  },
  {
    file: NODE_REST,
    test: "gives named parameters their values in the order of their first use",
    lines: ["`?` and `:name` in one statement"],
    edited: SQL_SUITE,
    edits: [["select :a, ?, ':x''?', @a, :a, ?2, $b", "select :a, :b, ':x''?', :c, :a, :b, $d"]],
  },
];

/** Edits of tests that compare the old manual with the binary, by file. These are no differences. */
export const OLD_MANUAL: Readonly<Record<string, readonly Edit[]>> = {
  "test/suites/http/client.ts": [["slow@1:2:1000", "slow@admin@1:2:1000"]],
};
