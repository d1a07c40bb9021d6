// The web page of the sandbox in a browser: crash test, keyboard control, light and dark mode, wide and narrow windows.
// The tests save screenshots in `test/artefacts`.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Browser, Page } from "playwright-core";
import { hasTools } from "../../support/available.ts";
import {
  artefact,
  launchBrowser,
  type VisitOptions,
  visit,
} from "../../support/process/browser.ts";
import { startSandbox } from "../../support/process/sandbox.ts";

setDefaultTimeout(300_000);
/** A crash test lasts for a number of writes, and so takes longer than a step of a page on a busy machine. */
const WHOLE_RUN = { timeout: 240_000 };
const WIDE = { width: 1100, height: 900 };
const NARROW = { width: 400, height: 800 };

describe.if(hasTools("chromium"))("the page of the sandbox, in Chromium", () => {
  let browser: Browser;

  beforeAll(async () => {
    browser = await launchBrowser();
  });

  afterAll(() => browser?.close());

  /** Starts a sandbox, opens its page, and waits until the visitor's node is ready. */
  async function open(options: VisitOptions, look: (page: Page) => Promise<void>): Promise<void> {
    await using sandbox = await startSandbox();
    await visit(browser, sandbox.url, { viewport: WIDE, ...options }, async (page) => {
      await page.getByText("Ready. A cluster of 1").waitFor();
      await look(page);
    });
  }

  const isNoWider = (page: Page): Promise<boolean> =>
    page.evaluate("document.documentElement.scrollWidth <= window.innerWidth");

  test("a click on the button runs the crash test and shows the result with its details", async () => {
    await open({ colorScheme: "light" }, async (page) => {
      await page.getByRole("button", { name: "Run crash test" }).click();

      await page.getByText("Nothing was lost").waitFor(WHOLE_RUN);
      await page.getByText("round 2: SIGKILL to node1").waitFor();
      await page.getByText("Report as JSON").click();
      const json = await page.getByLabel("Report as JSON").textContent();
      expect(JSON.parse(json ?? "")).toMatchObject({ ok: true, nodes: 1, faults: { lost: 0 } });
      await page.getByText("Report as JSON").click();
      expect(await isNoWider(page)).toBe(true);
      await page.screenshot({ path: artefact("sandbox-light.png"), fullPage: true });
      await page.evaluate("scrollTo(0, 0)");
      await page.screenshot({ path: artefact("sandbox.png") });
    });
  });

  test("visitors can test three nodes, produce, consume and commit with the keyboard alone, in dark mode", async () => {
    await open({ colorScheme: "dark" }, async (page) => {
      const { keyboard } = page;
      const focused = (): Promise<string> =>
        page.evaluate("document.activeElement.name || document.activeElement.textContent.trim()");
      const tabTo = async (name: string): Promise<void> => {
        for (let i = 0; i < 40; i++) {
          if ((await focused()) === name) return;
          await keyboard.press("Tab");
        }
        throw new Error(`The keyboard does not come to ${name}`);
      };
      await tabTo("nodes");
      await keyboard.press("ArrowDown");
      await tabTo("Run crash test");
      const outline = "getComputedStyle(document.activeElement).outlineStyle";
      expect(await page.evaluate(outline)).toBe("solid");
      await keyboard.press("Enter");
      await page.getByText("Nothing was lost").waitFor(WHOLE_RUN);
      expect(await focused()).toBe("Run crash test");
      expect(await page.getByText(/SIGKILL to node[123]/).count()).toBe(2);

      await tabTo("value");
      await tabTo("Produce");
      await keyboard.press("Enter");
      await page.getByText(/On disk at offset 0 of partition [01]/).waitFor();
      const said = await page.getByText(/On disk at offset/).textContent();
      await tabTo("partition");
      await keyboard.press("ControlOrMeta+A");
      await keyboard.type(/partition (\d)/.exec(said ?? "")?.[1] ?? "");
      await tabTo("Consume");
      await keyboard.press("Enter");
      await page.locator("#records").getByText('{"item":"widget"}', { exact: true }).waitFor();
      await tabTo("Commit 0");
      await keyboard.press("Enter");
      await page.getByText("g1: committed 0, lag 0").waitFor();
      await page.screenshot({ path: artefact("sandbox-dark.png"), fullPage: true });
    });
  });

  test("the page fits a window of 400 pixels", async () => {
    await open({ colorScheme: "light", viewport: NARROW }, async (page) => {
      await page.getByRole("button", { name: "Run crash test" }).click();
      await page.getByText("Nothing was lost").waitFor(WHOLE_RUN);

      expect(await isNoWider(page)).toBe(true);
      await page.screenshot({ path: artefact("sandbox-narrow.png"), fullPage: true });
    });
  });

  test("Start over gives the visitor a new node without the records of the old one", async () => {
    await open({ allowsFailedRequests: true }, async (page) => {
      const produce = async (): Promise<void> => {
        await page.getByLabel("chooses the partition").fill("one partition");
        await page.getByRole("button", { name: "Produce" }).click();
        await page.getByText("On disk at offset 0").waitFor();
      };
      await produce();
      const reloaded = page.waitForEvent("load");
      await page.getByRole("button", { name: "Start over" }).click();
      await reloaded;
      await page.getByText("Ready. A cluster of 1").waitFor();
      await produce();
    });
  });

  test("text has enough contrast in light and dark mode", async () => {
    for (const colorScheme of ["light", "dark"] as const)
      await open({ colorScheme }, async (page) => {
        // WCAG 2.2, contrast (minimum): 4.5 to 1 for text.
        const worst = await page.evaluate(CONTRAST);
        expect({ colorScheme, isEnough: Number(worst) >= 4.5 }).toEqual({
          colorScheme,
          isEnough: true,
        });
      });
  });
});

/** A script that runs in the browser and returns the lowest contrast between a text on the page and its background. */
const CONTRAST = `(() => {
  const canvas = new OffscreenCanvas(1, 1).getContext("2d", { willReadFrequently: true });
  const channels = (color) => {
    canvas.clearRect(0, 0, 1, 1);
    canvas.fillStyle = color;
    canvas.fillRect(0, 0, 1, 1);
    return [...canvas.getImageData(0, 0, 1, 1).data];
  };
  const light = (color) => {
    const [r, g, b] = channels(color).map((c) => c / 255).map((c) => (c <= 0.04045 ? c / 12.92 : ((c + 0.055) / 1.055) ** 2.4));
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  };
  const groundOf = (element) => {
    for (let at = element; at !== null; at = at.parentElement) {
      const { backgroundColor } = getComputedStyle(at);
      if (channels(backgroundColor)[3] === 255) return backgroundColor;
    }
    return "white";
  };
  const texts = [...document.querySelectorAll("h1,h2,p,label,legend,button:not(:disabled),th,td,input,textarea,code,footer p")];
  return Math.min(...texts.filter((one) => one.checkVisibility()).map((one) => {
    const [a, b] = [light(getComputedStyle(one).color), light(groundOf(one))];
    return (Math.max(a, b) + 0.05) / (Math.min(a, b) + 0.05);
  }));
})()`;
