// The largest request and reply of each HTTP route, and the data that makes the replies large.

import { randomBytes } from "node:crypto";
import { gzipSync, zstdCompressSync } from "node:zlib";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import { putRecord, recordSize } from "../../src/base/model/record.ts";
import { SIGNERS } from "../../test/support/hooks.ts";
import { createTopics, range, type Subject, send } from "../growth/subject.ts";
import { createQueue } from "./owners.ts";

/** One request, which many clients send at once. */
export interface Largest {
  /** Replaces the path of the OpenAPI document. */
  readonly path?: string;
  readonly body?: string | Uint8Array;
  readonly headers?: Readonly<Record<string, string>>;
  /** The status that an idle node answers with, if it is not 200. */
  readonly status?: number;
  readonly clients?: number;
}

const MB = 1_000_000;
const noise = (chars: number): string => randomBytes(chars / 2).toString("hex");
const json = (value: unknown): string => JSON.stringify(value);
/** Most JSON routes have no use for 1 MiB, but take it. */
const padded = (value: unknown): string => json(value).padEnd(1 << 20);
const lines = (count: number, chars: number): string =>
  range(count, (n) => `${json({ n, text: "x".repeat(chars) })}\n`).join("");
const headers = Object.fromEntries(range(16, (i) => [`h${i}`, noise(256)]));
const jobs = { topic: "jobs", group: "q" };
const JOBS = "/broker/groups/jobs/q";
const QUEUE = { mode: "queue", order: "key" };
const KEYS = range(16, (i) => `key=${i}`).join("&");

/** Stores what the reads of `largestRequests` return. */
export async function storeLargest(subject: Subject): Promise<void> {
  const post = (path: string, body: unknown) => send(subject, "POST", path, json(body));
  await createTopics(subject, ["sink", "events", "_schemas"]);
  await createTopics(
    subject,
    range(40, (i) => `wide-${i}`),
    256,
  );
  await createQueue(subject, "big");
  await createTopics(subject, ["jobs"]);
  await send(subject, "PUT", JOBS, json(QUEUE));
  for (const i of range(16, (at) => at)) {
    await send(subject, "PUT", `/kv/big/${i}`, i % 2 ? noise(MB) : "\u0001".repeat(MB));
    for (const n of [i, i + 16])
      await send(subject, "POST", "/broker/topics/big/produce", json({ n, text: noise(MB) }));
  }
  for (const i of range(4, (at) => at))
    await send(
      subject,
      "PUT",
      `/broker/topics/sink/schedules/a${i}`,
      json({ every_ms: 1e9, value: noise(MB / 10) }),
    );
  await post("/broker/topics/jobs/produce-batch", {
    records: range(2000, () => ({ key: noise(1024), value: noise(1024), headers })),
  });
  await post("/broker/lease", { ...jobs, limit: 500, lease_ms: 3_600_000 });
  await post("/broker/txn", {
    schedule: range(1000, (i) => ({
      topic: "sink",
      name: `t${i}`,
      at_ms: 4e12,
      value: noise(2000),
    })),
  });
  const records = range(256, (partition) => ({ partition, value: "v" }));
  await post("/broker/topics/wide-0/produce-batch", { records });
  const offsets = Object.fromEntries(range(256, (i) => [i, 0]));
  for (const i of range(200, (at) => at))
    await post("/broker/commit", { topic: "wide-0", group: `g${i}`, offsets });
}

function encodedRecord(): Uint8Array {
  const [value, bytes] = [Buffer.from(noise(MB)), new Uint8Array(recordSize(-1, -1, MB))];
  putRecord(bytes, 0, undefined, undefined, value, 0, MB);
  return bytes;
}

