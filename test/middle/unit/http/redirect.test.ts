// Writes on a node that is not the leader are redirected and never executed. Reads work as usual.

import { describe, expect, test } from "bun:test";
import { connect } from "node:http2";
import { refuse } from "../../../../src/base/model/errors.ts";
import { ErrorReplies } from "../../../../src/server/http/errors.ts";
import { ContractClient, type Reply } from "../../../suites/http/client.ts";
import { sendRaw } from "../../../suites/http/raw.ts";
import { hasTools } from "../../../support/available.ts";
import {
  follow,
  type HttpNode,
  refuseWrites,
  startHttpNode,
} from "../../../support/sim/http-node.ts";

const LEADER = "https://leader.example:1109";

/** Routes with other methods than GET that a follower handles itself. All others are redirected to the leader. */
const LOCAL = [
  "POST /admin/backup",
  "POST /admin/compact",
  "POST /admin/erase",
  "POST /auth/token",
  "POST /broker/decode",
  "POST /broker/join",
  "POST /broker/query",
  "POST /broker/sql",
];
/** POST routes that only read. A follower redirects them only for in-memory ("rocket") topics. */
const READS = [
  "POST /broker/decode",
  "POST /broker/join",
  "POST /broker/query",
  "POST /broker/sql",
];

interface Operation {
  readonly responses: Readonly<Record<string, unknown>>;
}

/** All routes of the OpenAPI document with other methods than GET, with values for their parameters. Hooks never redirect. */
async function writesOf(server: HttpNode) {
  const document = (await (await fetch(`${server.url}/openapi.json`)).json()) as {
    readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  };
  return Object.entries(document.paths).flatMap(([path, operations]) =>
    Object.entries(operations)
      .filter(([method]) => method !== "get" && !/^\/hooks\/|\/ingest\b/.test(path))
      .map(([method, { responses }]) => ({
        method: method.toUpperCase(),
        // The follower does not know this topic, but the leader may know it.
        path: path.replaceAll("{partition}", "0").replace(/\{\w+\}/g, "elsewhere"),
        route: `${method.toUpperCase()} ${path}`,
        responses,
      })),
  );
}

/** Starts a node that acts as a follower, and a client that is connected to it. */
async function follower(settings: Readonly<Record<string, string>> = {}) {
  const server = await startHttpNode(settings);
  const client = await ContractClient.connect(server.url);
  follow(server, LEADER);
  return { server, client, [Symbol.asyncDispose]: () => server.stop() };
}

function expectRedirect(reply: Reply, location: string): void {
  expect({ status: reply.status, location: reply.headers.get("location") }).toEqual({
    status: 307,
    location,
  });
  expect(reply.headers.get("retry-after")).toBe("1");
  expect(reply.json).toEqual({
    ok: false,
    error: "redirect_to_leader",
    message: "Writes go to the leader",
    docs: "https://ayder.dev/docs/reference/errors#redirect_to_leader",
    leader_url: LEADER,
    retry_after: 1,
    redirect: { status: 307, location },
  });
}

