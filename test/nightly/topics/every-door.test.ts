// Writes arbitrary values, keys and headers through each way into a node, and reads them through each way out.
// `SEED` selects other records.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { request as httpRequest } from "node:http";
import { connect } from "node:http2";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import fc from "fast-check";
import { readUntil } from "../../suites/http/stream.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { program, type RunningNode, startNode } from "../../support/process/node.ts";

const { SEED = "1", PATH = "" } = process.env;
const seed = Number(SEED);
const AUTH = { authorization: "Bearer dev" };

/** A record, with its key and value in base64. */
interface Sent {
  readonly value_b64: string | null;
  readonly event_time_ms?: number | undefined;
  readonly header_list?: readonly object[] | undefined;
  readonly key_b64?: string | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
}

const b64 = (bytes: string | Uint8Array): string => Buffer.from(bytes).toBase64();
const bytesOf = (base64: string | null) => Buffer.from(base64 ?? "", "base64");
const escaped = (bytes: Uint8Array): string => bytes.toHex().replaceAll(/../g, "%$&");

/** Texts that some layer likes to strip, split, decode or take for its own. */
const TRAPS = [
  "\ufeffa",
  "\0",
  "a\0b",
  "\r\n",
  " a ",
  '"q"',
  "%41+",
  "\\",
  "é\u2028😀",
  "1.0",
  "null",
];
const text = fc.oneof(fc.constantFrom(...TRAPS), fc.string({ unit: "binary", minLength: 1 }));
const bytes = fc.oneof(text, fc.uint8Array({ minLength: 1, maxLength: 200 })).map(b64);
const headerName = fc.oneof(
  text,
  fc.constantFrom("__proto__", "constructor", "Up", "host", "ce-id"),
);
const anyRecord: fc.Arbitrary<Sent> = fc.record({
  value_b64: bytes,
  key_b64: fc.option(bytes, { nil: undefined }),
  headers: fc.option(
    fc
      .array(fc.tuple(headerName, text), { minLength: 1, maxLength: 3 })
      .map((pairs) => Object.fromEntries(pairs)),
    { nil: undefined },
  ),
});
const ALWAYS: readonly Sent[] = [
  {
    value_b64: "",
    key_b64: b64("a\0b"),
    headers: JSON.parse('{"__proto__":"\ufeffx","constructor":""}'),
  },
  { value_b64: b64("\ufeffa"), key_b64: b64("\ufeffk"), headers: { source: "shop" } },
  { value_b64: "H4v/AIA=", key_b64: "/wCA" },
  { value_b64: b64(Buffer.alloc(300_000, "ff000a80", "hex")), headers: { source: "shop" } },
];

/** Records as only Kafka's clients, batches and transactions can write them. */
const EXACT: readonly Sent[] = [
  { value_b64: null, key_b64: b64("k"), event_time_ms: 0 },
  { value_b64: b64(Buffer.alloc(300_000, "a")), event_time_ms: 2 ** 40 + 1 },
  { value_b64: b64("old"), event_time_ms: -2 },
  { value_b64: b64(Buffer.alloc(300_000, "o")), event_time_ms: -(2 ** 40) - 1 },
  {
    value_b64: b64("v"),
    headers: { a: "", b: "" },
    header_list: [
      { name: "a", value_b64: b64("1") },
      { name_b64: "/w==", value_b64: "/wA=" },
      { name: "a", value_b64: null },
      { name: "b", value_b64: "" },
    ],
  },
];

const directory = temporaryDirectory();
const dataDir = join(directory.path, "data");
let node: RunningNode;

async function ask(
  path: string,
  body?: object | string,
  method = body === undefined ? "GET" : "POST",
) {
  const sent = typeof body === "string" || body instanceof Uint8Array ? body : JSON.stringify(body);
  const reply = await fetch(node.url + path, { method, headers: AUTH, body: sent });
  const answer = await reply.text();
  expect(reply.status, answer).toBe(200);
  return JSON.parse(answer);
}

const start = (args: readonly string[], input: string | Uint8Array = "") =>
  Bun.spawn([...program, ...args], {
    env: { PATH, AYDER_URL: node.url },
    stdin: new Blob([input]),
    stderr: "pipe",
  });

async function cli(args: readonly string[], input?: string | Uint8Array): Promise<Buffer> {
  const child = start(args, input);
  const [out, complaints] = await Promise.all([
    new Response(child.stdout).arrayBuffer(),
    child.stderr.text(),
  ]);
  expect(await child.exited, complaints).toBe(0);
  return Buffer.from(out);
}

const linesOf = (out: Buffer | string) =>
  `${out}`
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line));

const pathOf = ({ key_b64: key, headers }: Sent, route = "produce?"): string =>
  `/broker/topics/t/${route}${key === undefined ? "" : `key=${escaped(bytesOf(key))}&`}${
    headers === undefined ? "" : `headers=${encodeURIComponent(JSON.stringify(headers))}`
  }`;

