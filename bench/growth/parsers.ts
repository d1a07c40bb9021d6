// The worst inputs for the parsers, searches and libraries that run on the main thread: cron expressions and time zones, JSON
// and its numbers, schemas, suggestions of names, regular expressions, signatures and decompression.

import { gzipSync } from "node:zlib";
import { TRANSACTION_CRONS_MAX } from "../../src/base/model/schedule.ts";
import { deliver } from "../../test/support/hooks.ts";
import { encodeBatch, GZIPPED } from "../../test/support/kafka-batch.ts";
import { batches, kafka, posting } from "./requests.ts";
import { createTopics, type Request, range, type Subject, send } from "./subject.ts";

const [RECORD_BYTES, BODY_BYTES] = [1_000_000, 16_000_000];
const TOPIC = "/broker/topics/t";
const json = JSON.stringify;
const filled = (part: string, bytes: number): string => part.repeat(bytes / part.length);

/** Work beside the topic `t`. */
const beside = (
  name: string,
  work: (subject: Subject) => Promise<unknown>,
  before?: (subject: Subject) => Promise<unknown>,
): Request => ({
  name,
  async prepare(subject) {
    await createTopics(subject, ["t"]);
    await before?.(subject);
    return () => work(subject);
  },
});

const ZONES = Intl.supportedValuesOf("timeZone");
const WORKDAYS = range(31, (i) => `${i + 1}W`);
/** A fifth Monday of February comes every 28 years. */
const rare = (i: number) => ({
  cron: `59 59 23 ${WORKDAYS} 2 +1#5`,
  time_zone: ZONES[i],
  value: "v",
});
const schedule = (subject: Subject, i: number, body: object, status = 200) =>
  send(subject, "PUT", `${TOPIC}/schedules/s${i}`, json(body), status);

const NESTED = `${"[".repeat(190)}${"]".repeat(190)}`;
/** The long integer asks for exact numbers. */
const documentOf = (item: string, bytes: number): string =>
  `{"id":12345678901234567890,"list":[${filled(`${item},`, bytes)}0]}`;

const transacting = (name: string, item: string, status = 200): Request =>
  posting(
    `txn: a value of ${name}`,
    "/broker/txn",
    () => `{"produce":[{"topic":"t","value":${documentOf(item, RECORD_BYTES)}}]}`,
    status,
  );

const hook = (name: string, item: string): Request =>
  beside(
    `hook: ${name}`,
    async ({ url }) => {
      const body = documentOf(item, RECORD_BYTES);
      const { status } = await deliver(url, "stripe", body);
      if (status !== 200) throw new Error(`The hook has answered with ${status}`);
    },
    (subject) => createTopics(subject, ["events"]),
  );

const query = (name: string, filter: () => string, status = 200): Request =>
  posting(
    `query: ${name}`,
    "/broker/query",
    () => `{"source":{"topic":"t"},"filter":[${filter()}]}`,
    status,
  );
const among = (item: string) => () =>
  `{"field":"a","op":"eq","value":[${`${item},`.repeat(Math.min(99_000, RECORD_BYTES / (item.length + 1)))}12345678901234567890]}`;
const lines = (name: string, body: () => string | Uint8Array, status = 200): Request =>
  posting(`produce-ndjson: ${name}`, `${TOPIC}/produce-ndjson`, body, status);
const batch = (name: string, record: string, status = 200): Request =>
  posting(
    `produce-batch: ${name}`,
    `${TOPIC}/produce-batch`,
    () => `{"records":[${filled(`${record},`, BODY_BYTES)}{"value":1}]}`,
    status,
  );

const altering = (name: string, topics: number, setting: object): Request =>
  kafka(`IncrementalAlterConfigs: ${name}`, async (subject) => {
    const names = range(topics, (i) => `t${i}`);
    await createTopics(subject, names);
    return { resources: names.map((name) => ({ type: 2, name, settings: [setting] })) };
  });

const packed = (name: string, attributes: number, bytes: () => Uint8Array): Request =>
  kafka(`Produce: ${name}`, () => batches(1, encodeBatch([{}], { attributes, pack: bytes })));

