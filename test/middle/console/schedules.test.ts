// The console lists the schedules of a topic page by page, runs one and deletes one.

import { expect, test } from "bun:test";
import { Ayder } from "../../../src/client/mod.ts";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { artefact, launchBrowser, visit } from "../../support/process/browser.ts";
import { startNode } from "../../support/process/node.ts";

test.if(hasTools("chromium"))(
  "the schedules of a topic are paged, found, run, paused, deleted and shown as refused, also in a narrow window",
  async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    const ayder = new Ayder({ nodes: [node.url] });
    await ayder.topics.create("mail", { partitions: 1 });
    await ayder.transact((txn) => {
      txn.schedule("mail", "digest", { cron: "0 2 29 2 *", timeZone: "Europe/Berlin" });
      for (let i = 10; i < 70; i++)
        txn.schedule("mail", `trial/${i}`, { at: Date.now() + i * 86_400_000 });
    });
    await using browser = await launchBrowser();
    const origins = [{ origin: node.url, localStorage: [{ name: "ayder.token", value: "dev" }] }];
    const options = { storageState: { cookies: [], origins } };

    await visit(browser, `${node.url}/#/topics/mail?tab=schedules`, options, async (page) => {
      const row = (name: string) => page.getByRole("row").filter({ hasText: name });
      expect(await row("digest").textContent()).toMatch(/0 2 29 2 \* \(Europe\/Berlin\)in .*never/);
      await page.screenshot({ path: artefact("console-schedules.png") });
      await page.setViewportSize({ width: 390, height: 900 });
      await row("digest").getByRole("button", { name: "Run now" }).click();
      await page.getByText("Wrote offset 0 of partition 0").waitFor();
      const paused = row("digest").getByText("paused", { exact: true });
      await row("digest").getByRole("button", { name: "Pause" }).click();
      await paused.waitFor();
      await row("digest").getByRole("button", { name: "Resume" }).click();
      await paused.waitFor({ state: "detached" });

      await ayder.schedules.put("mail", "often", { everyMs: 1000 });
      await ayder.schedules.pause("mail", "often");
      await row("often").getByRole("button", { name: "Skip missed" }).click();
      await page.getByRole("dialog").getByRole("button", { name: "Skip missed" }).click();
      await row("often").getByRole("button", { name: "Pause" }).waitFor();
      await ayder.schedules.delete("mail", "often");
      await row("often").waitFor({ state: "detached" });

      await page.getByRole("link", { name: "Next" }).click();
      await row("trial/69").getByRole("button", { name: "Delete" }).click();
      await page.getByRole("dialog").getByRole("button", { name: "Delete" }).click();
      await row("trial/69").waitFor({ state: "detached" });
      await page.getByRole("searchbox").fill("trial/2");
      await page.keyboard.press("Enter");
      await row("trial/20").waitFor();
      expect(await page.getByRole("row").count()).toBe(11);

      // A compacted topic refuses a record without a key.
      await ayder.schedules.put("mail", "trial/2", { everyMs: 100 });
      const body = '{"settings":{"cleanup.policy":"compact"}}';
      await ayder.cluster.text({ path: "/broker/topics/mail/settings", body });
      await page.getByText("refused", { exact: true }).waitFor();
      const { refused } = (await ayder.schedules.get("mail", "trial/2")) ?? {};
      await page.getByText(`(${refused})`).waitFor();
      await page.screenshot({ path: artefact("console-schedules-narrow.png") });
    });

    expect(await ayder.schedules.get("mail", "trial/69")).toBeUndefined();
  },
  300_000,
);
