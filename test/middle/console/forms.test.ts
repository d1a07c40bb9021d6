// The console's forms and lists say what has happened, and keep nothing that was not meant.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Page } from "playwright-core";
import { hasTools } from "../../support/available.ts";
import { button, consoleNode, PHONE, photograph, refusal } from "../../support/console-node.ts";
import { loseReplies, row } from "../../support/console-steps.ts";

setDefaultTimeout(300_000);

describe.if(hasTools("chromium"))("the console's forms and lists, in Chromium", () => {
  const { api, open } = consoleNode();
  const create = (name: string) => api("/broker/topics", { name, partitions: 1 });

  test("a compacted topic says that its retention does not apply, and announces no loss", async () => {
    await create("prices");
    await api("/broker/topics/prices/settings", { settings: { "cleanup.policy": "compact" } });
    await open("topics/prices?tab=settings", async (page) => {
      await page.getByText("Retention does not apply").waitFor();
      await page.getByLabel("Keep records for").fill("1 s");
      await button(page, "Save retention").click();
      await page.getByText("Retention is saved, but does not apply").waitFor();
      await photograph(page, "compacted");
    });
  });

  test("a run by hand is no firing and ends with its schedule, and a timer shows when it was due", async () => {
    await create("mail");
    const put = (name: string, timing: object) =>
      api(`/broker/topics/mail/schedules/${name}`, { ...timing, value: "go" }, "PUT");
    await put("digest", { cron: "0 2 29 2 *" });
    await put("late", { at_ms: Date.now() - 3 * 86_400_000 });
    await open("topics/mail?tab=schedules", async (page) => {
      await page.getByRole("columnheader", { name: "Last due" }).waitFor();
      await row(page, "late").getByText("3 d ago").waitFor();
      await button(row(page, "digest"), "Run now").click();
      await page.getByText("Run by hand").waitFor();
      await photograph(page, "run-by-hand");
      await button(row(page, "digest"), "Delete").click();
      await button(page.getByRole("dialog"), "Delete").click();
      await row(page, "0 2 29 2").waitFor({ state: "detached" });
      await put("digest", { cron: "0 2 29 2 *" });
      await row(page, "digest").getByText("never").waitFor();
      expect(await page.getByText("Run by hand").count()).toBe(0);
    });
  });

  test("names lose their spaces, a cancelled queue is forgotten, and a backoff needs a number", async () => {
    await create("jobs");
    await api("/broker/topics/jobs/produce", "done");
    await open("groups", async (page) => {
      await button(page, "New group").click();
      await page.getByLabel("Topic", { exact: true }).fill("jobs ");
      await page.getByLabel("Group", { exact: true }).fill("billing ");
      await page.getByLabel("Begins with").selectOption("latest");
      await button(page, "Create group").click();
      await page.getByText("The group is created").waitFor();

      await page.getByRole("link", { name: "Queues" }).click();
      const [name, backoff] = [
        page.getByLabel("Name", { exact: true }),
        page.getByLabel("Backoff"),
      ];
      await button(page, "New queue").click();
      await name.fill("cancelled");
      await button(page, "Cancel").click();
      await button(page, "New queue").click();
      expect(await name.inputValue()).toBe("");
      await page.getByLabel("Topic", { exact: true }).fill("jobs ");
      await name.fill("billing");
      await backoff.fill(",");
      await button(page, "Create queue").click();
      await refusal(page, "The backoff needs seconds");
      await backoff.fill("2");
      await button(page, "Create queue").click();
      await refusal(page, "is a consumer group, not a work queue");
      await name.fill("mailer ");
      await button(page, "Create queue").click();
      await page.waitForURL(/queues\/jobs\/mailer$/);
    });
  });

  test("the question before a reset names the offset, and a lost reply may hide a success", async () => {
    await create("events");
    await api("/broker/topics/events/produce-ndjson", "1\n2\n3");
    await api("/broker/groups/events/audit/reset", { to: "latest" });
    await open("groups/events/audit", async (page) => {
      await button(page, "Reset offsets").click();
      await page.getByLabel("Continues with").selectOption("offset");
      await page.getByLabel("Offset", { exact: true }).fill("1");
      await page.getByLabel("Partition", { exact: true }).fill("0");
      await button(page, "Reset group").click();
      const question = page.getByRole("dialog", { name: "Reset group?" });
      await question.getByText("continues with offset 1.").waitFor();
      const mend = await loseReplies(page, /\/reset$/);
      await button(question, "Reset group").click();
      await refusal(page, "The action may have happened");
      await photograph(page, "lost-reply");
      await mend();
    });
  });

  test("the retry of the last dead job of a later page leads to the first page", async () => {
    const queue = { topic: "many", group: "work" };
    await create("many");
    await api("/broker/groups/many/work", { mode: "queue" }, "PUT");
    await api("/broker/topics/many/produce-ndjson", "1\n".repeat(51));
    const { messages } = await api("/broker/lease", { ...queue, limit: 51 });
    const reject = messages.map(({ lease }: { lease: string }) => ({ lease }));
    await api("/broker/settle", { ...queue, reject });
    await open("queues/many/work?state=dead", async (page) => {
      await page.getByRole("link", { name: "Next" }).click();
      await page.getByText("1 of 51 jobs", { exact: true }).waitFor();
      await button(page, "Retry").click();
      await page.getByText("50 of 50 jobs").waitFor();
    });
  });

  test("a phone shows a match late in a line, and labels that can be read", async () => {
    await api("/broker/topics/logs/produce", `${"all is well, ".repeat(40)}Timeout (db) at last`);
    const look = async (page: Page): Promise<void> => {
      const match = page.locator("mark", { hasText: "Timeout (db)" });
      const { x = Infinity, width = 0 } = (await match.boundingBox()) ?? {};
      expect(x + width).toBeLessThan(PHONE.viewport.width);
      const size = "getComputedStyle(document.querySelector('nav a span')).fontSize";
      expect(Number.parseFloat(await page.evaluate<string>(size))).toBeGreaterThanOrEqual(12);
      await photograph(page, "late-match");
    };
    await open("topics/logs?text=timeout (db)", look, PHONE);
  });
});
