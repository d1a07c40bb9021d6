// The jobs that use the JavaScript client, with its defaults. Usage: N=1000 bun client.ts JOB

import assert from "node:assert";
import { Ayder } from "../../src/client/mod.ts";

const COUNT = Number(process.env["N"]);
const ayder = new Ayder({ nodes: [process.env["AYDER_URL"] ?? ""] });

/** Runs a service until it has counted all items. */
async function untilAll(start: (count: (items: number) => void) => { stop(): Promise<void> }) {
  const all = Promise.withResolvers<void>();
  let left = COUNT;
  const service = start((items) => {
    left -= items;
    if (left <= 0) all.resolve();
  });
  await all.promise;
  await service.stop();
}

async function oneByOne(send: (i: number) => Promise<unknown>): Promise<void> {
  for (let i = 0; i < COUNT; i++) await send(i);
}

const JOBS: Record<string, () => Promise<unknown>> = {
  async produce() {
    for (const line of (await Bun.file("orders.ndjson").text()).trimEnd().split("\n")) {
      void ayder.produce("javascript", line);
      await ayder.ready();
    }
    await ayder.flush();
  },
  consume: () =>
    untilAll((count) =>
      ayder.consume("orders", "javascript", (page) => count(page.map((it) => it.json()).length)),
    ),
  async tail() {
    let left = COUNT;
    for await (const message of ayder.tail("orders", { from: "earliest" }))
      if (message.json() && --left === 0) return;
  },
  async put() {
    for (let first = 0; first < COUNT; first += 1000)
      await ayder.transact((txn) => {
        for (let i = first; i < first + 1000; i++) txn.put(`stock/k${Bun.hash(`${i}`)}`, { i });
      });
  },
  list: async () => assert.equal((await Array.fromAsync(ayder.keys.list("stock/"))).length, COUNT),
  work: () => untilAll((count) => ayder.work("curl", "workers", () => count(1))),
  single: () => oneByOne((i) => ayder.produce("single", { i })),
  key: () => oneByOne((i) => ayder.keys.put(`one/${i}`, i).then(() => ayder.keys.get(`one/${i}`))),
  timer: () =>
    oneByOne((i) => ayder.schedules.put("single", `t${i}`, { at: Date.now(), value: i })),
  async task() {
    const tasks = ayder.tasks("bench");
    const task = tasks.define("echo", ({ i }: { i: number }) => i, { resultTtlMs: 60_000 });
    await tasks.setup();
    const worker = tasks.work();
    await oneByOne(async (i) => await (await task.send({ i })).result());
    await worker.stop();
  },
};

const job = JOBS[process.argv[2] ?? ""];
assert(job, "No such job");
await job();
