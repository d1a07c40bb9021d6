// One day of a shop. Whatever can have a new name gets one each day, as after a deployment.

import { expect } from "bun:test";
import { join } from "node:path";
import { Kafka, logLevel, Partitioners } from "kafkajs";
import { python } from "../packages.ts";

export const DAY_MS = 86_400_000;
export const ORDERS = 600;
export const RECEIPTS = 90;
/** Half a day short of a week, so that no record ends during a day. */
const WEEK_MS = 6.5 * DAY_MS;

const times = (count, make) => Promise.all(Array.from({ length: count }, (_, n) => make(n)));
const post = (ayder, path, body) => ayder.cluster.json({ path, body, isRepeatable: true });
/** About 1 KB that compresses to a half. */
export const orderOf = (day, n) =>
  `${day}/${n} ${Array.from({ length: 60 }, (_, i) => Bun.hash(`${day} ${n} ${i}`).toString(16)).join("")}`;

/** Gives everything a retention, also the dead letters, which have none by default. */
export async function openShop(ayder) {
  await post(ayder, "/broker/retention", { ttl_ms: WEEK_MS });
  for (const name of ["orders", "payments"]) await ayder.topics.create(name, { partitions: 3 });
  await ayder.topics.create("stock", { partitions: 1, settings: { "cleanup.policy": "compact" } });
  await ayder.topics.create("greeting", { partitions: 1 });
  await ayder.produce("greeting", "hello");
  await ayder.tasks("mail").setup();
  await ayder.topics.create("shop.dead", { partitions: 1, ttlMs: WEEK_MS });
  await post(ayder, "/broker/retention", { topic: "mail.dead", ttl_ms: WEEK_MS });
}

/** An idempotent producer, a committed and an aborted transaction, a compacted topic, and a group that lasts. */
export async function kafkaDay({ brokers, day, nowMs }) {
  const kafka = new Kafka({
    brokers,
    logLevel: logLevel.NOTHING,
    retry: { retries: 20, maxRetryTime: 1000 },
  });
  const options = {
    idempotent: true,
    maxInFlightRequests: 1,
    createPartitioner: Partitioners.DefaultPartitioner,
  };
  const [plain, paying] = [{}, { transactionalId: `pay-${day}` }].map((more) =>
    kafka.producer({ ...options, ...more }),
  );
  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  const [seen, all] = [new Set(), Promise.withResolvers()];
  const send = async (by, topic, count, make) =>
    by.send({
      topic,
      messages: await times(count, (n) => ({ timestamp: `${nowMs}`, ...make(n) })),
    });
  try {
    await consumer.subscribe({ topics: ["orders", "payments"], fromBeginning: true });
    const eachMessage = ({ message: { value } }) => {
      if (`${value}` === "aborted") all.reject(new Error("A reader got an aborted record"));
      if (`${value}`.startsWith(`${day}/`) && seen.add(`${value}`).size === ORDERS + 20)
        all.resolve();
    };
    const joined = consumer.run({ eachMessage });
    await Promise.all([plain.connect(), paying.connect()]);
    for (let first = 0; first < ORDERS; first += 30)
      await send(plain, "orders", 30, (n) => ({ key: `${n}`, value: orderOf(day, first + n) }));
    await send(plain, "stock", 100, (n) =>
      n < 50
        ? { key: `${day}/${n}`, value: orderOf(day, n) }
        : { key: `${day - 1}/${n - 50}`, value: null },
    );
    for (const end of ["abort", "commit"]) {
      const txn = await paying.transaction();
      await send(txn, "payments", 20, (n) => ({
        value: end === "abort" ? "aborted" : `${day}/${n}`,
      }));
      await txn[end]();
    }
    await Promise.all([joined, all.promise]);
  } finally {
    await Promise.all([plain, paying, consumer].map((one) => one.disconnect()));
  }
}

/** Tasks with results, retries, a cancellation, a delay and cron. @param failures How many die. */
export async function tasksDay({ ayder, day, failures }) {
  const tasks = ayder.tasks("mail");
  const handler = ({ n }, job, txn) => {
    if (n % 10 === 0 && job.attempt === 1) throw new Error("Try again");
    txn.add("totals/receipts");
    return n;
  };
  const receipt = tasks.define("receipt", handler, { resultTtlMs: 1.5 * DAY_MS, backoffMs: 1 });
  const bounce = tasks.define("bounce", () => Promise.reject(new Error("SMTP 550")), {
    attempts: 1,
  });
  const later = tasks.define("later", ({ kind }, _, txn) => void txn.add(`totals/${kind}`));
  await later.schedule("nightly", { cron: "0 3 * * *" }, { kind: "cron" });
  await later.send({ kind: "delay" }, { delayMs: DAY_MS / 2, priority: "low" });
  await (await later.send({ kind: "cancelled" })).cancel();
  await times(failures, () => bounce.send());
  const handles = await times(RECEIPTS, (n) => receipt.send({ n }, { id: `${day}/${n}` }));
  const worker = tasks.work({ concurrency: 16, leaseMs: 3000, onError: () => undefined });
  try {
    while (Number((await ayder.keys.get("totals/receipts"))?.text() ?? 0) < day * RECEIPTS)
      await Bun.sleep(100);
  } finally {
    await worker.stop();
  }
  await tasks.work({ untilEmpty: true, onError: () => undefined }).done;
  expect(await handles[7].result()).toBe(7);
}

/** Keys that expire, timers, a group that never returns, and a topic with a queue that lives for two days. */
export async function httpDay({ ayder, day, nowMs }) {
  await ayder.transact((txn) => {
    for (let n = 0; n < 100; n++)
      txn.put(`sessions-${day}/${n}`, orderOf(day, n), { ttlMs: 2.5 * DAY_MS });
    for (let n = 0; n < 50; n++)
      txn.schedule("payments", `remind-${day}-${n}`, { at: nowMs + DAY_MS / 2, value: "due" });
    txn.commit({ topic: "orders", group: `report-${day}`, offsets: { 0: 0 } });
    // This group has read all of a topic that retention empties, so the node deletes it by itself.
    txn.commit({ topic: "greeting", group: `greeter-${day}`, offsets: { 0: 0 } });
  });
  // That one has unread records, so the shop must delete it.
  if (day > 1)
    await ayder.cluster
      .text({
        method: "DELETE",
        path: `/broker/groups/orders/report-${day - 1}`,
        isRepeatable: true,
      })
      .catch((error) => expect(error.code).toBe("not_found"));
  await ayder.queues.put(`import-${day}`, "load", { leaseMs: 3000 });
  await times(50, (n) =>
    ayder.produce(`import-${day}`, orderOf(day, n), { idempotencyKey: `${n}` }),
  );
  await ayder.work(`import-${day}`, "load", () => undefined, { untilEmpty: true, concurrency: 25 })
    .done;
  if (day > 2)
    await ayder.cluster
      .text({ method: "DELETE", path: `/broker/topics/import-${day - 2}`, isRepeatable: true })
      .catch((error) => expect(error.code).toBe("topic_not_found"));
}

export async function celeryDay({ hosts, day, clock }) {
  const program = join(import.meta.dir, "celery_day.py");
  const { exitCode, stderr } =
    await Bun.$`${python} ${program} ${`ayder://:dev@${hosts}/shop?lease=3`} ${day}`
      .env(clock)
      .quiet()
      .nothrow();
  expect(exitCode, `${stderr}`).toBe(0);
}
