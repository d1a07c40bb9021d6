// Headers, delays, commits, lag and resumed streams on the binary, with and without HTTP threads.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { readUntil } from "../../suites/http/stream.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { program, type RunningNode, runCommand, startNode } from "../../support/process/node.ts";

const AUTH = { authorization: "Bearer dev" };

describe.each(["0", "2"])("with %s HTTP threads", (threads) => {
  const directory = temporaryDirectory();
  let node: RunningNode;
  beforeAll(async () => {
    const env = {
      RF_HTTP_THREADS: threads,
      RF_HTTP_THREADS_FROM: "0",
      RF_CORS_ORIGINS: "https://shop.example",
    };
    node = await startNode({ dataDir: directory.path, env });
  }, 60_000);
  afterAll(async () => {
    await node.kill("SIGKILL");
    directory.clean();
  });

  const get = (path: string, headers: object = AUTH) =>
    fetch(node.url + path, { headers: { ...headers } });
  const send = async (
    path: string,
    body?: object | string,
    headers = {},
    method = body === undefined ? "GET" : "POST",
  ) => {
    const text = typeof body === "object" ? JSON.stringify(body) : (body ?? null);
    return JSON.parse(
      await (
        await fetch(node.url + path, { method, headers: { ...AUTH, ...headers }, body: text })
      ).text(),
    );
  };
  const create = (name: string, more = {}) =>
    send("/broker/topics", { name, partitions: 2, ...more });
  const produce = (topic: string, query = "partition=0", headers = {}) =>
    send(`/broker/topics/${topic}/produce?${query}`, "x", headers);
  const headersIn = async (topic: string) =>
    (await send(`/broker/consume/${topic}/g/0`)).messages.map(
      ({ headers }: { headers: object }) => headers,
    );
  const raw = (request: string): Promise<string> =>
    new Promise((done) => {
      let reply = "";
      const socket = connect(Number(new URL(node.url).port), "127.0.0.1");
      socket
        .on("data", (piece) => {
          reply += piece;
        })
        .on("close", () => done(reply))
        .write(request);
    });

  test("header values are UTF-8, and a CloudEvent keeps its content type and is decoded", async () => {
    await create("h");
    await produce("h", "partition=0", {
      "record-a": Buffer.from("José").toString("latin1"),
      "record-b": "%41",
      "content-type": "text/xml",
    });
    await produce("h", "partition=0", {
      "ce-id": '"a\\"b"',
      "ce-subject": "Gr%C3%BC%C3%9Fe%2541",
      "ce-type": "100%",
      "content-type": "text/xml",
    });
    expect(await headersIn("h")).toEqual([
      { a: "José", b: "%41" },
      { "ce-id": 'a"b', "ce-subject": "Grüße%41", "ce-type": "100%", "content-type": "text/xml" },
    ]);
    for (const bad of ["[]", '{"a":1}', "{"])
      expect((await produce("h", `headers=${encodeURIComponent(bad)}`)).error).toBe(
        "invalid_parameter",
      );
  });

  test("a lone record header is stored without a length and without a host", async () => {
    await create("lone");
    const path = "/broker/topics/lone/produce?partition=0";
    const session = connectHttp2(node.url);
    const stream = session.request({ ":method": "POST", ":path": path, ...AUTH, "record-a": "1" });
    await new Promise((done) => stream.on("end", done).resume().end("x"));
    session.close();
    await raw(
      `POST ${path} HTTP/1.0\r\nAuthorization: Bearer dev\r\nContent-Length: 1\r\nRecord-a: 2\r\n\r\nx`,
    );
    expect(await headersIn("lone")).toEqual([{ a: "1" }, { a: "2" }]);
  });

  test("the reply repeats Connection: close", async () => {
    const rest =
      "HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer dev\r\nConnection: close\r\nContent-Length: 0\r\n\r\n";
    for (const start of [
      "GET /health",
      "GET /nowhere",
      "PUT /kv/n/k",
      "POST /broker/topics/c/produce",
    ])
      expect((await raw(`${start} ${rest}`)).match(/^connection: close/gim), start).toHaveLength(1);
  });

  test("pages may read Ayder-Covers", async () => {
    const { headers } = await get("/health", { origin: "https://shop.example" });
    expect(headers.get("access-control-expose-headers")).toContain("ayder-covers");
  });

  test("a delay is stored as a header, and holds its job back", async () => {
    await create("d");
    await send("/broker/groups/d/q", { mode: "queue" }, {}, "PUT");
    const later = Date.now() + 3_600_000;
    for (const delay of [{ delay_ms: 500_000 }, { not_before_ms: later }])
      await send("/broker/txn", { produce: [{ topic: "d", partition: 0, value: "x", ...delay }] });
    // An HTTP thread answers only after it has learnt the topic.
    for (let i = 0; i < 5; i++) await produce("d", "partition=0&delay_ms=700000");

    expect(await headersIn("d")).toEqual([
      { "delay-ms": "500000" },
      { "not-before-ms": `${later}` },
      ...Array(5).fill({ "delay-ms": "700000" }),
    ]);
    expect((await send("/broker/lease", { topic: "d", group: "q" })).messages).toEqual([]);
  });

  test("a transaction takes the commit of a consume, and a refusal names its part", async () => {
    await create("o");
    for (const partition of [0, 1]) await produce("o", `partition=${partition}`);
    const commit = { topic: "o", group: "g", offsets: (await send("/broker/consume/o/g")).commit };
    const beyond = { topic: "o", group: "other", partition: 0, offset: 9 };
    expect((await send("/broker/txn", { commit: [commit, beyond] })).failed).toEqual({ commit: 1 });
    expect((await send("/broker/txn", { commit: [commit] })).ok).toBe(true);
    expect((await send("/broker/groups/o/g")).lag).toBe(0);
  });

  test("lag counts partitions without a commit", async () => {
    await create("lag");
    for (const partition of [0, 1, 1]) await produce("lag", `partition=${partition}`);
    await send("/broker/commit", { topic: "lag", group: "g", partition: 0, offset: 0 });
    expect(await (await get("/metrics")).text()).toMatch(
      /^ayder_group_lag_records\{.*topic="lag".*partition="1".*\} 2$/m,
    );
    expect((await send("/broker/groups/lag")).groups).toEqual([
      { group: "g", partition: 0, committed_offset: 0, lag: 0 },
      { group: "g", partition: 1, committed_offset: null, lag: 2 },
    ]);
  });

  test("the first bytes of a stream have an id that resumes it without a gap", async () => {
    await create("s");
    await produce("s");
    const paths = [
      "/broker/tail/s",
      "/broker/tail/s/0",
      "/broker/tail/s/1",
      "/broker/tail/new",
      "/kv/s?watch=1",
    ];
    const ids: string[] = [];
    for (const path of paths)
      ids.push(
        /^id: (.*)$/m.exec(
          await readUntil(await get(path), (seen) => seen.includes("\n\n")),
        )?.[1] ?? "",
      );
    expect(ids.map((id) => id.split(/:[a-z]/)[0])).toEqual([
      "0:1,1:0",
      "0",
      "-1",
      "-1",
      expect.stringMatching(/^\d+$/),
    ]);
    for (const place of ["s/produce?partition=0", "s/produce?partition=1", "new/produce"])
      await send(`/broker/topics/${place}`, "gap");
    await send("/kv/s/gap", "x", {}, "PUT");
    for (const [i, path] of paths.entries()) {
      const reply = await get(path, { ...AUTH, "last-event-id": ids[i] });
      expect(await readUntil(reply, (seen) => seen.includes("}\n\n"))).toMatch(
        /^[^{]*\{[^\n]*"gap"/,
      );
    }
  });

  test("a stream ends when its short-lived token expires", async () => {
    const { token } = await send("/auth/token", { ttl_s: 2 });
    const paths = ["/broker/tail/none?", "/kv/none?watch=1&"].map(
      (path) => `${path}access_token=${token}`,
    );
    for (const reply of await Promise.all(paths.map((path) => get(path, {}))))
      expect(await reply.text()).toMatch(/token_expired|has expired/);
    expect(await (await get(paths[0] ?? "", {})).text()).toContain("access_token has expired");
  }, 30_000);

  if (threads !== "0") return;

  test("ayder produce takes more short lines than one request may have", async () => {
    const file = Bun.file(`${directory.path}/digits`);
    await file.write("1\n".repeat(200_000));
    const child = Bun.spawn([...program, "produce", "digits", "--url", node.url], { stdin: file });
    const lines = (await child.stdout.text()).trim().split("\n");
    expect(lines.reduce((sum, line) => sum + JSON.parse(line).count, 0)).toBe(200_000);
  });

  test("ayder groups reset does not take a number for a date", async () => {
    for (const to of ["-5", "1.5", "-2025"]) {
      const { err } = await runCommand([
        "groups",
        "reset",
        "t",
        "g",
        `--to=${to}`,
        "--url",
        node.url,
      ]);
      expect(err).toContain("must be earliest");
    }
  });

  test("commands reach a node on loopback without the proxy of the environment", async () => {
    await using proxy = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: () => new Response("", { status: 502 }),
    });
    const env = {
      HTTP_PROXY: proxy.url.href,
      http_proxy: proxy.url.href,
      RF_HTTP_PORT: new URL(node.url).port,
    };
    for (const args of [["healthcheck"], ["topics", "--url", node.url]])
      expect((await runCommand(args, { env })).code).toBe(0);
  });
});
