// The chart, the bars and the file of a statement claim nothing that its result does not have.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { hasTools } from "../../support/available.ts";
import { button, consoleNode, photograph } from "../../support/console-node.ts";
import { artefact } from "../../support/process/browser.ts";

setDefaultTimeout(300_000);

const address = (sql: string): string => `sql?q=${encodeURIComponent(sql)}`;

/** Four services with a few errors in each minute. `api` has 900 in one. */
const errors = (minutes: number, burst: number): string =>
  address(`select timestamp '2026-01-05' + to_minutes(m) as minute, service,
    case when m = ${burst} and service = 'api' then 900 else 20 + m % 3 end as errors
    from range(${minutes}) t(m), (values ('api'), ('billing'), ('mail'), ('web')) s(service) order by 1, 2`);

/** Runs in the page. Returns the number of pixels that have the full colour of each of four series. */
const PIXELS = `[0, 1, 2, 3].map((colour) => {
  const canvas = document.querySelector(".chart canvas");
  const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
  const hex = getComputedStyle(canvas).getPropertyValue("--chart-" + colour).trim();
  const wanted = hex.slice(1).match(/../g).map((pair) => parseInt(pair, 16));
  return data.filter((_, at) => at % 4 === 0 && wanted.every((part, i) => Math.abs(data[at + i] - part) < 8)).length;
})`;

describe.if(hasTools("chromium"))("the console's results, in Chromium", () => {
  const { api, open } = consoleNode();

  test("a chart of three days by minute reaches its end, and a longer result has none", async () => {
    await open(errors(4320, 4000), async (page) => {
      await page.getByRole("heading", { name: /^17,280 rows/ }).waitFor();
      expect(await page.locator(".chart time").textContent()).toBe("2026-01-07 23:59:00 UTC");
      await photograph(page, "three-days");
    });
    await open(errors(40_000, 39_000), async (page) => {
      await page.getByText("No chart: the result is too large to draw all of it").waitFor();
      expect(await page.locator(".chart, .bar").count()).toBe(0);
      await photograph(page, "too-large");
    });
  });

  test("in a chart of one day, the pointer finds a burst, all series show, and bars compare with all rows", () =>
    open(errors(1441, 720), async (page) => {
      const area = page.locator(".chart .u-over");
      await area.hover();
      const { width = 0, height = 0 } = (await area.boundingBox()) ?? {};
      for (const aside of [-3, 3]) {
        await area.hover({ position: { x: width / 2 + aside, y: height / 3 } });
        await page.locator("figcaption", { hasText: /api 900.*12:00:00/ }).waitFor();
      }
      const pixels = await page.evaluate<number[]>(PIXELS);
      expect(Math.min(...pixels)).toBeGreaterThan(Math.max(...pixels) / 3);
      const bar = await page.locator(".sql-rows .bar > span").first().getAttribute("style");
      expect(bar).toMatch(/width: 2\.2/);
      await page.screenshot({ path: artefact("console-burst-pointed.png") });
    }));

  test("a download says before and afterwards that it runs the statement again", async () => {
    await api("/broker/topics/visits/produce", { page: "a" });
    await open(address("select count(*) as n from visits"), async (page) => {
      await page.getByText("A download runs the statement again").waitFor();
      await api("/broker/topics/visits/produce", { page: "b" });
      const saved = page.waitForEvent("download");
      await button(page, "Download CSV").click();
      expect(await Bun.file(await (await saved).path()).text()).toBe("n\r\n2\r\n");
      await page.getByText("Saved from a new run, whose rows may differ").waitFor();
    });
  });

  test("select * does not explain why it has no chart", async () => {
    const body = '{"total":1,"at":1767571200}\n{"total":2,"at":1767571200}';
    await api("/broker/topics/orders/produce-ndjson", body);
    await open(address("select * from orders"), async (page) => {
      await page.getByRole("heading", { name: /^2 rows/ }).waitFor();
      expect(await page.getByText("No chart").count()).toBe(0);
    });
  });
});