describe("every write route", () => {
  test("is in this list, and its documentation describes the redirect", async () => {
    await using server = await startHttpNode();
    const routes = await writesOf(server);

    expect(routes.map(({ route }) => route).sort()).toEqual([
      "DELETE /broker/groups/{topic}/{group}",
      "DELETE /broker/groups/{topic}/{group}/members/{member}",
      "DELETE /broker/topics/{topic}",
      "DELETE /broker/topics/{topic}/schedules/{name}",
      "DELETE /kv/{namespace}",
      "DELETE /kv/{namespace}/{key}",
      "POST /admin/backup",
      "POST /admin/bucket/claim",
      "POST /admin/compact",
      "POST /admin/erase",
      "POST /admin/kafka/transactions/abort",
      "POST /admin/sealed/gc",
      "POST /auth/token",
      "POST /broker/commit",
      "POST /broker/decode",
      "POST /broker/delete-before",
      "POST /broker/discard-dead",
      "POST /broker/groups/{topic}/{group}/discard",
      "POST /broker/groups/{topic}/{group}/pause",
      "POST /broker/groups/{topic}/{group}/redrive",
      "POST /broker/groups/{topic}/{group}/reset",
      "POST /broker/groups/{topic}/{group}/resume",
      "POST /broker/join",
      "POST /broker/lease",
      "POST /broker/query",
      "POST /broker/redrive",
      "POST /broker/retention",
      "POST /broker/settle",
      "POST /broker/sql",
      "POST /broker/topics",
      "POST /broker/topics/{topic}/close",
      "POST /broker/topics/{topic}/produce",
      "POST /broker/topics/{topic}/produce-batch",
      "POST /broker/topics/{topic}/produce-encoded",
      "POST /broker/topics/{topic}/produce-ndjson",
      "POST /broker/topics/{topic}/schedules/{name}/pause",
      "POST /broker/topics/{topic}/schedules/{name}/resume",
      "POST /broker/topics/{topic}/schedules/{name}/run",
      "POST /broker/topics/{topic}/settings",
      "POST /broker/txn",
      "POST /ha/membership/add",
      "POST /ha/membership/promote",
      "POST /ha/membership/remove",
      "POST /ha/transfer",
      "POST /kv/{namespace}/{key}",
      "PUT /broker/groups/{topic}/{group}",
      "PUT /broker/groups/{topic}/{group}/members/{member}",
      "PUT /broker/topics/{topic}/schedules/{name}",
      "PUT /kv/{namespace}/{key}",
    ]);
    for (const { route, responses } of routes) {
      const redirects = Object.keys(responses).filter((status) => status.startsWith("3"));
      expect([route, redirects]).toEqual([
        route,
        /^POST .(admin.(backup|compact|erase)|auth.token)$/.test(route) ? [] : ["307", "308"],
      ]);
    }
  });

  test.each(["", "?partition=0&key=%41+b&idempotency_key=a%2Fb", "?a=b?c=d&&x", "?"])(
    "redirects from a follower to the leader, with the unchanged query %p",
    async (query) => {
      await using node = await follower();
      for (const { method, path, route } of await writesOf(node.server)) {
        if (LOCAL.includes(route)) continue;
        // Send invalid JSON as the body: a follower must redirect the request without reading the body.
        const reply = await node.client.call(method, path + query, { body: "{" });

        expectRedirect(reply, LEADER + path + query);
      }
      expect(node.server.http.probe.inflightBytes).toBe(0);
    },
  );

  test("returns not_leader if the leader is unknown, and not_ready if the node is not ready", async () => {
    await using node = await follower();
    const routes = (await writesOf(node.server)).filter(({ route }) => !LOCAL.includes(route));
    for (const code of ["not_leader", "not_ready"] as const) {
      refuseWrites(node.server, refuse(code));
      for (const { method, path } of routes) {
        const reply = await node.client.call(method, path, { body: "{}" });

        expect({ path, status: reply.status, error: reply.json.error }).toEqual({
          path,
          status: 503,
          error: code,
        });
        expect(reply.headers.get("retry-after")).toBe("1");
        expect(reply.headers.get("location")).toBeNull();
      }
    }
  });

  test("checks the token before it redirects", async () => {
    await using node = await follower({
      RF_BEARER_TOKENS: "dev,reader@read,local@admin=narrow.*",
      RF_HTTP_ADDR: "127.0.0.1:0",
    });
    for (const { method, path, route } of await writesOf(node.server)) {
      const status = async (token: string | null) =>
        (await node.client.call(method, path, { body: "{}", token })).status;

      const readerMay = READS.includes(route) ? 400 : 403;
      expect([route, await status(null), await status("reader")]).toEqual([route, 401, readerMay]);
      if (READS.includes(route) || route === "POST /auth/token") continue;
      // The follower checks the token's permission for names in the URL path. The leader checks it for names in the body.
      const isJudgedHere = /elsewhere|^\/ha|^\/admin(?!\/kafka)/.test(path);
      expect([route, await status("local")]).toEqual([route, isJudgedHere ? 403 : 307]);
    }
  });
});

