// The chart of a statement shows exactly its table. The tests read the pixels of its canvas.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Locator, Page } from "playwright-core";
import { hasTools } from "../../support/available.ts";
import { consoleNode, photograph } from "../../support/console-node.ts";
import { waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(300_000);

/** Runs in the page. Returns the top of each run of pixel columns that have a colour, as a part of the canvas's height. */
const PEAKS = `(colour) => {
  const canvas = document.querySelector(".chart canvas");
  const { data, width, height } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
  const hex = getComputedStyle(canvas).getPropertyValue("--chart-" + colour).trim();
  const wanted = Uint8Array.from(hex.slice(1).match(/../g), (pair) => parseInt(pair, 16));
  const has = (at) => data[at + 3] > 0 && wanted.every((part, i) => Math.abs(data[at + i] - part) < 16);
  const peaks = [];
  for (let x = 0, wasDrawn = false; x < width; x++) {
    let y = 0;
    while (y < height && !has(4 * (y * width + x))) y++;
    if (y < height) peaks.push(Math.max(wasDrawn ? peaks.pop() : 0, 1 - y / height));
    wasDrawn = y < height;
  }
  return peaks;
}`;

const minute = (n: number): string => `timestamp '2026-01-05 03:${String(n).padStart(2, "0")}:00'`;
const errors = (
  rows: readonly (readonly [minute: number, service: string | null, count: number])[],
): string => {
  const values = rows.map(([at, name, n]) => `(${minute(at)}, ${name && `'${name}'`}, ${n})`);
  return `(values ${values.join(", ")}) as t(minute, service, errors)`;
};

describe.if(hasTools("chromium"))("the console's charts, in Chromium", () => {
  const { api, open } = consoleNode();
  const address = (sql: string): string => `sql?q=${encodeURIComponent(sql)}`;
  const legend = async (page: Page): Promise<string[]> => {
    await page.locator(".chart canvas").waitFor();
    return page.locator(".chart figcaption > *").allTextContents();
  };
  async function peaks(page: Page, colour: number): Promise<number[]> {
    await page.locator(".chart canvas").waitFor();
    return waitUntil("the series is drawn", async () => {
      const found = await page.evaluate<number[]>(`(${PEAKS})(${colour})`);
      return found.length > 0 ? found : undefined;
    });
  }
  const BURST = errors([
    [0, "api", 3],
    [1, "api", 5],
    [1, "billing", 40],
    [2, "api", 4],
  ]);

  test("a burst in one minute is a peak", async () => {
    await open(address(`select * from ${BURST} order by 1, 2`), async (page) => {
      const billing = await peaks(page, 1);
      expect(billing).toEqual([expect.closeTo(0.9, 1)]);
      expect(await peaks(page, 0)).toHaveLength(3);
      await page.locator(".chart").scrollIntoViewIfNeeded();
      await photograph(page, "chart-burst");
    });
  });

  test("nothing is drawn between two rows", async () => {
    const rows = errors([
      [0, "api", 20],
      [30, "api", 20],
    ]);
    await open(address(`select minute, errors from ${rows}`), async (page) => {
      expect(await peaks(page, 0)).toHaveLength(2);
    });
  });

  test("in Berlin, the axis, the legend and the table have UTC, and the legend has one time", async () => {
    const look = async (page: Page): Promise<void> => {
      await page.addInitScript(`{
        const { fillText } = CanvasRenderingContext2D.prototype;
        window.ticks = [];
        CanvasRenderingContext2D.prototype.fillText = function (...all) {
          ticks.push(all[0]);
          fillText.apply(this, all);
        };
      }`);
      await page.reload();
      expect(await legend(page)).toEqual(["api 4", "billing –", "2026-01-05 03:02:00 UTC"]);
      await page.getByRole("columnheader", { name: "minute (UTC)" }).waitFor();
      await page.getByRole("cell", { name: /03:02:00/ }).waitFor();
      await peaks(page, 0);
      const ticks = (await page.evaluate<string[]>("ticks")).filter((tick) => tick.includes(":"));
      expect(new Set(ticks.map((tick) => tick.slice(0, 2)))).toContain("03");
      expect(ticks.filter((tick) => tick.startsWith("04"))).toEqual([]);
    };
    await open(address(`select * from ${BURST} order by 1, 2`), look, {
      timezoneId: "Europe/Berlin",
    });
  });

  test("seven series and a null one are drawn in any order of columns, and too many say so", async () => {
    const many = (count: number): string =>
      errors(
        [0, 1].flatMap((at) =>
          Array.from({ length: count }, (_, i) => [at, i === 0 ? null : `s${i}`, i + 1] as const),
        ),
      );
    await open(address(`select service, minute, errors from ${many(7)}`), async (page) => {
      expect((await legend(page)).slice(0, -1)).toEqual([
        "null 1",
        "s1 2",
        "s2 3",
        "s3 4",
        "s4 5",
        "s5 6",
        "s6 7",
      ]);
      expect(await peaks(page, 1)).toHaveLength(2);
      await photograph(page, "chart-seven");
      await page.getByLabel("Statement").fill(`select * from ${many(13)}`);
      await page.keyboard.press("Control+Enter");
      await page.getByText("No chart: the result has 13 series, and a chart shows 12").waitFor();
      await photograph(page, "chart-none");
    });
  });

  test("a single row and a long decimal are drawn", async () => {
    await open(
      address(`select ${minute(0)} as minute, 1.12345678901234567891 as mean`),
      async (page) => {
        expect(await peaks(page, 0)).toHaveLength(1);
        await page.getByRole("cell", { name: "1.12345678901234567891" }).waitFor();
      },
    );
  });

  test("select * shows the time of a record as a time, and all of a log line", async () => {
    const line = `${"GET /orders/1234 took 250 ms and failed, ".repeat(10)}the end`;
    await api("/broker/topics/logs/produce", line);
    await open(address("select * from logs"), async (page) => {
      await page.getByRole("columnheader", { name: "time_ms (UTC)" }).waitFor();
      await page.getByRole("cell", { name: /^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d{3}$/ }).waitFor();
      const rightOf = async (part: Locator): Promise<number> => {
        const box = await part.boundingBox();
        return box === null ? Number.NaN : box.x + box.width;
      };
      const edge = await rightOf(page.locator(".sql-rows"));
      expect(await rightOf(page.getByText(line, { exact: true }))).toBeLessThan(edge);
      expect(await page.getByText("No chart").count()).toBe(0);
      await photograph(page, "select-all");
    });
  });
});
