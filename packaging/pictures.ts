// Takes the pictures of the console in the README and the manual, on three nodes with a made-up shop. Needs Chromium.
// Usage: npm run pictures [-- SECONDS], the time for which the charts fill.

import { join } from "node:path";
import { fillShop, fillTasks, patientClient, runShop } from "../test/support/console-data.ts";
import { launchBrowser } from "../test/support/process/browser.ts";
import { startCluster } from "../test/support/process/cluster.ts";

await using cluster = await startCluster({});
await using browser = await launchBrowser();
const { url } = await cluster.leader();
const ayder = patientClient([url]);
const page = await browser.newPage({ viewport: { width: 1280, height: 800 } });

async function shoot(place: string, text: string, name: string): Promise<void> {
  await page.goto(`${url}/#/${place}`);
  await page.getByText(text).first().waitFor();
  await Bun.sleep(1000);
  await page.screenshot({ path: join(import.meta.dir, "../docs", name) });
}

await fillShop(ayder);
// The overview shows a good day, without the shop's dead jobs and its stalled group.
for (const group of ["emails/send", "orders/warehouse"])
  await ayder.cluster.text({ method: "DELETE", path: `/broker/groups/${group}` });
await using _shop = runShop(ayder);
await Bun.sleep(1000 * Number(process.argv[2] ?? 180));
await shoot("", "No problems", "console.png");

const worker = await fillTasks(ayder);
await shoot("tasks/mail?tab=dead", "Run all again", "tasks.png");
await worker.stop({ timeoutMs: 100 }).catch(() => undefined);
