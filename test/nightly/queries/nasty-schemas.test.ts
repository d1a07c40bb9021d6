// Malicious schemas and records that try to exhaust a node: each request must return a named error in time, and the
// node must answer other requests meanwhile.
// SEED=7 SCHEMAS=1000 QUIET=1 bun test test/nightly/queries/nasty-schemas.test.ts --timeout 3600000
// `QUIET=1` checks the times that a node keeps on an idle machine.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import {
  avroFile,
  doublingSchema,
  type NastyCase,
  nastyCase,
} from "../../support/fuzz/nasty-schemas.ts";
import { oneOf } from "../../support/fuzz/values.ts";
import { Prng } from "../../support/prng.ts";
import { watchHealth } from "../../support/process/health-watch.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";
import { mainThreadMs } from "../../support/process/resources.ts";

const { SEED = "1", SCHEMAS = "100" } = process.env;
const isQuiet = process.env["QUIET"] === "1";
setDefaultTimeout(300_000);
const LIMIT_MS = 1000;
/** Milliseconds by which a reply may exceed the time limit of its request. */
const LATE_MS = isQuiet ? 1000 : 10_000;
const HEALTH_MS_MAX = isQuiet ? 50 : 10_000;
/** Limit for the CPU time of the node's main thread per record. Slow processors affect it, but other processes do not. */
const WORK_MS_MAX = isQuiet ? 50 : 250;

const KINDS = ["query", "join", "sql"] as const;
type Kind = (typeof KINDS)[number];

interface Answer {
  readonly status: number;
  readonly error: string;
  readonly text: string;
  readonly ms: number;
  /** CPU time of the node's main thread during the request. */
  readonly workMs: number;
}

const directory = temporaryDirectory();
let node: RunningNode;
beforeAll(async () => {
  node = await startNode({ dataDir: directory.path });
  await post("/broker/topics", '{"name":"t","partitions":1}');
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  directory.clean();
});

const post = (path: string, body: string | Uint8Array): Promise<Response> =>
  fetch(`${node.url}${path}`, { method: "POST", headers: { authorization: "Bearer dev" }, body });

async function store(topic: string, record: Uint8Array): Promise<number> {
  const reply = await post(`/broker/topics/${topic}/produce`, record);
  expect(reply.status).toBe(200);
  return ((await reply.json()) as { readonly offset: number }).offset;
}

async function ask(kind: Kind, body: object, limitMs = LIMIT_MS): Promise<Answer> {
  const startMs = performance.now();
  const workedMs = mainThreadMs(node.pid);
  const reply = await post(`/broker/${kind}?timeout_ms=${limitMs}`, JSON.stringify(body));
  const text = await reply.text();
  const { error = "" } = JSON.parse(text) as { readonly error?: string };
  const workMs = mainThreadMs(node.pid) - workedMs;
  return { status: reply.status, error, text, ms: performance.now() - startMs, workMs };
}

/** Builds a request that makes the node decode the record at `offset`. */
function requestFor(kind: Kind, offset: number, decode: object): object {
  const source = { topic: "t", offset, limit: 1, decode };
  if (kind === "query") return { source, transform: { left_fields: [], emit_rows: 10 } };
  if (kind === "join")
    return { left: source, right: source, on: { left_key: "f", right_key: "f" } };
  return {
    sql: "select count(*), max(length(value)) from x",
    tables: { x: { topic: "t", decode } },
    from_offsets: { x: [offset] },
    records_max: 1,
  };
}

function expectRefused(answer: Answer, { name, errors }: Pick<NastyCase, "name" | "errors">): void {
  const shown = `${name}: ${answer.text.slice(0, 300)}`;
  // On a busy machine, the request may reach its time limit before the limit that the test expects.
  const isLate = !isQuiet && answer.text.includes('"limit":"time_ms"');
  if (!isLate) expect(errors as readonly string[], shown).toContain(answer.error);
  expect(answer.status, shown).toBeWithin(400, 500);
  expect(answer.text.length, shown).toBeLessThan(2000);
  expect(answer.ms, shown).toBeLessThan(LIMIT_MS + LATE_MS);
  expect(answer.workMs, shown).toBeLessThan(WORK_MS_MAX);
}

