// The ingest route on a node process, with and without HTTP threads; Basic logins; tails that end; and the problem of refused writes.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { type RunningNode, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics } from "../../support/process/node-client.ts";

setDefaultTimeout(120_000);

const lines = (count, make = (i) => `{"n":${i}}`) =>
  Array.from({ length: count }, (_, i) => make(i));
const basic = (pair) => ({ authorization: `Basic ${btoa(pair)}` });

describe.each(["0", "1"])("with %s HTTP threads", (threads) => {
  const directory = temporaryDirectory();
  let node: RunningNode;
  const send = async (path, body, headers = {}, method = "POST") => {
    const init = { method, body, headers: { authorization: "Bearer dev", ...headers } };
    const reply = await fetch(new URL(path, node.url), init);
    return { status: reply.status, ...(await reply.json()) };
  };
  const ingest = (topic, body, query = "", headers = {}) =>
    send(`/broker/topics/${topic}/ingest?${query}`, body, headers);
  const records = async (topic, query = "") => {
    const text = await (await call(node.url, `/broker/tail/${topic}?until=end&${query}`)).text();
    return text
      .split("\n")
      .slice(0, -1)
      .map((line) => JSON.parse(line));
  };
  const values = async (topic) => (await records(topic)).map(({ value }) => value);
  const problemOf = async (topic) =>
    (await (await call(node.url, "/admin/problems")).json()).problems.find(
      (one) => one.topic === topic,
    );

  beforeAll(async () => {
    const env = { RF_HTTP_THREADS: threads, RF_HTTP_THREADS_FROM: "0" };
    node = await startNode({ dataDir: directory.path, env });
  });
  afterAll(async () => {
    await node[Symbol.asyncDispose]();
    directory.clean();
  });

  test("the forms in which files are saved give the same records", async () => {
    const events = ['{"city":"Köln"}', '{"city":"Oslo"}'];
    const text = `${events.join("\n")}\n`;
    const bodies = [
      text,
      `\ufeff${text.replaceAll("\n", "\r\n")}\x1a`,
      text.replaceAll("\n", "\r"),
      Buffer.from(`\ufeff${text}`, "utf16le"),
      Bun.gzipSync(text),
      `[${events}]`,
      events.join(""),
    ];

    for (const [i, body] of bodies.entries()) {
      expect(await ingest(`form${i}`, body)).toMatchObject({
        count: 2,
        skipped: 0,
        synced: true,
        created: true,
      });
      expect(await values(`form${i}`)).toEqual(events);
    }
    const zstd = { "content-encoding": "zstd" };
    const put = await send(
      "/broker/topics/put/ingest?items=logs",
      Bun.zstdCompressSync(`{"logs":[${events}]}`),
      zstd,
      "PUT",
    );
    expect([put.status, await values("put")]).toEqual([200, events]);
  });

  test("an empty body gets 200, and creates no topic", async () => {
    for (const body of ["", " \n", "[]"])
      expect(await ingest("none", body)).toEqual({ status: 200, ok: true, count: 0, skipped: 0 });
    expect((await ingest("none", "", "", { "content-encoding": "gzip" })).status).toBe(200);

    expect((await call(node.url, "/broker/tail/none?until=end")).status).toBe(404);
  });

  test("with the defaults, an event may be as large as the request, and of any depth", async () => {
    const events = ["a", "x".repeat(1_100_000), `${"[".repeat(5000)}${"]".repeat(5000)}`];
    const longKey = JSON.stringify({ k: "k".repeat(100_000) });

    expect(await ingest("large", events.join("\n"), "partition=0")).toMatchObject({
      count: 3,
      skipped: 0,
    });
    expect(await values("large")).toEqual(events);
    expect(await ingest("large", "x".repeat(16 << 20), "key=k")).toMatchObject({ count: 1 });
    expect(await ingest("large", longKey, "key_field=k")).toMatchObject({ count: 1, skipped: 0 });
  });

  test("an event that its topic excludes costs only itself, and the operator is told", async () => {
    await send("/broker/topics", '{"name":"bad","settings":{"max.message.bytes":"1000"}}');
    const large = `dump ${"x".repeat(2000)}`;
    const [body, agent] = [["a", large, "b"].join("\n"), { "user-agent": "Shipper/1" }];

    expect(await ingest("bad", body, "on_error=fail")).toMatchObject({ status: 413, event: 2 });
    expect(await ingest("bad", body, "", agent)).toMatchObject({
      status: 200,
      count: 2,
      skipped: 1,
    });
    expect(await ingest("bad", large, "", agent)).toMatchObject({
      status: 422,
      error: "nothing_stored",
    });

    expect(await values("bad")).toEqual(["a", "b"]);
    expect(await metrics(node.url, ["ayder_skipped_events_total"])).toEqual([2]);
    expect((await waitUntil("a problem", () => problemOf("bad"))).message).toMatch(
      /Shipper\/1.*max\.message\.bytes.*"dump xxx/,
    );
    expect(await node.line("writes_refused")).toMatchObject({ topic: "bad" });
  });

  test.each([
    ["application/msgpack", 415],
    ["application/vnd.apache.avro+binary", 415],
    ["application/cloudevents-batch+avro", 415],
    ["application/vnd.kafka.avro.v2+json", 200],
    ["application/octet-stream", 200],
  ])("a body of the type %s gets %d", async (type, status) => {
    expect((await ingest("typed", "{}", "", { "content-type": type })).status).toBe(status);
  });

  test("a compressed bomb, and a key that would multiply the body, are refused", async () => {
    const bomb = Bun.zstdCompressSync(Buffer.alloc(200 << 20, "\n"));

    expect((await ingest("bomb", bomb)).status).toBe(413);
    expect((await ingest("bomb", "a\n".repeat(100_000), `key=${"k".repeat(8000)}`)).status).toBe(
      413,
    );
  });

  test("a key from each event selects the partition that produce selects", async () => {
    await createTopic(node.url, "keyed", 8);
    const body = lines(20, (i) => JSON.stringify({ host: { name: `web${i % 5}` } }));

    const reply = await ingest(
      "keyed",
      [...body, "text"].join("\n"),
      "key_field=host.name&key=other",
    );

    expect(reply).toMatchObject({ count: 21, warnings: ["1 event without the field host.name"] });
    for (const { key, value, partition } of await records("keyed")) {
      expect(key).toBe(value === "text" ? "other" : JSON.parse(value).host.name);
      expect((await send(`/broker/topics/keyed/produce?key=${key}`, "x")).partition).toBe(
        partition,
      );
    }
  });

  test.each([
    ["", 250_000],
    ["key_field=n&partition=1", 25_000],
  ])(
    "a body of several parts keeps its order, and its repeat stores nothing: %s",
    async (query, count) => {
      const [topic, events] = [`many${count}`, lines(count)];
      await createTopic(node.url, topic, 3);
      const once = (some) => ingest(topic, some.join("\n"), query, { "idempotency-key": "k" });

      // As if an attempt had ended after its first part.
      await once(events.slice(0, count * 0.4));

      expect(await once(events)).toMatchObject({ count, duplicate: false, synced: true });
      expect(await once(events)).toMatchObject({ count, duplicate: true });
      expect(await values(topic)).toEqual(events);
    },
  );

  test("Protobuf is one record, and CloudEvents get the headers of Kafka's binding", async () => {
    const gzip = Bun.gzipSync("a\nb");
    const event = '{"specversion":"1.0",\n"id":"1"}';
    const typed = (type) => ({ "content-type": type });
    await createTopic(node.url, "whole", 1);

    await ingest("whole", gzip, "", typed("application/x-protobuf"));
    await ingest("whole", "[1,2]", "", { "ce-id": "a%20b", ...typed("application/json") });
    await ingest("whole", event, "", typed("application/cloudevents+json"));
    await ingest("whole", `[${event},${event}]`, "", typed("application/cloudevents-batch+json"));
    await ingest("whole", undefined, "", { "ce-id": "2" });

    expect((await records("whole", "encoding=b64"))[0].value_b64).toBe(gzip.toBase64());
    const structured = { value: event, headers: typed("application/cloudevents+json") };
    expect(await records("whole")).toMatchObject([
      { offset: 0 },
      { value: "[1,2]", headers: { ce_id: "a b", ...typed("application/json") } },
      structured,
      structured,
      structured,
      { value: null, headers: { ce_id: "2" } },
    ]);
  });

  test("an exporter of OpenTelemetry gets its reply in Protobuf", async () => {
    const headers = {
      "content-type": "application/x-protobuf",
      "user-agent": "OTel-OTLP-Exporter-Go/1",
    };
    const exported = async (body) => {
      const init = { method: "POST", body, headers: { ...headers, authorization: "Bearer dev" } };
      return (await fetch(new URL("/broker/topics/otlp/ingest", node.url), init)).bytes();
    };

    expect(await exported("\n\0")).toBeEmpty();
    expect(await exported("x".repeat(2e6))).toBeEmpty();
  });

  test("a first line that begins like UTF-16 costs no neighbour", async () => {
    expect(await ingest("odd", Buffer.from("\xff\xfe odd\na\nb", "latin1"))).toMatchObject({
      count: 3,
    });
  });

  test("null in a batch means absent, except as its value", async () => {
    const absent = [
      "key",
      "key_b64",
      "headers",
      "header_list",
      "partition",
      "delay_ms",
      "not_before_ms",
      "event_time_ms",
      "idempotency_key",
      "value_b64",
    ];
    const nulls = Object.fromEntries(absent.map((name) => [name, null]));
    await createTopic(node.url, "nulls", 1);
    const batch = [
      { value: "a", ...nulls },
      { value: null, ...nulls },
      { value: null, value_b64: "Yg==" },
    ];

    await send("/broker/topics/nulls/produce-batch", JSON.stringify({ records: batch }));

    expect(await values("nulls")).toEqual(["a", null, "b"]);
  });

  test("Basic takes the token as its password, and dev stays on this machine", async () => {
    const proxied = { "x-forwarded-for": "192.0.2.7" };
    for (const route of ["produce", "produce", "ingest"]) {
      const path = `/broker/topics/basic/${route}`;
      expect((await send(path, "x", basic("me:dev"))).status).toBe(200);
      expect((await send(path, "x", basic("dev:"))).status).toBe(401);
      expect((await send(path, "x", { ...basic("me:dev"), ...proxied })).status).toBe(403);
      expect((await send(path, "x", { ...basic(":dev"), host: "example.com" })).status).toBe(403);
    }
    const { token } = await send("/auth/token", JSON.stringify({ access: "read" }));
    const ask = (headers) => fetch(new URL("/broker/topics", node.url), { headers });

    expect((await ask(basic(`me:${token}`))).status).toBe(200);
    expect((await ask({ ...basic(`me:${token}`), ...proxied })).status).toBe(403);
    expect((await ask(basic("me:wrong"))).headers.get("www-authenticate")).toBe("Bearer");
  });

  test("refused writes raise a problem, but no conflict and no stranger does", async () => {
    for (const topic of ["refused", "quiet"])
      await send(`/broker/topics/${topic}/produce?partition=0`, "x");

    for (let i = 0; i < 25; i++) {
      await send("/broker/topics/quiet/produce?partition=0&expected_offset=0", "x");
      await send("/broker/topics/quiet/produce?partition=x", "x", { authorization: "Bearer no" });
      await send("/broker/topics/quiet/produce", "x", { "x-forwarded-for": "192.0.2.7" });
      await send("/broker/topics/refused/produce?partition=x", "x");
    }

    const { code, message } = await waitUntil("a problem", () => problemOf("refused"));
    expect([code, message]).toEqual(["writes_refused", expect.stringContaining("partition")]);
    expect(await problemOf("quiet")).toBeUndefined();
    expect(await (await call(node.url, "/metrics")).text()).toContain(
      'ayder_writes_refused{topic="refused"} 1',
    );
  });

  test.each([
    ["POST", "v1/logs", "404 route_not_found"],
    ["PUT", "produce", "405 method_not_allowed"],
    ["POST", "ingest/v1/logs/more", "404 route_not_found"],
  ])("%s to %s below a topic counts as a refused write", async (method, path, reason) => {
    const topic = `lost-${path.replaceAll("/", "-")}`;

    for (let i = 0; i < 25; i++) {
      await send(`/broker/topics/${topic}/${path}`, "x", {}, method);
      await send(`/broker/topics/strange/${path}`, "x", { authorization: "Bearer no" }, method);
    }

    expect((await waitUntil("a problem", () => problemOf(topic))).message).toContain(reason);
    expect(await problemOf("strange")).toBeUndefined();
  });

  test("a tail with an end takes every kind of start", async () => {
    await createTopic(node.url, "starts", 1);
    await ingest("starts", "a\nb");
    const betweenMs = Date.now() + 50;
    await waitUntil("a later time", () => Date.now() > betweenMs + 50);
    await ingest("starts", "c");
    const read = async (path, query, headers = {}) => {
      const url = new URL(`/broker/tail/${path}?until=end&encoding=raw&${query}`, node.url);
      return (await fetch(url, { headers: { authorization: "Bearer dev", ...headers } })).text();
    };

    for (const [path, offset, lastId] of [
      ["starts", "offsets=0:2", "0:2"],
      ["starts/0", "offset=2", "1"],
    ]) {
      expect(await read(path, "since=15m")).toBe("a\nb\nc\n");
      expect(await read(path, `since_ms=${betweenMs}`)).toBe("c\n");
      expect(await read(path, `since=${new Date(betweenMs).toISOString()}`)).toBe("c\n");
      expect(await read(path, `since_ms=${betweenMs + 3_600_000}`)).toBe("");
      expect(await read(path, offset)).toBe("c\n");
      expect(await read(path, "since=15m", { "last-event-id": lastId })).toBe("c\n");
      expect(await read(path, "since=15m&offset=0")).toContain("excludes offset");
    }
  });

  test("a tail with an end leaves out later records, and is cut if its topic is deleted", async () => {
    const events = lines(12_000, (i) => `${i}`.padEnd(1000));
    await createTopic(node.url, "ends", 2);
    expect(await values("ends")).toEqual([]);
    for (let i = 0; i < 4; i++) await ingest("ends", events.join("\n"));
    const open = () => call(node.url, "/broker/tail/ends?until=end&encoding=raw");

    const whole = await open();
    await ingest("ends", events.join("\n"));
    expect((await whole.text()).length).toBe(4 * 12_000 * 1001);
    expect(await records("ends/0", "offset=35998")).toMatchObject([
      { offset: 35_998 },
      { offset: 35_999 },
    ]);

    const curl = Bun.spawn(
      [
        "curl",
        "-sS",
        "-u",
        ":dev",
        `${node.url}/broker/tail/ends?until=end`.replace("//broker", "/broker"),
      ],
      { stderr: "ignore" },
    );
    const reader = curl.stdout.getReader();
    await reader.read();
    curl.kill("SIGSTOP");
    await call(node.url, "/broker/topics/ends", { method: "DELETE" });
    curl.kill("SIGCONT");
    while (!(await reader.read()).done);
    expect([18, 56]).toContain(await curl.exited);
  });
});
