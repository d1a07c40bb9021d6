// The console's groups and queues in a browser, on a follower of three nodes. The tests save screenshots in `test/artefacts`.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { hostname } from "node:os";
import type { Browser, Page } from "playwright-core";
import type { Ayder } from "../../../src/client/mod.ts";
import { JOIN_GROUP, SYNC_GROUP } from "../../../src/server/kafka/groups/membership.ts";
import { hasTools } from "../../support/available.ts";
import { fillShop, patientClient } from "../../support/console-data.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { assignmentOf, subscriptionOf } from "../../support/kafka-consumer-bytes.ts";
import {
  artefact,
  launchBrowser,
  type VisitOptions,
  visit,
} from "../../support/process/browser.ts";
import { type Cluster, startCluster } from "../../support/process/cluster.ts";
import { waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
const [READER, NARROW_TOKEN] = ["reader-token-of-all", "admin-token-of-emails"];
const WIDE = { viewport: { width: 1280, height: 800 }, colorScheme: "light" } as const;
const NARROW = { viewport: { width: 390, height: 800 }, colorScheme: "dark" } as const;

type Place = Pick<Page, "getByRole">;
const button = (place: Place, name: string) => place.getByRole("button", { name, exact: true });
const link = (place: Place, name: string) => place.getByRole("link", { name, exact: true });
const row = (page: Page, table: string, name: string) =>
  page.getByRole("table", { name: table }).getByRole("row", { name });
/** Agrees to the question of a destructive action. */
const agree = (page: Page, label: string) =>
  button(page.getByRole("dialog", { name: `${label}?` }), label).click();

describe.if(hasTools("chromium"))("groups and queues in the console", () => {
  let cluster: Cluster;
  let browser: Browser;
  let ayder: Ayder;
  let url: string;

  beforeAll(async () => {
    const RF_BEARER_TOKENS = `dev,${READER}@read,${NARROW_TOKEN}@admin=emails`;
    cluster = await startCluster({ env: { ...KAFKA_ENV, RF_BEARER_TOKENS } });
    ayder = patientClient([(await cluster.leader()).url]);
    ({ url } = await cluster.follower());
    await fillShop(ayder);
    browser = await launchBrowser();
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

  function open(
    address: string,
    look: (page: Page) => Promise<void>,
    options: VisitOptions = WIDE,
    token = "dev",
  ): Promise<void> {
    const origins = [{ origin: url, localStorage: [{ name: "ayder.token", value: token }] }];
    const storageState = { cookies: [], origins };
    return visit(browser, `${url}/#/${address}`, { ...options, storageState }, look);
  }

  /** Creates the queue `work` of a new topic, in which these values have died. */
  async function bury(topic: string, values: readonly (string | Uint8Array)[], reason: string) {
    const queue = { topic, group: "work" };
    await ayder.topics.create(topic, { partitions: 1 });
    await api(`groups/${topic}/work`, { mode: "queue", dead_letter: `${topic}.dead` }, "PUT");
    for (const value of values) await ayder.produce(topic, value);
    const lease = async (): Promise<{ lease: string; value_b64: string; attempt: number }[]> =>
      (await api("lease", { ...queue, limit: 1000, encoding: "b64", lease_ms: 600_000 })).messages;
    for (let jobs = await lease(); jobs.length > 0; jobs = await lease())
      await api("settle", { ...queue, reject: jobs.map((job) => ({ lease: job.lease, reason })) });
    return lease;
  }

  test("a dead job is retried with one click, and reaches a worker with its bytes", async () => {
    const bytes = Uint8Array.from({ length: 3000 }, (_, i) => 255 - i);
    const lease = await bury("images", ["other", bytes], "<b>not a picture</b>");
    await open("queues", async (page) => {
      await link(row(page, "Queues", "images"), "2").click();
      await button(row(page, "Jobs", "ff fe fd"), "Retry").click();
      await page.getByText("1 job is back in the queue").waitFor();
      await row(page, "Jobs", "ff fe fd").waitFor({ state: "detached" });
      await row(page, "Jobs", "other <b>not a picture</b>").waitFor();
    });
    expect(await lease()).toMatchObject([{ value_b64: bytes.toBase64(), attempt: 1 }]);
  });

  test("a job shows its task, a dead one its stack trace, and settings keep coalesce_header", async () => {
    const queue = { topic: "chores", group: "tasks" };
    await ayder.topics.create("chores", { partitions: 1 });
    const merging = { order: "key", coalesce: true, coalesce_header: "task" };
    await api(
      "groups/chores/tasks",
      { mode: "queue", dead_letter: "chores.dead", ...merging },
      "PUT",
    );
    for (const task of ["sweep", "dust"])
      await ayder.produce("chores", "{}", { headers: { task } });
    const [{ lease }] = (await api("lease", { ...queue, limit: 1 })).messages;
    const trace = "Error: <b>no broom</b>\n    at sweep (chores.js:3:9)";
    await api("settle", { ...queue, reject: [{ lease, reason: "no", stack_trace: trace }] });
    await open("queues/chores/tasks", async (page) => {
      await row(page, "Jobs", "0:1 dust").waitFor();
      await page.getByText("begins with its header task").waitFor();
      await link(page, "Dead 1").click();
      await link(row(page, "Jobs", "0:0 sweep"), "0:0").click();
      expect(await page.locator("pre", { hasText: "broom" }).textContent()).toBe(trace);
      await page.screenshot({ path: artefact("console-task.png") });
      await link(page, "Settings").click();
      expect(await page.getByLabel("Merge by header").inputValue()).toBe("task");
      await page.getByLabel("Attempts").fill("9");
      await button(page, "Save settings").click();
      await page.getByText("The settings are saved").waitFor();
      expect(await api("groups/chores/tasks")).toMatchObject({ max_attempts: 9, ...merging });
      await page.getByLabel("Merge by header").fill("");
      await button(page, "Save settings").click();
      await agree(page, "Save settings");
      await waitUntil(
        "it is removed",
        async () => !(await api("groups/chores/tasks")).coalesce_header,
      );
    });
    await ayder.topics.delete("chores");
  });

  test("dead jobs are paged, open to their whole value, and are all retried after a question", async () => {
    const large = `${"x".repeat(1_000_000)} the end`;
    const lease = await bury(
      "bulk",
      [...Array.from({ length: 60 }, (_, n) => `job ${n}`), large],
      "no",
    );
    await open("queues/bulk/work?state=dead", async (page) => {
      await page.getByText("50 of 61 jobs").waitFor();
      await link(page, "0:60").click();
      await page.getByText("977 KiB").waitFor();
      await link(page, "Next").click();
      await page.getByText("11 of 61 jobs").waitFor();
      await link(page, "First").click();
      await button(page, "Retry all").click();
      expect((await api("groups/bulk/work")).dead).toBe(61);
      await agree(page, "Retry all");
      await page.getByText("61 jobs are back in the queue").waitFor();
      await page.getByText("No dead jobs").waitFor();
    });
    expect([...(await lease()), ...(await lease())]).toHaveLength(61);
  });

  test("members of Kafka and of HTTP are shown with their partitions, before their first commit", async () => {
    using kafka = await KafkaClient.connect(await kafkaPort((await cluster.leader()).process));
    const group = "fraud check";
    const protocols = [{ name: "range", metadata: subscriptionOf(["orders"]) }];
    const joining = { group, memberId: "", sessionMs: 300_000, rebalanceMs: 1, protocols };
    const { generation, memberId } = await kafka.ask(
      JOIN_GROUP,
      { ...joining, protocolType: "consumer" },
      3,
    );
    const assignments = [{ memberId, assignment: assignmentOf({ orders: [5, 0, 1, 2] }) }];
    await kafka.ask(SYNC_GROUP, { group, generation, memberId, assignments });
    await api("consume/payments/ledger?member=ledger-1&session_ms=300000&limit=1");
    await open("groups", async (page) => {
      await row(page, "Groups", "ledger payments 1 HTTP 450 records").waitFor();
      await link(row(page, "Groups", "orders 1 Kafka 600 records"), group).click();
      await row(page, "Members", "Kafka 0–2, 5").getByText(memberId).waitFor();
      expect(await row(page, "Partitions", memberId).count()).toBe(4);
      expect(await button(page, "Reset offsets").count()).toBe(0);
      await page.screenshot({ path: artefact("console-members.png"), fullPage: true });
      await page.goBack();
      await link(page, "ledger").click();
      await row(page, "Members", "ledger-1 – HTTP 0–3").waitFor();
    });
  });

  test("a consumer of the library shows its host, and a group without lag is at the end offset", async () => {
    await ayder.topics.create("visits", { partitions: 1 });
    for (const value of ["a", "b"]) await ayder.produce("visits", value);
    const consumer = ayder.consume("visits", "count", () => {});
    try {
      await open("groups/visits/count", async (page) => {
        await row(
          page,
          "Members",
          `process ${process.pid} at ${hostname().slice(0, 63)}`,
        ).waitFor();
        await row(page, "Partitions", "0 0 – 2 2").waitFor();
        await page.screenshot({ path: artefact("console-offsets.png") });
        await page.goto(`${url}/console`);
        await link(page, "Groups").first().click();
        await row(page, "Groups", "count visits").waitFor();
      });
    } finally {
      await consumer.stop();
    }
    await ayder.topics.delete("visits");
  });

  test.each([
    ["by mouse", WIDE],
    ["by keyboard", NARROW],
  ] as const)(
    "a group is created, reset after a dry run, and deleted: %s",
    async (how, options) => {
      const press = async (role: "link" | "button", name: string, place: Place) => {
        const control = place.getByRole(role, { name, exact: true }).last();
        await (how === "by mouse" ? control.click() : control.press("Enter"));
      };
      const look = async (page: Page): Promise<void> => {
        const confirm = async (label: string) => {
          await press("button", label, page);
          await press("button", label, page.getByRole("dialog", { name: `${label}?` }));
        };
        await press("button", "New group", page);
        await page.getByLabel("Topic", { exact: true }).fill("inventory");
        await page.getByLabel("Group", { exact: true }).fill("stock/eu");
        await press("button", "Create group", page);
        const lag = options === WIDE ? "200 records" : "200";
        await row(page, "Groups", "stock/eu").getByRole("cell", { name: lag }).waitFor();
        await press("link", "stock/eu", page);
        await press("button", "Reset offsets", page);
        await page.getByLabel("Continues with").selectOption("latest");
        await page.getByText("reads no records again and skips up to 200 records").waitFor();
        await page.screenshot({ path: artefact(`console-reset-${options.colorScheme}.png`) });
        expect((await api("groups/inventory/stock%2Feu")).lag).toBe(200);
        await confirm("Reset group");
        await page.getByText("Reset in 4 partitions").waitFor();
        expect((await api("groups/inventory/stock%2Feu")).lag).toBe(0);
        await confirm("Delete group");
        await page.getByText("The group is deleted").waitFor();
        expect((await api("groups?topic=inventory")).groups).toEqual([]);
      };
      // The view may ask for the group once more while it is being deleted.
      await open("groups", look, { ...options, allowsFailedRequests: true });
    },
  );

  test("a queue is created, gets a dead-letter topic in its settings, and is deleted", async () => {
    const look = async (page: Page): Promise<void> => {
      await button(page, "New queue").click();
      await page.getByLabel("Topic", { exact: true }).fill("thumbnails");
      await page.getByLabel("Name").fill("resize");
      await button(page, "Create queue").click();
      await page.getByText("20 of 20 jobs").waitFor();
      await link(page, "Dead 0").click();
      await page.getByText("No dead jobs").waitFor();
      await link(page, "Settings").click();
      await page.getByLabel("Dead-letter topic").fill("thumbnails.dead");
      await page.getByLabel("Backoff").fill("0.5, soon");
      await button(page, "Save settings").click();
      await page.getByRole("alert").getByText("soon is not a number of seconds").waitFor();
      await page.getByLabel("Backoff").fill("0.5, 20");
      await button(page, "Save settings").click();
      await page.getByText("The settings are saved").waitFor();
      expect(await api("groups/thumbnails/resize")).toMatchObject({
        dead_letter: "thumbnails.dead",
        backoff_ms: [500, 20_000],
        lease_ms: 30_000,
      });
      await button(page, "Delete queue").click();
      await agree(page, "Delete queue");
      await page.getByText("The queue is deleted").waitFor();
      expect((await api("queues?topic=thumbnails")).queues).toEqual([]);
    };
    await open("queues", look, { ...WIDE, allowsFailedRequests: true });
  });

  test.each([WIDE, NARROW])("every view fits its window: %j", async (options) => {
    const views = {
      groups: ["groups", "warehouse"],
      group: ["groups/orders/warehouse", "No members"],
      queues: ["queues", "deliver"],
      ready: ["groups/emails/send", "40 of 40 jobs"],
      leased: ["queues/emails/send?state=leased", "5 of 5 jobs"],
      delayed: ["queues/emails/send?state=delayed", "8 of 8 jobs"],
      none: ["queues/webhooks/deliver?state=dead", "No dead jobs"],
      settings: ["queues/emails/send?tab=settings", "Lease in seconds"],
      dead: ["queues/emails/send?state=dead", "SMTP 550"],
    } as const;
    const look = async (page: Page): Promise<void> => {
      const check = async (name: string): Promise<void> => {
        await page.screenshot({ path: artefact(`console-${name}-${options.colorScheme}.png`) });
        const overflows =
          "[document.documentElement, ...document.querySelectorAll('.scroll')].some((one) => one.scrollWidth > one.clientWidth)";
        expect([name, await page.evaluate(overflows)]).toEqual([name, false]);
      };
      for (const [name, [address, words]] of Object.entries(views)) {
        await page.goto(`${url}/#/${address}`);
        await page.getByText(words).first().waitFor();
        await check(name);
      }
      await row(page, "Jobs", "SMTP 550").getByRole("link").press("Enter");
      await page.locator("pre").getByText("@example.com").waitFor();
      await check("job");
    };
    await open("groups", look, options);
  });

  test("a token that only reads is offered no action", async () => {
    const look = async (page: Page): Promise<void> => {
      const actions = page.getByRole("button", { name: /Retry|Delete|Reset|New|Save/ });
      await row(page, "Jobs", "SMTP 550").waitFor();
      expect(await actions.count()).toBe(0);
      await link(page, "Settings").click();
      expect(await page.getByLabel("Attempts").isDisabled()).toBe(true);
      await page.goto(`${url}/#/groups/orders/warehouse`);
      await page.getByText("No members").waitFor();
      expect(await actions.count()).toBe(0);
    };
    await open("queues/emails/send?state=dead", look, WIDE, READER);
  });

  test("a token for one topic sees its queues alone, without a failed request", async () => {
    const look = async (page: Page): Promise<void> => {
      await page.getByText("No groups yet").waitFor();
      await link(page, "Queues").click();
      await page.getByText("1 queue", { exact: true }).waitFor();
      await link(page, "send").click();
      await page.getByText("40 of 40 jobs").waitFor();
      await link(page, "Dead 3").click();
      await page.getByText("does not cover the dead-letter topic emails.dead").waitFor();
    };
    await open("groups", look, WIDE, NARROW_TOKEN);
  });

  test.each(["redirect", "forward"])(
    "the console and Swagger UI work on a follower with RF_HA_WRITES=%s",
    async (RF_HA_WRITES) => {
      await using own = await startCluster({ env: { RF_HA_WRITES } });
      const [leader, follower] = [await own.leader(), await own.follower()];
      await leader.ask("/broker/topics", { method: "POST", body: '{"name":"jobs"}' });
      await leader.ask("/broker/topics/jobs/produce", { method: "POST", body: "x" });
      await visit(
        browser,
        `${follower.url}/#/queues`,
        { ...WIDE, allowsFailedRequests: true },
        async (page) => {
          await button(page, "New queue").click();
          await page.getByLabel("Topic", { exact: true }).fill("jobs");
          await page.getByLabel("Name").fill("mail");
          await button(page, "Create queue").click();
          await page.getByText("1 of 1 job").waitFor();
          await link(page, "Queues").first().click();
          await page.getByRole("columnheader", { name: "Leased" }).waitFor();
          await row(page, "Queues", "jobs mail waiting 1 0 0 0").waitFor();
          expect(await page.getByText(/NaN|not ready/).count()).toBe(0);

          await page.goto(`${follower.url}/swagger`);
          await page.getByRole("button", { name: "Authorize" }).first().click();
          await page.locator(".modal-ux input").first().fill("dev");
          await page.locator(".modal-ux button.authorize").first().click();
          await page.locator(".modal-ux .close-modal").click();
          await page.getByText("Create a topic", { exact: true }).click();
          await page.getByRole("button", { name: "Try it out" }).click();
          await page.getByRole("button", { name: "Execute" }).click();
          const status = page.locator(".live-responses-table tbody .response-col_status");
          expect(await status.innerText()).toBe("200");
        },
      );
    },
  );
});
