// A console at a follower shows a Kafka group, and finishes a bulk retry during which the leader dies.

import { expect, test } from "bun:test";
import { Kafka, logLevel } from "kafkajs";
import { hasTools } from "../../support/available.ts";
import { patientClient } from "../../support/console-data.ts";
import { button } from "../../support/console-node.ts";
import { doubleClick, row, signedIn } from "../../support/console-steps.ts";
import { launchBrowser, visit } from "../../support/process/browser.ts";
import { kafkaCluster } from "../../support/process/kafka-cluster.ts";

/** More than one request of a bulk retry takes. */
const DEAD_TASKS = 1200;

test.if(hasTools("chromium"))(
  "each dead task returns once, and a Kafka group keeps its lag",
  async () => {
    const [made, brokers] = await kafkaCluster();
    await using cluster = made;
    for (const node of cluster.nodes) node.start();
    await cluster.ready();
    const [leader, { url }] = [await cluster.leader(), await cluster.follower()];
    const ayder = patientClient(cluster.nodes.map((node) => node.url));

    await ayder.topics.create("orders", { partitions: 1 });
    await Promise.all(Array.from({ length: 70 }, (_, n) => ayder.produce("orders", `${n}`)));
    const retry = { retries: 200, initialRetryTime: 50, maxRetryTime: 250 };
    const kafka = new Kafka({ brokers, clientId: "ledger-1", logLevel: logLevel.NOTHING, retry });
    const consumer = kafka.consumer({ groupId: "ledger", maxWaitTimeInMs: 100 });
    await using stack = new AsyncDisposableStack();
    stack.defer(() => consumer.disconnect());
    await consumer.subscribe({ topic: "orders" });
    await consumer.run({ autoCommit: false, eachMessage: () => Promise.resolve() });
    await consumer.commitOffsets([{ topic: "orders", partition: 0, offset: "28" }]);

    const tasks = ayder.tasks("mail");
    const task = tasks.define("fail", () => Promise.reject(new Error("no")), { attempts: 1 });
    await Promise.all(Array.from({ length: DEAD_TASKS }, (_, n) => task.send({ n })));
    await tasks.work({ untilEmpty: true, concurrency: 200, onError: () => undefined }).done;

    await using browser = await launchBrowser();
    await visit(browser, `${url}/#/groups`, signedIn(url), async (page) => {
      const lag = row(page, "ledger").getByText("42 records");
      await lag.waitFor();
      await page.getByRole("link", { name: "ledger" }).click();
      await page.getByText("ledger-1").first().waitFor();

      await page.goto(`${url}/#/tasks/mail?tab=dead`);
      await page.getByText("50 dead tasks").waitFor();
      await button(page.getByRole("table", { name: "Causes" }), "Run again").click();
      // The leader does the first request, and dies before the page learns of that.
      let requests = 0;
      await page.route(/\/redrive$/, async (route) => {
        if (++requests > 1) return route.continue();
        await route.fetch();
        await leader.kill();
        await cluster.leader(cluster.running);
        return route.abort("connectionreset");
      });
      const told = page.getByText(/A request was repeated, so at least .* back in the queue/);
      await doubleClick(button(page, "Run 1,200 tasks again"), () => told.waitFor(), true);
      expect(requests).toBeGreaterThan(2);
      await page.getByRole("link", { name: "Waiting 1,200" }).waitFor();
      await page.getByRole("link", { name: "Dead 0" }).waitFor();

      await page.goto(`${url}/#/groups`);
      await lag.waitFor();
    });
    expect(await tasks.counts()).toMatchObject({ waiting: DEAD_TASKS, dead: 0 });
  },
  300_000,
);
