// The console's forms for topics do what they say and no more, and a search finds what is there.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Page } from "playwright-core";
import { hasTools } from "../../support/available.ts";
import { button, consoleNode, PHONE, photograph, refusal } from "../../support/console-node.ts";
import { waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(300_000);

describe.if(hasTools("chromium"))("the forms of the console's topics, in Chromium", () => {
  const { api, open } = consoleNode();
  const create = (name: string, partitions = 1) => api("/broker/topics", { name, partitions });
  const note = (page: Page, text: string) =>
    page.locator(".pager").getByText(text, { exact: true }).waitFor();

  test("New topic refuses a name that exists, even with the same settings", async () => {
    await create("taken", 8);
    await open("topics", async (page) => {
      await button(page, "New topic").click();
      await page.getByLabel("Name").fill("taken");
      await button(page, "Create topic").click();
      await refusal(page, "Topic taken exists");
    });
  });

  test("a message that is written again after a lost reply is stored once", async () => {
    await create("once");
    await open("topics/once", async (page) => {
      await page.route("**/produce", async (route) => {
        await route.fetch();
        await route.abort();
      });
      await button(page, "Write message").click();
      await page.getByLabel("Value").fill("hello");
      await button(page, "Write").click();
      await page.getByRole("dialog").getByRole("alert").waitFor();
      await page.unrouteAll();
      await button(page, "Write").click();
      await page.getByText("Stored at offset 0").waitFor();
    });
    expect((await api("/broker/topics/once")).partition_details[0].next_offset).toBe(1);
  });

  test("a message does not create its deleted topic again", async () => {
    await create("gone");
    await open("topics/gone", async (page) => {
      await button(page, "Write message").click();
      await api("/broker/topics/gone", undefined, "DELETE");
      await button(page, "Write").click();
      await refusal(page, "gone");
    });
    expect((await api("/broker/topics/gone")).error).toBe("topic_not_found");
  });

  test("retention sends only the edited limit, and refuses 6M", async () => {
    await create("kept");
    await open("topics/kept?tab=settings", async (page) => {
      await page.getByLabel("Keep records for").fill("6M");
      await button(page, "Save retention").click();
      await refusal(page, "6M could be minutes or months");
      await photograph(page, "retention");
      await page.getByLabel("Keep records for").fill("180 d");
      await button(page, "Save retention").click();
      const question = page.getByRole("dialog");
      await question.waitFor();
      await api("/broker/topics/kept/settings", { settings: { "retention.bytes": 2 ** 30 } });
      await button(question, "Save retention").click();
      await page.getByText("Retention is now: 180 d, 1 GiB per partition").waitFor();
    });
  });

  test("an edited setting stays in its form while another one changes, and only it is sent", async () => {
    await create("tuned");
    await open("topics/tuned?tab=settings", async (page) => {
      await page.getByLabel("max.message.bytes").fill("5000");
      await api("/broker/topics/tuned/settings", { settings: { "segment.ms": 9 } });
      const others = page.getByLabel("More of Kafka's settings");
      await waitUntil("the form shows it", async () => (await others.inputValue()) || undefined);
      const sent = page.waitForRequest("**/settings");
      await button(page, "Save settings").click();
      expect((await sent).postDataJSON()).toEqual({ settings: { "max.message.bytes": "5000" } });
    });
  });

  test("the questions before deletions count all that is deleted", async () => {
    await create("full");
    await api("/broker/topics/full/produce-ndjson", "a\nb\nc");
    for (const group of ["a", "b"])
      await api(`/broker/groups/full/${group}/reset`, { to: "latest" });
    await api("/broker/groups/full/work", { mode: "queue" }, "PUT");
    await api("/broker/topics/full/schedules/leap", { cron: "0 2 29 2 *", value: "x" }, "PUT");
    await open("topics/full?tab=partitions", async (page) => {
      await button(page, "Delete records").click();
      await page.getByLabel("Before offset").fill("2");
      await button(page, "Delete").click();
      await page.getByText("This deletes up to 2 records of partition 0").waitFor();
      await page.evaluate("location.hash = '#/topics/full?tab=settings'");
      await button(page, "Delete topic").click();
      await page.getByText("with up to 3 records, 2 groups, 1 queue and 1 schedule.").waitFor();
      await photograph(page, "delete-topic");
      await page.evaluate("location.hash = '#/topics/full.dead?tab=settings'");
      await page.getByRole("heading", { name: "full.dead" }).waitFor();
      await button(page, "Delete topic").click();
      await page.getByText("It is the dead-letter topic of 1 queue").waitFor();
    });
  });

  test("the question before a shorter retention counts what is beyond it", async () => {
    await create("aging", 3);
    const write = (partition, lines) =>
      api(`/broker/topics/aging/produce-ndjson?partition=${partition}`, lines);
    await write(0, `${"x".repeat(100)}\n`.repeat(3));
    await write(1, `${"x".repeat(100)}\n`.repeat(4));
    await open("topics/aging?tab=settings", async (page) => {
      const asks = async (text) => {
        await button(page, "Save retention").click();
        await page.getByRole("dialog").getByText(text).waitFor();
        await photograph(page, "retention-question");
        await button(page, "Cancel").click();
      };
      await page.getByLabel("Keep records for").fill("36500 d");
      await asks("The topic has no records of that age.");
      await page.getByLabel("Keep records for").fill("1 ms");
      await asks("The topic has up to 7 records of that age.");
      await page.route("**/broker/topics/aging", async (route) => {
        const json = await (await route.fetch()).json();
        json.partition_details[0].open_transaction = { held_records: 50 };
        await route.fulfill({ json });
      });
      await api("/broker/groups/aging/work", { mode: "queue" }, "PUT");
      await asks("until the jobs have ended. The topic has up to 57 records of that age.");
      await page.getByLabel("Most per partition").fill("250 B");
      const { topics } = await api("/broker/topics?brief=1");
      const { bytes } = topics.find(({ topic }) => topic === "aging");
      await asks(`The topic has ${bytes - 2 * 250} B too much, in 2 partitions.`);
    });
  });

  test("a link shows its message on a phone, and a search from there covers the whole topic", async () => {
    await create("log", 2);
    for (const partition of [0, 1])
      await api(`/broker/topics/log/produce-ndjson?partition=${partition}`, "hay\nlinked\nneedle");
    const look = async (page: Page): Promise<void> => {
      await waitUntil("the message is above the bar of views", async () => {
        const message = await page.locator(".message").boundingBox();
        const bar = await page
          .getByRole("navigation", { name: "Views", exact: true })
          .boundingBox();
        return (message && bar && message.y + message.height <= bar.y) || undefined;
      });
      await photograph(page, "linked-message");
      await page.getByLabel("Contains").fill("needle ");
      await page.keyboard.press("Enter");
      await note(page, "2 messages found in 6 records");
      expect(await page.getByLabel("Up to offset").inputValue()).toBe("");

      await page.getByLabel("Partition", { exact: true }).selectOption("1");
      await page.getByLabel("Up to offset").fill("1");
      await button(page, "Find").click();
      await page.getByText("No such messages").waitFor();
      await page.getByLabel("Contains").fill("hay");
      await page.keyboard.press("Enter");
      await note(page, "1 message found in 2 of 3 records");
    };
    await open("topics/log?partition=0&offset=1", look, PHONE);
  });

  test("after Back, a search box shows the text of the list below it", async () => {
    for (const name of ["apples", "pears"]) await create(name);
    await open("topics", async (page) => {
      await page.getByLabel("Search topics").fill("apples ");
      await page.keyboard.press("Enter");
      await note(page, "1 topic");
      await page.goBack();
      await page.getByRole("link", { name: "pears" }).waitFor();
      expect(await page.getByLabel("Search topics").inputValue()).toBe("");
    });
  });
});
