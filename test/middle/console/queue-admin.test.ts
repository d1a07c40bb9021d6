// The console steers a queue, asks before it deletes, and copes with large values, odd names and older browsers.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Browser, Page } from "playwright-core";
import type { Ayder } from "../../../src/client/mod.ts";
import { hasTools } from "../../support/available.ts";
import { patientClient } from "../../support/console-data.ts";
import { artefact, launchBrowser, visit } from "../../support/process/browser.ts";
import { type Cluster, startCluster } from "../../support/process/cluster.ts";

setDefaultTimeout(300_000);

type Place = Pick<Page, "getByRole">;
const button = (place: Place, name: string) => place.getByRole("button", { name, exact: true });

/** Presses a button, and answers its question once that has these words. */
async function answer(page: Page, label: string, words: string, reply = label): Promise<void> {
  await button(page, label).click();
  const dialog = page.getByRole("dialog", { name: `${label}?` });
  await dialog.getByText(words).waitFor();
  await button(dialog, reply).click();
}

describe.if(hasTools("chromium"))("steering and questions in the console", () => {
  let cluster: Cluster;
  let browser: Browser;
  let ayder: Ayder;
  let url: string;

  beforeAll(async () => {
    [cluster, browser] = await Promise.all([startCluster(), launchBrowser()]);
    ({ url } = await cluster.leader());
    ayder = patientClient([url]);
  });

  afterAll(async () => {
    await browser?.close();
    await cluster?.[Symbol.asyncDispose]();
  });

  const api = (path: string, body?: object, method = body ? "POST" : "GET") =>
    ayder.cluster.json<ReturnType<typeof JSON.parse>>({
      method,
      path: `/broker/${path}`,
      ...(body && { body: JSON.stringify(body) }),
    });
  const open = (address: string, look: (page: Page) => Promise<void>) =>
    visit(
      browser,
      `${url}/#/${address}`,
      { viewport: { width: 390, height: 800 }, allowsFailedRequests: true },
      look,
    );

  test("a queue gets a time limit and a rate, is paused, and its jobs are retried and discarded by key", async () => {
    const queue = { topic: "hooks", group: "send" };
    const status = () => api("groups/hooks/send");
    await ayder.topics.create("hooks", { partitions: 1 });
    await api("groups/hooks/send", { mode: "queue", order: "key", dead_letter: "dead" }, "PUT");
    for (const key of ["ada", "bob", "eve"]) await ayder.produce("hooks", "old", { key });
    const { messages } = await api("lease", { ...queue, limit: 3 });
    await api("settle", {
      ...queue,
      reject: messages.map(({ lease }: { lease: string }) => ({ lease })),
    });
    for (const key of ["spam", "spam", "kim"]) await ayder.produce("hooks", "new", { key });
    await open("queues/hooks/send?tab=settings", async (page) => {
      await page.getByLabel("Time limit").fill("120");
      await page.getByLabel("Rate in jobs").fill("20");
      await button(page, "Save settings").click();
      await page.getByText("2 minutes for an attempt").waitFor();
      await page.getByText("20 jobs in 1 second").waitFor();
      await button(page, "Pause queue").click();
      await page.getByRole("heading", { name: "Status paused" }).waitFor();
      await button(page, "Pause a key").click();
      await page.getByLabel("Key", { exact: true }).fill("kim");
      await button(page, "Pause key").click();
      await button(page, "Resume key").waitFor();
      expect(await status()).toMatchObject({
        timeout_ms: 120_000,
        rate: { max: 20, per_ms: 1000 },
        paused: true,
        paused_keys: [{ key: "kim" }],
      });
      await button(page, "Resume key").click();
      await button(page, "Resume key").waitFor({ state: "detached" });
      await button(page, "Resume queue").click();
      await button(page, "Pause queue").waitFor();

      await page.goto(`${url}/#/queues/hooks/send?state=ready&key=spam`);
      await answer(page, "Discard key", "All waiting jobs with the key spam");
      await page.getByText("2 jobs are discarded").waitFor();
      await page.goto(`${url}/#/queues/hooks/send?state=dead`);
      await page.getByRole("cell", { name: "eve" }).waitFor();
      await page.getByRole("link", { name: "0:2" }).click();
      await answer(page, "Discard job", "The dead job 0:2");
      await page.getByText("1 job is discarded").waitFor();
      await page.getByLabel("Jobs with the key").fill("bob");
      await page.keyboard.press("Enter");
      await page.getByText("1 job with this key").waitFor();
      await answer(page, "Retry key", "the key bob");
      await page.getByText("No dead jobs with the key bob").waitFor();
    });
    expect(await status()).toMatchObject({ ready: 2, paused: false, paused_keys: [] });
    expect((await api("groups/hooks/send/jobs?state=dead")).jobs).toMatchObject([{ key: "ada" }]);
  });

  /** Leases all jobs of a queue, rejects those at these offsets, and acknowledges the others. */
  async function work(topic: string, group: string, rejected: readonly number[]): Promise<void> {
    const { messages } = await api("lease", { topic, group, limit: 10 });
    const jobs: { lease: string; offset: number }[] = messages;
    const leasesOf = (isRejected: boolean): string[] =>
      jobs
        .filter(({ offset }) => rejected.includes(offset) === isRejected)
        .map(({ lease }) => lease);
    const reject = leasesOf(true).map((lease) => ({ lease }));
    await api("settle", { topic, group, ack: leasesOf(false), reject });
  }

  test("a queue retries its own dead job, and not those of a deleted queue of its topic", async () => {
    await ayder.topics.create("sales", { partitions: 1 });
    for (const group of ["billing", "mailer"])
      await api(`groups/sales/${group}`, { mode: "queue", dead_letter: "sales.dead" }, "PUT");
    for (const value of "abcd") await ayder.produce("sales", value);
    await work("sales", "mailer", [0, 1, 2]);
    await work("sales", "billing", [3]);
    await api("groups/sales/mailer", undefined, "DELETE");
    await open("queues/sales/billing?state=dead", async (page) => {
      await page.getByText("1 of 1 job").waitFor();
      await answer(page, "Retry all", "That is now 1 job");
      await page.getByText("1 job is back in the queue").waitFor();
    });
    const { messages } = await api("lease", { topic: "sales", group: "billing", limit: 10 });
    expect(messages).toMatchObject([{ value: "d" }]);
  });

  test.each(["earliest", "latest"])(
    "the badge, the list and the questions agree in a queue that is created again from the %s",
    async (from) => {
      const topic = `again-${from}`;
      const settings = { mode: "queue", dead_letter: `${topic}.dead` };
      await ayder.topics.create(topic, { partitions: 1 });
      await api(`groups/${topic}/work`, settings, "PUT");
      for (const value of "abc") await ayder.produce(topic, value);
      await work(topic, "work", [0, 1, 2]);
      await api(`groups/${topic}/work`, undefined, "DELETE");
      await api(`groups/${topic}/work`, { ...settings, order: "key", from }, "PUT");
      await open(`queues/${topic}/work?state=dead`, async (page) => {
        await page.getByRole("link", { name: "Dead 3" }).waitFor();
        await page.getByText("3 of 3 jobs").waitFor();
        await answer(page, "Retry all", "That is now 3 jobs");
        await page.getByText("3 jobs are back in the queue").waitFor();
        await page.getByRole("link", { name: "Ready 3" }).waitFor();
        await page.getByRole("link", { name: "Dead 0" }).waitFor();
      });
    },
  );

  test("a queue of a new topic counts the old letters, and discards one of two dead jobs with the same place", async () => {
    const queue = { topic: "twins", group: "work" };
    for (const value of ["old", "new"]) {
      if (value === "new") await api("topics/twins", undefined, "DELETE");
      await ayder.topics.create("twins", { partitions: 1 });
      await api("groups/twins/work", { mode: "queue" }, "PUT");
      await ayder.produce("twins", value, { key: value });
      const [{ lease }] = (await api("lease", queue)).messages;
      await api("settle", { ...queue, reject: [{ lease }] });
    }
    await open("queues/twins/work?state=dead", async (page) => {
      await page.getByText("2 of 2 jobs").waitFor();
      await page.getByRole("row", { name: "old" }).getByRole("link", { name: "0:0" }).click();
      await answer(page, "Discard job", "The dead job 0:0");
      await page.getByText("1 job is discarded").waitFor();
      await page.getByText("1 of 1 job").waitFor();
    });
    expect((await api("groups/twins/work/jobs?state=dead")).jobs).toMatchObject([{ key: "new" }]);
  });

  test("a queue without a dead-letter topic shows, retries and discards its dead jobs, and is charted, limited and emptied", async () => {
    const queue = { topic: "mails", group: "send" };
    const status = () => api("groups/mails/send");
    const lease = async (limit: number): Promise<string[]> =>
      (await api("lease", { ...queue, limit, lease_ms: 600_000 })).messages.map(
        (job: { lease: string }) => job.lease,
      );
    await ayder.topics.create("mails", { partitions: 1 });
    await api("groups/mails/send", { mode: "queue", order: "key" }, "PUT");
    for (const key of "abcdefgh") await ayder.produce("mails", `to ${key}`, { key });
    const reason = "Error: <b>no route</b>\n    at send (mail.js:7)";
    await api("settle", { ...queue, reject: (await lease(3)).map((lease) => ({ lease, reason })) });
    const [running, finished] = await lease(2);
    await open("queues/mails/send?state=dead", async (page) => {
      await page.getByText("3 of 3 jobs").waitFor();
      await api("settle", { ...queue, ack: [finished] });
      await page.getByText("1 job done").waitFor();
      await page
        .getByRole("figure", { name: "Run time" })
        .getByText(/\d m?s/)
        .waitFor();
      await page.getByRole("link", { name: "0:0" }).click();
      expect(await page.locator("pre", { hasText: "no route" }).textContent()).toBe(reason);
      await answer(page, "Discard job", "The dead job 0:0");
      await page.getByText("2 of 2 jobs").waitFor();
      await button(page.getByRole("row", { name: "0:1" }), "Retry").click();
      await page.getByText("1 of 1 job").waitFor();
      await answer(page, "Retry all", "the dead jobs of send");
      await page.getByText("No dead jobs").waitFor();

      await page.getByRole("link", { name: "Leased 1" }).click();
      await page.getByRole("link", { name: "0:3" }).click();
      await answer(page, "Cancel job", "The leased job 0:3 is cancelled");
      await page.getByText("1 job is cancelled").waitFor();
      const { results } = await api("settle", { ...queue, extend: [{ lease: running }] });
      expect(results).toMatchObject([{ cancelled: true }]);
      await button(page, "Empty queue").click();
      await button(page, "Discard all").click();
      expect(await status()).toMatchObject({ ready: 5 });
      await button(page.getByRole("dialog", { name: "Discard all?" }), "Discard all").click();
      await page.getByText("5 jobs are discarded").waitFor();

      await page.getByRole("link", { name: "Settings" }).click();
      await page.getByLabel("Jobs at a time").fill("7");
      await page.getByLabel("Coalescing").selectOption("true");
      await answer(page, "Save settings", "A waiting job never runs");
      await page.getByRole("link", { name: "7 jobs" }).waitFor();
    });
    expect(await status()).toMatchObject({ ready: 0, dead_kept: 0, coalesce: true, max_leased: 7 });
  });

  test("compaction, a short retention and a tombstone are asked about in words", async () => {
    await ayder.topics.create("audit", { partitions: 1 });
    await open("topics/audit?tab=settings", async (page) => {
      await page.getByLabel("Keep records for").fill("6min");
      await answer(page, "Save retention", "older than 6 minutes", "Cancel");
      await page.getByLabel("cleanup.policy").selectOption("compact");
      await answer(page, "Save settings", "keeps only the last record of each key", "Cancel");
      expect(JSON.stringify(await api("topics/audit"))).not.toMatch(/compact|360000/);
      await answer(page, "Save settings", "never have a queue");
      await page.getByText("The settings are saved").waitFor();
      await page.reload();
      await button(page, "Write message").click();
      await page.getByLabel("Key", { exact: true }).fill("ada");
      await page.getByLabel("Written as").selectOption("null");
      await answer(page, "Write", "deletes all records of audit with the key ada", "Cancel");
    });
  });

  test("an older browser lists the beginnings of values, and edits a whole one", async () => {
    const value = `${"v".repeat(50_000)} end`;
    await ayder.keys.put("cache/page", value);
    await open("keys", async (page) => {
      await page.addInitScript(
        "delete Uint8Array.fromBase64; delete Uint8Array.prototype.toBase64; delete Uint8Array.prototype.toHex",
      );
      await page.reload();
      const listing = page.waitForResponse(/\/kv\/cache\?/);
      await page.getByRole("link", { name: "cache" }).click();
      const { keys } = await (await listing).json();
      expect(keys).toMatchObject([{ value: btoa("v".repeat(300)), size: value.length }]);
      await button(page, "Edit").click();
      expect(await page.getByLabel("Value", { exact: true }).inputValue()).toBe(value);
    });
  });

  test("a group that has only read has a page, a name of dots is explained, and a wrong token is not kept", async () => {
    await ayder.topics.create("orders", { partitions: 1 });
    await ayder.produce("orders", "one");
    await api("consume/orders/bill");
    await open("groups/orders/..", async (page) => {
      await page.getByText("A browser cannot send the name ..").waitFor();
      await page.goto(`${url}/#/groups/orders/bill`);
      await page.getByText("1records not committed").waitFor();
      await button(page, "Change token").click();
      await page.getByLabel("Token").fill("mistyped");
      await button(page, "Open").click();
      await page.getByRole("alert").waitFor();
      await page.reload();
      await page.getByText("Lag by partition").waitFor();
    });
  });

  // This one is last, because it ends the cluster.
  test("the name of a node that is down keeps its line, and a change without a majority is refused as a change", async () => {
    await ayder.topics.create("alone", { partitions: 1 });
    const [first, second] = await cluster.followers();
    await open("", async (page) => {
      await page.setViewportSize({ width: 1280, height: 900 });
      await first?.kill();
      for (let i = 0; i < 100; i++) await ayder.produce("alone", "missed");
      const member = page.locator(".nodes li", { hasText: /behind.*down/ });
      const name = await member.locator("strong").boundingBox();
      expect(name?.height).toBeLessThan(30);
      await page.screenshot({ path: artefact("console-node-down.png") });
      await page.goto(`${url}/#/queues`);
      await button(page, "New queue").click();
      await page.getByLabel("Topic", { exact: true }).fill("alone");
      await page.getByLabel("Name", { exact: true }).fill("work");
      await second?.kill();
      await page.getByText("This node has no leader").waitFor();
      await button(page, "Create queue").click();
      const refusal = await page.getByRole("dialog").getByRole("alert").textContent();
      expect(refusal).toStartWith("A change needs a leader with a majority");
    });
  });
});
