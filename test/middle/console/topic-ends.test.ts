// The console shows that a topic is closed, and when it expires.

import { expect, test } from "bun:test";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { artefact, launchBrowser, visit } from "../../support/process/browser.ts";
import { startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

test.if(hasTools("chromium"))(
  "the list and the page of a topic show its end",
  async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    const { url } = node;
    const path = "/broker/topics/answer";
    await call(url, `${path}/produce?expire_after_ms=86400000&close=1`, { method: "POST" });
    const { expires_ms: expiresMs } = await (await call(url, path)).json();
    await using browser = await launchBrowser();
    const origins = [{ origin: url, localStorage: [{ name: "ayder.token", value: "dev" }] }];
    const options = { storageState: { cookies: [], origins }, timezoneId: "UTC" };

    await visit(browser, `${url}/#/topics`, options, async (page) => {
      const row = page.getByRole("row").filter({ hasText: "answer" });
      expect(await row.textContent()).toMatch(/closed.*until it expires/);
      await row.getByRole("link").click();
      await page.getByText("The topic is closed").waitFor();
      await page
        .getByText(new Date(expiresMs).toISOString().slice(0, 19).replace("T", " "))
        .waitFor();
      await page.screenshot({ path: artefact("console-closed-topic.png") });
    });
  },
  300_000,
);