const WAYS_IN: Readonly<Record<string, (record: Sent) => Promise<unknown>>> = {
  "HTTP/1.1": (record) => ask(pathOf(record), bytesOf(record.value_b64)),
  chunked: (record) =>
    new Promise((done) => {
      const headers = { ...AUTH, "transfer-encoding": "chunked" };
      const value = bytesOf(record.value_b64);
      const request = httpRequest(node.url + pathOf(record), { method: "POST", headers }, (reply) =>
        reply.resume().on("end", done),
      );
      request.write(value.subarray(0, 1));
      request.end(value.subarray(1));
    }),
  compressed: (record) =>
    fetch(node.url + pathOf(record), {
      method: "POST",
      headers: { ...AUTH, "content-encoding": "gzip" },
      body: gzipSync(bytesOf(record.value_b64)),
    }),
  "HTTP/2": async (record) => {
    const session = connect(node.url);
    const stream = session.request({ ":method": "POST", ":path": pathOf(record), ...AUTH });
    await new Promise((done) => stream.on("end", done).resume().end(bytesOf(record.value_b64)));
    session.close();
  },
  NDJSON: (record) => ask(pathOf(record, "produce-ndjson?encoding=b64&"), record.value_b64 || '""'),
  batch: (record) => ask("/broker/topics/t/produce-batch", { records: [record] }),
  transaction: (record) => ask("/broker/txn", { produce: [{ topic: "t", ...record }] }),
  "command line": ({ value_b64: value, key_b64: key, headers }) =>
    cli(
      [
        "produce",
        "t",
        "--b64",
        ...(key ? [`--key=${key}`] : []),
        ...(headers ? [`--headers=${JSON.stringify(headers)}`] : []),
      ],
      value || '""',
    ),
};

const written = Object.keys(WAYS_IN).flatMap((way, i) =>
  [
    ...ALWAYS,
    ...(way === "batch" || way === "transaction" ? EXACT : []),
    ...fc.sample(anyRecord, { seed: seed + i, numRuns: way === "command line" ? 6 : 20 }),
  ].map((record) => ({ way, record })),
);

/** Compares what was read with what was written, record by record, so that a failure names the way in. */
function expectAll(read: readonly Sent[], hasHeaders = true): void {
  const shown = ({ value_b64: value, key_b64: key, headers = {}, ...more }: Sent) => ({
    value:
      value !== null && value.length > 1000 ? Bun.hash(value) : hasHeaders ? value : (value ?? ""),
    exact: hasHeaders ? [more.event_time_ms, more.header_list] : [],
    key,
    headers: hasHeaders ? Object.entries(headers) : [],
  });
  expect(read.map((record, i) => [written[i]?.way, shown(record)])).toEqual(
    written.map(({ way, record }) => [way, shown(record)]),
  );
}

async function consume(topic: string): Promise<Sent[]> {
  const records: Sent[] = [];
  for (;;) {
    const { messages } = await ask(
      `/broker/consume/${topic}/g/0?encoding=b64&offset=${records.length}`,
    );
    if (messages.length === 0) return records;
    records.push(...messages);
  }
}

/** Leases all messages of the queue `q`, and fails them. */
async function leaseAndFail(): Promise<Sent[]> {
  const queue = { topic: "t", group: "q" };
  const leased: (Sent & { offset: number })[] = [];
  while (leased.length < written.length) {
    const { messages } = await ask("/broker/lease", {
      ...queue,
      limit: 1,
      wait_ms: 20_000,
      encoding: "b64",
    });
    expect(messages).toHaveLength(1);
    await ask("/broker/settle", { ...queue, retry: [{ lease: messages[0].lease }] });
    leased.push(...messages);
  }
  return leased.sort((one, other) => one.offset - other.offset);
}