const decodeOf = ({ decode }: NastyCase): object => ({ on_error: "fail", ...decode });

const OBJECTS = 16_000_000;
const single = (type: unknown) => ({ type: "record", name: "R", fields: [{ name: "f", type }] });
const listOf = (count: number): Uint8Array => {
  const list = new Uint8Array(count + 5);
  // An Avro array starts with its number of items, as a zigzag varint.
  for (let i = 0, rest = 2 * count; i < 4; i++, rest >>>= 7)
    list[i] = (rest & 127) | (i < 3 ? 128 : 0);
  return list;
};

const DOUBLING: readonly NastyCase[] = [24, 60].flatMap((depth) => {
  const schema = doublingSchema(depth, true);
  const writer = { type: "record", name: `R${depth}`, fields: [] };
  const empty = new Uint8Array(0);
  return [
    {
      name: `2^${depth} defaults of fields that were not written`,
      decode: { type: "avro", schema, writer_schema: writer },
      record: empty,
      errors: ["invalid_schema"],
    },
    {
      name: `2^${depth} records without bytes`,
      decode: { type: "avro", schema },
      record: empty,
      errors: ["undecodable_record"],
    },
    {
      name: `2^${depth} defaults in JSON`,
      decode: { type: "avro", encoding: "json", apply_defaults: true, schema },
      record: Buffer.from("{}"),
      errors: ["undecodable_record"],
    },
  ] satisfies readonly NastyCase[];
});

const FILES: readonly NastyCase[] = [
  {
    name: `a file of ${OBJECTS} objects`,
    decode: { type: "avro", encoding: "ocf" },
    record: avroFile(single("boolean"), OBJECTS, new Uint8Array(OBJECTS), "deflate"),
    errors: ["undecodable_record"],
  },
  {
    name: `a file of ${OBJECTS} items`,
    decode: { type: "avro", encoding: "ocf" },
    record: avroFile(single({ type: "array", items: "boolean" }), 1, listOf(OBJECTS), "deflate"),
    errors: ["undecodable_record"],
  },
];

for (const nasty of [...DOUBLING, ...FILES])
  test(`refused in time: ${nasty.name}`, async () => {
    expect(nasty.record.length).toBeLessThan(16_000);
    const offset = await store("t", nasty.record);
    await using health = await watchHealth([node.url]);
    const shown: string[] = [];
    for (const kind of KINDS) {
      const answer = await ask(kind, requestFor(kind, offset, decodeOf(nasty)));
      expectRefused(answer, nasty);
      shown.push(
        `${kind} ${answer.error} ${answer.ms.toFixed(0)} ms (node ${answer.workMs.toFixed(0)} ms)`,
      );
    }
    const worstMs = (await health.end()).at(-1) ?? 0;
    console.log(`${nasty.name}: ${shown.join(", ")}; /health at most ${worstMs.toFixed(1)} ms`);
    expect(worstMs).toBeLessThan(HEALTH_MS_MAX);
  });

test("a query that skips errors leaves out a record with too many values, and says why", async () => {
  // A join over a whole topic without any key would be refused.
  await store("t", Buffer.from("{}"));
  for (const { record, decode } of FILES) {
    const offset = await store("t", record);
    for (const kind of KINDS) {
      const { status, text } = await ask(
        kind,
        requestFor(kind, offset, { ...decode, on_error: "skip" }),
        30_000,
      );
      expect(status, text).toBe(200);
      expect(text).toMatch(/"reason":"A record has more than \d+ values"/);
    }
  }
});

/** Queries that read many records, where each record is just within the limits for decoding. */
const MANY: readonly (readonly [kind: Kind, request: (source: object) => object])[] = [
  ["query", (source) => ({ source, unnest: "f", aggregate: { measures: [{ op: "count" }] } })],
  ["query", (source) => ({ source, aggregate: { measures: [{ op: "distinct", field: "f" }] } })],
  ["join", (source) => ({ left: source, right: source, on: { left_key: "f", right_key: "f" } })],
  [
    "sql",
    (source) => ({
      sql: "select count(*) from x where value->>'f[59999]' is null",
      tables: { x: source },
    }),
  ],
];
const MANY_RECORDS = 5000;
const LIST = { type: "avro", schema: single({ type: "array", items: "null" }), on_error: "fail" };