function writes(): Record<string, Largest[]> {
  const topic = "/broker/topics/sink";
  const bulk = [lines(100_000, 130), lines(16, MB)];
  const ingest = [...bulk, `[${range(100_000, () => json("x".repeat(150)))}]`];
  const packed = (path: string): Largest[] =>
    [lines(10_000, 100), lines(15, MB)].flatMap((text, i) =>
      Object.entries({ gzip: gzipSync(text), zstd: zstdCompressSync(text) }).map(([name, body]) => {
        return { path, body, headers: { "content-encoding": name }, clients: i ? 100 : 400 };
      }),
    );
  const zeros = range(400_000, () => 0);
  const to = (path: string, ...bodies: (string | Uint8Array)[]): Largest[] =>
    bodies.map((body) => ({ path, body }));
  return {
    produce: to(`${topic}/produce`, noise(MB)),
    produceEncoded: to(`${topic}/produce-encoded`, encodedRecord()),
    produceNdjson: [
      ...to(`${topic}/produce-ndjson`, ...bulk),
      ...packed(`${topic}/produce-ndjson`),
    ],
    produceBatch: to(
      `${topic}/produce-batch`,
      json({ records: range(10_000, () => ({ value: noise(1400), headers: { a: "b" } })) }),
    ),
    ingest: [...to(`${topic}/ingest`, ...ingest), ...packed(`${topic}/ingest`)],
    ingestByPut: to(`${topic}/ingest?key_field=n`, lines(100_000, 130)),
    postKey: to("/kv/sink/a", noise(MB)),
    putKey: to("/kv/sink/a", noise(MB)),
    transact: to(
      "/broker/txn",
      json({ produce: range(1000, () => ({ topic: "sink", value: noise(15_000) })) }),
      json({ produce: range(4, () => ({ topic: "sink", value: zeros })) }),
    ),
    setSchedule: to(
      `${topic}/schedules/a0`,
      json({ every_ms: 1e9, value: noise(MB / 10) }).padEnd(1 << 20),
    ),
    // The body is parsed whole before its unknown field is refused.
    commit: [
      {
        body: json({ topic: "big", group: "g", partition: 0, offset: 1, value: noise(15 * MB) }),
        status: 400,
      },
    ],
    // The body is parsed whole before its leases turn out to be invalid.
    settle: [
      {
        body: json({ ...jobs, retry: range(1000, () => ({ lease: "x", reason: noise(15_000) })) }),
        status: 400,
      },
    ],
  };
}

function telemetry(): Record<string, Largest[]> {
  const text = "x".repeat(200);
  const many = <T>(item: T): T[] => range(50_000, () => item);
  const to = (signal: string, body: string | Uint8Array, type = "json"): Largest => ({
    path: `/broker/topics/sink/ingest/v1/${signal}`,
    body,
    headers: { "content-type": `application/${type}` },
  });
  const field = (number: number, content: Uint8Array): Uint8Array =>
    new BinaryWriter().tag(number, WireType.LengthDelimited).bytes(content).finish();
  const record = field(2, field(5, field(1, Buffer.from(text))));
  const logRecords = many({ body: { stringValue: text } });
  const spans = many({ traceId: noise(32), spanId: noise(16), name: text });
  const metrics = [{ name: text, gauge: { dataPoints: many({ asDouble: 1 }) } }];
  return {
    ingestLogs: [
      to("logs", json({ resourceLogs: [{ scopeLogs: [{ logRecords }] }] })),
      to("logs", field(1, field(2, Buffer.concat(many(record)))), "x-protobuf"),
    ],
    ingestTraces: [to("traces", json({ resourceSpans: [{ scopeSpans: [{ spans }] }] }))],
    // Each record repeats its metric, so this small body becomes a large one.
    ingestMetrics: [to("metrics", json({ resourceMetrics: [{ scopeMetrics: [{ metrics }] }] }))],
  };
}

function queries(): Record<string, Largest[]> {
  const source = { topic: "big", limit: 32 };
  const filter = range(9, () => ({ field: "n", op: "in", value: range(10_000, (i) => i) }));
  const records = range(1000, () => ({ value_b64: noise(15_000) }));
  return {
    query: [{ body: json({ source: { ...source, limit: 12 }, filter }) }],
    join: [
      {
        body: padded({
          left: source,
          right: { ...source, limit: 4 },
          on: { left_key: "n", right_key: "n" },
        }),
      },
    ],
    sql: [{ body: padded({ sql: "select value from big limit 12" }) }],
    decode: [{ body: json({ topic: "big", records }) }],
  };
}

