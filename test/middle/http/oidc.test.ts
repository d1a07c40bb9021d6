// Tokens of OpenID Connect as bearer tokens of the binary: with and without HTTP threads, at followers, and while the issuer is down.

import { expect, test } from "bun:test";
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { MockIssuer, makeKey, tokenOf } from "../../support/issuer.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { program, runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, readAll } from "../../support/process/node-client.ts";

const ask = (url: string, token: string, body?: string, headers = {}) =>
  fetch(url, {
    headers: { authorization: `Bearer ${token}`, ...headers },
    ...(body !== undefined && { method: "POST", body }),
  });

test.each(["0", "1"])(
  "with %s HTTP threads, each kind of route takes a token that it has not seen",
  async (RF_HTTP_THREADS) => {
    using issuer = new MockIssuer();
    await using node = await startNode({
      dataDir: testDirectory(),
      env: { ...issuer.env, RF_HTTP_THREADS },
    });
    await createTopic(node.url, "t", 1);
    const commit = '{"topic":"t","group":"g","partition":0,"offset":0}';
    const routes = [
      ["/broker/topics/t/produce", 200, "one"],
      ["/broker/topics/t/produce", 200, "two"],
      ["/broker/topics/t/produce", 200, "three"],
      ["/kv/n/key", 200, "value"],
      ["/broker/commit", 200, commit],
      ["/broker/consume/t/g/0", 200],
      ["/auth/token", 403, "{}"],
      ["/nowhere", 404],
    ] as const;
    for (const [path, status, body] of routes) {
      const reply = await ask(node.url + path, issuer.token({ jti: Math.random() }), body);
      expect(reply.status, `${path}: ${await reply.text()}`).toBe(status);
      for (const [token, cause] of issuer.badTokens()) {
        const refusal = await ask(node.url + path, token, body);
        expect([refusal.status, await refusal.text()]).toEqual([
          401,
          expect.stringContaining(cause),
        ]);
      }
    }
    const values = (await readAll(node.url, "t", 0)).map(({ value }) => value);
    expect(values).toEqual(["one", "two", "three"]);
    expect(await node.line("login_failed")).toMatchObject({
      // The expired tokens came first, and are no failed logins.
      why: expect.stringContaining("lacks the claim exp"),
    });
    const write = (token: string) => ask(`${node.url}/broker/topics/t/produce`, token, "more");
    expect((await write(issuer.token({ sub: "audit-app" }))).status).toBe(403);

    const [old, short] = [issuer.token(), issuer.shortToken()];
    expect([(await write(old)).status, (await write(short)).status]).toEqual([200, 200]);
    for (const stream of await Promise.all(
      ["/broker/tail/t/0", "/kv/n?watch=1"].map((path) => ask(node.url + path, short)),
    ))
      expect(await stream.text()).toContain("token_expired");
    expect(await (await write(short)).json()).toMatchObject({
      error: "unauthorized",
      expired: true,
    });

    const tail = await ask(`${node.url}/broker/tail/t/0`, old);
    issuer.keys = [makeKey("next")];
    expect((await write(issuer.token())).status).toBe(200);
    expect((await write(old)).status).toBe(401);
    expect(await tail.text()).toContain('"reason":"unauthorized"');
  },
);

test("followers take a token, and while the issuer is down its keys go on and a problem shows", async () => {
  using issuer = new MockIssuer();
  await using cluster = await startCluster({ env: issuer.env });
  const urls = cluster.nodes.map(({ url }) => url);
  for (const url of urls) {
    const headers = { "ayder-forward": "1" };
    const reply = await ask(`${url}/kv/n/key`, issuer.token({ jti: url }), "value", headers);
    expect(reply.status, await reply.text()).toBe(200);
  }
  issuer.answer = () => new Response(null, { status: 500 });
  expect((await ask(`${urls[0]}/auth/token`, tokenOf(makeKey("unknown")))).status).toBe(503);
  const shown = await ask(`${urls[0]}/auth/token`, issuer.token({ jti: "new" }));
  expect(await shown.json()).toMatchObject({ user: "billing", expires_ms: expect.any(Number) });
  await waitUntil("another node shows the problem", async () =>
    (await (await call(urls[1]!, "/admin/problems")).text()).includes("oidc_keys_failing"),
  );
  expect(await (await call(urls[0]!, "/metrics")).text()).toContain(
    'ayder_oidc_verified_total{outcome="postponed"} 1',
  );
});

test("a node that starts while the issuer is down has its last keys, which are in no backup", async () => {
  using issuer = new MockIssuer();
  const [dataDir, backup] = [testDirectory(), join(testDirectory(), "backup")];
  await using first = await startNode({ dataDir, env: issuer.env });
  await waitUntil("the keys are stored", () => existsSync(join(dataDir, "oidc-keys.json")));
  await first.kill("SIGKILL");
  for (const command of [
    ["inspect", dataDir],
    ["repair", dataDir],
    ["backup", dataDir, backup],
  ])
    expect(await runCommand(command)).toMatchObject({ code: 0 });
  expect(readFileSync(backup).includes(issuer.url)).toBe(false);
  issuer.answer = () => new Response(null, { status: 503 });

  await using second = await startNode({ dataDir, env: issuer.env });

  expect((await ask(`${second.url}/auth/token`, issuer.token())).status).toBe(200);
  expect(await second.line("oidc_keys_recalled")).toMatchObject({ keys: 1 });
});

test("commands wait for a file's fresh token, and that is no failed login", async () => {
  using issuer = new MockIssuer();
  const users = { billing: { oidc: "billing-app", admin: ["*"] } };
  const env = { ...issuer.env, RF_USERS: JSON.stringify(users) };
  await using node = await startNode({ dataDir: testDirectory(), env });
  const file = join(testDirectory(), "token");
  const own = { AYDER_URL: node.url, AYDER_TOKEN: "wrong", AYDER_TOKEN_FILE: file };
  const missing = await runCommand(["topics"], { env: own });
  expect([missing.code > 0, missing.err]).toEqual([true, expect.stringContaining(file)]);
  expect((await runCommand(["topics", "--token", "dev"], { env: own })).code).toBe(0);
  const refusals = async () =>
    Number(/outcome="expired"} (\d+)/.exec(await (await call(node.url, "/metrics")).text())?.[1]);

  for (const words of [
    ["topics", "create", "t"],
    ["backup", node.url, `${file}.backup`],
  ]) {
    writeFileSync(file, issuer.shortToken(-1));
    const before = await refusals();
    await using command = Bun.spawn([...program, ...words], { env: own, stdout: "ignore" });
    await waitUntil("the command is refused", async () => (await refusals()) > before);
    rmSync(file);
    await waitUntil("the command asks on", async () => (await refusals()) > before + 4);
    writeFileSync(file, `${issuer.token()}\n`);
    expect(await command.exited).toBe(0);
  }
  expect(node.lines.filter(({ event }) => event === "login_failed")).toEqual([]);
});
