// The console's keys and its login speak the words and units of the screen.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { hasTools } from "../../support/available.ts";
import { button, consoleNode, PHONE, photograph, refusal } from "../../support/console-node.ts";
import { waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(300_000);

describe.if(hasTools("chromium"))("the console's keys and login, in Chromium", () => {
  const { api, open } = consoleNode();

  test("an existing name, wrong seconds, a change and an expiry are told without cas and milliseconds", async () => {
    await api("/kv/flags/a", "1");
    await open("keys/flags", async (page) => {
      await button(page, "New key").click();
      await page.getByLabel("Key", { exact: true }).fill("a");
      await button(page, "Store key").click();
      await refusal(page, "A key of this name exists already");
      await page.getByLabel("Expires in seconds").fill("-5");
      await button(page, "Store key").click();
      await refusal(page, "A key needs more than 0 seconds to expire");
      await button(page, "Cancel").click();

      await button(page, "Edit").click();
      await page.getByLabel("Value").fill("mine");
      await api("/kv/flags/a", "2");
      await button(page, "Store key").click();
      await refusal(page, "The key was changed meanwhile, and now has version 2");
      await api("/kv/flags/a?ttl_ms=1", "3");
      await waitUntil("the key has expired", async () => (await api("/kv/flags/a")).error);
      await button(page, "Store key").click();
      await refusal(page, "The key has expired or was deleted meanwhile");
    });
  });

  test("a phone shows a key's expiry, and an edit of the value leaves the expiry as it is by then", async () => {
    await api("/kv/locks/job?ttl_ms=7200000", "a");
    const look = async (page: Page): Promise<void> => {
      await page.getByText(/^expires in [\d.]+ h$/).waitFor();
      await photograph(page, "keys");
      await button(page, "Edit").click();
      await page.getByLabel("Value").fill("b");
      await api("/kv/locks/job?renew=1&ttl_ms=90000000", "");
      await button(page, "Store key").click();
      await page.getByText("Stored as version 2").waitFor();
    };
    await open("keys/locks", look, PHONE);
    expect((await api("/kv/locks/job/meta")).ttl_ms).toBeWithin(80_000_000, 90_000_000);
  });

  test("a change of token can be cancelled, and a sign-out lasts, also in another tab", async () => {
    await open("keys", async (page) => {
      const [token, view] = [
        page.getByLabel("Token", { exact: true }),
        page.getByRole("heading", { name: "Keys" }),
      ];
      await button(page, "Change token").click();
      for (const wrong of ["wrong", "pri€e"]) {
        await token.fill(wrong);
        await button(page, "Open").click();
        await refusal(page, "This token is not known, or has expired");
        if (wrong === "wrong") await photograph(page, "token");
        await button(page, "Cancel").click();
        await view.waitFor();
        await button(page, "Change token").click();
      }
      const other = await page.context().newPage();
      await other.goto(page.url());
      await button(other, "Sign out").waitFor();
      await button(page, "Sign out").click();
      await other.getByLabel("Token", { exact: true }).waitFor();
      await page.reload();
      await token.fill("dev");
      expect(await button(page, "Cancel").count()).toBe(0);
      await button(page, "Open").click();
      await view.waitFor();
    });
  });
});