describe(`any bytes, seed ${seed}`, () => {
  beforeAll(async () => {
    node = await startNode({ dataDir });
    for (const name of ["t", "dead"]) await ask("/broker/topics", { name, partitions: 1 });
    await ask("/broker/groups/t/q", { mode: "queue", max_attempts: 1, dead_letter: "dead" }, "PUT");
    await ask("/broker/groups/t/worker", { mode: "queue" }, "PUT");
    for (const { way, record } of written) await WAYS_IN[way]?.(record);
  }, 300_000);
  afterAll(async () => {
    await node.kill("SIGKILL");
    directory.clean();
  });

  test("consume", async () => expectAll(await consume("t")));

  test("tail, as events and as lines", async () => {
    const last = `{"offset":${written.length - 1},`;
    for (const accept of ["text/event-stream", "application/x-ndjson"]) {
      const reply = await fetch(`${node.url}/broker/tail/t?offset=0&encoding=b64`, {
        headers: { ...AUTH, accept },
      });
      const all = await readUntil(reply, (seen) => seen.endsWith("\n") && seen.includes(last));
      const lines = all.split("\n").map((line) => line.replace(/^data: /, ""));
      expectAll(lines.filter((line) => line.startsWith("{")).map((line) => JSON.parse(line)));
    }
  });

  test("SQL", async () => {
    const { rows } = await ask(
      "/broker/sql",
      'select hex(value), hex(key), headers, value is null, event_time_ms, header_list from t order by "offset"',
    );
    type Row = [string, string | null, string | object | null, boolean, number | null, unknown];
    const fromHex = (hex: string): string => b64(Buffer.from(hex, "hex"));
    expectAll(
      rows.map(([value, key, headers, isNull, time, list]: Row, i: number) => ({
        value_b64: isNull ? null : fromHex(value),
        event_time_ms: time ?? undefined,
        header_list:
          written[i]?.record.header_list && (typeof list === "string" ? JSON.parse(list) : list),
        key_b64: key === null ? undefined : fromHex(key),
        headers: typeof headers === "string" ? JSON.parse(headers) : (headers ?? undefined),
      })),
    );
  });

  test("ayder consume and ayder tail", async () => {
    expectAll(linesOf(await cli(["consume", "t", "--b64"])));
    const values = written.flatMap(({ record }) => [bytesOf(record.value_b64), Buffer.from("\n")]);
    expect((await cli(["consume", "t", "--raw"])).equals(Buffer.concat(values))).toBe(true);
    const tail = start(["tail", "t", "--since", "1h", "--b64"]);
    const out = await readUntil(
      new Response(tail.stdout),
      (seen) => seen.split("\n").length > written.length,
    );
    tail.kill();
    expectAll(linesOf(out));
  });

  test("ayder queue work", async () => {
    const script = 'echo "job $AYDER_KEY_B64 $(base64 | tr -d "\\n")"';
    const out = await cli([
      "queue",
      "work",
      "t",
      "worker",
      "--until-empty",
      "--",
      "sh",
      "-c",
      script,
    ]);
    const jobs = Array.from(`${out}`.matchAll(/^job (\S*) (\S*)$/gm));
    expectAll(
      jobs.map(([, key, value = ""]) => ({ value_b64: value, key_b64: key || undefined })),
      false,
    );
  });

  test("backup, restored as a topic and as a directory, and export", async () => {
    const [file, restored] = [join(directory.path, "backup"), join(directory.path, "restored")];
    await cli(["backup", node.url, file]);
    await cli(["restore", file, node.url, "--topic", "t", "--as", "copy"]);
    expectAll(await consume("copy"));
    await cli(["restore", file, restored]);
    expectAll(
      linesOf(await cli(["export", "--data", restored, "--topic", "t"])).map((line) => ({
        ...line,
        value_b64: line.value_b64 ?? (line.value === null ? null : b64(line.value)),
        key_b64: line.key === undefined ? line.key_b64 : b64(line.key),
      })),
    );
  });

  test("lease, dead letter and redrive", async () => {
    expectAll(await leaseAndFail());
    const letters = await consume("dead");
    const isSent = (i: number, name: string): boolean =>
      Object.hasOwn(written[i]?.record.headers ?? {}, name);
    expectAll(
      letters.map((letter, i) => ({
        ...letter,
        // A letter has seven more headers.
        header_list: letter.header_list?.slice(0, -7),
        headers: Object.fromEntries(
          Object.entries(letter.headers ?? {}).filter(([name]) => isSent(i, name)),
        ),
      })),
    );
    await cli(["queue", "redrive", "dead"]);
    expectAll(await leaseAndFail());
  });

  test("keys: put, transaction and ayder kv in; get, list, watch and ayder kv out", async () => {
    const values = [
      ...ALWAYS.map(({ value_b64: value }) => value ?? ""),
      ...fc.sample(bytes, { seed, numRuns: 11 }),
    ];
    const names = [...TRAPS, ...fc.sample(text, { seed, numRuns: 4 })];
    const stored = new Map(values.map((value, i) => [`${names[i]}-${i}`, value]));
    for (const [i, [key, value]] of [...stored].entries()) {
      const path = `/kv/n/${encodeURIComponent(key)}`;
      if (i % 3 === 1) await cli(["kv", "put", "n", b64(key), "--b64"], bytesOf(value));
      else if (i % 3 === 0) await ask(path, bytesOf(value), "PUT");
      else await ask("/broker/txn", { kv: [{ op: "put", key: `n/${key}`, value_b64: value }] });
      expect((await ask(path)).value).toBe(value);
      expect(b64(await cli(["kv", "get", "n", b64(key), "--b64", "--raw"]))).toBe(value);
    }
    const mapOf = (rows: readonly { key: string; value: string }[]) =>
      new Map(rows.map(({ key, value }) => [key, value]));
    expect(mapOf((await ask("/kv/n?values=1")).keys)).toEqual(stored);
    const listed = linesOf(await cli(["kv", "list", "n"]));
    expect(new Map(listed.map((row) => [row.key, row.value_b64 ?? b64(row.value)]))).toEqual(
      stored,
    );
    const watch = await fetch(`${node.url}/kv/n?watch=1&from=1`, { headers: AUTH });
    const events = await readUntil(watch, (seen) => seen.split("}\n\n").length > stored.size);
    expect(
      mapOf(
        events
          .split("\n")
          .filter((line) => line.startsWith("data: "))
          .map((line) => JSON.parse(line.slice(6))),
      ),
    ).toEqual(stored);
  });
});
