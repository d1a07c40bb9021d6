// Tasks on three nodes, while leaders and workers are killed.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { Ayder } from "../../../src/client/client/mod.ts";
import { CLUSTER_MS_MAX, startCluster } from "../../support/process/cluster.ts";

const [ROUNDS, PER_ROUND] = [5, 1000];
const PRIORITIES = ["high", "normal", "low"] as const;

/** Every run that counts adds its number to a sum, and notes that it has run. */
const WORKER = `
  import { Ayder } from ${JSON.stringify(join(import.meta.dir, "../../../src/client/client/mod.ts"))};
  const tasks = new Ayder({ nodes: process.env.NODES.split(","), onWarning() {} }).tasks("sums");
  tasks.define("add", async ({ n, fails }, job, txn) => {
    await Bun.sleep(n % 20);
    if (job.attempt <= fails) throw new Error("fails");
    txn.add("stats/sum", n).add("stats/runs");
    return n;
  }, { attempts: 6, backoffMs: 20, resultTtlMs: 3_600_000, onDead: ({ n }, _, txn) => txn.add("stats/dead", n) });
  await tasks.work({ concurrency: 8, leaseMs: 3000, onError() {} }).done;
`;

const sum = (numbers: Iterable<number>) => [...numbers].reduce((all, n) => all + n, 0);

test("5,000 tasks give exact sums across five kills of the leader and kills of workers", async () => {
  await using cluster = await startCluster();
  await using stack = new AsyncDisposableStack();
  const nodes = cluster.nodes.map(({ url }) => url);
  const ayder = new Ayder({ nodes, timeoutMs: CLUSTER_MS_MAX, onWarning: () => undefined });
  const tasks = ayder.tasks("sums");
  const env = { ...process.env, NODES: nodes.join() };
  const start = () => stack.use(Bun.spawn([process.execPath, "-e", WORKER], { env }));
  await tasks.setup();
  await ayder.queues.put("sums.dead", "tasks", { leaseMs: 3000 });
  const workers = [start(), start()];

  async function send(n: number) {
    // Neighbours share an id. One in 50 always fails, and one in 25 waits to be cancelled.
    const id = n % 10 < 2 ? `${n - (n % 10)}` : undefined;
    const isCancelled = n % 25 === 4;
    const fails = n % 50 === 7 ? 99 : Number(n % 7 === 0);
    const options = {
      id,
      priority: PRIORITIES[Math.floor(n / 10) % 3],
      delayMs: isCancelled ? 3_600_000 : undefined,
    };
    const handle = await tasks.send<number>("add", { n, fails }, options);
    // A discard whose reply is lost is not repeated by itself.
    if (isCancelled)
      await cluster.until("it is cancelled", () =>
        handle.cancel().then(
          () => true,
          () => false,
        ),
      );
    const end = await handle.result({ timeoutMs: 240_000 }).catch(({ code }) => code);
    return { n, id, isCancelled, fails, end };
  }

  const sends: ReturnType<typeof send>[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    for (let i = 0; i < PER_ROUND; i++) sends.push(send(round * PER_ROUND + i));
    const runs = async () => (await ayder.keys.get("stats/runs"))?.json<number>() ?? 0;
    await cluster.until("tasks run", async () => (await runs()) > round * 0.7 * PER_ROUND + 100);
    workers.shift()?.kill("SIGKILL");
    workers.push(start());
    const leader = await cluster.leader();
    await leader.kill();
    leader.start();
    await cluster.ready(cluster.nodes);
  }
  const ends = await Promise.all(sends);

  for (const { n, id, isCancelled, fails, end } of ends) {
    if (isCancelled) expect(["cancelled", "result_unavailable"]).toContain(end);
    else if (fails > 1) expect(end).toBe("task_failed");
    else expect(id === undefined ? [n] : [n, Number(id) + 1]).toContain(end);
  }
  const results = new Set(ends.map(({ end }) => end).filter((end) => typeof end === "number"));
  const dead = sum(ends.filter(({ end }) => end === "task_failed").map(({ n }) => n));
  const stored = async (name) => (await ayder.keys.get(`stats/${name}`))?.json<number>();
  await cluster.until("onDead has run", async () => ((await stored("dead")) ?? 0) >= dead);
  expect([await stored("sum"), await stored("runs"), await stored("dead")]).toEqual([
    sum(results),
    results.size,
    dead,
  ]);
}, 600_000);
