// The console's views agree on groups, and its actions on groups do only what they say.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Page } from "playwright-core";
import { hasTools } from "../../support/available.ts";
import { button, consoleNode, photograph, refusal } from "../../support/console-node.ts";

setDefaultTimeout(300_000);

describe.if(hasTools("chromium"))("the console's groups, in Chromium", () => {
  const { api, open } = consoleNode();
  const view = (page: Page, name: string) =>
    page.getByRole("link", { name, exact: true }).first().click();
  const question = (page: Page, label: string) => page.getByRole("dialog", { name: `${label}?` });

  async function fill(topic: string, records: number): Promise<void> {
    await api("/broker/topics", { name: topic, partitions: 1 });
    await api(`/broker/topics/${topic}/produce-ndjson`, "x\n".repeat(records));
  }

  test("a group whose member has left without a commit is listed with its lag, until it is deleted", async () => {
    await fill("visits", 70);
    await api("/broker/consume/visits/shy?member=w1");
    await api("/broker/groups/visits/shy/members/w1", undefined, "DELETE");
    await open("", async (page) => {
      const lag = page.getByRole("figure", { name: "Lag" });
      await lag.getByText("Records 70").waitFor();
      await view(page, "Groups");
      await page.getByRole("row", { name: "shy visits none 70 records" }).waitFor();
      await view(page, "visits");
      await view(page, "Partitions and groups");
      await page.getByRole("row", { name: "shy group 70 records" }).waitFor();
      await view(page, "shy");
      await button(page, "Delete group").click();
      await button(question(page, "Delete group"), "Delete group").click();
      await page.getByText("No groups yet").waitFor();
      await view(page, "Overview");
      await lag.getByText("Records 0").waitFor();
      await page.getByRole("region", { name: "Problems" }).waitFor();
    });
  });

  test("without a leader, a topic still lists the groups that have committed", async () => {
    await fill("kept", 40);
    await api("/broker/groups/kept/billing/reset", { to: "earliest" });
    await open("topics", async (page) => {
      const json = { ok: false, error: "not_leader", message: "No leader is known" };
      await page.route(/members=1/, (route) => route.fulfill({ status: 503, json }));
      await view(page, "kept");
      await view(page, "Partitions and groups");
      await page.getByRole("row", { name: "billing group 40 records" }).waitFor();
    });
    await api("/broker/topics/kept", undefined, "DELETE");
  });

  test("a group that is far behind is a problem in the overview", async () => {
    await fill("old", 5);
    // The node finds no fault with a group that has only glanced at a topic.
    await api("/broker/consume/old/slow");
    await open("groups", async (page) => {
      await page.route(/\/broker\/groups\?/, async (route) => {
        const json = await (await route.fetch()).json();
        for (const group of json.groups) group.lag_ms += 600_000;
        await route.fulfill({ json });
      });
      await page.getByRole("row", { name: /slow old .* far behind/ }).waitFor();
      await photograph(page, "groups");
      await view(page, "Overview");
      await page.getByText("has fallen far behind: 5 records wait").waitFor();
      expect(await page.getByText("keep pace").count()).toBe(0);
      await photograph(page, "overview");
      await page.unrouteAll({ behavior: "ignoreErrors" });
    });
  });

  test("New group refuses a name that exists, with or without a commit", async () => {
    await fill("orders", 50);
    await api("/broker/groups/orders/billing/reset", { to: "earliest" });
    await api("/broker/consume/orders/reader");
    await open("groups", async (page) => {
      await button(page, "New group").click();
      await page.getByLabel("Topic", { exact: true }).fill("orders");
      await page.getByLabel("Begins with").selectOption("latest");
      for (const group of ["billing", "reader"]) {
        await page.getByLabel("Group", { exact: true }).fill(group);
        await button(page, "Create group").click();
        await refusal(page, `has a group ${group} already`);
        expect((await api(`/broker/groups/orders/${group}?members=1`)).lag).toBe(50);
      }
    });
  });

  test("the questions before a reset and a deletion count the records", async () => {
    await fill("mail", 50);
    await api("/broker/groups/mail/send/reset", { to: { offset: 20 } });
    await open("groups/mail/send", async (page) => {
      await button(page, "Delete group").click();
      await question(page, "Delete group").getByText("reads up to 20 records again").waitFor();
      await button(page, "Cancel").click();
      await button(page, "Reset offsets").click();
      await page.getByLabel("Continues with").selectOption("latest");
      await page.getByText("skips up to 30 records").waitFor();
      await api("/broker/topics/mail/produce", "x");
      await button(page, "Reset group").click();
      await question(page, "Reset group").getByText("skips up to 31 records").waitFor();
      await photograph(page, "reset-question");
    });
  });
});
