// A node with the publicly known token `dev` accepts only requests to a name or address of this machine. Otherwise a
// web page could read its data by resolving its own domain to 127.0.0.1 (DNS rebinding).

import { expect, test } from "bun:test";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const ask = async (url: string, host: string, path: string): Promise<number> => {
  const headers = { authorization: "Bearer dev", host };
  return (await fetch(`${url}${path}`, { headers })).status;
};

test.each([
  "localhost:1109",
  "LOCALHOST",
  "127.0.0.1",
  "127.1.2.3:80",
  "[::1]:1109",
  "a.localhost",
])("requests to %s are served", async (host) => {
  await using server = await startHttpNode({});

  expect(await ask(server.url, host, "/broker/topics")).toBe(200);
});

test.each(["page.example", "localhost.example", "127.0.0.1.example:1109", "10.0.0.1", "a b", "["])(
  "requests to %s are refused on all routes except /health and /ready",
  async (host) => {
    await using server = await startHttpNode({});

    for (const path of ["/broker/topics", "/metrics", "/docs", "/nothing"])
      expect({ path, status: await ask(server.url, host, path) }).toEqual({ path, status: 403 });
    expect(await ask(server.url, host, "/health")).toBe(200);
    expect(await ask(server.url, host, "/ready")).toBe(200);
  },
);

test("the error message explains what to do", async () => {
  await using server = await startHttpNode({});

  const reply = await fetch(`${server.url}/broker/topics`, { headers: { host: "page.example" } });

  expect(await reply.json()).toMatchObject({
    error: "forbidden",
    message: expect.stringContaining("set RF_BEARER_TOKENS") as string,
  });
});

test("a node with its own tokens accepts any host name", async () => {
  await using server = await startHttpNode({ RF_BEARER_TOKENS: "a-token-of-my-own" });
  const headers = { authorization: "Bearer a-token-of-my-own", host: "node.example" };

  expect((await fetch(`${server.url}/broker/topics`, { headers })).status).toBe(200);
});

test("a node that generates its token refuses dev, and says how to print the token", async () => {
  await using server = await startHttpNode({ RF_GENERATE_TOKEN: "1", RF_HTTP_ADDR: "0.0.0.0:0" });

  const reply = await fetch(`http://127.0.0.1:${new URL(server.url).port}/broker/topics`, {
    headers: { authorization: "Bearer dev" },
  });

  expect(reply.status).toBe(401);
  expect(await reply.text()).toMatch(/docker exec CONTAINER cat \S+generated-token/);
});

test.each([
  [{ "x-forwarded-for": "203.0.113.7" }, 403],
  [{ "x-forwarded-for": "127.0.0.1, 203.0.113.7" }, 403],
  [{ "x-real-ip": "2001:db8::1" }, 403],
  [{ forwarded: 'for=127.0.0.1, proto=https;For="[2001:db8::1]:4711"' }, 403],
  [{ forwarded: "for=_hidden" }, 403],
  [{ "x-forwarded-for": "203.0.113.7", authorization: "bearer  dev" }, 403],
  [{ "x-forwarded-for": "203.0.113.7", authorization: "Bearer a-token-of-my-own" }, 200],
  [{ "x-forwarded-for": "127.0.0.1:4711,::1, ::ffff:127.0.0.1" }, 200],
  [{ forwarded: 'for="[::1]:4711";by=203.0.113.7' }, 200],
])("through a proxy, %j gets %d unless RF_HTTP_INSECURE is set", async (more, status) => {
  for (const insecure of ["0", "1"]) {
    await using server = await startHttpNode({
      RF_BEARER_TOKENS: "dev,a-token-of-my-own",
      RF_HTTP_INSECURE: insecure,
    });
    const reply = await fetch(`${server.url}/broker/topics`, {
      headers: { authorization: "Bearer dev", ...more },
    });
    expect(reply.status).toBe(insecure === "1" ? 200 : status);
  }
});
