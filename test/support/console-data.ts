// Fills a node or a cluster with the data of a small shop, for the tests and the pictures of the console.

import { Ayder, type Consumer, type JobHandler } from "../../src/client/mod.ts";

/** The shop while it runs. */
export interface Shop extends AsyncDisposable {
  /** The members of the groups, by `topic/group`. */
  readonly consumers: ReadonlyMap<string, readonly Consumer[]>;
}

/** The number of records in the topic `audit-log`. Nine in ten have the same key. */
export const SKEWED_RECORDS = 1000;

const PARTITIONS = {
  orders: 6,
  payments: 4,
  "page-views": 12,
  inventory: 4,
  emails: 2,
  webhooks: 2,
  "audit-log": 8,
  thumbnails: 2,
};
const DAY_MS = 86_400_000;
const STEP_MS = 100;
const PRODUCTS = ["espresso-cup", "kettle", "grinder", "filter-papers", "scale", "milk-jug"];
const FAILURES = [
  "SMTP 550: mailbox unavailable",
  "Template receipt has no field total",
  "SMTP 552: message too large",
];

const pick = <T>(items: readonly T[], n: number): T =>
  items[((n * n + n) >>> 1) % items.length] as T;
const customer = (n: number): string => `customer-${100 + ((n * 37) % 211)}`;
const price = (n: number): number => (990 + ((n * 7919) % 18_000)) / 100;

/** The key and the value of each topic's record number `n`. */
const RECORDS = {
  orders: (n: number) => [
    customer(n),
    {
      id: 50_000 + n,
      status: pick(["placed", "paid", "shipped"], n),
      total: price(n),
      country: pick(["DE", "US", "FR", "JP", "BR"], n),
      items: [{ product: pick(PRODUCTS, n), quantity: 1 + (n % 3) }],
      gift: n % 9 === 0,
    },
  ],
  payments: (n: number) => [
    `order-${50_000 + n}`,
    { order: 50_000 + n, amount: price(n), currency: "EUR", method: pick(["card", "sepa"], n) },
  ],
  "page-views": (n: number) => [
    customer(3 * n),
    { path: `/products/${pick(PRODUCTS, n)}`, load_ms: 40 + ((n * 61) % 400), referrer: null },
  ],
  inventory: (n: number) => [pick(PRODUCTS, n), { warehouse: "north", change: -1 - (n % 3) }],
  emails: (n: number) => [
    customer(n),
    {
      to: `${customer(n)}@example.com`,
      template: pick(["receipt", "welcome"], n),
      order: 50_000 + n,
    },
  ],
  webhooks: (n: number) => [`order-${50_000 + n}`, { url: "https://example.com/hooks/orders", n }],
  "audit-log": (n: number) => [
    n % 10 === 0 ? customer(n) : "importer",
    { n, action: pick(["price.changed", "stock.counted", "login"], n) },
  ],
} satisfies Record<string, (n: number) => [string, object]>;

type JsonTopic = keyof typeof RECORDS;

const times = <T>(count: number, make: (n: number) => T): Promise<Awaited<T>[]> =>
  Promise.all(Array.from({ length: count }, (_, n) => make(n)));

function write(ayder: Ayder, topic: JsonTopic, count: number, first = 0): Promise<unknown> {
  return times(count, (i) => {
    const [key, value] = RECORDS[topic](first + i);
    return ayder.produce(topic, value, { key, headers: { source: "shop" } });
  });
}

const send = <T>(ayder: Ayder, path: string, body: object, method = "POST"): Promise<T> =>
  ayder.cluster.json<T>({ method, path, body: JSON.stringify(body) });

/** A client that waits for a node on a busy machine. A write without an idempotency key fails if its node counts as silent. */
export const patientClient = (nodes: readonly string[]): Ayder =>
  new Ayder({ nodes, token: "dev", silenceMs: 30_000 });

/**
 * Writes topics, keys, the group `orders/warehouse` with lag and no member, and two queues. The queue `emails/send` has 40 ready,
 * 5 leased, 8 delayed and 3 dead jobs; `webhooks/deliver` has only ready ones.
 */
export async function fillShop(ayder: Ayder): Promise<void> {
  for (const [name, partitions] of Object.entries(PARTITIONS))
    await ayder.topics.create(name, {
      partitions,
      ...(name === "page-views" && { ttlMs: 7 * DAY_MS }),
    });
  const image = (n: number): Uint8Array =>
    Uint8Array.from({ length: 300 + 40 * n }, (_, i) => [0x89, 0x50, 0x4e, 0x47][i] ?? i * (n + 7));
  await Promise.all([
    write(ayder, "orders", 600),
    write(ayder, "payments", 450),
    write(ayder, "page-views", 3000),
    write(ayder, "inventory", 200),
    write(ayder, "emails", 56),
    write(ayder, "webhooks", 12),
    write(ayder, "audit-log", SKEWED_RECORDS),
    times(20, (n) => ayder.produce("thumbnails", image(n), { key: `${pick(PRODUCTS, n)}.png` })),
    times(30, (n) => ayder.keys.put(`carts/${customer(n)}`, { items: [pick(PRODUCTS, n)] })),
    times(12, (n) =>
      ayder.keys.put(`sessions/s-${7000 + n}`, { user: customer(n) }, { ttlMs: DAY_MS }),
    ),
    ayder.keys.put("flags/new-checkout", { enabled: true, share: 0.25 }),
    ...PRODUCTS.map((product, n) => ayder.keys.add(`stock/${product}`, 40 + 17 * n)),
  ]);
  const offsets = { 0: 80, 1: 20, 2: 60, 3: 5 };
  await ayder.transact((txn) => txn.commit({ topic: "orders", group: "warehouse", offsets }));
  await fillQueues(ayder);
}

