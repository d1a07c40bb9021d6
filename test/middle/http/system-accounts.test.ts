// The token `dev` does not pass through a local proxy that adds no header: the node knows it by the account of its socket.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { hasTools, isAvailable } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { freePorts } from "../../support/process/network.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(120_000);

const NOBODY = 65_534;
const OWN = "a-token-of-my-own";
const THREADS = { RF_HTTP_THREADS: "1", RF_HTTP_THREADS_FROM: "0" };
const canRun =
  isAvailable("root on Linux", process.platform === "linux" && process.getuid?.() === 0) &&
  hasTools("nginx", "setpriv", "curl");

const start = (env: Record<string, string>) =>
  startNode({ dataDir: testDirectory(), env: { RF_BEARER_TOKENS: `dev,${OWN}`, ...env } });
const as = (uid: number): string[] => [
  "setpriv",
  `--reuid=${uid}`,
  `--regid=${uid}`,
  "--clear-groups",
];

async function statusFor(uid: number, url: string, ...flags: string[]): Promise<number> {
  const curl = ["curl", "-qs", "--noproxy", "*", "-o", "/dev/null", "-w", "%{http_code}"];
  const child = Bun.spawn([...as(uid), ...curl, "-H", "Authorization: Bearer dev", ...flags, url]);
  return Number(await child.stdout.text());
}

/** Runs nginx with its default account, and with nothing but `proxy_pass`. */
async function startNginx(target: string) {
  const [dir, [port]] = [testDirectory(), freePorts("127.0.0.1", 1)];
  const server = `server { listen 127.0.0.1:${port}; location / { proxy_pass ${target}; } }`;
  writeFileSync(
    `${dir}/conf`,
    `daemon off; pid ${dir}/pid; events {} http { access_log off; ${server} }`,
  );
  const nginx = Bun.spawn(["nginx", "-e", `${dir}/log`, "-c", `${dir}/conf`]);
  const url = `http://127.0.0.1:${port}`;
  await waitUntil("nginx serves", () =>
    fetch(`${url}/health`).then(
      ({ ok }) => ok,
      () => false,
    ),
  );
  return {
    url,
    async [Symbol.asyncDispose]() {
      nginx.kill();
      await nginx.exited;
    },
  };
}

describe.if(canRun).each([
  ["the main thread", { RF_HTTP_THREADS: "0" }],
  ["an HTTP thread", THREADS],
])("on %s", (_, threads) => {
  test.each([
    [{}, 403, 403],
    [{ RF_METRICS_OPEN: "1" }, 403, 200],
    [{ RF_HTTP_INSECURE: "1" }, 200, 200],
  ])("with %j, a bare proxy_pass gets %d for dev and %d for metrics", async (env, dev, metrics) => {
    await using node = await start({ ...threads, ...env });
    await using nginx = await startNginx(node.url);
    const ask = async (path: string, token?: string, body?: string): Promise<number> => {
      const headers: Record<string, string> = token ? { authorization: `Bearer ${token}` } : {};
      return (await fetch(nginx.url + path, { headers, ...(body && { method: "POST", body }) }))
        .status;
    };

    for (const [token, status] of [
      [OWN, 200],
      ["dev", dev],
    ] as const) {
      for (const path of ["/broker/topics/t/produce", "/broker/topics/t/produce", "/kv/n/k"])
        expect([path, await ask(path, token, "x")]).toEqual([path, status]);
      expect(await ask("/broker/consume/t/g", token)).toBe(status);
    }
    expect([await ask("/metrics"), await ask("/metrics_all")]).toEqual([metrics, metrics]);
    expect([await ask("/metrics", OWN), await ask("/ready")]).toEqual([200, 200]);
  });

  test.each(["127.0.0.1", "127.0.0.2", "localhost"])(
    "at %s, root and people may use dev, and system accounts may not",
    async (host) => {
      await using node = await start({ ...threads, RF_HTTP_ADDR: `${host}:0` });
      const url = `${node.url}/broker/topics`;

      const statuses = [0, 1000, 100_000, 33, 61_200, NOBODY].map((uid) => statusFor(uid, url));

      expect(await Promise.all(statuses)).toEqual([200, 200, 200, 403, 403, 403]);
      expect(await statusFor(NOBODY, url, "--http2-prior-knowledge")).toBe(403);
      expect(await statusFor(NOBODY, url, "-H", "Ayder-Path: /broker//topics")).toBe(403);
    },
  );

  test("a connection does not inherit the verdict on an earlier one from its port", async () => {
    await using node = await start(threads);
    const [url, [localPort]] = [`${node.url}/broker/topics`, freePorts("127.0.0.1", 1)];
    const socket = connect({ host: "127.0.0.1", port: Number(new URL(url).port), localPort });
    socket.write(
      "GET /broker/topics HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer dev\r\n\r\n",
    );
    expect(String(await new Promise((done) => socket.once("data", done)))).toStartWith(
      "HTTP/1.1 200",
    );
    expect(socket.localPort).toBe(localPort);
    // A reset frees the port at once.
    await new Promise((done) => socket.resetAndDestroy().once("close", done));

    expect(await statusFor(NOBODY, url, "--local-port", String(localPort))).toBe(403);
  });
});

test.if(canRun)(
  "a Kafka client behind a system account's relay needs a token other than dev",
  async () => {
    await using node = await start(KAFKA_ENV);
    const [port, [relayPort = 0]] = [await kafkaPort(node), freePorts("127.0.0.1", 1)];
    const script = `process.setuid(${NOBODY});
      const net = require("node:net");
      net.createServer((client) => {
        const node = net.connect(${port}, "127.0.0.1");
        for (const [from, to] of [[client, node], [node, client]])
          from.on("data", (bytes) => to.write(bytes)).on("error", () => {}).on("close", () => to.end());
      }).listen(${relayPort}, "127.0.0.1", () => console.log("ready"));`;
    await using relay = Bun.spawn([process.execPath, "-e", script]);
    await relay.stdout.getReader().read();
    const list = async (at: number, token?: string): Promise<unknown> => {
      using client = await KafkaClient.connect(at, token === undefined ? {} : { token });
      return await client.ask(METADATA, { topics: [] });
    };

    await list(port);
    await list(relayPort, OWN);
    await expect(list(relayPort)).rejects.toThrow("Connection closed");
    await expect(list(relayPort, "dev")).rejects.toThrow("Authentication failed");
  },
);