export const PARSERS: readonly Request[] = [
  beside("cron: never due", (subject) =>
    schedule(subject, 0, { cron: `0 9 ${WORKDAYS} * +0`, value: "v" }, 400),
  ),
  posting("cron: a transaction of rare ones", "/broker/txn", () =>
    json({
      schedule: range(TRANSACTION_CRONS_MAX, (i) => ({ topic: "t", name: `s${i}`, ...rare(i) })),
    }),
  ),
  beside(
    "cron: a list of 200 rare ones",
    (subject) => send(subject, "GET", `${TOPIC}/schedules?limit=200`),
    async (subject) => {
      for (let i = 0; i < 200; i++) await schedule(subject, i, rare(i));
    },
  ),
  beside(
    "cron: 1,000 long ones fire each second",
    () => Bun.sleep(3000),
    (subject) =>
      Promise.all(
        range(1000, (i) => {
          const cron = `${"0-59,".repeat(95)}${i % 60} * * * * 0-6`;
          return schedule(subject, i, { cron, time_zone: ZONES[i % 401], value: "v" });
        }),
      ),
  ),
  hook("small numbers", "0"),
  hook("tiny numbers", "1e-2000"),
  hook("nested lists", NESTED),
  transacting("small numbers", "0"),
  transacting("long decimals", "1.2345678901234567891e-9", 413),
  transacting("nested lists", NESTED),
  query(
    "a long string in nested lists",
    among(`${"[".repeat(180)}"€${"x".repeat(990_000)}"${"]".repeat(180)}`),
  ),
  query("small numbers", among("0")),
  query("long decimals", among("1.2345678901234567891e-99")),
  query("long rows of zeros", among(`1.${"0".repeat(990)}e-99`)),
  query(
    "deep and wide conditions",
    () =>
      `${'{"not":'.repeat(190)}{"any":[${range(19_000, () => '{"field":"a","op":"eq","value":1}')}]}${"}".repeat(190)}`,
    400,
  ),
  query("misspelt operators", () => `${range(490, () => json({ op: "x".repeat(2000) }))}`, 400),
  beside(
    "sql: 9,900 topics that differ in case",
    (subject) =>
      send(
        subject,
        "POST",
        "/broker/sql",
        `select * from aaaaaaaaaaaaaa -- ${filled("a ", 990_000)}`,
      ),
    (subject) =>
      createTopics(
        subject,
        range(9900, (i) => range(14, (bit) => "aA"[(i >> bit) & 1]).join("")),
      ),
  ),
  posting(
    "sql: a long duration",
    "/broker/sql",
    () => json({ sql: "select 1", since: filled("1", RECORD_BYTES) }),
    400,
  ),
  posting(
    "txn: unknown members",
    "/broker/txn",
    () => `{${range(49_000, (i) => `"unknown_${i}":0`)}}`,
    400,
  ),
  posting(
    "txn: many conditions",
    "/broker/txn",
    () =>
      json({
        expect: range(9900, () => ({
          topic: "t",
          group: "g",
          partition: 0,
          committed_offset: null,
        })),
      }),
    413,
  ),
  posting(
    "token: a long scope",
    "/auth/token",
    () => json({ topics: `${filled("a", RECORD_BYTES)}!` }),
    400,
  ),
  lines("almost a table", () => filled("a, a", 1024)),
  lines("joined objects", () => filled("{}", BODY_BYTES), 413),
  lines("one array of lines", () => `[${filled("\n0,", BODY_BYTES)}0]`, 413),
  lines("blank lines", () => `${filled(" \n", BODY_BYTES)}{}`),
  batch("nested values", `{"value":[${filled("[[]],", 100_000)}0]}`),
  batch("lists of empty headers", `{"value":1,"header_list":[${filled("{},", 15_000)}{}]}`, 400),
  batch("many headers", `{"value":1,"headers":{${range(1000, (i) => `"${i}":""`)}}}`),
  beside(
    "search: a text that almost matches everywhere",
    (subject) =>
      send(subject, "GET", `${TOPIC}/messages?text=${filled("a", 99)}b${filled("a", 99)}`),
    async (subject) => {
      for (const letter of "aİaİ")
        await send(
          subject,
          "POST",
          `${TOPIC}/produce`,
          filled(letter, RECORD_BYTES / Buffer.byteLength(letter)),
        );
    },
  ),
  beside("manual: the first search", (subject) => send(subject, "GET", "/docs?q=e+t+a+o+i+n+s+r")),
  beside("manual: the first OpenAPI document", (subject) => send(subject, "GET", "/openapi.json")),
  altering("long ratios", 2000, {
    name: "min.cleanable.dirty.ratio",
    value: `${filled("1", 250)}x`,
  }),
  altering("long lists", 500, {
    name: "cleanup.policy",
    operation: 3,
    value: filled("a,", 32_000),
  }),
  packed("empty members of gzip", 1, () => Buffer.concat(range(6500, () => gzipSync("")))),
  packed("empty frames of zstd", 4, () => Buffer.alloc(9 * 65_000, Bun.zstdCompressSync(""))),
  packed("single bytes of Snappy", 2, () =>
    Buffer.concat([Buffer.from([128, 128, 224, 3]), Buffer.alloc(15 << 20)]),
  ),
  kafka("Produce: 800,000 headers in gzip", () => {
    const headers = range(1000, () => ["", null] as const);
    return batches(
      1,
      encodeBatch(
        range(800, () => ({ key: "k", headers })),
        GZIPPED,
      ),
    );
  }),
];
