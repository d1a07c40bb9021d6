// The pages of tasks, in a console that is opened at a follower.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { hasTools } from "../../support/available.ts";
import { fillTasks, patientClient } from "../../support/console-data.ts";
import { artefact, launchBrowser, visit } from "../../support/process/browser.ts";
import { startCluster } from "../../support/process/cluster.ts";

setDefaultTimeout(300_000);

const READER = "the-secret-of-the-reader";
const MARKUP = "<img src=x>";

describe.if(hasTools("chromium"))("tasks at a follower", () => {
  const it = {};

  beforeAll(async () => {
    const users = { reader: { secret: READER, read: ["mail.*"] } };
    const env = { RF_BEARER_TOKENS: "dev", RF_USERS: JSON.stringify(users) };
    [it.cluster, it.browser] = await Promise.all([startCluster({ env }), launchBrowser()]);
    const leader = await it.cluster.leader();
    it.url = it.cluster.running.find((node) => node !== leader).url;
    it.ayder = patientClient([leader.url]);
    it.worker = await fillTasks(it.ayder);
  });
  afterAll(async () => {
    await it.worker.stop({ timeoutMs: 100 }).catch(() => undefined);
    await Promise.all([it.browser.close(), it.cluster[Symbol.asyncDispose]()]);
  });

  function open(place, look, value = "dev") {
    const origins = [{ origin: it.url, localStorage: [{ name: "ayder.token", value }] }];
    const options = { storageState: { cookies: [], origins }, allowsFailedRequests: true };
    return visit(it.browser, `${it.url}/#/${place}`, options, look);
  }
  const link = (page, name) => page.getByRole("link", { name, exact: true }).first().click();
  const press = (page, name) => page.getByRole("button", { name, exact: true }).first().click();
  const see = (page, text) => page.getByText(text).first().waitFor();

  async function shoot(page, name) {
    for (const [width, colorScheme] of [
      [390, "dark"],
      [390, "light"],
      [1280, "dark"],
      [1280, "light"],
    ]) {
      await page.setViewportSize({ width, height: 800 });
      await page.emulateMedia({ colorScheme });
      await page.screenshot({ path: artefact(`tasks-${name}-${width}-${colorScheme}.png`) });
      const spill = await page.evaluate(
        "[...document.querySelectorAll('html, .scroll')].map((one) => one.scrollWidth - one.clientWidth)",
      );
      expect([name, width, Math.max(...spill)]).toEqual([name, width, 0]);
    }
  }

  test("three clicks lead to a stack trace, and every tab fits a phone", () =>
    open("", async (page) => {
      await link(page, "Tasks");
      await page
        .getByRole("row", { name: /mail has workers 14 waiting 2 running 8 sch/ })
        .waitFor();
      await shoot(page, "sets");
      await link(page, "1,243 dead");
      await see(page, "Error: SMTP 550: no mailbox for *");
      await see(page, "50 dead tasks");
      await shoot(page, "dead");
      await link(page, "TypeError: Order * has no field total");
      await see(page, "console-data.ts");
      await shoot(page, "task");
      const texts = { waiting: "14 waiting tasks", scheduled: "0 9 * * 1", finished: "succeeded" };
      for (const [tab, text] of Object.entries(texts)) {
        await page.goto(`${it.url}/#/tasks/mail?tab=${tab}`);
        await see(page, text);
        await shoot(page, tab);
      }
      await link(page, "Queues");
      await page.getByRole("row", { name: "mail.* set of tasks working 14 2 6 1,243" }).waitFor();
      expect(await page.getByRole("row").count()).toBe(2);
    }));

  test("a reader is offered no action", async () => {
    for (const [place, text] of [
      ["mail?tab=dead", "SMTP 550: no mailbox for *"],
      ["mail", "shop-9"],
      ["mail/normal:0", "Stack trace"],
    ]) {
      const look = async (page) => {
        await see(page, text);
        const name = /again|Discard|Cancel|Pause|Empty|Send/;
        expect(await page.getByRole("button", { name }).count()).toBe(0);
      };
      await open(`tasks/${place}`, look, READER);
    }
  });

  test("a pause, the retry of a cause and a cancellation each take at most four clicks", async () => {
    await open("", async (page) => {
      await link(page, "Tasks");
      await link(page, "mail");
      await press(page, "Pause");
      await see(page, "The set is paused");

      await link(page, "Tasks");
      await link(page, "1,243 dead");
      await press(page.getByRole("row").filter({ hasText: "Order * has" }), "Run again");
      await press(page, "Run 1,200 tasks again");
      await see(page, "1,200 tasks are back");

      await link(page, "Tasks");
      await link(page, "2 running");
      await press(page, "Cancel");
      await press(page, "Cancel task");
      await see(page, "The task is cancelled");

      await press(page, "Empty");
      await see(page, "This drops 1,221 waiting");
      await it.ayder.tasks("mail").send("late");
      await press(page, "Empty set");
      await see(page, "1,221 tasks are dropped");

      await page.goto(`${it.url}/#/tasks/mail?tab=dead`);
      await press(page, "Discard");
      await press(page, "Discard for good");
      await see(page, "40 tasks are discarded");
    });
    expect(await it.ayder.tasks("mail").counts()).toMatchObject({
      waiting: 1,
      dead: 3,
      isPaused: true,
    });
  });

  test("markup stays text, and a copy has the whole arguments", async () => {
    const tasks = it.ayder.tasks("odd");
    const args = `{"a":"${MARKUP}","long":"${"x".repeat(3000)}","n":0.12345678901234567890}`;
    tasks.define(MARKUP, () => Promise.reject(new Error(MARKUP)), { attempts: 1 });
    await tasks.setup();
    const headers = {
      task: MARKUP,
      tenant: "a",
      traceparent: `00-${"ab".repeat(16)}-${"1".repeat(16)}-01`,
    };
    await it.ayder.produce("odd.low", args, { headers });
    await tasks.work({ untilEmpty: true, onError: () => undefined }).done;
    await open("tasks/odd", async (page) => {
      await link(page, `Error: ${MARKUP}`);
      await see(page, "ab".repeat(16));
      expect(await page.locator("img[src=x]").count()).toBe(0);
      await press(page, "Send a copy");
      const field = page.getByLabel("Arguments");
      await field.fill((await field.inputValue()).replace('"a"', '"b"'));
      await press(page, "Send copy");
      await page.waitForURL(/low:1$/);
    });
    const { message } = await it.ayder.cluster.json({
      path: "/broker/topics/odd.low/messages/0/1",
    });
    expect(message.value.replace(/\n *|(?<=:) /g, "")).toBe(args.replace('"a"', '"b"'));
    expect(message.headers).toEqual({ task: MARKUP, tenant: "a" });
  });

  test("Celery's queue shows names and arguments on its first screen", async () => {
    await it.ayder.queues.put("shop.q1.celery", "celery");
    await it.ayder.produce(
      "shop.q1.celery",
      { body: "" },
      { headers: { task: "shop.add", args: "(2, 3)" } },
    );
    await open("queues/shop.q1.celery/celery", async (page) => {
      const row = page.getByRole("row", { name: /shop\.add .*\(2, 3\)/ });
      expect((await row.boundingBox()).y).toBeLessThan(300);
      await shoot(page, "celery");
    });
  });
});
