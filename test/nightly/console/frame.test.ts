// The console in a browser: the token, keys and SQL, by mouse and by keyboard, in wide and narrow windows.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Browser, Page } from "playwright-core";
import { hasTools } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { launchBrowser, type VisitOptions, visit } from "../../support/process/browser.ts";
import { type RunningNode, startNode } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const [TOKEN, READER] = ["operator-token-1", "reader-token-of-shop"];
const NARROW = { viewport: { width: 390, height: 800 }, colorScheme: "dark" } as const;

describe.if(hasTools("chromium"))("the console, in Chromium", () => {
  let node: RunningNode;
  let browser: Browser;
  const { path, clean } = temporaryDirectory();

  beforeAll(async () => {
    const env = { RF_BEARER_TOKENS: `${TOKEN},${READER}@read=shop*`, RF_HTTP_ADDR: "127.0.0.1:0" };
    node = await startNode({ dataDir: path, env });
    browser = await launchBrowser();
  });

  afterAll(async () => {
    await browser?.close();
    await node?.[Symbol.asyncDispose]();
    clean();
  });

  async function send(route: string, body?: string | Uint8Array): Promise<string> {
    const headers = { authorization: `Bearer ${TOKEN}` };
    const reply = await fetch(node.url + route, {
      headers,
      ...(body !== undefined && { method: "POST", body }),
    });
    expect(reply.status).toBe(200);
    return reply.text();
  }

  async function enter(page: Page, token: string): Promise<void> {
    await page.getByLabel("Token", { exact: true }).fill(token);
    await page.keyboard.press("Enter");
  }

  const open = (
    address: string,
    look: (page: Page) => Promise<void>,
    options: VisitOptions = {},
    token = TOKEN,
  ) =>
    visit(
      browser,
      `${node.url}/#/${address}`,
      { ...options, allowsFailedRequests: true },
      async (page) => {
        await enter(page, token);
        await look(page);
      },
    );

  const button = (place: Pick<Page, "getByRole">, name: string) =>
    place.getByRole("button", { name, exact: true });
  const isWide = (page: Page) => page.evaluate("document.documentElement.scrollWidth > innerWidth");

  test("a wrong token is refused and stays, a right one opens the address", async () => {
    const look = async (page: Page): Promise<void> => {
      await page.getByRole("alert").getByText("not known").waitFor();
      expect(await page.getByLabel("Token", { exact: true }).inputValue()).toBe("wrong");
      await enter(page, TOKEN);
      await page.getByRole("heading", { name: "SQL" }).waitFor();
    };
    await open("sql", look, {}, "wrong");
  });

  test("a button keeps the keyboard focus when rows appear and disappear above it", async () => {
    for (const key of ["b", "c"]) await send(`/kv/rows/${key}`, `value of ${key}`);
    await open("keys", async (page) => {
      const row = (key: string) => page.getByRole("row", { name: `value of ${key}` });
      const focusedRow = () => page.evaluate("document.activeElement.closest('tr')?.textContent");
      await page.getByRole("link", { name: "rows" }).click();
      await button(row("c"), "Delete").focus();
      await send("/kv/rows/a", "value of a");
      await row("a").waitFor();
      expect(await focusedRow()).toContain("value of c");
      await send("/broker/txn", '{"kv":[{"op":"delete","key":"rows/b"}]}');
      await row("b").waitFor({ state: "detached" });
      expect(await focusedRow()).toContain("value of c");
      expect(await page.locator("td:first-child").allTextContents()).toEqual(["a", "c"]);
    });
  });

  test("an edit and a deletion name the version that the user saw, and a deletion asks first", async () => {
    await send("/kv/locks/a", "first");
    await open("keys/locks", async (page) => {
      const dialog = page.getByRole("dialog");
      await button(page, "Edit").click();
      await dialog.getByLabel("Value").fill("mine");
      await send("/kv/locks/a", "second");
      await page.getByRole("cell", { name: "second", includeHidden: true }).waitFor();
      await button(dialog, "Store key").click();
      await dialog.getByRole("alert").waitFor();
      expect(await dialog.getByLabel("Value").inputValue()).toBe("mine");
      await button(dialog, "Cancel").click();

      await button(page, "Delete").click();
      await send("/kv/locks/a", "third");
      await page.getByRole("cell", { name: "third", includeHidden: true }).waitFor();
      await button(dialog, "Delete").click();
      await page.locator(".toast.bad").waitFor();
      expect(await send("/kv/locks/a?encoding=text")).toContain("third");
      await button(page, "Delete").click();
      await button(dialog, "Delete").click();
      await page.getByText("no such keys").waitFor();
    });
  });

  test("an edit keeps bytes and the time to live", async () => {
    await send("/kv/raw/a?ttl_ms=3600000", Uint8Array.of(0, 255, 13, 10));
    await open("keys/raw?key=a", async (page) => {
      await page.getByText("000000  00 ff 0d 0a").waitFor();
      await button(page, "Edit").click();
      await button(page, "Store key").click();
      await page.getByText("Stored as version 2").waitFor();
    });
    expect(JSON.parse(await send("/kv/raw/a")).value).toBe("AP8NCg==");
    expect(JSON.parse(await send("/kv/raw/a/meta")).ttl_ms).toBeGreaterThan(3_000_000);
  });

  test("keys are paged, keep their dots, stay text, and a megabyte opens in steps", async () => {
    await Promise.all(Array.from({ length: 101 }, (_, i) => send(`/kv/many/${i}`, "x")));
    await send("/kv/many/zz", JSON.stringify({ text: "<script>alert(1)</script>".repeat(40_000) }));
    const look = async (page: Page): Promise<void> => {
      await page.getByRole("link", { name: "Next" }).click();
      await page.getByRole("link", { name: "zz" }).click();
      await button(page, "Show more").waitFor();
      expect(await page.locator("pre").innerText()).toStartWith('{\n  "text": "<script>alert(1)');
      expect(await isWide(page)).toBe(false);
      await page.getByRole("link", { name: "First" }).click();
      await button(page, "New key").press("Enter");
      await page.getByLabel("Key", { exact: true }).fill("0/../b");
      await page.keyboard.press("Enter");
      await page.getByRole("cell", { name: "0/../b" }).waitFor();
    };
    await open("keys/many", look, NARROW);
  });

  test.if(hasTools("curl"))("the copied command of a form does what the form would", async () => {
    const value = `it's "$HOME" \`id\`\n@next`;
    const look = async (page: Page): Promise<void> => {
      await button(page, "New key").click();
      const dialog = page.getByRole("dialog");
      await dialog.getByLabel("Key", { exact: true }).fill("a b/../[c]");
      await dialog.getByLabel("Value").fill(value);
      await button(dialog, "Copy as curl").click();
      const command = await page.evaluate<string>("navigator.clipboard.readText()");
      expect(command).not.toContain(TOKEN);
      Bun.spawnSync(["sh", "-c", command], { env: { ...process.env, AYDER_TOKEN: TOKEN } });
    };
    await open("keys/copied", look, { permissions: ["clipboard-read"] });
    expect(JSON.parse(await send("/kv/copied?values=1&encoding=text")).keys).toMatchObject([
      { key: "a b/../[c]", value },
    ]);
  });

  test("SQL has exact numbers, the fields of a topic, a history, a chart and a file", async () => {
    const id = "1234567890123456789";
    await send(
      "/broker/topics/shop/produce",
      `{"id":${id},"at":{"day":"2026-01-01"},"note":"=1+1"}`,
    );
    await send("/broker/topics/shop/produce", '{"id":2,"at":{"day":"2026-01-02"}}');
    await send("/broker/topics/shop/produce", "no JSON");
    const look = async (page: Page): Promise<void> => {
      const editor = page.getByLabel("Statement");
      const rest = " as x from shop where json_valid(value) order by time_ms";
      await editor.fill("select ");
      await button(page, "shop").click();
      await page.getByTitle("Insert id", { exact: true }).click();
      await page.keyboard.type(rest);
      await page.keyboard.press("Control+Enter");
      await page.getByRole("cell", { name: id }).waitFor();
      const [file] = await Promise.all([
        page.waitForEvent("download"),
        button(page, "Download CSV").click(),
      ]);
      expect(await Bun.file(await file.path()).text()).toContain(`\r\n${id}\r\n`);

      await page.getByTitle('Insert "at".day').getByText("date").waitFor();
      await editor.fill(
        "select value->>'$.at.day' as day, count(*) as n from shop where json_valid(value) group by 1",
      );
      await page.keyboard.press("Control+Enter");
      await page.getByRole("figure", { name: "The result over time" }).locator("canvas").waitFor();
      expect(await isWide(page)).toBe(false);
      await page.reload();
      await page.getByText("2 rows from 3 records").waitFor();
      await page.getByRole("link", { name: rest }).click();
      await page.getByRole("cell", { name: id }).waitFor();

      await editor.fill(
        "with recursive n(i) as (select 1 union all select i + 1 from n) select i from n",
      );
      await page.keyboard.press("Control+Enter");
      await page.getByRole("heading", { name: /^The first [\d,]+ rows/ }).waitFor();
      await editor.fill("select idd from shop");
      await page.keyboard.press("Control+Enter");
      await page.getByRole("alert").getByText("The nearest is id").waitFor();
    };
    await open("sql", look, NARROW, READER);
  });

  test("a reading token is offered no change, and sees only its namespaces", async () => {
    for (const namespace of ["shop", "other"]) await send(`/kv/${namespace}/a`, "x");
    const look = async (page: Page): Promise<void> => {
      await page.getByText("1 namespace").waitFor();
      await page.getByRole("link", { name: "shop" }).click();
      await page.getByText("1 key").waitFor();
      expect(await page.getByRole("button", { name: /New key|Edit|Delete/ }).count()).toBe(0);
      expect(await page.getByRole("alert").count()).toBe(0);
    };
    await open("keys", look, {}, READER);
  });
});