const READS: Readonly<Record<string, readonly string[]>> = {
  listTopics: ["/broker/topics?limit=1000"],
  getTopic: ["/broker/topics/wide-0"],
  consume: ["/broker/consume/big/r/0?offset=0&max_bytes=16777216&encoding=b64"],
  consumeTopic: ["/broker/consume/big/r?offset=0&max_bytes=16777216"],
  tail: ["/broker/tail/big/0?offset=28&until=end"],
  tailTopic: ["/broker/tail/big?offsets=0:28&until=end"],
  listMessages: ["/broker/topics/jobs/messages?limit=1000"],
  getMessage: ["/broker/topics/big/messages/0/1"],
  listAllGroups: ["/broker/groups?limit=1000"],
  listGroups: ["/broker/groups/wide-0"],
  getGroup: ["/broker/groups/wide-0/g0"],
  listGroupMembers: ["/broker/groups/wide-0/g0/members"],
  listLeases: [`${JOBS}/leases?limit=1000`],
  listJobs: [`${JOBS}/jobs?limit=1000`],
  showJob: ["/broker/groups/big/q/jobs/0/31"],
  queueHistory: [`${JOBS}/history`],
  searchJobs: [`${JOBS}/search?limit=1000`],
  getSchedule: ["/broker/topics/sink/schedules/a1"],
  listSchedules: ["/broker/topics/sink/schedules?limit=200"],
  listAllSchedules: ["/broker/schedules?limit=200"],
  listKeys: [
    `/kv/big?${KEYS}`,
    `/kv/big?${KEYS}&encoding=text`,
    "/kv/big?values=1",
    "/kv/big?values=1&encoding=text",
  ],
  getKey: ["/kv/big/0?encoding=text"],
  getKeyMeta: ["/kv/big/0/meta"],
  consoleFile: ["/console/console.js"],
  docs: ["/docs?q=memory+limit+overloaded"],
  docsPage: ["/docs/reference/http"],
};

/** The routes that take a small JSON body, with one that changes nothing of importance, and its status. */
const SMALL: Readonly<Record<string, readonly [path: string, body: object, status?: number]>> = {
  createTopic: ["/broker/topics?existing=1", { name: "sink", partitions: 1 }],
  configureTopic: ["/broker/topics/wide-1/settings", { settings: { "retention.ms": 1e12 } }],
  setQueue: [JOBS, QUEUE],
  resetGroup: ["/broker/groups/wide-0/g1/reset", { to: "earliest" }],
  lease: [
    "/broker/lease",
    { topic: "big", group: "q", limit: 1000, lease_ms: 1000, encoding: "b64" },
  ],
  redrive: ["/broker/redrive", { from: "big" }],
  discardDead: ["/broker/discard-dead", { from: "missing" }, 404],
  pauseQueue: [`${JOBS}/pause`, { key: "k" }],
  resumeQueue: [`${JOBS}/resume`, { key: "k" }],
  discardJobs: [`${JOBS}/discard`, { state: "dead", all: true }],
  redriveQueue: [`${JOBS}/redrive`, {}],
  deleteBefore: ["/broker/delete-before", { topic: "wide-1", partition: 0, before_offset: 0 }],
  setRetention: ["/broker/retention", { topic: "sink", max_bytes: 100 * MB }],
  collect: ["/admin/sealed/gc", { max_age_ms: 1e12 }],
  abortKafkaTransaction: ["/admin/kafka/transactions/abort", { transactional_id: "x" }, 404],
  claimBucket: ["/admin/bucket/claim", {}, 404],
  createToken: ["/auth/token", {}],
  backupSince: ["/admin/backup", { incarnation: "x", backups: [] }],
  addNode: ["/ha/membership/add", { node_id: "x" }, 400],
  promoteNode: ["/ha/membership/promote", { node_id: "x" }, 404],
  removeNode: ["/ha/membership/remove", { node_id: "x" }, 404],
  transferLeadership: ["/ha/transfer", { node_id: "x" }, 404],
};

/** The requests by operation id. A route that is not listed takes no body, and any names will do in its path. */
export async function largestRequests(): Promise<Record<string, readonly Largest[]>> {
  const event = json({ data: range(400_000, () => 0) });
  const entries: [string, Largest[]][] = [
    ...Object.entries(READS).map(([id, paths]): [string, Largest[]] => [
      id,
      paths.map((path) => ({ path })),
    ]),
    ...Object.entries(SMALL).map(([id, [path, body, status = 200]]): [string, Largest[]] => [
      id,
      [{ path, body: padded(body), status }],
    ]),
    ["receiveHook", [{ path: "/hooks/plain", body: event, headers: await SIGNERS.plain(event) }]],
  ];
  return { ...Object.fromEntries(entries), ...writes(), ...telemetry(), ...queries() };
}
