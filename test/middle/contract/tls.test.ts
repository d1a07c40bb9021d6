// HTTPS of the program: invalid certificates that `serve` and `check-config` refuse, and how commands verify a node with
// certificates of `ayder certs`.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { once } from "node:events";
import { copyFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import tls from "node:tls";
import { hasTools } from "../../support/available.ts";
import { makeAuthority } from "../../support/certificates/authority.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import {
  type NodeProcess,
  refusedStart,
  runCommand,
  spawnNode,
  waitUntil,
} from "../../support/process/node.ts";

const authority = await makeAuthority(["node1", "node2"]);
const { path, clean } = temporaryDirectory();
afterAll(() => {
  authority.clean();
  clean();
});

const run = (args: readonly string[], env: Readonly<Record<string, string>> = {}) =>
  runCommand(args, { env });

const at = (name: string): string => join(authority.directory, name);
const CLUSTER = {
  RF_HA_ENABLED: "1",
  RF_HA_NODE_ID: "node1",
  RF_HA_NODES: "node1:127.0.0.1:7000",
  RF_HA_TLS: "1",
  RF_HA_TLS_CA: at("ca.pem"),
};

test.each([
  ["RF_TLS_CERT", { RF_TLS_CERT: at("gone.pem"), RF_TLS_KEY: at("node1.key") }],
  ["RF_TLS_CERT", { RF_TLS_CERT: at("node1.key"), RF_TLS_KEY: at("node1.key") }],
  ["RF_TLS_KEY", { RF_TLS_CERT: at("node1.pem"), RF_TLS_KEY: at("node2.key") }],
  [
    "RF_HA_TLS_KEY",
    { ...CLUSTER, RF_HA_TLS_CERT: at("node1.pem"), RF_HA_TLS_KEY: at("node2.key") },
  ],
])(
  "check-config and serve refuse a wrong %s with status 64, its name and its file",
  async (variable, env) => {
    const file = (env as Record<string, string>)[variable] ?? "";
    const checked = await run(["check-config"], env);
    const refused = await refusedStart({ dataDir: join(path, "data"), env });

    expect(checked.err).toContain(`${variable}=${file}`);
    expect(checked.code).toBe(64);
    expect(refused.lines).toMatchObject([
      { event: "invalid_configuration", variable, value: file },
    ] as object[]);
    expect(refused.code).toBe(64);
  },
);

