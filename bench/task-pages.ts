// Opens the console's pages of tasks at a follower of three nodes, with a million waiting and 100,000 dead tasks. It prints when
// each page answers, and a worker's rate while it is open beside the rate just before and after. Needs Chromium.
// Usage: bun bench/task-pages.ts [--handler-ms 20] [--seconds 5]

import { parseArgs } from "node:util";
import { patientClient } from "../test/support/console-data.ts";
import { launchBrowser } from "../test/support/process/browser.ts";
import { startCluster } from "../test/support/process/cluster.ts";
import { printTable } from "./load/report.ts";

const { values } = parseArgs({
  options: {
    "handler-ms": { type: "string", default: "20" },
    seconds: { type: "string", default: "5" },
  },
});
const PAGES = [
  "tasks",
  "tasks/mail?tab=waiting",
  "tasks/mail?tab=waiting&name=none",
  "tasks/mail?tab=running",
  "tasks/mail?tab=scheduled",
  "tasks/mail?tab=dead",
  "tasks/mail?tab=finished",
  "tasks/mail/normal:0",
  "queues",
];
const ANSWER = "main :is(tbody tr, .pager, .empty, pre, .loading:has-text('Searching'))";

await using cluster = await startCluster({ env: { RF_LOG_LEVEL: "warn" } });
await using browser = await launchBrowser();
const leader = await cluster.leader();
const ayder = patientClient([leader.url]);
const tasks = ayder.tasks("mail");

async function send(count: number): Promise<void> {
  for (let first = 0; first < count; first += 1000) {
    const records = Array.from({ length: 1000 }, (_, i) => ({
      key: `receipt/${first + i}`,
      headers: { task: "receipt" },
      value: `{"order":${first + i}}`,
    }));
    await ayder.cluster.json({
      path: "/broker/topics/mail.normal/produce-batch",
      body: { records },
    });
  }
}

await tasks.setup();
await send(100_000);
const queue = { topic: "mail.normal", group: "tasks" };
while ((await tasks.counts()).waiting > 0) {
  const { messages } = await ayder.cluster.json<{ messages: { lease: string; offset: number }[] }>({
    path: "/broker/lease",
    body: { ...queue, limit: 500 },
  });
  const reject = messages.map(({ lease, offset }) => ({
    lease,
    reason: `Error: HTTP ${500 + (offset % 4)} for order ${offset}`,
    stack_trace: "    at receipt (/app/tasks.js:10:5)\n".repeat(20),
  }));
  await ayder.cluster.json({ path: "/broker/settle", body: { ...queue, reject } });
}
await ayder.queues.empty("mail.dead", "tasks");
await send(1_000_000);
await tasks.send("receipt", {}, { delayMs: 3_600_000 });

let done = 0;
tasks.define("receipt", () => Bun.sleep(Number(values["handler-ms"])).then(() => void done++));
const worker = tasks.work({ concurrency: 32 });
async function rate(): Promise<number> {
  const [before, beganMs] = [done, performance.now()];
  await Bun.sleep(1000 * Number(values.seconds));
  return (1000 * (done - before)) / (performance.now() - beganMs);
}

const url = cluster.running.find((node) => node !== leader)?.url;
const page = await browser.newPage();
await page.goto(`${url}/#/none`);
await Bun.sleep(15_000);
const rows: string[][] = [];
let before = await rate();
for (const place of PAGES) {
  const [beside, beganMs] = [rate(), performance.now()];
  await page.goto(`${url}/#/${place}`);
  await page.locator(ANSWER).first().waitFor();
  const [tookMs, open] = [performance.now() - beganMs, await beside];
  const [reach = ""] = /[\d,]+ of [\d,]+ records/.exec(await page.innerText("main")) ?? [];
  await page.goto(`${url}/#/none`);
  const after = await rate();
  rows.push([
    place,
    tookMs.toFixed(0),
    open.toFixed(0),
    ((2 * open) / (before + after)).toFixed(2),
    reach,
  ]);
  before = after;
}
await worker.stop();
printTable(
  ["page", "first answer, ms", "tasks/s", "of the rate without it", "searched by then"],
  rows,
);
