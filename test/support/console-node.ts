// One node and one browser for the tests of a file that use the console.

import { afterAll, beforeAll } from "bun:test";
import type { Browser, Locator, Page } from "playwright-core";
import { temporaryDirectory } from "./disk/real-disk.ts";
import { artefact, launchBrowser, type VisitOptions, visit } from "./process/browser.ts";
import { type RunningNode, startNode } from "./process/node.ts";

/** The window of a phone. */
export const PHONE = { viewport: { width: 390, height: 800 } } as const;
const DESKTOP = { viewport: { width: 1280, height: 900 } } as const;

/** A node with the known token, and its console. */
interface ConsoleNode {
  /** Calls the API, with POST if there is a body. Returns the parsed reply, also of an error. */
  api(route: string, body?: unknown, method?: string): Promise<ReturnType<typeof JSON.parse>>;
  /** Opens a view in a new browser profile. Its requests may fail. */
  open(address: string, look: (page: Page) => Promise<void>, options?: VisitOptions): Promise<void>;
}

/** Starts both before the tests of the enclosing `describe`, and ends them afterwards. */
export function consoleNode(): ConsoleNode {
  let node: RunningNode;
  let browser: Browser;
  const { path, clean } = temporaryDirectory();
  beforeAll(async () => {
    [node, browser] = await Promise.all([startNode({ dataDir: path }), launchBrowser()]);
  });
  afterAll(async () => {
    await browser?.close();
    await node?.[Symbol.asyncDispose]();
    clean();
  });
  return {
    async api(route, body, method = body === undefined ? "GET" : "POST") {
      const text = typeof body === "string" ? body : JSON.stringify(body);
      const headers = { authorization: "Bearer dev" };
      return (await fetch(node.url + route, { method, headers, body: text })).json();
    },
    open(address, look, options) {
      const all = { ...DESKTOP, allowsFailedRequests: true, ...options };
      return visit(browser, `${node.url}/#/${address}`, all, look);
    },
  };
}

/** The button with exactly this name. */
export const button = (place: Pick<Page, "getByRole">, name: string): Locator =>
  place.getByRole("button", { name, exact: true });

/** Waits for an error with these words. */
export const refusal = (page: Page, hasText: string): Promise<void> =>
  page.getByRole("alert").filter({ hasText }).waitFor();

/** Saves screenshots in `test/artefacts`: on a desktop and a phone, light and dark. */
export async function photograph(page: Page, name: string): Promise<void> {
  const before = page.viewportSize() ?? DESKTOP.viewport;
  for (const [device, { viewport }] of Object.entries({ phone: PHONE, desktop: DESKTOP })) {
    await page.setViewportSize(viewport);
    for (const colorScheme of ["dark", "light"] as const) {
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: artefact(`console-${name}-${device}-${colorScheme}.png`) });
    }
  }
  await page.setViewportSize(before);
}
