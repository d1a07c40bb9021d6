// Tests the documentation that a node serves, in a browser: every page fits into wide and narrow windows, code can be copied, and a search leads
// to the section. The tests save screenshots in `test/artefacts`.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { pagePaths } from "../../../src/server/manual/mod.ts";
import { hasTools } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import {
  artefact,
  launchBrowser,
  type VisitOptions,
  visit,
} from "../../support/process/browser.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";

setDefaultTimeout(300_000);

describe.if(hasTools("chromium"))("the documentation, in Chromium", () => {
  let node: RunningNode;
  let browser: Browser;
  const { path, clean } = temporaryDirectory();

  beforeAll(async () => {
    node = await startNode({ dataDir: join(path, "data") });
    browser = await launchBrowser();
  });

  afterAll(async () => {
    await browser?.close();
    await node?.[Symbol.asyncDispose]();
    clean();
  });

  const open = (path: string, options: VisitOptions, look: (page: Page) => Promise<void>) =>
    visit(browser, node.url + path, options, look);

  test.each([
    [1280, "light"],
    [390, "dark"],
  ] as const)("no page is wider than a window of %p px", async (width, colorScheme) => {
    await open("/docs", { viewport: { width, height: 900 }, colorScheme }, async (page) => {
      const wide: string[] = [];
      for (const name of pagePaths) {
        await page.goto(`${node.url}/docs/${name}`);
        // In the documentation, tables may scroll horizontally, but code must not be cut off.
        const overflow = await page.evaluate(
          "[document.documentElement, ...document.querySelectorAll('pre')].some((part) => part.scrollWidth > part.clientWidth + 1)",
        );
        if (overflow === true) wide.push(name);
      }
      expect(wide).toEqual([]);
      for (const name of ["topics", "durability"]) {
        await page.goto(`${node.url}/docs/guides/${name}`);
        expect(await page.evaluate("document.querySelector('main img').naturalWidth")).toBe(720);
        await page.screenshot({ path: artefact(`docs-${name}-${width}.png`) });
      }
    });
  });

  test("a search leads to a section, whose code is copied with a button", async () => {
    const permissions = ["clipboard-read"];
    await open("/docs", { viewport: { width: 1280, height: 900 }, permissions }, async (page) => {
      await page.getByRole("searchbox").fill("delete before");
      await page.keyboard.press("Enter");
      await page.getByRole("link", { name: "HTTP: Delete before" }).click();
      expect(page.url()).toEndWith("/docs/reference/http#delete-before");

      const code = page.locator("pre", { hasText: "delete-before" }).first();
      // The button says "Copied" only for a moment.
      await page.clock.pauseAt(Date.now() + 3_600_000);
      await code.hover();
      await code.getByRole("button", { name: "Copy" }).click();
      await code.getByRole("button", { name: "Copied" }).waitFor();
      const copied = String(await page.evaluate("navigator.clipboard.readText()"));
      expect(copied).toContain("curl -X POST localhost:1109/broker/delete-before");
      expect(copied).not.toContain("Copy");
    });
  });
});
