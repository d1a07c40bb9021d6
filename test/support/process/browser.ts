// Runs Chromium for the tests of web pages.

import { expect } from "bun:test";
import { join } from "node:path";
import { type Browser, type BrowserContextOptions, chromium, type Page } from "playwright-core";

/** Longest wait for one action on a web page in a browser test. */
const STEP_MS_MAX = 60_000;

/** The browser's settings for one visit of a web page in a test. */
export interface VisitOptions extends BrowserContextOptions {
  /** Whether the web page under test may get error replies, such as a 401 before the user has entered a token. */
  readonly allowsFailedRequests?: boolean;
}

/** Starts the Chromium that is on the PATH, with additional flags. Its headless shell needs less than half the CPU time. */
export const launchBrowser = (...flags: readonly string[]): Promise<Browser> =>
  chromium.launch({
    executablePath: Bun.which("chromium-headless-shell") ?? Bun.which("chromium") ?? "",
    args: ["--disable-gpu", ...flags],
  });

/** The path of a screenshot in `test/artefacts`. */
export const artefact = (name: string): string => join(import.meta.dir, "../../artefacts", name);

/**
 * Opens `url` in a new browser profile, and passes the page to the test's callback `look`. The test fails if the page throws an
 * error or sends a request to another server. If the callback throws, this function prints the browser console and the page text.
 */
export async function visit(
  browser: Browser,
  url: string,
  { allowsFailedRequests = false, ...options }: VisitOptions,
  look: (page: Page) => Promise<void>,
): Promise<void> {
  await using context = await browser.newContext(options);
  context.setDefaultTimeout(STEP_MS_MAX);
  const page = await context.newPage();
  const errors: string[] = [];
  /** Lines of the browser console, and replies with a status other than 2xx. */
  const messages: string[] = [];
  page.on("pageerror", (error) => errors.push(error.message));
  page.on("console", (message) => messages.push(`${message.text()} ${message.location().url}`));
  page.on("response", (response) => {
    if (!response.ok()) messages.push(`${response.status()} ${response.url()}`);
  });
  page.on("request", (request) => {
    if (!request.url().startsWith(new URL(url).origin)) errors.push(request.url());
  });
  try {
    await page.goto(url);
    await look(page);
  } catch (error) {
    const text = await page.innerText("body", { timeout: 1000 }).catch(String);
    console.error({ errors, messages, text });
    throw error;
  }
  // A page that polls can be inside a test's route when its context closes.
  await page.unrouteAll({ behavior: "ignoreErrors" });
  expect(allowsFailedRequests ? errors : [...errors, ...messages]).toEqual([]);
}
