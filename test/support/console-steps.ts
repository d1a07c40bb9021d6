// What a user does in the console, for its tests.

import { expect } from "bun:test";
import type { Locator, Page } from "playwright-core";
import { PHONE, photograph } from "./console-node.ts";

/** The row of a table that has this text. */
export const row = (page: Page, hasText: string): Locator =>
  page.getByRole("row").filter({ hasText });

/** The settings of a browser that has this token. */
export const signedIn = (origin: string, value = "dev") => ({
  storageState: {
    cookies: [],
    origins: [{ origin, localStorage: [{ name: "ayder.token", value }] }],
  },
  allowsFailedRequests: true,
});

/**
 * Clicks twice at one place, and waits for `between` as if the node were faster than the finger.
 * @param counts Whether the device reports the second click as such. If not, the page's timers wait for it.
 */
export async function doubleClick(
  target: Locator,
  between: () => Promise<unknown>,
  counts: boolean,
): Promise<void> {
  const page = target.page();
  await target.hover();
  if (!counts)
    await page.evaluate(`{
      const real = setTimeout, held = [];
      setTimeout = (run, ms) => (ms === 500 ? void held.push(run) : real(run, ms));
      release = () => { setTimeout = real; held.forEach((run) => run()); };
    }`);
  const click = async (clickCount: number): Promise<void> => {
    await page.mouse.down({ clickCount });
    await page.mouse.up({ clickCount });
  };
  await click(1);
  await between();
  if (counts) await page.locator("html:not(.clicked)").waitFor();
  await click(counts ? 2 : 1);
  if (!counts) await page.evaluate("release()");
}

/** The paths of the writes that the page has begun. */
export async function watchWrites(page: Page): Promise<() => Promise<string[]>> {
  await page.evaluate(`{
    const real = fetch;
    writes = [];
    fetch = (url, init) => {
      if ((init?.method ?? "GET") !== "GET") writes.push(new URL(url).pathname);
      return real(url, init);
    };
  }`);
  return () => page.evaluate<string[]>("writes");
}

/** Lets the node handle the writes to a path, and drops their replies until the returned function is called. */
export async function loseReplies(page: Page, path: RegExp): Promise<() => Promise<void>> {
  await page.route(path, async (route) => {
    await route.fetch();
    await route.abort("connectionreset");
  });
  return () => page.unrouteAll({ behavior: "wait" });
}

/** Takes pictures of a view, which must need no scrolling sideways. */
export async function shoot(page: Page, name: string): Promise<void> {
  await photograph(page, `actions-${name}`);
  for (const size of [PHONE.viewport, { width: 1280, height: 800 }]) {
    await page.setViewportSize(size);
    const spill = await page.evaluate<number[]>(
      "[...document.querySelectorAll('html, .scroll')].map((one) => one.scrollWidth - one.clientWidth)",
    );
    expect([name, size.width, Math.max(...spill)]).toEqual([name, size.width, 0]);
  }
}
