// Nothing of a user stays in the browser once the token is given up, replaced or expired.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Browser, Page } from "playwright-core";
import { hasTools } from "../../support/available.ts";
import { button, photograph, refusal } from "../../support/console-node.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { MockIssuer } from "../../support/issuer.ts";
import { launchBrowser, visit } from "../../support/process/browser.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";

setDefaultTimeout(300_000);

const STATEMENT = "select 'private' as word";

const tokenField = (page: Page) => page.getByLabel("Token", { exact: true });

async function logIn(page: Page, token: string, user: string): Promise<void> {
  await tokenField(page).fill(token);
  await button(page, "Open").click();
  await page.getByText(`user ${user}`).waitFor();
}

async function runStatement(page: Page): Promise<void> {
  await page.getByLabel("Statement").fill(STATEMENT);
  await page.keyboard.press("Control+Enter");
  await page.getByRole("link", { name: STATEMENT }).waitFor();
}

async function expectLeft(page: Page, items: object): Promise<void> {
  expect(await page.evaluate<object>("({ ...localStorage, ...sessionStorage })")).toEqual(items);
  expect(page.url() + (await page.content())).not.toContain("private");
}

describe.if(hasTools("chromium"))("the end of a login, in Chromium", () => {
  const issuer = new MockIssuer();
  const directory = temporaryDirectory();
  let node: RunningNode;
  let browser: Browser;

  beforeAll(async () => {
    const { RF_BEARER_TOKENS: _known, ...env } = issuer.env;
    [node, browser] = await Promise.all([
      startNode({ dataDir: directory.path, env }),
      launchBrowser(),
    ]);
  });

  afterAll(async () => {
    await browser?.close();
    await node?.[Symbol.asyncDispose]();
    issuer[Symbol.dispose]();
    directory.clean();
  });

  const open = (look: (page: Page) => Promise<void>): Promise<void> =>
    visit(browser, `${node.url}/#/sql`, { allowsFailedRequests: true }, look);

  test("a sign-out takes the statements from every tab, and spares other programs of the origin", () =>
    open(async (page) => {
      await logIn(page, issuer.token(), "billing");
      await runStatement(page);
      await page.evaluate("localStorage.theirs = 'kept'; sessionStorage['ayder.later'] = 'x'");
      const other = await page.context().newPage();
      await other.goto(page.url());
      await other.getByRole("cell", { name: "private" }).waitFor();
      await button(page, "Sign out").click();
      for (const tab of [page, other]) {
        await tokenField(tab).waitFor();
        await expectLeft(tab, { "ayder.token": "", theirs: "kept" });
      }
      await page.locator("input[name=token]:focus").waitFor();
    }));

  test("a sign-out takes the token of Swagger UI, also while that is open, and its 401 names Authorize", () =>
    open(async (page) => {
      await logIn(page, issuer.token(), "billing");
      const swagger = await page.context().newPage();
      const listTopics = async (): Promise<string> => {
        const operation = swagger.locator('.opblock[id$="-listTopics"]');
        for (const control of [".opblock-summary-control", ".try-out__btn", ".execute"])
          await operation.locator(control).dispatchEvent("click");
        return operation.locator(".live-responses-table pre").first().innerText();
      };
      await swagger.goto(`${node.url}/swagger`);
      await button(swagger, "Authorize").click();
      await swagger.locator(".auth-container input").first().fill(issuer.token());
      await swagger.keyboard.press("Enter");
      await button(swagger, "Close").last().click();
      expect(await listTopics()).toContain('"topics"');
      const reloaded = swagger.waitForEvent("load");
      await button(page, "Sign out").click();
      await expectLeft(page, { "ayder.token": "" });
      await reloaded;
      expect(await listTopics()).toContain("press Authorize");
    }));

  test("the token of another user begins without the statements", () =>
    open(async (page) => {
      await logIn(page, issuer.token(), "billing");
      await runStatement(page);
      await button(page, "Change token").click();
      const token = issuer.token({ sub: "audit-app" });
      await logIn(page, token, "audit");
      await expectLeft(page, { "ayder.token": token });
    }));

  test("a token of OpenID Connect that expires in the open console signs its user out, and says so", () =>
    open(async (page) => {
      await tokenField(page).waitFor();
      await logIn(page, issuer.shortToken(12), "billing");
      await runStatement(page);
      await tokenField(page).waitFor();
      await refusal(page, "Your token has expired");
      await expectLeft(page, { "ayder.token": "" });
      await photograph(page, "expired");
      await logIn(page, issuer.token(), "billing");
    }));
});

test("one file of the console uses the browser's storage, so a sign-out finds all of it", async () => {
  const cwd = `${import.meta.dir}/../../../src/server/console/page`;
  const users: string[] = [];
  for (const file of new Bun.Glob("**/*.{ts,tsx}").scanSync({ cwd }))
    if (/(local|session)Storage|indexedDB|\.cookie/.test(await Bun.file(`${cwd}/${file}`).text()))
      users.push(file);
  expect(users).toEqual(["stored.ts"]);
});
