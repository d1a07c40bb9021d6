// The overview in a browser, and the routes behind it, on a follower of three nodes.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Browser, Page } from "playwright-core";
import { Ayder } from "../../../src/client/mod.ts";
import { hasTools } from "../../support/available.ts";
import { fillShop, patientClient, runShop, type Shop } from "../../support/console-data.ts";
import { launchBrowser, type VisitOptions, visit } from "../../support/process/browser.ts";
import { type Cluster, type ClusterNode, startCluster } from "../../support/process/cluster.ts";

setDefaultTimeout(300_000);
const READER = "reader-token-of-orders";
const FAILING = { allowsFailedRequests: true };

describe.if(hasTools("chromium"))("the overview, in Chromium", () => {
  let cluster: Cluster;
  let follower: ClusterNode;
  let browser: Browser;
  let ayder: Ayder;
  let shop: Shop;

  beforeAll(async () => {
    const tokens = `dev,${READER}@read=orders*`;
    const env = { RF_BEARER_TOKENS: tokens, RF_HTTP_THREADS: "2", RF_HTTP_THREADS_FROM: "0" };
    cluster = await startCluster({ env });
    const leader = await cluster.leader();
    follower = await cluster.follower();
    // The shop begins with the leader, so the follower knows its reads only from reports.
    ayder = new Ayder({
      nodes: [leader.url, ...cluster.nodes.map(({ url }) => url)],
      token: "dev",
    });
    await fillShop(patientClient([leader.url]));
    shop = runShop(ayder, 100);
    browser = await launchBrowser();
  });

  afterAll(async () => {
    await browser?.close();
    await shop?.[Symbol.asyncDispose]();
    await cluster?.[Symbol.asyncDispose]();
  });

  const open = (options: VisitOptions, look: (page: Page) => Promise<void>, token = "dev") => {
    const origins = [
      { origin: follower.url, localStorage: [{ name: "ayder.token", value: token }] },
    ];
    return visit(
      browser,
      follower.url,
      { ...options, storageState: { cookies: [], origins } },
      look,
    );
  };
  const problem = (page: Page, hasText: string) =>
    page.getByRole("region", { name: "Problems" }).getByRole("listitem").filter({ hasText });
  const nodes = (page: Page) => page.getByRole("list", { name: "Nodes" }).getByRole("listitem");
  const history = async () =>
    (await (await follower.ask("/admin/history")).json()) as Record<string, (number | null)[]>;

  /** Waits until the follower has a point after `sinceMs` in which every figure is above 0. */
  const busyPoint = (sinceMs: number) =>
    cluster.until("the history shows the load", async () => {
      const lists = Object.values(await history()).filter(Array.isArray);
      return lists[0]?.some((timeMs, i) => timeMs > sinceMs && lists.every((list) => list[i] > 0));
    });

  /** Prints how long a problem takes to appear. */
  async function appears(page: Page, text: string): Promise<void> {
    const startMs = performance.now();
    await problem(page, text).waitFor();
    console.log(`"${text}" appeared after ${((performance.now() - startMs) / 1000).toFixed(1)} s`);
  }

  test("the shared limits show what each scope has, also on a phone", async () => {
    for (const width of [1280, 390])
      await open({ viewport: { width, height: 900 } }, async (page) => {
        const tables = page.getByRole("list", { name: "Shared limits" }).getByRole("listitem");
        await tables.filter({ hasText: "partitions" }).filter({ hasText: "orders*" }).waitFor();
        expect(await page.evaluate("document.documentElement.scrollWidth")).toBe(width);
      });
  });

  test("a follower shows all nodes as ready, full charts and the busiest topics, also on a phone", async () => {
    await busyPoint(0);
    await open({ viewport: { width: 390, height: 800 } }, async (page) => {
      await page.getByText(`${(await cluster.leader()).id} leads 3 nodes`).waitFor();
      for (const { id } of cluster.nodes)
        await nodes(page)
          .filter({ hasText: new RegExp(`${id}.*ready.*free.*Memory`) })
          .waitFor();
      for (const name of ["Writes", "Reads", "Write latency", "Lag"])
        await page
          .getByRole("figure", { name, exact: true })
          .locator("b")
          .getByText(/[1-9]/)
          .first()
          .waitFor();
      await page.getByRole("table").getByRole("link", { name: "page-views" }).waitFor();
      expect(await page.evaluate("document.documentElement.scrollWidth > innerWidth")).toBe(false);
    });
  });

  test("a dead job is found from the overview, and retried with two clicks", async () => {
    await open({}, async (page) => {
      const row = problem(page, "Queue send of emails has 3 dead jobs");
      const linkOf = (name: string) => row.getByRole("link", { name }).getAttribute("href");
      expect(await linkOf("Show dead jobs")).toBe("#/queues/emails/send?state=dead");
      expect(await linkOf("What to do")).toBe(
        new URL("/docs/guides/queues#dead-jobs-and-the-dead-letter-queue-dlq", page.url()).href,
      );
      await row.getByRole("link", { name: "Show dead jobs" }).click();
      await page.getByRole("button", { name: "Retry", exact: true }).first().click();
      await page.getByText("1 job is back in the queue").waitFor();
      await page.getByRole("link", { name: "Overview" }).click();
      await problem(page, "Queue send of emails has 2 dead jobs").waitFor();
    });
  });

  test("a stopped consumer is a problem until it is back, and the busy ones are none", async () => {
    await open({}, async (page) => {
      await page.getByText("leads 3 nodes").waitFor();
      await Promise.all(shop.consumers.get("orders/billing")?.map((one) => one.stop()) ?? []);
      await appears(page, "Group billing has stopped");
      const row = problem(page, "Group billing");
      const link = row.getByRole("link", { name: "Show group" });
      expect(await link.getAttribute("href")).toBe("#/groups/orders/billing");
      expect(await problem(page, "Group ledger").count()).toBe(0);
      const again = ayder.consume("orders", "billing", () => undefined);
      await row.waitFor({ state: "detached" }).finally(() => again.stop());
    });
  });

  test("a token for some topics sees only those, and no request fails", async () => {
    const look = async (page: Page): Promise<void> => {
      await problem(page, "Group warehouse has stopped").waitFor();
      await page.getByRole("table").getByRole("link", { name: "orders" }).waitFor();
      expect(await page.innerText("main")).not.toMatch(/emails|page-views|latency/);
    };
    await open({}, look, READER);
    const headers = { authorization: `Bearer ${READER}` };
    expect((await fetch(`${follower.url}/admin/history`, { headers })).status).toBe(403);
  });

  test("a killed leader is a problem until it is back, and the charts go on", async () => {
    const leader = await cluster.leader();
    follower = await cluster.follower();
    const before = (await history())["time_ms"] ?? [];
    await open(FAILING, async (page) => {
      await page.getByText("leads 3 nodes").waitFor();
      await leader.kill();
      await appears(page, `Node ${leader.id} is down`);
      await problem(page, "is down").getByRole("button", { name: "Show node" }).first().click();
      expect(await page.evaluate("document.activeElement.id")).toStartWith("node-");
      await nodes(page)
        .filter({ hasText: new RegExp(`${leader.id}.*down`) })
        .waitFor();
      await cluster.leader();
      await busyPoint(Date.now() + 5000);
      expect((await history())["time_ms"]?.slice(0, before.length)).toEqual(before);
      leader.start();
      await problem(page, `Node ${leader.id} is down`).waitFor({ state: "detached" });
    });
  });

  test("a frozen member is a problem on the other nodes", async () => {
    await cluster.ready();
    const [own, other] = (await cluster.followers()) as [ClusterNode, ClusterNode];
    follower = own;
    await open(FAILING, async (page) => {
      await nodes(page)
        .filter({ hasText: new RegExp(`${other.id}.*ready`) })
        .waitFor();
      other.pause();
      await appears(page, `Node ${other.id} is down`).finally(() => other.resume());
    });
  });

  test("a node whose requests fail is shown as unreachable, and no node as ready", async () => {
    await open(FAILING, async (page) => {
      await page.getByText("leads 3 nodes").waitFor();
      await page.route(/\/(auth|admin)\//, (route) => route.abort());
      await page.getByText("This node does not answer").waitFor();
      await page.getByText("Nodes up").waitFor({ state: "detached" });
      expect(await page.getByText("ready", { exact: true }).count()).toBe(0);
      await page.unrouteAll();
      await page.getByText("This node does not answer").waitFor({ state: "hidden" });
    });
  });

  test("a frozen node is shown as unreachable until it continues, with links to the others", async () => {
    await open(FAILING, async (page) => {
      await page.getByText("3 nodes, admin token").waitFor();
      follower.pause();
      const notice = page.getByRole("alert").filter({ hasText: "This node does not answer" });
      await notice.waitFor();
      expect(await notice.getByRole("link").count()).toBe(2);
      follower.resume();
      await notice.waitFor({ state: "hidden" });
    });
  });

  test("a node that has lost its cluster says so, with links to the others", async () => {
    await open(FAILING, async (page) => {
      await page.getByText("3 nodes, admin token").waitFor();
      const others = cluster.running.filter((node) => node !== follower);
      const notice = page.getByRole("alert").filter({ hasText: "This node has no leader, so" });
      for (const node of others) node.pause();
      await notice.waitFor();
      expect(await notice.getByRole("link").count()).toBe(2);
      for (const node of others) node.resume();
      await notice.waitFor({ state: "hidden" });
    });
  });
});
