// The console shows the transaction that holds a topic's readers back, and aborts it, on a follower of three nodes.

import { expect, test } from "bun:test";
import { hasTools } from "../../support/available.ts";
import { KAFKA_ENV, KafkaClient, kafkaPort } from "../../support/kafka.ts";
import { transactor } from "../../support/kafka-transactor.ts";
import { artefact, launchBrowser, visit } from "../../support/process/browser.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

test.if(hasTools("chromium"))(
  "an abort in the console frees the records behind a transaction",
  async () => {
    await using cluster = await startCluster({ env: KAFKA_ENV });
    const [leader, { url }] = [await cluster.leader(), await cluster.follower()];
    await createTopic(leader.url, "orders", 1);
    using client = await KafkaClient.connect(await kafkaPort(leader.process));
    const producer = await transactor(() => client, "billing-1", { isVersionTwo: true });
    expect(await producer.send(0, "never shown", 0, "orders")).toBe(0);
    await call(leader.url, "/broker/topics/orders/produce", { method: "POST", body: "behind" });
    await call(url, "/kv");
    await using browser = await launchBrowser();
    const origins = [{ origin: url, localStorage: [{ name: "ayder.token", value: "dev" }] }];
    const options = { storageState: { cookies: [], origins } };

    await visit(browser, `${url}/#/topics/orders`, options, async (page) => {
      const row = page.getByRole("row").filter({ hasText: "billing-1" });
      expect(await row.textContent()).toContain("2 records");
      await page.screenshot({ path: artefact("console-open-transaction.png") });
      await row.getByRole("button", { name: "Abort", exact: true }).click();
      await page.getByRole("dialog").getByRole("button", { name: "Abort", exact: true }).click();
      await page.getByText("Aborted the transaction of billing-1").waitFor();
      await row.waitFor({ state: "detached" });
    });

    const reply = await call(url, "/broker/consume/orders/g?consistency=linearizable");
    expect(await reply.json()).toMatchObject({ messages: [{ value: "behind" }] });
  },
  300_000,
);
