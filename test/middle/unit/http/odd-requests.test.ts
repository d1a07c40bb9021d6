// Unusual requests, which client libraries do not send. The node returns a documented error and logs nothing.

import { expect, test } from "bun:test";
import { createLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { ContractClient } from "../../../suites/http/client.ts";
import { sendRaw } from "../../../suites/http/raw.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const SETTINGS = { RF_BEARER_TOKENS: "whole,narrow@admin=fuzz.*" };

function recordingLogger(lines: string[]) {
  const write = (line: string) => lines.push(line);
  return createLogger({ level: "warn", component: "test", write, now: () => 0 });
}

test.each([
  ["no host, as HTTP/1.0 allows", "GET /nothing HTTP/1.0\r\n"],
  ["an empty host", "GET /nothing HTTP/1.1\r\nHost: \r\nConnection: close\r\n"],
  ["an invalid host", "GET /nothing HTTP/1.1\r\nHost: a b\r\nConnection: close\r\n"],
  ["an incomplete URL as target", "GET http://[/nothing HTTP/1.0\r\nHost: a\r\n"],
])("%s: an unknown path returns 404, and is not an error of the node", async (_, head) => {
  const text = `${head}Authorization: Bearer whole\r\n\r\n`;
  const lines: string[] = [];
  await using server = await startHttpNode(SETTINGS, recordingLogger(lines));

  const { text: reply } = await sendRaw(server.url, [text], (seen) => seen.includes("}"));

  expect(reply.slice(0, 12)).toBe("HTTP/1.1 404");
  expect(reply).toContain("route_not_found");
  expect(lines).toEqual([]);
});

test.each(["GET", "PUT", "POST", "DELETE"])(
  "%s of a namespace with invalid percent-encoding is refused, also with a token for some namespaces",
  async (method) => {
    const lines: string[] = [];
    await using server = await startHttpNode(SETTINGS, recordingLogger(lines));
    const ask = async (token: string, namespace: string): Promise<number> => {
      const head = `${method} /kv/${namespace}/key HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer ${token}\r\n`;
      const { text } = await sendRaw(
        server.url,
        [`${head}Content-Length: 0\r\nConnection: close\r\n\r\n`],
        (seen) => seen.includes("}"),
      );
      return Number(text.slice(9, 12));
    };

    for (const namespace of ["%", "%zz", "%ff", "%ED%A0%80"]) {
      expect({ namespace, status: await ask("narrow", namespace) }).toEqual({
        namespace,
        status: 403,
      });
      expect({ namespace, status: await ask("whole", namespace) }).toEqual({
        namespace,
        status: 400,
      });
    }
    expect(lines).toEqual([]);
  },
);

test("a path with dot segments gets the same reply as the path without them", async () => {
  const lines: string[] = [];
  await using server = await startHttpNode(SETTINGS, recordingLogger(lines));

  for (const path of [
    "/kv/./%",
    "/broker/topics/./%",
    "/broker/./topics/%ff",
    "/broker/tail/./%/0",
  ]) {
    const text = `GET ${path} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer whole\r\nConnection: close\r\n\r\n`;
    const { text: reply } = await sendRaw(server.url, [text], (seen) => seen.includes("}"));
    expect({ path, status: reply.slice(9, 12) }).toEqual({ path, status: "400" });
  }
  expect(lines).toEqual([]);
});

test.each([
  ["/broker/query", { source: { topic: "t", offset: "BIG" } }],
  ["/broker/query", { source: { topic: "t", partition: ["BIG"] } }],
  ["/broker/query", { source: { topic: "t" }, filter: "BIG" }],
  [
    "/broker/join",
    {
      left: { topic: "t" },
      right: { topic: "t" },
      on: { left_key: "BIG", right_key: "k" },
      window: { size_ms: 1 },
    },
  ],
])("%s refuses an integer beyond 2^53 in a field of another type: %j", async (path, body) => {
  const lines: string[] = [];
  await using server = await startHttpNode(SETTINGS, recordingLogger(lines));
  const text = JSON.stringify(body).replaceAll('"BIG"', "123456789012345678901234567890");

  const reply = await fetch(`${server.url}${path}`, {
    method: "POST",
    headers: { authorization: "Bearer whole" },
    body: text,
  });

  expect(reply.status).toBe(400);
  expect(await reply.json()).toMatchObject({ ok: false, error: "invalid_parameter" });
  expect(lines).toEqual([]);
});

test("the statistics of a statement count the records of a topic named __proto__", async () => {
  await using node = await startHttpNode();
  const client = await ContractClient.connect(node.url);
  await client.produce(await client.topic(1, "__proto__"), "x");

  const { text } = await client.post("/broker/sql", "select count(*) from __proto__");

  expect(text).toContain('"stats":{"records":1,');
  expect(text).toContain('"tables":{"__proto__":{"records":1,"next_offsets":[1]}}');
});
