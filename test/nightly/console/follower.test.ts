// The pages of schedules and hooks, and the states of groups and queues, in a console that is opened at a follower.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Browser, Page } from "playwright-core";
import type { Ayder } from "../../../src/client/mod.ts";
import { hasTools } from "../../support/available.ts";
import { fillShop, patientClient } from "../../support/console-data.ts";
import { deliver, HOOKS } from "../../support/hooks.ts";
import { artefact, launchBrowser, visit } from "../../support/process/browser.ts";
import { type Cluster, startCluster } from "../../support/process/cluster.ts";

setDefaultTimeout(300_000);

const READER = "the-secret-of-the-reader";
const MARKUP = "<img src=x>";

describe.if(hasTools("chromium"))("the console at a follower", () => {
  let cluster: Cluster;
  let browser: Browser;
  let ayder: Ayder;
  let url: string;

  beforeAll(async () => {
    const env = {
      RF_BEARER_TOKENS: "dev",
      RF_USERS: JSON.stringify({ reader: { secret: READER, read: ["emails"] } }),
      RF_HOOKS: JSON.stringify(HOOKS),
    };
    [cluster, browser] = await Promise.all([startCluster({ env }), launchBrowser()]);
    const leader = await cluster.leader();
    url = cluster.running.find((node) => node !== leader)!.url;
    ayder = patientClient([leader.url]);
    await fillShop(ayder);
  });
  afterAll(() => Promise.all([browser.close(), cluster[Symbol.asyncDispose]()]));

  function open(place: string, look: (page: Page) => Promise<void>, value = "dev"): Promise<void> {
    const origins = [{ origin: url, localStorage: [{ name: "ayder.token", value }] }];
    const options = { storageState: { cookies: [], origins }, allowsFailedRequests: true };
    return visit(browser, `${url}/#/${place}`, options, look);
  }
  const row = (page: Page, hasText: string) => page.getByRole("row").filter({ hasText });

  /** Takes a picture in a narrow and a wide window. Neither the page nor a table may need scrolling sideways. */
  async function shoot(page: Page, name: string): Promise<void> {
    for (const width of [390, 1280]) {
      await page.setViewportSize({ width, height: 800 });
      await page.screenshot({ path: artefact(`console-${name}-${width}.png`) });
      const spill = await page.evaluate<number[]>(
        "[...document.querySelectorAll('html, .scroll')].map((one) => one.scrollWidth - one.clientWidth)",
      );
      expect([name, width, Math.max(...spill)]).toEqual([name, width, 0]);
    }
  }

  test("schedules of all topics are listed and created, and none is replaced", async () => {
    await ayder.schedules.put("orders", "digest", { cron: "0 2 * * *", value: "old" });
    await open("schedules", async (page) => {
      const fill = async (fires: string, values: Record<string, string>): Promise<void> => {
        await page.getByRole("button", { name: "New schedule" }).click();
        await page.getByLabel("Fires").selectOption(fires);
        for (const [label, text] of Object.entries(values))
          await page.getByLabel(label, { exact: true }).fill(text);
        await page.getByRole("button", { name: "Create schedule" }).click();
      };
      await fill("every", { Topic: "emails", Name: MARKUP, Period: "90 min", Value: "hi" });
      await page.getByText(`Created the schedule ${MARKUP}`).waitFor();
      await row(page, MARKUP).getByText("every 90 minutes").waitFor();
      await fill("at", {
        Topic: "payments",
        Name: "trial/customer-1042",
        Time: "2100-01-01T10:00",
      });
      await row(page, "trial/").getByText("once").waitFor();
      await shoot(page, "all-schedules");
      await fill("cron", { Topic: "orders", Name: "digest", "Cron expression": "0 3 * * *" });
      await page.getByText("already has a schedule named digest").waitFor();
      expect(await page.locator("dialog .named").allTextContents()).toEqual(["orders", "digest"]);
      await shoot(page, "new-schedule");
      expect(await page.locator("img[src=x]").count()).toBe(0);
    });
    expect(await ayder.schedules.get("orders", "digest")).toMatchObject({ cron: "0 2 * * *" });
    const look = async (page: Page): Promise<void> => {
      await page.getByText("1 schedule in all").waitFor();
      await row(page, MARKUP).waitFor();
      expect(await page.getByRole("button", { name: /New|Run|Pause|Delete/ }).count()).toBe(0);
    };
    await open("schedules", look, READER);
  });

  test("a hook shows the event that another node has received, and this node's refusals", async () => {
    await deliver((await cluster.leader()).url, "stripe", '{"id":"evt_1"}');
    await deliver(url, "plain", "1", { secret: "wrong" });
    await deliver(url, "plain", "1");
    for (let i = 0; i < 3; i++) await deliver(url, "github", "1", { secret: "wrong" });
    await open("hooks", async (page) => {
      await page.getByText("3 refusals in a row").waitFor();
      await page.getByText(/counted by node \S+ alone, since \d/).waitFor();
      await page.getByText("Hook github has refused its last 3 requests").waitFor();
      await shoot(page, "hooks");
      await row(page, "stripe")
        .getByRole("link", { name: /now|ago/ })
        .click();
      await page.getByText("evt_1").first().waitFor();
    });
  });

  test("a queue works between its jobs, a stalled group is red, and problems set their names off", async () => {
    await open("queues", async (page) => {
      await row(page, "deliver").getByText("waiting").waitFor();
      const worker = ayder.work("webhooks", "deliver", () => undefined, { concurrency: 12 });
      await page.getByRole("row", { name: "webhooks deliver working 0 0 0 0" }).waitFor();
      await worker.stop();
      await shoot(page, "queues");
      await page.goto(`${url}/#/queues/emails/send?state=dead`);
      await page.getByText("SMTP 550").waitFor();
      await shoot(page, "dead-jobs");

      await page.goto(`${url}/#/groups`);
      await row(page, "warehouse").getByText("stalled").waitFor();
      expect(await row(page, "warehouse").locator(".bar.bad").count()).toBe(1);
      await shoot(page, "groups");
      await page.getByRole("link", { name: "warehouse" }).click();
      await page.getByText("Group warehouse has stopped").waitFor();
      expect(await page.locator(".bar:not(.bad)").count()).toBe(0);
      await shoot(page, "group");

      await page.goto(`${url}/#/`);
      const problem = page.getByRole("listitem").filter({ hasText: "has 3 dead jobs" });
      await problem.waitFor();
      expect(await problem.locator(".named").allTextContents()).toEqual(["send", "emails"]);
      await shoot(page, "problems");
    });
  });
});
