// Web pages as clients: the origins that can read replies, and the permissions of short-lived tokens.

import { expect, setSystemTime, test } from "bun:test";
import { ContractClient } from "../../../suites/http/client.ts";
import { readUntil } from "../../../suites/http/stream.ts";
import { startHttpNode } from "../../../support/sim/http-node.ts";

const TOKENS = "owner-of-everything,reader@read,local@admin=orders.*";

async function start(settings: Readonly<Record<string, string>> = {}) {
  const server = await startHttpNode({ RF_BEARER_TOKENS: TOKENS, ...settings });
  const client = await ContractClient.connect(server.url);
  const owner = { token: "owner-of-everything" };
  const tokenOf = async (body: object, token = owner.token): Promise<string> =>
    (await client.post("/auth/token", body, { token })).json.token;
  return { server, client, owner, tokenOf, [Symbol.asyncDispose]: () => server.stop() };
}

test("only pages of the configured origins can read replies", async () => {
  await using node = await start({ RF_CORS_ORIGINS: "https://shop.example, https://b.example" });
  const headersFor = async (origin: string, method = "GET") => {
    const headers = {
      origin,
      "access-control-request-method": "POST",
      "access-control-request-headers": "authorization",
    };
    const reply = await fetch(`${node.server.url}/broker/commit`, { method, headers });
    return [
      reply.status,
      reply.headers.get("access-control-allow-origin"),
      reply.headers.get("access-control-allow-headers"),
    ];
  };

  expect(await headersFor("https://shop.example", "OPTIONS")).toEqual([
    204,
    "https://shop.example",
    "authorization",
  ]);
  expect(await headersFor("https://b.example")).toEqual([401, "https://b.example", null]);
  expect(await headersFor("https://evil.example", "OPTIONS")).toEqual([204, null, null]);
  await using closed = await start();
  const reply = await fetch(closed.server.url, { headers: { origin: "https://shop.example" } });
  expect(reply.headers.get("access-control-allow-origin")).toBeNull();
});

test("a short-lived token has the requested permissions, on every node with the same tokens", async () => {
  await using node = await start();
  await using other = await start();
  const token = await node.tokenOf({ topics: "orders.*", ttl_s: 60 });
  for (const { client, owner } of [node, other]) {
    await client.post("/broker/topics", { name: "orders.a" }, owner);
    await client.post("/broker/topics", { name: "secret" }, owner);
    expect((await client.get("/broker/consume/orders.a/g", { token })).status).toBe(200);
    await client.refused(client.get("/broker/consume/secret/g", { token }), "forbidden");
    const write = client.post("/broker/topics/orders.a/produce", "x", { token });
    await client.refused(write, "forbidden");
    await client.refused(client.post("/auth/token", {}, { token }), "forbidden");
  }
  const writer = await node.tokenOf({ access: "write" });
  const written = await node.client.post("/broker/topics/secret/produce", "x", { token: writer });
  expect(written.status).toBe(200);
});

test("a short-lived token expires after its time, or when the token that created it is removed", async () => {
  await using node = await start();
  const read = (token: string) => node.client.get("/broker/topics", { token });
  using _ = { [Symbol.dispose]: () => void setSystemTime() };
  // The clock stands still, so that the token cannot expire before its first use.
  setSystemTime(Date.now());
  const short = await node.tokenOf({ ttl_s: 1 });
  const long = await node.tokenOf({});
  expect([(await read(short)).status, (await read(long)).status]).toEqual([200, 200]);
  setSystemTime(Date.now() + 1100);
  await node.client.refused(read(short), "unauthorized");
  node.server.serving.useTokens([
    { secret: "another", access: "full", scope: undefined, rate: undefined },
  ]);
  await node.client.refused(read(long), "unauthorized");
});

test("a short-lived token has at most the permissions of its creator, and cannot be forged", async () => {
  await using node = await start();
  const asked = (token: string, body: object) => node.client.post("/auth/token", body, { token });
  await node.client.refused(asked("reader", {}), "forbidden");
  await node.client.refused(asked("local", { topics: "secret" }), "forbidden");
  await node.client.refused(asked("local", { topics: "o*" }), "forbidden");
  await node.client.refused(asked("owner-of-everything", { ttl_s: 0 }), "invalid_parameter");
  const local = await node.tokenOf({}, "local");
  const forbidden = node.client.get("/broker/consume/secret/g", { token: local });
  await node.client.refused(forbidden, "forbidden");

  const payload = (grant: object) => Buffer.from(JSON.stringify(grant)).toString("base64url");
  const forged = { access: "write", topics: "*", expiresMs: Date.now() + 60_000 };
  for (const secret of ["reader", "local"]) {
    const body = payload(forged);
    const mac = new Bun.CryptoHasher("sha256", secret).update(`ayder-${body}`).digest("base64url");
    const reply = await node.client.get("/broker/consume/secret/g", {
      token: `ayder-${body}.${mac}`,
    });
    expect([secret, reply.status]).toEqual([secret, secret === "reader" ? 401 : 403]);
  }
  const [, signature] = local.split(".");
  const changed = `ayder-${payload(forged)}.${signature}`;
  await node.client.refused(node.client.get("/broker/topics", { token: changed }), "unauthorized");
});

test("only streams accept a token in the URL, and only a short-lived one", async () => {
  await using node = await start();
  const { url } = node.server;
  const token = await node.tokenOf({});
  await node.client.post("/broker/topics/t/produce", "hello", node.owner);
  const tail = await fetch(`${url}/broker/tail/t?offset=0&access_token=${token}`);
  expect(await readUntil(tail, (seen) => seen.includes("data: "))).toContain("hello");
  const watch = await fetch(`${url}/kv/jobs?watch=1&access_token=${token}`);
  expect(watch.status).toBe(200);
  await watch.body?.cancel();

  for (const path of [
    `/broker/consume/t/g?access_token=${token}`,
    `/kv/jobs?access_token=${token}`,
    "/broker/tail/t?access_token=owner-of-everything",
  ])
    expect([path, (await fetch(url + path)).status]).toEqual([path, 401]);
});