/** Produces `count` records that are each a list of 60,000 nulls. */
async function storeLists(topic: string, count: number): Promise<void> {
  await post("/broker/topics", JSON.stringify({ name: topic, partitions: 1 }));
  const record = Buffer.from([0xc0, 0xa9, 0x07, 0]);
  for (let i = 0; i < count; i += 100)
    await Promise.all(Array.from({ length: 100 }, () => store(topic, record)));
}

/** Starts a query, and reads only the beginning of its reply. Returns undefined when the query exceeded its time limit. */
async function begin(body: string, timeoutMs: number): Promise<Socket | undefined> {
  const { hostname, port } = new URL(node.url);
  const socket = connect(Number(port), hostname);
  const head = ["Host: localhost", "Authorization: Bearer dev", "Connection: close"];
  socket.write(
    `POST /broker/query?timeout_ms=${timeoutMs} HTTP/1.1\r\n${head.join("\r\n")}\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
  const [first] = (await once(socket, "data")) as [Buffer];
  socket.pause();
  if (first.includes('"limit":"time_ms"')) {
    socket.destroy();
    return undefined;
  }
  expect(first.toString()).toStartWith("HTTP/1.1 200");
  return socket;
}

test("a complete reply arrives as a whole, although its client reads on after the time limit", async () => {
  await storeLists("rows", 100);
  const source = { topic: "rows", decode: LIST };
  const body = JSON.stringify({ source, transform: { left_fields: [], emit_rows: 100 } });
  // Double the query's timeout until it suffices: a busy machine needs more time for the same query.
  let timeoutMs = 1000;
  let socket = await begin(body, timeoutMs);
  while (socket === undefined) {
    timeoutMs *= 2;
    socket = await begin(body, timeoutMs);
  }
  await Bun.sleep(timeoutMs + 500);
  let length = 0;
  let last = "";
  for await (const piece of socket as AsyncIterable<Buffer>) {
    length += piece.length;
    last = (last + piece.toString("latin1")).slice(-1000);
  }
  expect(length).toBeGreaterThan(16_000_000);
  expect(last).toContain('"covers":"page"');
  expect(last).toEndWith("\r\n0\r\n\r\n");
});

test(`nasty schemas are refused in time, and the node answers meanwhile (SEED=${SEED})`, async () => {
  const random = new Prng(Number(SEED));
  await storeLists("many", MANY_RECORDS);

  await using health = await watchHealth([node.url]);
  const outcomes = new Map<string, number>();
  let longestMs = 0;
  let mostWorkMs = 0;
  for (let i = 0; i < Number(SCHEMAS); i++) {
    let answer: Answer;
    if (random.chance(0.1)) {
      const [kind, request] = oneOf(random, MANY);
      const source = { topic: "many", decode: LIST, ...(kind !== "sql" && { limit: "all" }) };
      answer = await ask(kind, request(source));
      expectRefused(answer, { name: `${kind} of many records`, errors: ["limit_exceeded"] });
    } else {
      const nasty = nastyCase(random);
      const kind = oneOf(random, KINDS);
      const offset = await store("t", nasty.record);
      answer = await ask(kind, requestFor(kind, offset, decodeOf(nasty)));
      expectRefused(answer, nasty);
    }
    outcomes.set(answer.error, (outcomes.get(answer.error) ?? 0) + 1);
    longestMs = Math.max(longestMs, answer.ms);
    mostWorkMs = Math.max(mostWorkMs, answer.workMs);
  }
  const times = await health.end();
  const worstMs = times.at(-1) ?? 0;
  console.log(
    `${SCHEMAS} schemas: ${JSON.stringify(Object.fromEntries(outcomes))}, each within ${longestMs.toFixed(0)} ms and ${mostWorkMs.toFixed(0)} ms of work of the node; /health at most ${worstMs.toFixed(1)} ms in ${times.length} requests`,
  );
  expect(worstMs).toBeLessThan(HEALTH_MS_MAX);
});