describe("a node with a certificate of ayder certs", () => {
  const made = join(path, "made");
  const [ca, key] = [join(made, "ca.pem"), join(made, "node1.key")];
  const env = { RF_TLS_CERT: join(made, "node1.pem"), RF_TLS_KEY: key };
  let node: NodeProcess;
  let url = "";

  beforeAll(async () => {
    const { code } = await run([
      ...["certs", "--out", made, "--nodes", "node1", "--hosts", "localhost,127.0.0.1"],
    ]);
    expect(code).toBe(0);
    node = spawnNode({ dataDir: join(path, "served"), env });
    url = (await node.line("started")).url ?? "";
  });
  afterAll(() => node[Symbol.asyncDispose]());

  test.if(hasTools("curl")).each(["--http2", "--http1.1"])(
    "answers curl %s that sends a large body with a wrong token, or a body that is too large",
    async (protocol) => {
      const body = join(path, "body");
      await Bun.write(body, new Uint8Array(5_000_000));
      const post = async (token: string): Promise<unknown> => {
        const child = Bun.spawn(
          [
            ...["curl", "-sS", protocol, "--cacert", ca, "-H", `Authorization: Bearer ${token}`],
            ...["--data-binary", `@${body}`, `${address}/broker/topics/t/produce?partition=0`],
          ],
          { stdout: "pipe", stderr: "pipe" },
        );
        const text = await child.stdout.text();
        return text === "" ? await child.stderr.text() : JSON.parse(text);
      };
      const address = `https://127.0.0.1:${new URL(url).port}`;

      expect(await post("wrong")).toMatchObject({ error: "unauthorized" });
      expect(await post("dev")).toMatchObject({ error: "payload_too_large" });
    },
  );

  const file = join(path, "node.backup");
  const quick = ["--seconds", "1", "--warmup", "0", "--connections", "2"];
  const commands: [string, () => string[]][] = [
    ["backup", () => ["backup", url, file]],
    ["bench", () => ["bench", url, ...quick]],
    ["bench --mode tail", () => ["bench", url, ...quick, "--mode", "tail"]],
  ];

  test.each(commands)("%s --ca accepts the certificate", async (_name, args) => {
    const { code, out } = await run([...args(), "--ca", ca, "--json"]);

    expect(JSON.parse(out)).toMatchObject({ ok: true });
    expect(code).toBe(0);
  });

  test.each(commands)(
    "%s refuses the certificate without --ca or with another authority",
    async (_name, args) => {
      for (const others of [[], ["--ca", at("ca.pem")]]) {
        const { code, out } = await run([...args(), ...others, "--json"]);

        expect(JSON.parse(out)).toMatchObject({
          ok: false,
          error: "node_unavailable",
          message: expect.stringContaining("certificate"),
        });
        expect(code).toBe(1);
      }
    },
  );

  const health = (...args: string[]) =>
    run(["healthcheck", "--port", new URL(url).port, ...args], env);

  test("healthcheck accepts any certificate without --ca, and verifies it with --ca", async () => {
    expect(await health()).toMatchObject({ code: 0 });
    expect(await health("--ca", ca, "--json")).toMatchObject({ code: 0, out: '{"ready":true}\n' });
    const refused = await health(`--ca=${at("ca.pem")}`, "--json");
    expect(JSON.parse(refused.out)).toMatchObject({ ok: false, error: "node_unavailable" });
    expect(refused.code).toBe(1);
  });

  test("commands with --ca report an unusable file", async () => {
    const calls = [...commands.map(([, args]) => args()), ["healthcheck"]];
    for (const wrong of [join(path, "missing.pem"), path, key])
      for (const args of calls) {
        const { code, out } = await run([...args, "--ca", wrong, "--json"]);

        expect(JSON.parse(out)).toMatchObject({
          ok: false,
          error: "data_unusable",
          message: expect.stringContaining(wrong),
        });
        expect(code).toBe(10);
      }
  });

  test("healthcheck --ca without a file name is an invalid argument", async () => {
    const { code, err } = await health("--ca");

    expect(err).toContain("--ca needs a value: FILE");
    expect(code).toBe(64);
  });
});

test("healthcheck --ca verifies the authority, but not the host name", async () => {
  const env = { RF_TLS_CERT: at("node2.pem"), RF_TLS_KEY: at("node2.key") };
  await using node = spawnNode({ dataDir: join(path, "other"), env });
  const { port } = new URL((await node.line("started")).url ?? "");

  expect(await run(["healthcheck", "--port", port, "--ca", at("ca.pem")], env)).toMatchObject({
    code: 0,
  });
});

test("a certificate that expires soon causes a warning and appears in the metrics", async () => {
  const directory = join(path, "short");
  await run(["certs", "--out", directory, "--nodes", "node1", "--days", "7"]);
  const file = join(directory, "node1.pem");
  const settings = { RF_TLS_CERT: file, RF_TLS_KEY: join(directory, "node1.key") };
  await using node = spawnNode({ dataDir: join(path, "short-lived"), env: settings });

  expect(await node.line("certificate_expires")).toMatchObject({ level: "warn", file });
  const { url } = (await node.line("started")) as unknown as { readonly url: string };
  const headers = { authorization: "Bearer dev" };
  const shown = await fetch(`${url}/metrics`, { headers, tls: { rejectUnauthorized: false } });
  expect(await shown.text()).toContain(`ayder_certificate_end_seconds{file="${file}"}`);
});

test("a node uses a renewed certificate without a restart, and asks connected clients to reconnect", async () => {
  const [former, next] = [join(path, "former"), join(path, "next")];
  for (const out of [former, next]) await run(["certs", "--out", out, "--nodes", "node1"]);
  const [cert, key] = [join(path, "node.pem"), join(path, "node.key")];
  const put = (from: string): void => {
    copyFileSync(join(from, "node1.pem"), cert);
    copyFileSync(join(from, "node1.key"), key);
  };
  put(former);
  const env = { RF_TLS_CERT: cert, RF_TLS_KEY: key };
  await using node = spawnNode({ dataDir: join(path, "renewed"), env });
  const { port } = new URL((await node.line("started")).url ?? "");
  const connect = async (from: string) => {
    const ca = readFileSync(join(from, "ca.pem"), "utf8");
    const socket = tls.connect({ port: Number(port), ca, checkServerIdentity: () => undefined });
    await once(socket, "secureConnect");
    return {
      ask: async (): Promise<string> => {
        socket.write("GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n");
        const [bytes] = (await once(socket, "data")) as [Uint8Array];
        return new TextDecoder().decode(bytes);
      },
      end: () => socket.destroy(),
    };
  };
  const earlier = await connect(former);
  expect(await earlier.ask()).not.toContain("Connection: close");

  put(next);
  process.kill(node.pid, "SIGHUP");
  await node.line("certificate_renewed");
  const later = await connect(next);
  expect(await later.ask()).not.toContain("Connection: close");
  expect(await earlier.ask()).toMatch(/^HTTP\/1.1 200 .*Connection: close/s);
  await expect(connect(former)).rejects.toThrow();
  for (const connection of [earlier, later]) connection.end();
});

