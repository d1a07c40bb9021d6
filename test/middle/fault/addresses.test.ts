// A node on ordinary networks: both families, a proxy's requests, and addresses that are missing or out of reach.

import { expect, test } from "bun:test";
import { canListenOn } from "../../../src/wiring/surroundings.ts";
import { isAvailable } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { canCut } from "../../support/process/network.ts";
import { program, spawnNode, startNode } from "../../support/process/node.ts";
import { createTopic, produce } from "../../support/process/node-client.ts";

const OWN_NETWORK = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$0" "$@"'];
const TOKEN = { RF_BEARER_TOKENS: "a-token-of-my-own-that-is-long" };
const spawnApart = (env) =>
  spawnNode({
    dataDir: `${testDirectory()}/data`,
    env,
    args: ["--port", "1109"],
    wrapper: OWN_NETWORK,
  });
const inside = ({ pid }, ...command) =>
  Bun.$`nsenter --net --target ${pid} ${command}`.nothrow().text();
const memberAt = (host) => ({
  ...TOKEN,
  RF_HA_ENABLED: "1",
  RF_HA_NODE_ID: "a",
  RF_HA_NODES: `a:${host}:7000,b:192.0.2.2:7000,c:192.0.2.3:7000`,
});

test.if(canCut && isAvailable("IPv6", canListenOn("::1"))).each([
  [{ ...TOKEN, RF_HTTP_ADDR: ":1109" }, "*"],
  [{ RF_GENERATE_TOKEN: "1", RF_HTTP_ADDR: "*" }, "*"],
  [{ ...TOKEN, RF_HTTP_ADDR: "0.0.0.0" }, "0.0.0.0"],
  [{ RF_HTTP_INSECURE: "1", RF_HTTP_ADDR: "*" }, "0.0.0.0"],
  [{ RF_GENERATE_TOKEN: "always", RF_HTTP_ADDR: ":1109" }, "127.0.0.1"],
])("with %j a node listens on %s, and logs clients of IPv4 plainly", async (env, host) => {
  await using node = spawnApart({ ...env, RF_KAFKA_ADDR: "9092" });
  await node.line("started");

  const ports = (await inside(node, "ss", "-Hltn")).match(/\S+:\d+/g);
  await inside(
    node,
    "curl",
    "--noproxy",
    "*",
    "-H",
    "Authorization: Bearer wrong",
    "127.0.0.1:1109/broker/topics",
  );

  expect(new Set(ports)).toEqual(new Set([`${host}:1109`, `${host}:9092`]));
  expect(await node.line("login_failed")).toMatchObject({ address: "127.0.0.1" });
});

test.if(canCut)(
  "an address that comes late is waited for, but not for ever",
  async () => {
    await using late = spawnApart(memberAt("192.0.2.1"));
    await using never = spawnApart(memberAt("192.0.2.1"));
    await using malformed = spawnApart(memberAt("192.0.2.999"));
    expect(await late.line("address_awaited")).toMatchObject({ host: "192.0.2.1" });

    await inside(late, "ip", "address", "add", "192.0.2.1/32", "dev", "lo");

    await late.line("listening");
    expect([(await malformed.exited).code, (await never.exited).code]).toEqual([64, 69]);
  },
  90_000,
);

test.if(canCut)("a member on loopback names the address and the setting", async () => {
  const [env, advice] = [memberAt("127.0.1.1"), /127\.0\.1\.1.*RF_HA_BIND/];
  await using node = spawnApart(env);
  await node.line("listening");
  const checked = (more) => Bun.$`${program} check-config`.env({ ...env, ...more }).text();

  expect((await node.line("peer_port_on_loopback")).message).toMatch(advice);
  expect(await inside(node, "curl", "--noproxy", "*", "127.0.0.1:1109/ready")).toMatch(advice);
  expect(await checked({})).toMatch(advice);
  expect(await checked({ RF_HA_BIND: "0.0.0.0" })).not.toContain("RF_HA_BIND");
});

test.each(["0", "2"])(
  "with %s HTTP threads, a proxy neither publishes dev nor changes names",
  async (threads) => {
    const env = { RF_HTTP_THREADS: threads, RF_HTTP_THREADS_FROM: "0" };
    await using node = await startNode({ dataDir: `${testDirectory()}/data`, env });
    const ask = (method, path, more) =>
      fetch(node.url + path, {
        method,
        body: method === "GET" ? undefined : "v",
        headers: { authorization: "Bearer dev", ...more },
      });
    await createTopic(node.url, "t", 1);
    for (let i = 0; i < 3; i++) await produce(node.url, { topic: "t" }, "x");

    for (const path of ["/broker/topics/t/produce", "/kv/a/b", "/broker/lease"])
      expect((await ask("POST", path, { "x-forwarded-for": "203.0.113.7" })).status).toBe(403);
    await ask("PUT", "/kv/a/https:/x?ttl_ms=99000", { "ayder-path": "/kv/a/https%3A%2F%2Fx" });
    await ask("PUT", "/kv/a/c", { "ayder-path": "/kv/a/a%5Cb%2F..%2Fc" });
    await ask("PUT", "/kv/a/b/c", { "ayder-path": "/kv/a/b%2Fc", authorization: "Bearer wrong" });
    expect((await node.line("login_failed")).address).toBe("127.0.0.1");
    await ask("PUT", "/y", { "ayder-path": "/kv/a/..%2F..%2Fy" });
    for (const other of ["/kv/a/c", "/kv/a/..\\x\\z/../b", "/kv/x/..%2Fa%2Fz/../b"])
      expect((await ask("PUT", "/kv/a/b", { "ayder-path": other })).status).toBe(400);

    await Bun.$`curl -s --noproxy '*' -0 -H Host: -H 'Authorization: Bearer dev' -d v ${node.url}/kv/abcd/broker/txn`.quiet();
    expect((await ask("GET", "/kv/abcd/broker/txn")).status).toBe(200);

    const { keys } = await (await ask("GET", "/kv/a?values=1&encoding=text")).json();
    expect(keys.map(({ key, value, ttl_ms }) => [key, value, ttl_ms > 0])).toEqual([
      ["../../y", "v", false],
      ["a\\b/../c", "v", false],
      ["https://x", "v", true],
    ]);
  },
);

test.if(canCut)("a volume of another user names its owner, the uid and the command", async () => {
  const dataDir = testDirectory();
  await Bun.$`chown 1234 ${dataDir}`;
  await using node = spawnNode({
    dataDir,
    wrapper: ["setpriv", "--bounding-set=-all", "--inh-caps=-all"],
  });
  expect((await node.line("fatal")).message).toMatch(
    /runs as uid 0.*belongs to uid 1234.*chown -R 0:0/,
  );
});
