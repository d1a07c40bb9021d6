// Runs the manual's configurations of nginx and Caddy before three nodes.

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { Ayder } from "../../../src/client/mod.ts";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { launchBrowser, visit } from "../../support/process/browser.ts";
import { CLUSTER_MS_MAX, startCluster } from "../../support/process/cluster.ts";
import { freePorts } from "../../support/process/network.ts";
import { program, waitUntil } from "../../support/process/node.ts";
import { PROXIES, startProxy } from "../../support/process/proxy.ts";

const NAMES = ["https://x/a", "a/../b", "a/./b/", "/a", "a%2Fb/c", "a\\b", "ä ?#+;/x", "../x"];

async function useRecords(ask) {
  const produce = async (body) =>
    expect(
      (await ask("/broker/topics/orders/produce?partition=0", { method: "POST", body })).status,
    ).toBe(200);
  await produce("first");
  const poll = ask("/broker/consume/orders/g/0?offset=1&wait_ms=30000");
  const tail = await ask("/broker/tail/orders/0?offset=1");
  await Bun.sleep(1000);
  await produce("second");
  expect((await (await poll).json()).messages).toMatchObject([{ value: "second" }]);
  let text = "";
  for await (const piece of tail.body) {
    text += Buffer.from(piece);
    if (text.includes("second")) break;
  }
  expect(text).toContain('"value":"second"');
  const body = `${"x".repeat(999)}\n`.repeat(3000);
  expect((await ask("/broker/topics/bulk/produce-ndjson", { method: "POST", body })).status).toBe(
    200,
  );
}

async function usePages(url) {
  await using browser = await launchBrowser();
  await visit(browser, `${url}/#/topics`, { ignoreHTTPSErrors: true }, async (page) => {
    await page.getByRole("link", { name: "orders" }).first().waitFor();
    await page.getByRole("button", { name: "Sign out" }).click();
    await page.getByLabel("Token", { exact: true }).fill("dev");
    await page.keyboard.press("Enter");
    await page.getByRole("link", { name: "SQL", exact: true }).click();
    await page.getByLabel("Statement").fill("select count(*) as records from bulk");
    await page.keyboard.press("Control+Enter");
    await page.getByRole("cell", { name: "3000" }).waitFor();
    expect(page.url()).toStartWith(`${url}/#/sql`);
    await page.getByRole("link", { name: "Docs" }).click();
    await page.getByRole("link", { name: "Deployment" }).first().click();
    await page.getByRole("button", { name: "Copy" }).first().waitFor();
    await page.getByRole("link", { name: "API", exact: true }).click();
    await page.getByText("Check whether the node is ready").click();
    await page.getByRole("button", { name: "Try it out" }).click();
    const reply = page.waitForResponse(`${url}/ready`);
    await page.getByRole("button", { name: "Execute" }).click();
    expect((await reply).status()).toBe(200);
  });
}

test.if(hasTools("nginx", "caddy", "openssl", "chromium")).each(Object.keys(PROXIES))(
  "%s serves a cluster under a prefix",
  async (name) => {
    const [dir, [port]] = [testDirectory(), freePorts("127.0.0.1", 1)];
    await using cluster = await startCluster({
      hasFullSegments: true,
      env: { RF_HA_WRITES: "forward" },
    });
    await using _proxy = await startProxy(name, cluster, dir, port);
    const url = `https://localhost:${port}/ayder`;
    const send = (address, init) =>
      fetch(address, { ...init, tls: { ca: readFileSync(`${dir}/site.pem`) } });
    const ask = (path, init) =>
      send(url + path, { ...init, headers: { authorization: "Bearer dev" } });
    await waitUntil("the proxy serves", () =>
      ask("/ready").then(
        ({ ok }) => ok,
        () => false,
      ),
    );

    await useRecords(ask);

    const ayder = new Ayder({ nodes: [url], token: "dev", fetch: send });
    for (const key of NAMES) {
      await ayder.keys.put(`seen/${key}`, "v");
      await ayder.queues.put("orders", key, {});
    }
    await Bun.$`${program} kv put seen c//d v --url ${url} --ca ${dir}/site.pem`.quiet();
    const { keys } = await (await ask("/kv/seen")).json();
    expect(keys.map(({ key }) => key).sort()).toEqual([...NAMES, "c//d"].sort());
    expect((await Array.fromAsync(ayder.queues.list(), ({ group }) => group)).sort()).toEqual(
      NAMES.toSorted(),
    );

    await usePages(url);
  },
  2 * CLUSTER_MS_MAX,
);