describe("a follower", () => {
  test("answers reads, and executes a compaction of its own log", async () => {
    await using node = await follower();
    follow(node.server);
    const topic = await node.client.topic();
    await node.client.produce(topic, "a");
    follow(node.server, LEADER);

    for (const path of [
      `/broker/consume/${topic}/g/0`,
      `/broker/consume/${topic}/g/0?consistency=linearizable`,
      "/broker/topics",
      `/broker/topics/${topic}`,
      "/ha/membership",
      "/admin/state-hash",
      "/admin/sealed/status",
      "/health",
      "/ready",
      "/metrics",
      "/metrics_ha",
    ]) {
      expect([path, (await node.client.get(path)).status]).toEqual([path, 200]);
      expect([path, (await node.client.call("HEAD", path)).status]).toEqual([path, 200]);
    }
    expect((await node.client.call("HEAD", `/broker/tail/${topic}/0`)).status).toBe(200);
    expect((await node.client.call("POST", "/admin/compact?_=1")).status).toBe(200);
    const options = await node.client.call("OPTIONS", "/broker/commit", { token: null });
    expect(options.status).toBe(204);
  });

  test.if(hasTools("curl"))(
    "redirects over HTTP/1.1 in a form that curl can follow with its token",
    async () => {
      await using leader = await startHttpNode();
      const made = await ContractClient.connect(leader.url);
      const topic = await made.topic();
      await using node = await follower();
      follow(node.server, leader.url);
      const post = (...flags: string[]) => {
        const path = `/broker/topics/${topic}/produce?partition=0&key=%41`;
        const header = ["-H", "Authorization: Bearer dev"];
        const url = node.server.url + path;
        return Bun.spawn([
          "curl",
          "-sS",
          ...flags,
          "-X",
          "POST",
          url,
          ...header,
          "-d",
          "x",
        ]).stdout.json();
      };

      expect(await post("--location-trusted")).toMatchObject({ ok: true, offset: 0 });
      // curl treats another port as another host, so it drops the token when it follows the redirect to the leader.
      expect(await post("-L")).toMatchObject({ error: "unauthorized" });
    },
  );

  test("redirects over HTTP/2, and to an https address of the leader", async () => {
    await using node = await follower();
    const session = connect(node.server.url);
    const path = "/broker/topics/t/produce?partition=0&key=%41+b";
    const stream = session.request({
      ":method": "POST",
      ":path": path,
      authorization: "Bearer dev",
    });
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    stream.on("response", ({ ":status": status, location }) => resolve(`${status} ${location}`));
    stream.on("error", reject);
    stream.end("x");

    expect(await promise).toBe(`307 ${LEADER}${path}`);
    session.close();
  });

  test("redirects to the leader regardless of the Host header", async () => {
    await using node = await follower({ RF_BEARER_TOKENS: "whole" });
    for (const [target, host, path] of [
      ["/broker/commit?x=1", "evil.example/broker", "/broker/commit?x=1"],
      ["/broker/commit?x=1", "user@evil.example", "/broker/commit?x=1"],
      ["http://evil.example/broker/commit?x=1", "a", "/broker/commit?x=1"],
      [
        "/broker/commit?x=http://evil.example/y",
        "[::1]:9",
        "/broker/commit?x=http://evil.example/y",
      ],
    ] as const) {
      const { text } = await sendRaw(
        node.server.url,
        [
          `POST ${target} HTTP/1.1\r\nHost: ${host}\r\nAuthorization: Bearer whole\r\nContent-Length: 0\r\n\r\n`,
        ],
        (seen) => seen.includes("}}"),
      );

      expect(text).toStartWith("HTTP/1.1 307");
      expect(/^location: (.*)\r$/im.exec(text)?.[1]).toBe(LEADER + path);
    }
  });
});

