// The console names its user, and offers each action by the rights on what the view shows.

import { expect, test } from "bun:test";
import { hasTools } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { artefact, launchBrowser, visit } from "../../support/process/browser.ts";
import { startNode } from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

const BILLING = {
  secret: "the-secret-of-billing",
  consume: ["orders"],
  produce: ["audit"],
  read: ["audit"],
  admin: ["billing.*"],
  groups: ["billing*"],
};

test.if(hasTools("chromium"))(
  "a user is offered only what it may do with the topic, queue or namespace at hand",
  async () => {
    const { path, clean } = temporaryDirectory();
    using _directory = { [Symbol.dispose]: clean };
    const env = { RF_BEARER_TOKENS: "dev", RF_USERS: JSON.stringify({ billing: BILLING }) };
    await using node = await startNode({ dataDir: path, env });
    const put = (target: string, body: string) => call(node.url, target, { method: "PUT", body });
    for (const name of ["orders", "audit", "billing.jobs"]) {
      await createTopic(node.url, name, 1);
      await put(`/kv/${name}/a-key`, "a value");
      for (const queue of ["billing", "other"])
        await put(`/broker/groups/${name}/${queue}`, '{"mode":"queue"}');
    }
    await call(node.url, "/broker/groups/orders/billing-reader/reset", {
      method: "POST",
      body: '{"to":"earliest"}',
    });
    await using browser = await launchBrowser();
    const localStorage = [{ name: "ayder.token", value: BILLING.secret }];
    const options = {
      storageState: { cookies: [], origins: [{ origin: node.url, localStorage }] },
    };

    await visit(browser, `${node.url}/#/topics`, options, async (page) => {
      await page.getByText("user billing").waitFor();
      const offers = async (address: string, name: string | RegExp, loaded: string) => {
        await page.goto(`${node.url}/#/${address}`);
        await page.reload();
        await page.getByText(loaded).first().waitFor();
        return (await page.getByRole("button", { name, exact: true }).count()) > 0;
      };
      expect({
        writeInput: await offers("topics/orders", /^Write/, "Partitions"),
        writeAudit: await offers("topics/audit", /^Write/, "Partitions"),
        editInput: await offers("keys/orders", "Edit", "a value"),
        editOwn: await offers("keys/billing.jobs", "Edit", "a value"),
        pauseOwn: await offers("queues/billing.jobs/billing", /^Pause/, "No ready jobs"),
        pauseOther: await offers("queues/billing.jobs/other", /^Pause/, "No ready jobs"),
        pauseInput: await offers("queues/orders/billing", /^Pause/, "No ready jobs"),
        resetOwn: await offers("groups/orders/billing-reader", "Reset offsets", "Lag by partition"),
      }).toEqual({
        writeInput: false,
        writeAudit: true,
        editInput: false,
        editOwn: true,
        pauseOwn: true,
        pauseOther: false,
        pauseInput: false,
        resetOwn: true,
      });
      await page.screenshot({ path: artefact("console-user.png") });
    });
  },
  300_000,
);
