// The route of webhooks on a node process, with and without HTTP threads: schemes, repeats, refusals, floods and reloads.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { createHmac } from "node:crypto";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { UNVERIFIED_REQUESTS_MAX } from "../../../src/base/config/limits.ts";
import {
  deliver,
  HOOK_NAMES,
  HOOKS,
  post,
  SECRET,
  SIGNERS,
  storedEvents,
} from "../../support/hooks.ts";
import { type RunningNode, runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { RELEASES } from "../../support/process/releases.ts";
import { checkSenders, SENDER_HOOKS } from "../../support/senders.ts";

setDefaultTimeout(300_000);
const OTHER_SECRET = "whsec_c2Vjb25kLXNlY3JldC1vZi10aGUtaG9vaw==";

const toml = (hooks: Record<string, object>): string =>
  Object.entries(hooks)
    .flatMap(([name, hook]) => [
      `[hooks.${name}]`,
      ...Object.entries(hook).map(([key, value]) => `${key} = ${JSON.stringify(value)}`),
    ])
    .join("\n");

describe.each(["0", "1"])("with %s HTTP threads", (threads) => {
  let directory: string;
  let node: RunningNode;
  const ask = (path: string, init?: RequestInit) =>
    fetch(new URL(path, node.url), { ...init, headers: { authorization: "Bearer dev" } });
  const shows = (path: string, text: string) =>
    waitUntil(text, async () => (await (await ask(path)).text()).includes(text) || undefined);
  const stored = async (text: string) =>
    (await storedEvents(node.url)).filter(({ value }) => `${value}`.includes(text));

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), "hooks-"));
    writeFileSync(
      join(directory, "ayder.toml"),
      toml({
        ...HOOKS,
        ...SENDER_HOOKS,
        rocket: { ...HOOKS.github, topic: "r" },
        "by-id": { ...HOOKS.plain, id: "$.id", id_header: "x-delivery" },
        shop: { ...HOOKS.plain, id: "$.id" },
        restamping: { ...HOOKS.plain, id: "$.id", retries_differ: true },
      }),
    );
    node = await startNode({
      dataDir: join(directory, "data"),
      args: ["--config", join(directory, "ayder.toml")],
      env: { RF_HTTP_THREADS: threads, RF_LOG_LEVEL: "debug", RF_ROCKET: "1" },
    });
  });
  afterAll(async () => {
    await node[Symbol.asyncDispose]();
    rmSync(directory, { recursive: true });
  });

  test.each(HOOK_NAMES)("%s: copies are stored once, and altered requests never", async (hook) => {
    const body = `{ "id": "evt_${hook}", "data": {"customer": 12345678901234567890} }`;
    const replies = await Promise.all([1, 2, 3].map(() => deliver(node.url, hook, body)));
    expect(replies.map(({ duplicate }) => duplicate).sort()).toEqual([false, true, true]);
    const headers = await SIGNERS[hook](body);
    const signed = Object.keys(headers).filter((name) => !name.startsWith("x-github"));
    for (const altered of [
      post(node.url, hook, `${body} `, headers),
      post(node.url, hook, body, { authorization: "Bearer dev" }),
      deliver(node.url, hook, body, { secret: OTHER_SECRET }),
      ...signed.map((name) =>
        post(node.url, hook, body, { ...headers, [name]: `${headers[name]}0` }),
      ),
    ])
      expect(await altered).toMatchObject({ status: 401, error: "invalid_signature" });
    const records = await stored(`evt_${hook}`);
    expect(records.map(({ headers }) => headers["ayder-hook"])).toEqual([hook]);
    expect(records[0]?.key ?? null).toBe(hook === "stripe" ? "12345678901234567890" : null);
    expect(records[0]?.headers["x-github-event"]).toBe(hook === "github" ? "push" : undefined);
    await shows("/metrics", `ayder_hook_repeats_total{hook="${hook}"} 2`);
    await shows(
      "/metrics",
      `ayder_hook_refused_total{hook="${hook}",reason="signature"} ${3 + signed.length}`,
    );
  });

  test("refusals in a row are a problem until a request is accepted", async () => {
    for (const atMs of [-600_000, 600_000, -400_000].map((ms) => Date.now() + ms))
      for (const hook of ["standard", "stripe"] as const)
        expect((await deliver(node.url, hook, "late", { id: "late", atMs })).status).toBe(401);
    await shows("/metrics", 'ayder_hook_refused_total{hook="stripe",reason="age"} 3');
    await shows("/admin/problems", "The signed time is");
    for (const hook of HOOK_NAMES) await deliver(node.url, hook, "in time", { id: "in time" });
    await waitUntil("no problem", async () =>
      (await (await ask("/admin/problems")).text()).includes("hook_refusing") ? undefined : true,
    );
  });

  test("the event's id identifies a repeat whose body differs, and no idempotency key does", async () => {
    await ask("/broker/topics/events/produce?idempotency_key=evt_2", { method: "POST", body: "x" });
    for (const hook of ["standard", "stripe"] as const)
      for (const pending of [1, 2]) {
        const body = JSON.stringify({ id: "evt_2", pending });
        expect((await deliver(node.url, hook, body, { id: "evt_2" })).duplicate).toBe(
          pending === 2,
        );
      }
  });

  test("each named sender is received once, with its handshake", async () => {
    await checkSenders(node.url);
    await shows("/metrics", 'ayder_hook_differing_repeats_total{hook="mailgun"} 1');
  });

  test("an hmac hook refuses an event that lacks what it is known by", async () => {
    const send = async (body: string, more = {}) =>
      post(node.url, "by-id", body, { ...(await SIGNERS.plain(body)), ...more });

    expect(await send("unnamed")).toMatchObject({
      status: 400,
      message: expect.stringContaining("the header x-delivery"),
    });
    for (const id of ["a", "b"]) await send("unnamed", { "x-delivery": id });
    await send('\ufeff{"id":"unnamed"}');
    expect(await stored("unnamed")).toHaveLength(3);
  });

  test("an hmac hook refuses another body under a known id, unless its retries differ", async () => {
    const send = async (hook: string, id: number, status: string) => {
      const body = JSON.stringify({ id, status, of: `order-of-${hook}` });
      return post(node.url, hook, body, await SIGNERS.plain(body));
    };
    const raced = await Promise.all(["created", "paid"].map((it) => send("shop", 16, it)));
    await send("shop", 17, "created");
    await send("restamping", 17, "created");

    expect(raced.map(({ status }) => status).sort()).toEqual([200, 422]);
    expect(await send("shop", 17, "paid")).toMatchObject({
      status: 422,
      error: "idempotency_key_reused",
    });
    expect(await send("shop", 17, "created")).toMatchObject({ status: 200, duplicate: true });
    expect(await send("restamping", 17, "paid")).toMatchObject({ status: 200, differs: true });
    expect(await stored("order-of-")).toHaveLength(3);
    await shows("/admin/problems", "Hook shop has refused another body under a known id");
    await shows("/metrics", 'ayder_hook_differing_repeats_total{hook="shop"} 2');
  });

  test("equal bodies under two delivery ids are two events", async () => {
    for (const id of ["a", "b", "a"]) await deliver(node.url, "github", "removed", { id });
    expect(await stored("removed")).toHaveLength(2);
  });

  const release = RELEASES.find(({ version }) => version === "0.4.0");
  test.if(threads === "0" && release?.isBuilt === true)(
    "the events of 0.4.0 are repeats after an upgrade",
    async () => {
      const options = { dataDir: join(directory, "old"), env: { RF_HOOKS: JSON.stringify(HOOKS) } };
      const env = {
        RF_HOOKS: JSON.stringify(HOOKS, (name, it) => (name === "id_header" ? undefined : it)),
      };
      for (const isNew of [false, true]) {
        await using one = await startNode(
          isNew ? options : { ...options, env, program: release!.program },
        );
        for (const hook of HOOK_NAMES)
          expect((await deliver(one.url, hook, "old")).duplicate).toBe(isNew);
        await deliver(one.url, "github", `${isNew}`, { id: "a" });
        expect((await deliver(one.url, "github", `${isNew}`, { id: "b" })).duplicate).toBe(!isNew);
      }
    },
  );

  test("a body may be any bytes and come in chunks, but not compressed or too large", async () => {
    const signed = (body: Uint8Array) => ({
      "x-sig": createHmac("sha256", SECRET).update(body).digest("base64"),
    });
    for (const body of [new Uint8Array(0), new Uint8Array(1 << 20).fill(255)]) {
      const reply = await post(node.url, "plain", new Blob([body]).stream(), signed(body));
      expect(reply).toMatchObject({ status: 200, duplicate: false });
    }
    const large = new Uint8Array((1 << 20) + 1);
    expect((await post(node.url, "plain", large, signed(large))).status).toBe(413);
    const packed = Bun.gzipSync("text");
    const headers = { ...signed(packed), "content-encoding": "gzip" };
    expect((await post(node.url, "plain", packed, headers)).status).toBe(415);
  });

  test("a hook takes any Host, needs a durable topic, and forgets with its topic", async () => {
    const headers = { ...(await SIGNERS.github("again")), host: "tunnel.example" };
    expect((await post(node.url, "github", "again", headers)).duplicate).toBe(false);
    await ask("/broker/topics/events", { method: "DELETE" });
    expect((await post(node.url, "github", "again", headers)).duplicate).toBe(false);
    expect(await storedEvents(node.url)).toHaveLength(1);
    await ask("/broker/topics/r/produce", { method: "POST", body: "x" });
    expect((await post(node.url, "rocket", "again", headers)).error).toBe("invalid_parameter");
    expect((await post(node.url, "unknown", "again", headers)).error).toBe("route_not_found");
  });

  test("a restored backup knows the repeats", async () => {
    const [file, dataDir] = [join(directory, "backup"), join(directory, "restored")];
    await deliver(node.url, "github", "before");
    await Bun.write(file, await (await ask("/admin/backup")).bytes());
    await runCommand(["restore", file, dataDir]);
    await using restored = await startNode({ dataDir, env: { RF_HOOKS: JSON.stringify(HOOKS) } });

    expect((await deliver(restored.url, "github", "before")).duplicate).toBe(true);
  });

  test("unfinished bodies make room for a genuine request", async () => {
    const { port } = new URL(node.url);
    const head =
      "POST /hooks/plain HTTP/1.1\r\nhost: localhost\r\nx-sig: AAAA\r\ncontent-length: 1000000\r\n\r\nx";
    const first = Promise.withResolvers<string>();
    const sockets = Array.from({ length: UNVERIFIED_REQUESTS_MAX + 1 }, () => {
      const socket = connect(Number(port), "127.0.0.1");
      socket.on("error", () => undefined).on("data", (reply) => first.resolve(`${reply}`));
      socket.write(head);
      return socket;
    });
    try {
      expect(await first.promise).toMatch(/^HTTP\/1.1 50[34]/);
      expect((await deliver(node.url, "plain", "genuine")).status).toBe(200);
    } finally {
      for (const socket of sockets) socket.destroy();
    }
  });

  test("a reload changes hooks and secrets, which appear nowhere", async () => {
    const file = join(directory, "secret");
    const status = async (secret: string) =>
      (await deliver(node.url, "github", "r", { secret })).status;
    const becomes = (secret: string, wanted: number) =>
      waitUntil(`status ${wanted}`, async () => {
        process.kill(node.pid, "SIGHUP");
        return (await status(secret)) === wanted || undefined;
      });
    writeFileSync(file, `${OTHER_SECRET}\n`);
    writeFileSync(
      join(directory, "ayder.toml"),
      toml({ github: { ...HOOKS.github, secret_file: file } }),
    );
    await becomes(OTHER_SECRET, 200);
    expect(await status(SECRET)).toBe(200);
    expect((await deliver(node.url, "plain", "gone")).status).toBe(404);
    writeFileSync(file, SECRET);
    await becomes(OTHER_SECRET, 401);
    const files = new Bun.Glob("**").scanSync({ cwd: join(directory, "data"), absolute: true });
    for (const text of [
      Buffer.from(JSON.stringify(node.lines)),
      ...[...files].map((path) => readFileSync(path)),
    ])
      expect(text.includes(SECRET.slice(6))).toBe(false);
  });
});
