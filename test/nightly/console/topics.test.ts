// The console's topics and messages in a browser, on a follower of three nodes. Screenshots go to `test/artefacts`.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Browser, Page } from "playwright-core";
import type { Ayder } from "../../../src/client/mod.ts";
import { hasTools, isLongRun } from "../../support/available.ts";
import { fillShop, patientClient, SKEWED_RECORDS } from "../../support/console-data.ts";
import {
  artefact,
  launchBrowser,
  type VisitOptions,
  visit,
} from "../../support/process/browser.ts";
import { type Cluster, startCluster } from "../../support/process/cluster.ts";

setDefaultTimeout(400_000);
const WIDE = { viewport: { width: 1280, height: 900 }, colorScheme: "light" } as const;
const NARROW = { viewport: { width: 390, height: 800 }, colorScheme: "dark" } as const;
const [READER, ORDERS] = ["reader-of-everything", "writer-of-the-orders"];

describe.if(hasTools("chromium"))("the console's topics, in Chromium", () => {
  let cluster: Cluster;
  let browser: Browser;
  let ayder: Ayder;
  let url: string;

  beforeAll(async () => {
    cluster = await startCluster({
      env: { RF_BEARER_TOKENS: `dev,${READER}@read,${ORDERS}@write=orders*` },
    });
    url = (await cluster.follower()).url;
    ayder = patientClient(cluster.nodes.map((node) => node.url));
    await fillShop(ayder);
    browser = await launchBrowser();
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.[Symbol.asyncDispose]();
  });

  const send = (path: string, body: string | Uint8Array) => ayder.cluster.text({ path, body });
  /** Waits until the follower has applied every write so far. */
  const settled = () =>
    fetch(`${url}/kv`, { headers: { authorization: "Bearer dev" } }).then((reply) => reply.text());

  async function open(
    address: string,
    look: (page: Page) => Promise<void>,
    options: VisitOptions = WIDE,
    token = "dev",
  ): Promise<void> {
    await settled();
    const origins = [{ origin: url, localStorage: [{ name: "ayder.token", value: token }] }];
    await visit(
      browser,
      `${url}/#/${address}`,
      { ...options, storageState: { cookies: [], origins } },
      look,
    );
  }

  const button = (place: Pick<Page, "getByRole">, name: string) =>
    place.getByRole("button", { name, exact: true });
  const link = (page: Page, name: string) => page.getByRole("link", { name, exact: true });
  const note = (page: Page, text: string | RegExp) =>
    page.locator(".pager").getByText(text, { exact: true }).waitFor();
  const values = (page: Page) => page.locator(".preview").allTextContents();
  const focusedText = (page: Page) => page.evaluate("document.activeElement.textContent");
  const isWide = (page: Page) => page.evaluate("document.documentElement.scrollWidth > innerWidth");

  test("all records of a skewed topic are reached by keyboard, in both directions", async () => {
    await open("topics/audit-log", async (page) => {
      const walk = async (label: string, firsts: readonly number[]): Promise<string[][]> => {
        const pages: string[][] = [];
        for (const first of firsts) {
          if (pages.length === 1) await link(page, label).focus();
          if (pages.length > 0) await page.keyboard.press("Enter");
          await note(
            page,
            `${first + 1}–${(first + 100).toLocaleString("en-US")} of 1,000 messages`,
          );
          pages.push(await values(page));
        }
        expect(await link(page, label).count()).toBe(0);
        return pages;
      };
      const firsts = Array.from({ length: SKEWED_RECORDS / 100 }, (_, i) => 100 * i);
      const down = await walk("Older", firsts);
      const numbers = down.flat().map((value) => JSON.parse(value).n);
      expect(numbers.sort((a, b) => a - b)).toEqual(
        Array.from({ length: SKEWED_RECORDS }, (_, n) => n),
      );
      await link(page, "Newest").click();
      await note(page, "1–100 of 1,000 messages");
      await link(page, "Oldest").click();
      expect(await walk("Newer", firsts.toReversed())).toEqual(down.toReversed());
    });
  });

  test.each([
    ["lamps", "by mouse", WIDE],
    ["visits", "by keyboard", NARROW],
  ] as const)(
    "the topic %s is made, and a message written and found: %s",
    async (topic, how, options) => {
      const look = async (page: Page): Promise<void> => {
        const press = (control: ReturnType<typeof link>) =>
          how === "by mouse" ? control.click() : control.press("Enter");
        await press(button(page, "New topic"));
        await page.getByLabel("Name").fill(topic);
        await press(button(page, "Create topic"));
        await press(link(page, topic));
        await page.getByText("No messages yet").waitFor();
        const written = [
          ['{"item":"lamp","n":1}', "u1"],
          ["<script>alert(1)</script>", "u2"],
          ['{"item":"chair"}', "u1"],
        ] as const;
        for (const [value, key] of written) {
          await press(button(page, "Write message"));
          await page.getByRole("dialog").getByLabel("Value").fill(value);
          await page.getByRole("dialog").getByLabel("Key").fill(key);
          await press(button(page, "Write"));
          await page.getByRole("dialog").waitFor({ state: "detached" });
          await page.getByText("Stored at offset").waitFor();
        }
        await note(page, "3 messages");
        expect(await values(page)).toEqual(written.map(([value]) => value).reverse());
        await page.getByLabel("Contains").fill("LAMP");
        await page.keyboard.press("Enter");
        await note(page, "1 message found in 3 records");
        expect(await page.evaluate("document.activeElement.name")).toBe("text");
        await press(page.locator(".opener"));
        await page.getByText('"item": "lamp"').waitFor();
        expect(await isWide(page)).toBe(false);
        await page.getByLabel("Contains").fill("");
        await page.getByLabel("Key", { exact: true }).fill("u1");
        await press(button(page, "Find"));
        await note(page, "2 messages found in 3 records");
        await page.goBack();
        await note(page, "1 message found in 3 records");
        expect(await page.getByLabel("Contains").inputValue()).toBe("LAMP");
      };
      await open("topics", look, options);
    },
  );

  test("a link keeps the keyboard focus when its table is updated", async () => {
    await ayder.topics.create("busy", { partitions: 4 });
    await open("topics", async (page) => {
      await link(page, "busy").focus();
      await send("/broker/topics/busy/produce", "x");
      await page.getByRole("row", { name: /^busy \S+ \S+ 1 \d+ B 4 / }).waitFor();
      expect(await focusedText(page)).toBe("busy");
    });
  });

  test("the list and the topic show the rate of writes", async () => {
    const write = () => send("/broker/topics/ticks/produce-ndjson", "x\n".repeat(50)).catch(String);
    await write();
    await open("topics?q=ticks", async (page) => {
      const writer = setInterval(write, 200);
      using _ = { [Symbol.dispose]: () => clearInterval(writer) };
      await page.locator("td:nth-child(2)").getByText(/[1-9]/).waitFor();
      await link(page, "ticks").click();
      await page.locator(".figures > div", { hasText: "Writes/s" }).getByText(/[1-9]/).waitFor();
    });
  });

  test("a form that waits for a reply hides its last result, keeps the focus, and is not sent twice", async () => {
    await ayder.topics.create("slow", { partitions: 1 });
    await open("topics/slow", async (page) => {
      await button(page, "Write message").press("Enter");
      await button(page, "Write").press("Enter");
      await page.getByText("Stored at offset 0").waitFor();
      const released = Promise.withResolvers<void>();
      let requests = 0;
      await page.route("**/produce", async (route) => {
        requests += 1;
        await released.promise;
        await route.continue();
      });
      await button(page, "Write message").press("Enter");
      await button(page, "Write").press("Enter");
      await page.keyboard.press("Enter");
      expect(await page.getByText("Stored at offset").count()).toBe(0);
      expect(await focusedText(page)).toBe("Write");
      released.resolve();
      await page.getByText("Stored at offset 1").waitFor();
      expect(requests).toBe(1);
      expect(await focusedText(page)).toBe("Write message");
    });
  });

  test("the address of a message opens it: exact numbers, headers, bytes, null and 1 MiB", async () => {
    const id = "1234567890123456789";
    const produce = (body: string | Uint8Array, query = "") =>
      send(`/broker/topics/odd/produce?partition=0${query}`, body);
    await produce(
      `{"id":${id},"tags":[ ],"at":{"x":1.50}}`,
      `&key=k&headers=${encodeURIComponent('{"why":"<b>late</b>"}')}`,
    );
    await produce(Uint8Array.of(0, 255, 65));
    await produce(`${"x".repeat(2 ** 20 - 3)}end`);
    await produce("", "&tombstone=1");
    await open("topics/odd?partition=0&offset=0", async (page) => {
      const shown = page.locator(".message pre");
      const show = (offset: number) =>
        page.goto(`${url}/#/topics/odd?partition=0&offset=${offset}`);
      expect(await shown.innerText()).toBe(
        `{\n  "id": ${id},\n  "tags": [],\n  "at": {\n    "x": 1.50\n  }\n}`,
      );
      expect(await page.getByLabel("Headers").locator("dt, dd").allTextContents()).toEqual([
        "why",
        "<b>late</b>",
      ]);
      await show(1);
      await shown.getByText(/^000000 +00 ff 41 +··A$/).waitFor();
      await show(2);
      await page.locator(".message").getByText("1 MiB").waitFor();
      while ((await button(page, "Show more").count()) > 0) await button(page, "Show more").click();
      const text = (await shown.textContent()) ?? "";
      expect([text.length, text.slice(-4)]).toEqual([2 ** 20, "xend"]);
      await show(3);
      await page.locator(".message > div > i").getByText("null").waitFor();
      await show(4);
      await page.getByText("Partition 0 has no message at offset 4").waitFor();
    });
  });

  test("the newest messages are listed even if one partition has them all, and fit on a phone", async () => {
    await send("/broker/topics/skewed/produce?partition=0", "oldest");
    const lines = Array.from({ length: 141 }, (_, i) => `job ${i} ${"x".repeat(150)}`);
    await send("/broker/topics/skewed/produce-ndjson?partition=5", lines.join("\n"));
    const look = async (page: Page): Promise<void> => {
      await note(page, "1–100 of 142 messages");
      expect(await values(page)).toEqual(lines.slice(41).reverse());
      const {
        x = 0,
        width = 0,
        height = 0,
      } = (await page.locator("td.wide").first().boundingBox()) ?? {};
      expect(x + width).toBeWithin(300, NARROW.viewport.width);
      expect(height).toBeLessThan(150);
      await link(page, "Older").click();
      await note(page, "101–142 of 142 messages");
      await page.getByLabel("Partition", { exact: true }).selectOption("0");
      await button(page, "Find").click();
      await note(page, "1 message");
      await page.getByLabel("Up to time").fill("2020-01-01T00:00");
      await button(page, "Find").click();
      await page.getByText("No such messages").waitFor();
      await link(page, "Newer").click();
      await link(page, "oldest").waitFor();
    };
    await open("topics/skewed", look, NARROW);
  });

  test("a long search says how far it has come, and goes on", async () => {
    await send("/broker/topics/hay/produce?partition=0", "needle");
    for (let i = 0; i < 55; i++)
      await send("/broker/topics/hay/produce-ndjson?partition=0", "x\n".repeat(10_000));
    await open("topics/hay?text=needle", async (page) => {
      await note(page, /^0 messages found in [\d,]+ of 550,001 records, as far as/);
      while ((await values(page)).length === 0) {
        const before = await link(page, "Search older").getAttribute("href");
        await link(page, "Search older").click();
        await page.locator(`.pager a[href="${before}"]`).waitFor({ state: "detached" });
      }
      expect(await values(page)).toEqual(["needle"]);
    });
  });

  test("the live mode adds the messages that match", async () => {
    await send("/broker/topics/feed/produce", "red 1");
    await open("topics/feed?text=red", async (page) => {
      await button(page, "Live").click();
      await note(page, "1 message, new ones appear as they arrive");
      for (const value of ["blue", "red 2"]) await send("/broker/topics/feed/produce", value);
      await link(page, "red 2").waitFor();
      expect(await values(page)).toEqual(["red 2", "red 1"]);
    });
  });

  test("settings are changed, and whatever deletes records asks first", async () => {
    await ayder.topics.create("tuned", { partitions: 1, ttlMs: 86_400_000 });
    await send("/broker/topics/tuned/produce-ndjson", "a\nb\nc");
    const stored = async () => {
      await settled();
      return (
        await fetch(`${url}/broker/topics/tuned`, { headers: { authorization: "Bearer dev" } })
      ).json();
    };
    const look = async (page: Page): Promise<void> => {
      const agree = (label: string) =>
        button(page.getByRole("dialog", { name: `${label}?` }), label).click();
      const keep = async (text: string): Promise<void> => {
        await page.getByLabel("Keep records for").fill(text);
        await button(page, "Save retention").click();
      };
      await keep("7");
      await page.getByRole("alert").getByText("one of the units").waitFor();
      await keep("2 days");
      await page.locator(".figures").getByText("2 d").waitFor();
      await keep("1h");
      await button(page, "Cancel").click();
      expect(await stored()).toMatchObject({ retention: { ttl_ms: 172_800_000 } });
      await keep("1h");
      await agree("Save retention");
      await page.locator(".figures").getByText("1 h").waitFor();
      await page.getByLabel("Number of partitions").fill("3");
      await button(page, "Add partitions").click();
      await agree("Add partitions");
      await page.getByText("The topic has 3 partitions").waitFor();
      await page.getByLabel("message.timestamp.type").selectOption("LogAppendTime");
      await page.getByLabel("More of Kafka's settings").fill("segment.ms = 5\n");
      await button(page, "Save settings").click();
      await page.getByText("The settings are saved").waitFor();
      const settings = { "message.timestamp.type": "LogAppendTime", "segment.ms": "5" };
      expect(await stored()).toMatchObject({
        partitions: 3,
        retention: { ttl_ms: 3_600_000 },
        settings,
      });

      await link(page, "Partitions and groups").click();
      await button(page, "Delete records").click();
      await page.getByLabel("Before offset").fill("2");
      await button(page, "Delete").click();
      await agree("Delete");
      await page.getByText("Deleted up to 2 records").waitFor();
      await link(page, "Settings").click();
      await button(page, "Delete topic").click();
      await agree("Delete topic");
      await page.getByRole("heading", { name: "Topics" }).waitFor();
      expect(await stored()).toMatchObject({ error: "topic_not_found" });
    };
    // A refresh may ask for the topic just after its deletion.
    await open("topics/tuned?tab=settings", look, { ...WIDE, allowsFailedRequests: true });
  });

  test("a topic links to its groups and queues, and a cut list says so", async () => {
    await ayder.topics.create("read-often", { partitions: 1 });
    await Promise.all(
      Array.from({ length: 101 }, (_, i) =>
        send(`/broker/groups/read-often/z${i}/reset`, '{"to":"latest"}'),
      ),
    );
    await open("topics/read-often?tab=partitions", async (page) => {
      await page.getByText("Only the first 100 are shown").waitFor();
      expect(await link(page, "z0").getAttribute("href")).toBe("#/groups/read-often/z0");
      await page.goto(`${url}/#/topics/emails?tab=partitions`);
      expect(await link(page, "send").getAttribute("href")).toBe("#/queues/emails/send");
    });
  });

  test.each([
    [READER, []],
    [ORDERS, ["Write message"]],
  ])("the token %s sees what it may, without a failed request", async (token, offered) => {
    const look = async (page: Page): Promise<void> => {
      const actions = () =>
        page
          .locator("main button:is(.primary, .danger), main button:text('Delete records')")
          .allTextContents();
      await link(page, "orders").waitFor();
      expect(await link(page, "payments").count()).toBe(token === READER ? 1 : 0);
      expect(await actions()).toEqual([]);
      await link(page, "orders").click();
      await note(page, "1–100 of 600 messages");
      await link(page, "Partitions and groups").click();
      await link(page, "warehouse").waitFor();
      expect(await actions()).toEqual(offered);
      await link(page, "Settings").click();
      expect(await page.getByLabel("Keep records for").isDisabled()).toBe(true);
      expect(await actions()).toEqual(offered);
      expect(await page.getByRole("alert").count()).toBe(0);
    };
    await open("topics", look, WIDE, token);
  });

  test.each([WIDE, NARROW])("every tab fits the window: %j", async (options) => {
    const views = [
      ["list", "", "table"],
      ["messages", "/orders?partition=1&offset=50", ".message"],
      ["partitions", "/orders?tab=partitions", "text=warehouse"],
      ["settings", "/page-views?tab=settings", "text=Other settings"],
    ] as const;
    const look = async (page: Page): Promise<void> => {
      for (const [name, address, sign] of views) {
        await page.goto(`${url}/#/topics${address}`);
        await page.locator(sign).waitFor();
        expect(await isWide(page)).toBe(false);
        await page.screenshot({
          path: artefact(`console-topics-${name}-${options.colorScheme}.png`),
        });
      }
    };
    await open("topics", look, options);
  });

  test("many topics are paged and searched", async () => {
    const count = isLongRun ? 10_000 : 1200;
    const { total } = await ayder.cluster.json<{ total: number }>({
      path: "/broker/topics?limit=1",
    });
    let next = total;
    const create = async (): Promise<void> => {
      while (next < count) await ayder.topics.create(`tenant-${next++}`, { partitions: 1 });
    };
    await Promise.all(Array.from({ length: 10 }, create));
    await open("topics", async (page) => {
      await note(page, `100 of ${count.toLocaleString("en")} topics`);
      await link(page, "Next").click();
      await link(page, "tenant-1100").waitFor();
      await page.getByLabel("Search topics").fill(isLongRun ? "NT-999" : "NT-99");
      await page.keyboard.press("Enter");
      await note(page, "11 topics");
    });
  });
});