describe("a change of the leader while a body arrives", () => {
  /** Sends a request body in two halves, and calls `between` after the first half has arrived. */
  async function sendHalves(
    server: HttpNode,
    path: string,
    halves: readonly [string, string],
    between: () => void,
  ): Promise<string> {
    const arrived = Promise.withResolvers<void>();
    const body = new ReadableStream({
      async start(controller) {
        controller.enqueue(new TextEncoder().encode(halves[0]));
        await arrived.promise;
        controller.enqueue(new TextEncoder().encode(halves[1]));
        controller.close();
      },
    });
    const reply = fetch(server.url + path, {
      method: "POST",
      redirect: "manual",
      headers: { authorization: "Bearer dev" },
      body,
    });
    while (server.http.probe.inflightBytes === 0) await Bun.sleep(5);
    between();
    arrived.resolve();
    const { status, headers } = await reply;
    return `${status} ${headers.get("location")}`;
  }

  test.each([
    ["/broker/topics/t/produce?partition=0&key=a%20b", ["half", "half"]],
    ["/broker/topics/gone/produce-ndjson?partition=0", ["half", "half"]],
    ["/broker/commit?_=1", ['{"topic":"gone",', '"group":"g","partition":0,"offset":0}']],
    ["/broker/delete-before", ["{", "not JSON"]],
  ] as const)("redirects %s", async (path, halves) => {
    await using server = await startHttpNode();
    const client = await ContractClient.connect(server.url);
    await client.topic(1, "t");

    const reply = await sendHalves(server, path, halves, () => follow(server, LEADER));

    expect(reply).toBe(`307 ${LEADER}${path}`);
    expect(server.http.probe.inflightBytes).toBe(0);
    expect(server.http.probe.waitingWrites).toBe(0);
    expect((await client.get("/broker/consume/t/g/0")).json.count).toBe(0);
  });

  test("returns the same redirect if the broker refuses a produce request because of it", async () => {
    await using server = await startHttpNode();
    const client = await ContractClient.connect(server.url);
    const topic = await client.topic();
    const redirect = refuse("redirect_to_leader", undefined, { leader_url: LEADER });
    const path = `/broker/topics/${topic}/produce?partition=0&timeout_ms=100`;

    server.broker.produce = () => redirect;
    const atOnce = await client.post(path, "x");
    server.broker.produce = (waiter) => {
      setImmediate(() => server.serving.completions.refused(waiter, redirect));
      return undefined;
    };
    const later = await client.post(path, "x");

    expectRedirect(atOnce, LEADER + path);
    expectRedirect(later, LEADER + path);
  });
});

test("the configured status of redirects is also in the reply body", async () => {
  const replies = new ErrorReplies("https://docs.example", 308);
  const request = new Request("http://follower:1/broker/commit?a=%2F");

  const reply = replies.reply(
    refuse("redirect_to_leader", undefined, { leader_url: "http://leader:2" }),
    request,
  );
  await using node = await follower({
    RF_HA_ENABLED: "1",
    RF_HA_NODE_ID: "node1",
    RF_HA_NODES: "node1:127.0.0.1:7001",
    RF_HA_REDIRECT_STATUS: "308",
  });

  expect((await node.client.post("/broker/commit", {})).status).toBe(308);
  expect(reply.status).toBe(308);
  expect(reply.headers.get("location")).toBe("http://leader:2/broker/commit?a=%2F");
  expect(await reply.json()).toMatchObject({
    redirect: { status: 308, location: "http://leader:2/broker/commit?a=%2F" },
  });
});

test("without a known address of the leader there is no redirect", () => {
  const replies = new ErrorReplies("https://docs.example");
  const request = new Request("http://follower:1/broker/commit");

  for (const fields of [undefined, { leader_url: "" }]) {
    const reply = replies.reply(refuse("redirect_to_leader", undefined, fields), request);

    expect(reply.status).toBe(503);
    expect(reply.headers.get("location")).toBeNull();
    expect(reply.headers.get("retry-after")).toBe("1");
  }
});
