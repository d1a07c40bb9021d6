// OTLP over HTTP on a node process: the records, the replies in both encodings, and the limits of a batch's expansion.

import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { BinaryReader, BinaryWriter } from "@bufbuild/protobuf/wire";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

setDefaultTimeout(120_000);
const directory = temporaryDirectory();
const node = await startNode({ dataDir: directory.path, env: { RF_BODY_BYTES_MAX: "2MiB" } });
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  directory.clean();
});

const PROTOBUF = "application/x-protobuf";
const post = (path, body, headers = {}) =>
  fetch(new URL(path, node.url), {
    method: "POST",
    body,
    headers: { authorization: "Bearer dev", ...headers },
  });
const exported = (topic, body, signal = "logs", headers = {}) => {
  const isBinary = body instanceof Uint8Array;
  const type = isBinary ? PROTOBUF : "application/json";
  return post(
    `/broker/topics/${topic}/ingest/v1/${signal}`,
    isBinary ? body : JSON.stringify(body),
    { "content-type": type, ...headers },
  );
};
const values = async (topic) => {
  const text = await (await call(node.url, `/broker/tail/${topic}?until=end&encoding=raw`)).text();
  return text.split("\n").filter(Boolean);
};
const field = (number, ...parts) =>
  new BinaryWriter()
    .tag(number, 2)
    .bytes(Buffer.concat(parts.flat().map((part) => Buffer.from(part))))
    .finish();
const attribute = (key, value) => ({ key, value });
const logs = (logRecords, attributes = [attribute("service.name", { stringValue: "shop" })]) => ({
  resourceLogs: [{ scopeLogs: [{ logRecords, scope: { name: "app" } }], resource: { attributes } }],
});
/** The number and the message of a `Status` or a `partial_success`. */
const numberAndMessage = (bytes) => {
  const reader = new BinaryReader(bytes);
  return [reader.tag() && reader.int32(), reader.tag() && reader.string()];
};

test("a log record stands alone, also if its resource comes after it, and SQL reads it", async () => {
  const record = {
    observedTimeUnixNano: "1767225600000000001",
    severityNumber: 17,
    traceId: "0AF7651916CD43DD8448EB211C80319C",
    body: { stringValue: "a\nb" },
    attributes: [attribute("id", { intValue: "9007199254740993" })],
    future: [1],
  };
  const reply = await exported("logs", logs([record]));

  expect([reply.status, await reply.json()]).toEqual([200, {}]);
  const time = '"2026-01-01T00:00:00.000000001Z"';
  expect(await values("logs")).toEqual([
    `{"signal":"logs","time":${time},"observed_time":${time},"severity_number":17,"body":"a\\nb","trace_id":"0af7651916cd43dd8448eb211c80319c","attributes":{"id":9007199254740993},"scope":{"name":"app","attributes":{}},"service":"shop","resource":{"service.name":"shop"}}`,
  ]);
  const sql =
    "select date_trunc('minute', time), service, count(*) from logs where time < now() group by all";
  expect((await (await post("/broker/sql", sql)).json()).rows).toEqual([
    ["2026-01-01 00:00:00", "shop", 1],
  ]);
});

test("strings that are not UTF-8 keep their bytes, and stay apart as keys", async () => {
  const pair = (key, text) =>
    field(6, field(1, Buffer.from(key, "latin1")), field(2, field(1, Buffer.from(text, "latin1"))));
  await exported("latin", field(1, field(2, field(2, pair("\xf6", "K\xf6ln"), pair("\xfc", "b")))));

  expect(JSON.parse((await values("latin"))[0]).attributes).toEqual({
    "\ufffd [base64:9g==]": "K\ufffdln [base64:S/Zsbg==]",
    "\ufffd [base64:/A==]": "b",
  });
});

test("an integer is exact in any notation", async () => {
  const texts = ["18446744073709551615", "9007199254740993e0", "-1.5e1", "1200e-2", "1e+300"];
  await exported("integers", logs(texts.map((intValue) => ({ body: { intValue } }))));

  expect((await values("integers")).map((line) => /"body":([^,]+)/.exec(line)[1])).toEqual([
    "18446744073709551615",
    "9007199254740993",
    "-15",
    "12",
    "1e+300",
  ]);
});

test("the reply warns of unknown fields that may hold records", async () => {
  const body = logs([{}]);
  body.resourceLogs.push({ instrumentationLibraryLogs: [{ logRecords: [{}] }] });

  expect((await (await exported("older", body)).json()).partialSuccess).toEqual({
    rejectedLogRecords: "0",
    errorMessage: "1 unknown field beside the events ignored",
  });
});

