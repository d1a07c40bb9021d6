// Three readers of Server-Sent Events behind the manual's nginx: Chromium, npm's `eventsource`, and Python's `httpx-sse`.

import { expect, setDefaultTimeout, test } from "bun:test";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import net from "node:net";
import { EventSource } from "eventsource";
import { hasTools, isAvailable } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { launchBrowser } from "../../support/process/browser.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { freePorts } from "../../support/process/network.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, produce } from "../../support/process/node-client.ts";
import { startProxy } from "../../support/process/proxy.ts";

setDefaultTimeout(240_000);

const { AYDER_PYTHON: PYTHON } = process.env;
const LIMITED = "the-token-with-a-rate-limit";
/** The package has no loop of its own. This one keeps the id and the time between attempts, as its manual says. */
const READER = `
import json, ssl, sys, time, httpx
from httpx_sse import connect_sse
last, delay = "", 1.0
with httpx.Client(verify=ssl.create_default_context(cafile=sys.argv[2]), timeout=60) as client:
    while True:
        try:
            with connect_sse(client, "GET", sys.argv[1], headers={"Last-Event-ID": last} if last else {}) as source:
                source.response.raise_for_status()
                for event in source.iter_sse():
                    last, delay = event.id or last, (event.retry or 1000 * delay) / 1000
                    print(json.dumps([event.event, event.data]), flush=True)
        except httpx.TransportError:
            pass
        time.sleep(delay)
`;

/** Notes the events of an `EventSource`. It also runs in a page. */
function note(source, take) {
  for (const name of ["message", "position", "end"])
    source.addEventListener(name, ({ data }) => take(name, data));
}

/** Each opens a URL, passes the name and the data of its events on, and returns what closes it. */
const READERS = {
  async Chromium(url, _ca, take) {
    const browser = await launchBrowser();
    const page = await browser.newPage({ ignoreHTTPSErrors: true });
    await page.exposeFunction("take", take);
    await page.goto(`${new URL(url).origin}/ayder/health`);
    await page.evaluate(`(${note})(new EventSource(${JSON.stringify(url)}), take)`);
    return () => browser.close();
  },
  eventsource(url, ca, take) {
    const tls = { ca: readFileSync(ca) };
    const source = new EventSource(url, { fetch: (input, init) => fetch(input, { ...init, tls }) });
    note(source, take);
    return () => source.close();
  },
  "httpx-sse"(url, ca, take) {
    const child = Bun.spawn([PYTHON, "-c", READER, url, ca]);
    void (async () => {
      for await (const piece of child.stdout)
        for (const line of Buffer.from(piece).toString().split("\n").filter(Boolean))
          take(...JSON.parse(line));
    })();
    return () => child.kill();
  },
};

/** Passes connections on to a port, until `cut`. */
async function relayTo(port: number) {
  const sockets = new Set<net.Socket>();
  const server = net.createServer((near) => {
    const far = net.connect(port, "127.0.0.1");
    // nginx may not listen yet, and the reader must then see its connection fail.
    for (const socket of [near, far]) sockets.add(socket.on("error", () => near.destroy()));
    near.pipe(far).pipe(near);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const cut = () => [...sockets].map((socket) => socket.destroy());
  return { port: server.address().port, cut, [Symbol.dispose]: () => server.close() && cut() };
}

const tokenOf = async (url: string, maker: string): Promise<string> => {
  const init = { method: "POST", body: "{}", headers: { authorization: `Bearer ${maker}` } };
  return (await (await fetch(`${url}/auth/token`, init)).json()).token;
};

const isThere =
  hasTools("nginx", "openssl", "chromium") && isAvailable("AYDER_PYTHON", PYTHON !== undefined);

test
  .if(isThere)
  .each(Object.keys(READERS).flatMap((name) => [1, 33].map((width) => [name, width])))(
  "%s gets every record of %d partitions across a cut, a rate limit and a restart",
  async (name, partitions) => {
    const [dir, [port, proxyPort]] = [testDirectory(), freePorts("127.0.0.1", 2)];
    const options = {
      dataDir: `${dir}/data`,
      port,
      env: { RF_BEARER_TOKENS: `dev,${LIMITED}@1:3` },
    };
    await using stack = new AsyncDisposableStack();
    const node = stack.use(await startNode(options));
    stack.use(await startProxy("nginx", { nodes: [node, node, node] }, dir, proxyPort));
    const relay = stack.use(await relayTo(proxyPort));
    await createTopic(node.url, "t", partitions);
    const token = await tokenOf(node.url, LIMITED);
    const [events, written] = [[], []];
    const values = () =>
      events
        .filter(([kind, data]) => kind === "message" && data)
        .map(([, data]) => JSON.parse(data).value);
    const write = async (value: string) => {
      written.push(value);
      await produce(node.url, { topic: "t", partition: written.length % partitions }, value);
    };
    const arrival = () =>
      waitUntil(`${written.at(-1)} arrives`, () => values().includes(written.at(-1)), 60_000);
    const url = `https://localhost:${relay.port}/ayder/broker/tail/t?access_token=${token}`;
    stack.defer(await READERS[name](url, `${dir}/site.pem`, (...event) => events.push(event)));
    await waitUntil("the stream is open", () => events.length > 0);

    for (const value of ["before any record", "after a record"]) {
      relay.cut();
      await write(value);
      await arrival();
    }

    await write("at the limit").then(arrival);
    // A reconnect can get the one request that the limit allows each second, so the cut is repeated.
    let cutMs = -Infinity;
    await waitUntil("the reader meets the limit", async () => {
      if (events.some(([, data]) => data.includes("rate_limited"))) return true;
      await fetch(`${node.url}/broker/topics`, { headers: { authorization: `Bearer ${LIMITED}` } });
      if (performance.now() - cutMs < 8000) return false;
      cutMs = performance.now();
      relay.cut();
    });
    await write("after the limit");
    await arrival();

    await node.kill("SIGTERM");
    // Longer than any reader waits between two attempts.
    await Bun.sleep(5000);
    stack.use(await startNode(options));
    await write("after the restart");
    await arrival();
    expect(values()).toEqual(written);
  },
);

test.if(hasTools("chromium"))(
  "Chromium stops after until=end, and tails an in-memory topic at a follower",
  async () => {
    using site = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response("") });
    await using cluster = await startCluster({ env: { RF_CORS_ORIGINS: site.url.origin } });
    const [leader, follower] = [await cluster.leader(), await cluster.follower()];
    await call(leader.url, "/broker/topics", {
      method: "POST",
      body: '{"name":"live","mode":"rocket"}',
    });
    for (const topic of ["live", "stored"]) await produce(leader.url, { topic }, topic);
    const token = await tokenOf(leader.url, "dev");
    await using browser = await launchBrowser();
    const page = await browser.newPage();
    await page.goto(site.url.href);
    const listen = (path: string) =>
      page.evaluate((url) => {
        const source = new EventSource(url);
        Object.assign(globalThis, { source, got: [] });
        source.onmessage = ({ data }) => globalThis.got.push(JSON.parse(data).value);
      }, `${follower.url}/broker/tail/${path}&access_token=${token}`);

    await listen("stored?until=end");
    await page.waitForFunction("got.length > 0");
    await produce(leader.url, { topic: "stored" }, "later");
    await page.waitForFunction("source.readyState === EventSource.CLOSED");
    expect(await page.evaluate("got")).toEqual(["stored"]);

    await listen("live?offset=0");
    await page.waitForFunction("got[0] === 'live'");
  },
);
