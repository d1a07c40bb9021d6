// Tests Swagger UI in a browser: executed from top to bottom, its prefilled values tell one story.

import { afterAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import type { Page } from "playwright-core";
import { hasTools } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { artefact, launchBrowser, visit } from "../../support/process/browser.ts";
import { startNode } from "../../support/process/node.ts";

const order = (id: number) => ({ value: expect.stringMatching(new RegExp(`"id": ?${id},`)) });

/** What each reply contains, by operation id. The deletions in between must leave the story's data. */
const STORY: Readonly<Record<string, object>> = {
  createTopic: { topic: "orders", partitions: 8 },
  deleteTopic: { error: "topic_not_found", topic: "scratch" },
  produce: { partition: 0, offset: 0 },
  produceNdjson: { count: 1 },
  produceBatch: { results: [{ offset: 0 }] },
  ingest: { count: 2, skipped: 0 },
  ingestByPut: { count: 2, skipped: 0 },
  ingestLogs: {},
  ingestTraces: {},
  ingestMetrics: {},
  consume: { messages: [order(16)] },
  consumeTopic: { messages: [order(16)], commit: { 0: 0 } },
  listMessages: { messages: [order(16)] },
  transact: { produced: [{ topic: "orders", offset: 1 }], kv: [{ key: "jobs/17" }] },
  commit: { committed_offsets: { 0: 0 } },
  getGroup: { group: "billing", lag: 1 },
  deleteGroup: { error: "not_found" },
  resetGroup: { dry_run: true },
  setQueue: { created: true, mode: "queue" },
  lease: { messages: [order(16), order(17)] },
  settle: { ok: true },
  discardJobs: { discarded: 0 },
  listQueues: { queues: [{ group: "shipping", done: 1 }] },
  setSchedule: { name: "nightly" },
  deleteSchedule: { deleted: false },
  runSchedule: { offset: 2 },
  deleteBefore: { deleted_count: 1 },
  setRetention: { ttl_applied: true },
  query: { aggregates: [{ group: { region: "north" }, count: 2 }] },
  join: { rows: [{ left: { id: 16 }, right: { order_id: 16, amount: 5 } }] },
  sql: { columns: ["region", "total"], rows: [["north", 12]] },
  listKeys: { keys: [{ key: "17" }] },
  deleteKeys: { error: "missing_fields" },
  getKey: { value: btoa("done") },
  putKey: { cas: 2 },
  deleteKey: { deleted: false },
};

/** Executes an operation and returns its reply. Only a lease is typed in, since no example can know it. */
async function execute(page: Page, id: string, lease = ""): Promise<string> {
  const operation = page.locator(`.opblock[id$="-${id}"]`);
  // Waiting for the page's animations would take most of the time.
  const press = (button: string) => operation.locator(button).dispatchEvent("click");
  await press(".opblock-summary-control");
  await press(".try-out__btn");
  if (id === "settle") {
    const body = operation.locator("textarea");
    await body.fill((await body.inputValue()).replace("paste a lease here", lease));
  }
  await press(".execute");
  const reply = await operation.locator(".live-responses-table pre").first().innerText();
  expect(await operation.locator(".request-url pre").innerText()).not.toContain("?");
  await press(".opblock-summary-control");
  return reply;
}

describe.if(hasTools("chromium"))("Swagger UI, in Chromium", () => {
  const { path, clean } = temporaryDirectory();
  afterAll(clean);

  test("it names and keeps the token, its examples tell one story, and it follows dark mode", async () => {
    await using node = await startNode({ dataDir: join(path, "data") });
    await using browser = await launchBrowser();
    const options = { colorScheme: "dark", allowsFailedRequests: true } as const;
    await visit(browser, `${node.url}/swagger`, options, async (page) => {
      await page.getByRole("button", { name: "Authorize", exact: true }).click();
      const token = await page.locator(".auth-container p code").innerText();
      await page.locator(".auth-container input").first().fill(token);
      await page.keyboard.press("Enter");
      await page.getByText("Authorized", { exact: true }).waitFor();

      await page.getByRole("button", { name: "Close", exact: true }).last().click();
      const ids = await page.evaluate<string[]>(
        "[...document.querySelectorAll('.opblock')].map(({ id }) => id.split('-').at(-1))",
      );
      expect(ids.filter((id) => id in STORY)).toEqual(Object.keys(STORY));
      let lease = "";
      for (const [id, expected] of Object.entries(STORY)) {
        const reply = JSON.parse(await execute(page, id, lease));
        if (id === "lease") lease = reply.messages[0].lease;
        expect({ [id]: reply }).toMatchObject({ [id]: expected });
        expect(reply.warnings).toBeUndefined();
      }

      await page.reload();
      const uncommitted = JSON.parse(await execute(page, "consumeTopic"));
      expect(uncommitted).toMatchObject({ messages: [order(17), order(18)] });
      await page.screenshot({ path: artefact("swagger-dark.png") });
      const background = "getComputedStyle(document.documentElement).backgroundColor";
      expect(await page.evaluate<string>(background)).toMatch(/^rgb\(\d\d?, \d\d?, \d\d?\)$/);
    });
    // Chromium draws for about a minute alone, and beside other test files for over five.
  }, 900_000);
});