test("what a topic excludes is counted in partial_success, in the request's encoding", async () => {
  await post("/broker/topics", '{"name":"small","settings":{"max.message.bytes":"1000"}}');
  const texts = ["a", "x".repeat(2000), "y".repeat(2000)];

  const json = await exported(
    "small",
    logs(texts.map((stringValue) => ({ body: { stringValue } }))),
  );
  const binary = await exported(
    "small",
    field(
      1,
      field(
        2,
        texts.map((text) => field(2, field(5, field(1, text)))),
      ),
    ),
  );

  const errorMessage = expect.stringContaining("max.message.bytes");
  expect(await json.json()).toEqual({ partialSuccess: { rejectedLogRecords: "2", errorMessage } });
  expect(binary.headers.get("content-type")).toBe(PROTOBUF);
  expect(numberAndMessage((await binary.bytes()).subarray(3))).toEqual([2, errorMessage]);
  expect(await values("small")).toHaveLength(2);
});

test.each([
  ["traces", { resourceSpans: [], future: 1 }],
  ["logs", { resourceLogs: [{ scopeLogs: [{ logs: [{}] }] }] }],
  ["logs", { level: "info" }],
])("an export of %s with only unknown fields succeeds with a warning", async (signal, body) => {
  const reply = await exported("future", body, signal);

  expect([reply.status, (await reply.json()).partialSuccess?.errorMessage]).toEqual([
    200,
    "1 unknown field beside the events ignored",
  ]);
});

test("an export of which the topic excludes everything gets 400", async () => {
  await post("/broker/topics", '{"name":"tiny","settings":{"max.message.bytes":"1000"}}');
  const reply = await exported("tiny", logs([{ body: { stringValue: "x".repeat(2000) } }]));

  expect([reply.status, await reply.json()]).toEqual([
    400,
    { code: 3, message: expect.stringMatching(/^nothing_stored: /) },
  ]);
});

test("an error is a Status in the request's encoding, and an empty request succeeds", async () => {
  const wrong = { authorization: "Bearer wrong" };
  const [json, binary] = [
    await exported("t", {}, "logs", wrong),
    await exported("t", new Uint8Array(0), "traces", wrong),
  ];

  expect([json.status, await json.json()]).toEqual([
    401,
    { code: 16, message: expect.stringMatching(/^unauthorized: /) },
  ]);
  expect(numberAndMessage(await binary.bytes())).toEqual([
    16,
    expect.stringMatching(/^unauthorized: /),
  ]);
  for (const body of [{}, { resourceMetrics: [] }, new Uint8Array(0)])
    expect((await exported("t", body, "metrics")).status).toBe(200);
  expect((await exported("t", {}, "logs", { "content-type": "text/plain" })).status).toBe(415);
});

const nested = (depth) =>
  depth === 0 ? { intValue: 1 } : { kvlistValue: { values: [attribute("a", nested(depth - 1))] } };
const huge = [attribute("a", { stringValue: "x".repeat(1 << 20) })];

test.each([
  ["another signal", logs([{}]), "traces", 400, "no traces"],
  [
    "a value of two types",
    logs([{ body: { stringValue: "a", intValue: 1 } }]),
    "logs",
    400,
    "two types",
  ],
  ["half a byte", logs([{ body: { bytesValue: "A" } }]), "logs", 400, "base64"],
  [
    "a wrong value after a good record",
    logs([{}, { timeUnixNano: "soon" }]),
    "logs",
    400,
    "time_unix_nano",
  ],
  ["a deep attribute", logs([{ body: nested(200) }]), "logs", 400, "nested deeper"],
  [
    "a record of too many values",
    logs([{ attributes: new Array(250_000).fill({}) }]),
    "logs",
    413,
    "200000 values",
  ],
  [
    "a large resource for many records",
    logs(new Array(40).fill({}), huge),
    "logs",
    413,
    "16 times",
  ],
  [
    "a million empty spans",
    field(1, field(2, Buffer.alloc(2e6, "\x12\x00"))),
    "traces",
    413,
    "4 times",
  ],
])("%s is refused, and nothing is stored", async (_, body, signal, status, reason) => {
  const reply = await exported("refused", body, signal);

  expect([reply.status, await reply.text()]).toEqual([status, expect.stringContaining(reason)]);
  expect((await call(node.url, "/broker/topics/refused")).status).toBe(404);
});

test("a record that would outgrow a body in bytes, but not in characters, is not left out", async () => {
  const service = [attribute("service.name", { stringValue: "\u4e2d".repeat(400_000) })];

  expect((await exported("wide", logs([{}], service))).status).toBe(413);
});

test("a batch that grows beyond the size of a body is stored whole and in order, and once under an idempotency key", async () => {
  const records = Array.from({ length: 20 }, (_, i) => ({ body: { intValue: i } }));
  for (let i = 0; i < 2; i++)
    expect(
      (await exported("grown", logs(records, huge), "logs", { "idempotency-key": "k" })).status,
    ).toBe(200);

  expect((await values("grown")).map((value) => JSON.parse(value).body)).toEqual([
    ...records.keys(),
  ]);
});
