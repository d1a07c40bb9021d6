// In the views of queues, tasks and schedules, an action does what its button says, once, and nothing needed is hidden.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { Browser, Page } from "playwright-core";
import type { Ayder } from "../../../src/client/mod.ts";
import { hasTools } from "../../support/available.ts";
import { patientClient } from "../../support/console-data.ts";
import { button, PHONE } from "../../support/console-node.ts";
import {
  doubleClick,
  loseReplies,
  row,
  shoot,
  signedIn,
  watchWrites,
} from "../../support/console-steps.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { launchBrowser, visit } from "../../support/process/browser.ts";
import { startNode } from "../../support/process/node.ts";

setDefaultTimeout(300_000);

const NARROW = "the-secret-of-the-narrow-token";
const MINUTE_MS = 60_000;

describe.if(hasTools("chromium"))("actions in the console", () => {
  let node: Awaited<ReturnType<typeof startNode>>;
  let browser: Browser;
  let ayder: Ayder;
  const { path: dataDir, clean } = temporaryDirectory();

  beforeAll(async () => {
    const users = { narrow: { secret: NARROW, write: ["narrow"], read: ["narrow.dead"] } };
    const env = { RF_BEARER_TOKENS: "dev", RF_USERS: JSON.stringify(users) };
    [node, browser] = await Promise.all([startNode({ dataDir, env }), launchBrowser()]);
    ayder = patientClient([node.url]);
  });
  afterAll(async () => {
    await Promise.all([browser.close(), node[Symbol.asyncDispose]()]);
    clean();
  });

  const api = (path: string, body?: object, method = body ? "POST" : "GET") =>
    ayder.cluster.json<ReturnType<typeof JSON.parse>>({ method, path: `/broker/${path}`, body });
  const open = (place: string, look: (page: Page) => Promise<void>, token?: string) =>
    visit(
      browser,
      `${node.url}/#/${place}`,
      { ...signedIn(node.url, token), timezoneId: "Europe/Berlin" },
      look,
    );
  const see = (page: Page, text: string | RegExp) => page.getByText(text).first().waitFor();
  const records = async (topic: string): Promise<number> =>
    (await api(`topics/${topic}`)).partition_details[0].next_offset;

  /** Creates the queue `send` of a new topic. */
  async function newQueue(topic: string, settings: object = {}, dead = 0): Promise<void> {
    await ayder.topics.create(topic, { partitions: 1 });
    await api(`groups/${topic}/send`, { mode: "queue", ...settings }, "PUT");
    if (dead === 0) return;
    for (let i = 0; i < dead; i++) await ayder.produce(topic, `job ${i}`, { key: "k" });
    const { messages } = await api("lease", { topic, group: "send", limit: dead });
    const reject = messages.map(({ lease }: { lease: string }) => ({ lease }));
    await api("settle", { topic, group: "send", reject });
  }

  /** Creates a set with three dead tasks. */
  async function newSet(set: string): Promise<void> {
    const tasks = ayder.tasks(set);
    const task = tasks.define("fail", () => Promise.reject(new Error("no")), { attempts: 1 });
    for (let n = 0; n < 3; n++) await task.send({ n });
    await tasks.work({ untilEmpty: true, onError: () => undefined }).done;
  }

  test.each([true, false])(
    "a double click acts once (the device counts clicks: %p)",
    async (counts) => {
      const name = `twice-${counts}`;
      await newQueue(name, {}, 3);
      await newSet(name);
      await ayder.schedules.put(name, "digest", { cron: "0 2 29 2 *", value: "run" });
      await open(`queues/${name}/send?state=dead`, async (page) => {
        const writes = await watchWrites(page);
        await see(page, "3 of 3 jobs");
        await doubleClick(button(page, "Retry").first(), () => see(page, "2 of 2 jobs"), counts);
        await doubleClick(button(page, "Pause queue"), () => see(page, "Resume queue"), counts);

        await page.goto(`${node.url}/#/tasks/${name}?tab=dead`);
        await see(page, "By name and error");
        await see(page, "3 dead tasks");
        const again = button(page.getByRole("table", { name: "dead tasks" }), "Run again").first();
        await doubleClick(again, () => see(page, "2 dead tasks"), counts);

        await page.goto(`${node.url}/#/topics/${name}?tab=schedules`);
        await doubleClick(button(page, "Pause"), () => button(page, "Resume").waitFor(), counts);
        await doubleClick(button(page, "Run now"), () => see(page, "Run by hand"), counts);
        const verbs = (await writes()).map((path) => path.split("/").at(-1));
        expect(verbs).toEqual(["redrive", "pause", "redrive", "pause", "run"]);
      });
      expect(await api(`groups/${name}/send`)).toMatchObject({ dead: 2, paused: true });
      expect(await ayder.tasks(name).counts()).toMatchObject({ waiting: 1, dead: 2 });
      expect(await records(name)).toBe(4);
    },
  );

  test("a second press of Enter does nothing, and a form does not create a deleted queue", async () => {
    await newQueue("pressed", {});
    await open("queues/pressed/send?tab=settings", async (page) => {
      const writes = await watchWrites(page);
      await button(page, "Pause queue").focus();
      // A press in time, however slow the machine is.
      await page.evaluate(() => Object.defineProperty(Event.prototype, "timeStamp", { value: 1 }));
      await page.keyboard.press("Enter");
      await see(page, "Resume queue");
      await page.keyboard.press("Enter");

      await page.getByLabel("Lease").fill("45");
      await page.route(/\/broker\/groups\/pressed\/send/, () => undefined);
      await api("groups/pressed/send", undefined, "DELETE");
      await button(page, "Save settings").click();
      await see(page, "has been deleted");
      expect((await writes()).map((path) => path.split("/").at(-1))).toEqual(["pause"]);
    });
  });

  test("a write that is repeated after a lost reply is stored once, and the next one again", async () => {
    await ayder.topics.create("lost", { partitions: 1 });
    await ayder.schedules.put("lost", "digest", { cron: "0 2 29 2 *", value: "run" });
    await newSet("copies");
    await open("topics/lost?tab=schedules", async (page) => {
      const pressTwice = async (label: string, path: RegExp): Promise<void> => {
        const mend = await loseReplies(page, path);
        await button(page, label).click();
        await page.locator("dialog [role=alert], .toast.bad").waitFor();
        await mend();
        await button(page, label).click();
      };
      await pressTwice("Run now", /\/run$/);
      await see(page, "Wrote offset 0");
      await button(page, "Run now").click();
      await see(page, "Wrote offset 1");

      await button(page, "Write message").click();
      await page.getByLabel("Value", { exact: true }).fill("once");
      await pressTwice("Write", /\/produce/);
      await see(page, "Stored at offset 2");

      await page.goto(`${node.url}/#/tasks/copies/normal:0`);
      await button(page, "Send a copy").click();
      await pressTwice("Send copy", /\/produce/);
      await page.waitForURL(/normal:3$/);
    });
    expect([await records("lost"), await records("copies.normal")]).toEqual([3, 4]);
  });

  test("the settings of a queue send only what was edited, and an empty field is the default", async () => {
    const own = { max_attempts: 2, backoff_ms: [7000], dead_letter: "elsewhere", timeout_ms: 9000 };
    await newQueue("edited", own);
    await open("queues/edited/send?tab=settings", async (page) => {
      const save = async (question?: string): Promise<object> => {
        const sent = page.waitForResponse((reply) => reply.request().method() === "PUT");
        await button(page, "Save settings").click();
        if (question) await see(page, question);
        if (question) await button(page.getByRole("dialog"), "Save settings").click();
        const body = (await sent).request().postDataJSON();
        await page.locator("button[type=submit][aria-disabled=false]").waitFor();
        return body;
      };
      await page.getByLabel("Lease").fill("45");
      const others = { max_attempts: 9, max_leased: 3, rate: { max: 5, per_ms: 2000 } };
      await api("groups/edited/send", { mode: "queue", ...others }, "PUT");
      expect(await save()).toEqual({ mode: "queue", lease_ms: 45_000 });
      expect(await api("groups/edited/send")).toMatchObject({ ...others, lease_ms: 45_000 });
      await see(page, "5 jobs in 2 seconds");
      expect(await page.getByLabel("Attempts").inputValue()).toBe("9");
      await shoot(page, "settings");

      for (const [label, text, words] of [
        ["Lease", "0.01", /^The lease must be from 100 milliseconds to \d+ (hour|day)s?$/],
        ["Backoff", "1, 99999999999", /^The backoff must be from 0 to \d+ days?$/],
        ["Period", "0", /^The period must be from 100 milliseconds to \d+ days?$/],
        ["Attempts", "0", /^The number of attempts must be a whole number from 1 to/],
      ] as const) {
        await page.getByLabel(label).fill(text);
        await save();
        expect(await page.getByRole("alert").textContent()).toMatch(words);
        await page.getByLabel(label).fill("");
      }
      for (const label of ["Dead-letter topic", "Jobs at a time", "Time limit", "Rate in jobs"])
        await page.getByLabel(label).fill("");
      await save("can no longer be retried");
    });
    await newQueue("untouched");
    const defaults = await api("groups/untouched/send");
    const expected = { ...defaults, topic: "edited", dead_letter: "edited.dead" };
    expect(await api("groups/edited/send")).toEqual(expected);
  });

  test("New queue refuses a name that exists", async () => {
    await newQueue("taken", { max_leased: 3 });
    await open("queues", async (page) => {
      await button(page, "New queue").click();
      await page.getByLabel("Topic", { exact: true }).fill("taken");
      await page.getByLabel("Name").fill("send");
      await page.getByLabel("Lease").fill("5");
      expect(await page.getByLabel("Coalescing").count()).toBe(0);
      await button(page, "Create queue").click();
      await see(page, "already has a queue named send");
      await shoot(page, "new-queue");
      await page.getByLabel("Name").fill("sen");
      await button(page, "Create queue").click();
      await see(page, "The queue is created");
    });
    expect(await api("groups/taken/send")).toMatchObject({ lease_ms: 30_000, max_leased: 3 });
    expect(await api("groups/taken/sen")).toMatchObject({ lease_ms: 5000 });
  });

  test.each(["none", "key"])("questions count all that they affect (order: %s)", async (order) => {
    const topic = `counted-${order}`;
    await newQueue(topic, { order });
    for (const key of ["spam", "ham"]) await ayder.produce(topic, "now", { key });
    const delayMs = order === "key" ? undefined : 600 * MINUTE_MS;
    for (let i = 0; i < 3; i++) await ayder.produce(topic, "later", { key: "spam", delayMs });
    // Handing out the job of another key makes the queue set those of this key aside.
    await api(`groups/${topic}/send/pause`, order === "key" ? { key: "spam" } : {});
    await ayder.produce(topic, "last", { key: "eggs" });
    await api("lease", { topic, group: "send", limit: 5 });
    await api(`groups/${topic}/send/resume`, order === "key" ? { key: "spam" } : {});
    await open(`queues/${topic}/send?state=ready&key=spam`, async (page) => {
      await button(page, "Delete queue").click();
      await see(page, "It has 6 jobs");
      await button(page, "Cancel").click();
      await button(page, "Discard key").click();
      await see(page, "That is now 4 jobs (1 ready, 3 delayed)");
      if (order === "none") await shoot(page, "discard-key");
      await button(page.getByRole("dialog"), "Discard key").click();
      await see(page, "4 jobs are discarded");
      await button(page, "Empty queue").click();
      await page.getByLabel("Which jobs").selectOption("unsettled");
      await button(page, "Discard all").click();
      await see(page, "That is now 2 jobs");
    });
  });

  test("a token that cannot write the dead letters is offered nothing for dead jobs", async () => {
    await newQueue("narrow", {}, 1);
    const look = async (page: Page): Promise<void> => {
      await page.getByRole("link", { name: "0:0" }).click();
      await see(page, "Dead letter");
      expect(await page.getByRole("button", { name: /Retry|Discard/ }).count()).toBe(0);
      await button(page, "Empty queue").click();
      await page.getByLabel("Which jobs").waitFor();
      expect(await page.getByRole("option").allTextContents()).not.toContain("dead jobs");
    };
    await open("queues/narrow/send?state=dead&key=k", look, NARROW);
  });

  test("tasks explain “ended”, show zones and arguments on a phone, and offer only settings that work", async () => {
    const tasks = ayder.tasks("mail");
    const welcome = tasks.define("welcome", () => "sent");
    await welcome.send({ user: 1 });
    await tasks.work({ untilEmpty: true }).done;
    await welcome.send({ user: 1742 }, { id: "user-1742" });
    await welcome.send({ user: 3 }, { delayMs: 119 * MINUTE_MS });
    const timing = { cron: "0 9 * * 1", time_zone: "Asia/Tokyo" };
    await api(
      "topics/mail.normal/schedules/weekly",
      { ...timing, value: "{}", headers: { task: "welcome" } },
      "PUT",
    );
    await open("tasks/mail", async (page) => {
      for (const [name, place, text] of [
        ["waiting", "?tab=waiting", /"user": ?1742/],
        ["scheduled", "?tab=scheduled", "0 9 * * 1 (Asia/Tokyo)"],
        ["finished", "?tab=finished", "define it with resultTtlMs"],
        ["ended", "/normal:0", /No outcome is stored.*define it with resultTtlMs/],
      ] as const) {
        await page.setViewportSize(PHONE.viewport);
        await page.goto(`${node.url}/#/tasks/mail${place}`);
        await see(page, text);
        await shoot(page, name);
      }
      await page.goto(`${node.url}/#/queues/mail.normal/tasks?tab=settings`);
      await page.getByLabel("Jobs at a time").fill("4");
      expect(await page.getByLabel(/Attempts|Backoff|Dead/).count()).toBe(0);
      await button(page, "Save settings").click();
      await see(page, "The settings are saved");
      await shoot(page, "set-settings");
    });
    const kept = { max_leased: 4, max_attempts: 1000, dead_letter: "mail.dead" };
    expect(await api("groups/mail.normal/tasks")).toMatchObject(kept);
  });

  test("a schedule shows when it is due, what it writes, and that it was run", async () => {
    const nowMs = Date.UTC(2100, 0, 10, 12);
    await ayder.topics.create("due", { partitions: 1 });
    await ayder.schedules.put("due", "a/soon", { at: nowMs + 119 * MINUTE_MS });
    await ayder.schedules.put("due", "a/later", { at: nowMs + 47 * 60 * MINUTE_MS });
    const digest = {
      cron: "0 2 29 2 *",
      timeZone: "Asia/Tokyo",
      key: "shop-7",
      value: "daily report",
    };
    await ayder.schedules.put("due", "a/digest", digest);
    await open("schedules?prefix=a/", async (page) => {
      await page.clock.setFixedTime(nowMs);
      await row(page, "a/soon").getByText("in 2 h").waitFor();
      await row(page, "a/soon").getByText("2100-01-10 14:59:00 CET").waitFor();
      await row(page, "a/later").getByText("in 2 d").waitFor();
      await page.setViewportSize(PHONE.viewport);
      await see(page, "0 2 29 2 * (Asia/Tokyo)");
      await page.getByRole("link", { name: "a/digest" }).click();
      await see(page, "shop-7");
      await see(page, "daily report");
      await page.reload();
      await see(page, "daily report");
      await button(row(page, "a/digest"), "Run now").click();
      await see(page, "Run by hand");
      await shoot(page, "schedules");
      await page.getByRole("link", { name: "record 0:0" }).click();
      await page.waitForURL(/topics\/due\?partition=0&offset=0/);
    });
  });

  test("a wrong timing is explained in the words of the form", async () => {
    await ayder.topics.create("wrong", { partitions: 1 });
    await open("topics/wrong?tab=schedules", async (page) => {
      const refused = async (label: string, text: string, words: RegExp): Promise<void> => {
        await page.getByLabel(label, { exact: true }).fill(text);
        await button(page, "Create schedule").click();
        await page.getByRole("alert").getByText(words).waitFor();
      };
      await button(page, "New schedule").click();
      await page.getByLabel("Name", { exact: true }).fill("digest");
      const fields = /^The expression must .* five fields \(minute.*\), or six with seconds first$/;
      await refused("Cron expression", "0 2 * *", fields);
      await shoot(page, "wrong-cron");
      await refused("Cron expression", "61 * * * *", /^The expression must .*minute: 61/);
      await refused("Cron expression", "0 0 2 * * * 2100", fields);
      await page.getByLabel("Fires").selectOption("every");
      await refused("Period", "1 ms", /^The period must be from 100 milliseconds to/);
    });
  });
});