test("every new connection gets the latest certificate after renewals in quick succession, with HTTP threads", async () => {
  const [cert, key] = [join(path, "often.pem"), join(path, "often.key")];
  const put = (name) => {
    copyFileSync(at(`${name}.pem`), cert);
    copyFileSync(at(`${name}.key`), key);
  };
  put("node1");
  const threads = { RF_HTTP_THREADS: "3", RF_HTTP_THREADS_FROM: "0" };
  const env = { RF_TLS_CERT: cert, RF_TLS_KEY: key, ...threads };
  await using node = spawnNode({ dataDir: join(path, "often"), env });
  const port = Number(new URL((await node.line("started")).url ?? "").port);
  const shownName = async () => {
    const socket = tls.connect({ port, rejectUnauthorized: false });
    await once(socket, "secureConnect");
    const name = socket.getPeerCertificate().subject.CN;
    socket.destroy();
    return name;
  };
  const renewals = () => node.lines.filter(({ event }) => event === "certificate_renewed").length;

  for (let round = 1; round <= 6; round++) {
    const name = round % 2 === 0 ? "node1" : "node2";
    put(name);
    process.kill(node.pid, "SIGHUP");
    await waitUntil("the renewal is logged", () => renewals() === round);
    const shown = await Promise.all(Array.from({ length: 6 }, shownName));
    expect(new Set(shown)).toEqual(new Set([name]));
  }
});

test("a node uses changed tokens in the file of --config without a restart", async () => {
  const file = join(path, "ayder.toml");
  const [former, next] = ["the-token-that-was-there", "the-token-that-comes"];
  await Bun.write(file, `bearer_tokens = "${former}"`);
  await using node = spawnNode({
    dataDir: join(path, "tokens"),
    args: ["--config", file, "--http", "127.0.0.1:0"],
  });
  const { url = "" } = await node.line("started");
  const statusOf = async (token: string): Promise<number> =>
    (await fetch(`${url}/broker/topics`, { headers: { authorization: `Bearer ${token}` } })).status;
  expect([await statusOf(former), await statusOf(next)]).toEqual([200, 401]);

  await Bun.write(file, `bearer_tokens = "${former},${next}"`);
  await node.line("tokens_renewed");
  expect([await statusOf(former), await statusOf(next)]).toEqual([200, 200]);

  await Bun.write(file, `bearer_tokens = "${next}"`);
  process.kill(node.pid, "SIGHUP");
  await waitUntil("the former one is out", async () => (await statusOf(former)) === 401, 5000);
  expect(await statusOf(next)).toBe(200);
});

test("SIGHUP does not end a node, even if there is nothing to renew", async () => {
  await using node = spawnNode({ dataDir: join(path, "nothing") });
  await node.line("started");
  process.kill(node.pid, "SIGHUP");
  await node.line("nothing_to_renew");
  expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });
});

test("check-config refuses an expired certificate, but a node starts with it and waits for a new one", async () => {
  const ended = join(path, "ended");
  const script = join(import.meta.dir, "../../support/certificates/short-certs.ts");
  Bun.spawnSync([process.execPath, script, "-1", "--out", ended, "--nodes", "node1"]);
  const env = { RF_TLS_CERT: join(ended, "node1.pem"), RF_TLS_KEY: join(ended, "node1.key") };
  const { code, err } = await run(["check-config"], env);
  expect(err).toContain("valid now");
  expect(code).toBe(64);

  await using node = spawnNode({ dataDir: join(path, "ended-data"), env });
  expect(await node.line("certificate_expired")).toMatchObject({ file: env.RF_TLS_CERT });
});
