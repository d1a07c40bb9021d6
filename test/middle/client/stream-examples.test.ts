// Runs the examples of the guide to a topic for each conversation.

import { expect, setDefaultTimeout, test } from "bun:test";
import { once } from "node:events";
import net from "node:net";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { launchBrowser } from "../../support/process/browser.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { freePorts } from "../../support/process/network.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { tokenOf } from "../../support/process/node-client.ts";
import { blocksOf } from "../../support/process/samples.ts";

setDefaultTimeout(300_000);

const ROOT = join(import.meta.dir, "../../..");
const exampleOf = (name) => Bun.file(join(ROOT, "docs/examples", name)).text();

/** Starts an example with the client's source in the place of its package. */
async function start(name, env) {
  const places = { "ayder/client": "./src/client/mod.ts", ai: "ai", "ai/test": "ai/test" };
  const file = join(testDirectory(), name);
  const code = (await exampleOf(name)).replace(
    /from "(a.*)"/g,
    (_, from) => `from "${Bun.resolveSync(places[from], ROOT)}"`,
  );
  await Bun.write(file, code);
  return Bun.spawn([process.execPath, file], { env: { ...process.env, ...env } });
}

test("the guide's code is that of the examples", async () => {
  const squeezed = (text) => text.replace(/\s+/g, " ").trim();
  const examples = squeezed((await exampleOf("chat.mjs")) + (await exampleOf("account.mjs")));
  const blocks = blocksOf(await Bun.file(join(ROOT, "docs/guides/streams.md")).text());

  const codes = blocks.filter(({ kind }) => kind === "js").map(({ body }) => squeezed(body));

  expect(codes.map((code) => examples.includes(code))).toEqual([true, true, true]);
});

test("of concurrent withdrawals, only those are booked that the account covers", async () => {
  await using node = await startNode({ dataDir: testDirectory() });

  await using example = await start("account.mjs", { AYDER_NODES: node.url });

  expect((await example.stdout.text()).trim().split("\n")).toEqual([
    "3 of 10 withdrawals were booked",
    '{"cents":100,"balance":100}',
    ...[70, 40, 10].map((balance) => `{"cents":-30,"balance":${balance}}`),
  ]);
});

test.if(hasTools("chromium"))(
  "an answer arrives whole and once across a reload and a killed leader",
  async () => {
    const [sitePort] = freePorts("127.0.0.1", 1);
    const env = { RF_CORS_ORIGINS: `http://localhost:${sitePort}` };
    await using cluster = await startCluster({ env });
    const leader = await cluster.leader();
    // A balancer that sends the page to the leader for as long as that lives.
    const balancer = net.createServer((near) => {
      const { hostname, port } = new URL((leader.isAlive ? leader : cluster.running[0]).url);
      const far = net.connect(Number(port), hostname);
      for (const socket of [near, far]) socket.on("error", () => near.destroy());
      near.pipe(far).pipe(near);
    });
    using _balancer = { [Symbol.dispose]: () => void balancer.close() };
    await once(balancer.listen(0, "127.0.0.1"), "listening");
    await using chat = await start("chat.mjs", {
      AYDER_NODES: cluster.nodes.map(({ url }) => url).join(),
      AYDER_TOKEN: tokenOf(leader.url),
      AYDER_PUBLIC_URL: `http://127.0.0.1:${balancer.address().port}`,
      PORT: `${sitePort}`,
    });
    const site = Buffer.from((await chat.stdout.getReader().read()).value)
      .toString()
      .trim();
    await using browser = await launchBrowser();
    const page = await browser.newPage();
    const tails = [];
    page.on("response", (reply) => reply.url().includes("/tail/") && tails.push(reply));
    await page.addInitScript(
      "window.EventSource = class extends EventSource { constructor(url) { window.source = super(url); } }",
    );
    await page.goto(site);

    await page.click("button");
    await page.waitForSelector("p:has-text(' 3 ')");
    await page.reload();
    await page.waitForSelector("p:has-text(' 5 ')");
    await leader.kill();
    const atKill = await page.textContent("p");

    await page.waitForSelector("small:has-text('complete')", { timeout: 120_000 });
    const whole = Array.from({ length: 100 }, (_, i) => `${i + 1} `).join("");
    expect([await page.textContent("p"), atKill === whole]).toEqual([whole, false]);
    await waitUntil("the source has stopped", () => page.evaluate("source.readyState === 2"));
    expect(tails.at(-1).status()).toBe(204);
    const other = await (await fetch(`${site}/answers`, { method: "POST", body: "More" })).text();
    const foreign = await fetch(tails[0].url().replace(/answer\.[\w-]+/, other));
    expect(foreign.status).toBe(403);
  },
);
