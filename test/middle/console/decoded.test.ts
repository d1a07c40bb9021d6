// Records of a schema registry in the console's messages and SQL. Screenshots go to `test/artefacts`.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Browser, Page } from "playwright-core";
import { hasTools } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import {
  artefact,
  launchBrowser,
  type VisitOptions,
  visit,
} from "../../support/process/browser.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";
import {
  append,
  framed,
  framedAvro,
  recordOf,
  registered,
} from "../../support/streams/registry.ts";

setDefaultTimeout(300_000);
const WIDE = { viewport: { width: 1280, height: 900 }, colorScheme: "light" } as const;
const NARROW = { viewport: { width: 390, height: 800 }, colorScheme: "dark" } as const;
const ORDER = recordOf("Order", { id: "long", city: "string" });
const KEY = recordOf("Key", { id: "long" });
const MARKUP = "<img src=x>";
const order = (id: number, city: string) => ({
  key: framedAvro(2, KEY, { id }),
  value: framedAvro(1, ORDER, { id, city }),
});

describe.if(hasTools("chromium"))("the console's decoded records, in Chromium", () => {
  const directory = temporaryDirectory();
  let node: RunningNode;
  let browser: Browser;

  beforeAll(async () => {
    const env = { RF_BEARER_TOKENS: "dev,narrow@read=orders" };
    [node, browser] = await Promise.all([
      startNode({ dataDir: directory.path, env }),
      launchBrowser(),
    ]);
    await append(node.url, "_schemas", [
      registered("orders-value", 2, 1, ORDER),
      registered("orders-key", 1, 2, KEY),
      registered(MARKUP, 1, 3, {}, { schemaType: "JSON" }),
    ]);
    await append(node.url, "orders", [
      order(1, "München"),
      order(2, `${"x".repeat(1500)} the end`),
      { value: framed(3, `{"${MARKUP}":9007199254740993}`) },
      { value: framed(99, [1, 2]) },
      { key: "plain", value: '{"city":"M\\u00fcnchen"}' },
    ]);
  });

  afterAll(async () => {
    await browser?.close();
    await node?.[Symbol.asyncDispose]();
    directory.clean();
  });

  function open(address: string, options: VisitOptions, look, token = "dev"): Promise<void> {
    const origins = [{ origin: node.url, localStorage: [{ name: "ayder.token", value: token }] }];
    const storageState = { cookies: [], origins };
    return visit(browser, `${node.url}/#/${address}`, { ...options, storageState }, look);
  }

  /** Takes a screenshot at both widths, and checks that the page fits them. */
  async function shoot(page: Page, name: string): Promise<void> {
    for (const { viewport } of [NARROW, WIDE]) {
      await page.setViewportSize(viewport);
      await page.screenshot({ path: artefact(`${name}-${viewport.width}.png`), fullPage: true });
      expect(await page.evaluate("document.documentElement.scrollWidth > innerWidth")).toBe(false);
    }
  }

  const row = (page: Page, text: string) => page.locator(".preview", { hasText: text });

  test("messages are shown, searched and followed decoded, with their bytes on request", () =>
    open("topics/orders", WIDE, async (page: Page) => {
      const message = page.locator(".message");
      await row(page, '{"id":1,"city":"München"}').click();
      await message.getByText("orders-value, version 2 (id 1)").waitFor();
      await message.getByText("orders-key, version 1 (id 2)").waitFor();
      await shoot(page, "console-decoded");
      await message.getByRole("button", { name: "Bytes" }).first().click();
      await message.getByText("00 00 00 00 01 02").waitFor();
      await row(page, "xxx").click();
      await message.getByText('the end"').waitFor();
      await row(page, `{"${MARKUP}":9007199254740993}`).click();
      await message.getByText(`${MARKUP}, version 1`).waitFor();
      expect(await page.locator(".messages img").count()).toBe(0);
      await row(page, "00 00 00 00 63").click();
      await message.getByText("Not decoded: Written with schema 99").waitFor();

      await page.getByLabel("Contains").fill('"city":"münchen');
      await page.keyboard.press("Enter");
      await page.getByText("2 messages found").waitFor();
      await page.getByRole("button", { name: "Live" }).click();
      await page.getByText("new ones appear").waitFor();
      await append(node.url, "orders", [order(3, "München Ost")]);
      await row(page, '{"id":3,"city":"München Ost"}').waitFor();
    }));

  test("a record of several contexts is decoded once one is chosen", async () => {
    await append(node.url, "_schemas", [
      registered("users-value", 1, 9, KEY),
      registered(":.shop:sales-value", 1, 9, ORDER),
    ]);
    await append(node.url, "mixed", [{ value: framedAvro(9, ORDER, { id: 1, city: "Lyon" }) }]);
    await open("topics/mixed", WIDE, async (page: Page) => {
      await page.getByLabel("Schema context").fill(".shop");
      await page.keyboard.press("Enter");
      await row(page, '{"id":1,"city":"Lyon"}').waitFor();
    });
  });

  test("the bytes appear if the token may not decode, and if decoding fails", async () => {
    const look = (reason: string) => async (page: Page) => {
      await page.locator(".notice.info", { hasText: reason }).waitFor();
      await row(page, "00 00 00 00 01 02").waitFor();
      expect(await page.getByRole("alert").count()).toBe(0);
    };
    await open("topics/orders", NARROW, look("_schemas"), "narrow");
    await open("sql", { ...WIDE, allowsFailedRequests: true }, async (page: Page) => {
      const json = { ok: false, error: "overloaded", message: "Too many queries are running" };
      await page.route(/decode=registry/, (route) => route.fulfill({ status: 503, json }));
      await page.goto(`${node.url}/#/topics/orders`);
      await look(json.message)(page);
      await shoot(page, "console-undecoded");
      await page.unroute(/decode=registry/);
      await row(page, "00 00 00 00 01 02").click();
      await page.locator(".message").getByText('"München"').waitFor();
    });
  });

  test("SQL decodes on request: its rows, its file and the fields of a topic", () =>
    open("sql", WIDE, async (page: Page) => {
      await page.getByLabel("Decode by registry").click();
      await page.getByRole("button", { name: "orders", exact: true }).click();
      await page.getByTitle("Insert id", { exact: true }).waitFor();
      await page.getByLabel("Statement").fill("select city from orders limit 1");
      await page.keyboard.press("Control+Enter");
      await page.getByRole("cell", { name: "München" }).waitFor();
      await page.getByText("1 record of orders is left out").waitFor();
      await shoot(page, "console-decoded-sql");
      const [file] = await Promise.all([
        page.waitForEvent("download"),
        page.getByRole("button", { name: "Download CSV" }).click(),
      ]);
      expect(await Bun.file(await file.path()).text()).toContain("München");
    }));
});