async function fillQueues(ayder: Ayder): Promise<void> {
  const queue = { topic: "emails", group: "send" };
  await send(
    ayder,
    "/broker/groups/emails/send",
    { mode: "queue", dead_letter: "emails.dead" },
    "PUT",
  );
  await send(ayder, "/broker/groups/webhooks/deliver", { mode: "queue" }, "PUT");
  const { messages } = await send<{ messages: { lease: string }[] }>(ayder, "/broker/lease", {
    ...queue,
    limit: 16,
    lease_ms: 3_600_000,
  });
  await send(ayder, "/broker/settle", {
    ...queue,
    reject: messages.slice(0, 3).map(({ lease }, n) => ({ lease, reason: FAILURES[n] })),
    retry: messages.slice(3, 11).map(({ lease }, n) => ({
      lease,
      delay_ms: (30 + 5 * n) * 60_000,
      reason: "SMTP 451: try again later",
    })),
  });
}

/** Fills the tasks `mail`: 1,243 dead ones of three causes, finished, running and scheduled ones. Returns their worker. */
export async function fillTasks(ayder: Ayder) {
  const tasks = ayder.tasks("mail");
  const failing = (name: string, errorOf: (n: number) => Error) =>
    tasks.define(name, ({ order }) => Promise.reject(errorOf(order)), { attempts: 1 });
  const receipt = failing("receipt", (n) =>
    n % 31 === 0
      ? new Error(`SMTP 550: no mailbox for ${customer(n)}@example.com`)
      : new TypeError(`Order ${n} has no field total`),
  );
  const invoice = failing("invoice", () => new Error("HTTP 503 from the PDF service"));
  const welcome = tasks.define("welcome", () => ({ sent: true }), { resultTtlMs: DAY_MS });
  const report = tasks.define("report", (_, job) => {
    job.progress({ rows: 1200 });
    return new Promise((resolve) => job.signal.addEventListener("abort", resolve));
  });
  const quiet = { concurrency: 32, onError: () => undefined };
  await times(1240, (n) => receipt.send({ order: 50_000 + n }, { id: `order-${50_000 + n}` }));
  await times(3, (n) => invoice.send({ order: 51_237 + n }, { priority: "low" }));
  await times(20, (n) => welcome.send({ user: customer(n) }, { priority: "high" }));
  await tasks.work({ ...quiet, untilEmpty: true }).done;
  await times(6, (n) => welcome.send({ user: customer(n) }, { delayMs: (n + 1) * 3_600_000 }));
  await report.schedule("weekly", { cron: "0 9 * * 1" }, { days: 7 });
  await welcome.debounce("customer-7", DAY_MS, { user: "customer-7" });
  await times(16, (n) => report.send({ days: 30 }, { id: `shop-${n}` }));
  return tasks.work({ ...quiet, concurrency: 2 });
}

/** Starts members of groups, a worker for `webhooks/deliver`, and writes that rise and fall around `perSecond`. Call `fillShop` first. */
export function runShop(ayder: Ayder, perSecond = 300): Shop {
  const onError = (): void => undefined;
  const members = (topic: string, group: string, count: number, pageMs: number) =>
    [
      `${topic}/${group}`,
      Array.from({ length: count }, () =>
        ayder.consume(topic, group, () => Bun.sleep(pageMs), { limit: 1000, onError }),
      ),
    ] as const;
  const consumers = new Map([
    members("orders", "billing", 3, 200),
    members("orders", "search-index", 1, 500),
    members("payments", "ledger", 2, 200),
    members("page-views", "analytics", 2, 400),
  ]);
  const deliver: JobHandler = () => Bun.sleep(20);
  const worker = ayder.work("webhooks", "deliver", deliver, { concurrency: 8, onError });
  const shares = {
    "page-views": 0.62,
    orders: 0.16,
    payments: 0.12,
    inventory: 0.08,
    webhooks: 0.02,
  };
  let isRunning = true;
  const writers = Object.entries(shares).map(async ([topic, share], phase) => {
    let [written, due] = [10_000, 10_000];
    while (isRunning) {
      const seconds = Date.now() / 1000;
      const wave = 1 + 0.35 * Math.sin(seconds / 23 + phase) + 0.15 * Math.sin(seconds / 5.3);
      due += (perSecond * share * wave * STEP_MS) / 1000;
      const count = Math.floor(due - written);
      await Promise.all([
        write(ayder, topic as JsonTopic, count, written).catch(onError),
        Bun.sleep(STEP_MS),
      ]);
      written += count;
    }
  });
  return {
    consumers,
    async [Symbol.asyncDispose]() {
      isRunning = false;
      const stops = [worker, ...[...consumers.values()].flat()].map((one) => one.stop());
      await Promise.allSettled([...writers, ...stops]);
    },
  };
}
