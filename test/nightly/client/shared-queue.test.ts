// Python produces jobs, and Python and JavaScript work them together on three nodes, while leaders and workers are killed.
// `BIG=1` has 5,000 jobs and five kills of each kind.

import { expect, test } from "bun:test";
import { Ayder } from "../../../src/client/mod.ts";
import { isLongRun } from "../../support/available.ts";
import { Driver, JAVASCRIPT, type Library, PYTHON } from "../../support/clients/drivers.ts";
import { CLUSTER_MS_MAX, startCluster } from "../../support/process/cluster.ts";

const [JOBS, KILLS] = isLongRun ? [5000, 5] : [500, 2];
const SHARE = JOBS / KILLS;
/** The jobs that a worker may do in a round. Some are always left, however late a kill comes. */
const PERMITS = 0.4 * SHARE;
const name = "jobs";

function startWorker(library: Library, nodes: readonly string[]) {
  const driver = new Driver(library);
  const client = driver.client(nodes, { silenceMs: 1000 });
  const running = client.start({ op: "work", name, leaseMs: 3000, permits: 0 });
  return { library, client, running, [Symbol.asyncDispose]: () => driver[Symbol.asyncDispose]() };
}

for (const python of PYTHON)
  test.if(python.isAvailable)(
    `${python.title} and JavaScript count each job once across kills of leaders and workers`,
    async () => {
      await using cluster = await startCluster();
      await using stack = new AsyncDisposableStack();
      const nodes = cluster.nodes.map(({ url }) => url);
      const direct = new Ayder({ nodes, timeoutMs: CLUSTER_MS_MAX });
      await direct.topics.create(name, { partitions: 4 });
      await direct.queues.put(name, "g", { maxAttempts: 1000, backoffMs: [0] });
      const counters = async () =>
        (
          await direct.keys.getMany(["sum", "python", "javascript"].map((it) => `${name}/${it}`))
        ).map((entry) => entry?.json<number>() ?? 0);
      const producer = stack.use(new Driver(python)).client(nodes, { silenceMs: 1000 });
      const produce = (first: number) => {
        const values = Array.from({ length: SHARE / 2 }, (_, at) => first + at);
        return producer.call({ op: "produce", name, values });
      };
      let workers = [python, JAVASCRIPT].map((library) => stack.use(startWorker(library, nodes)));

      const doneAtKills: number[] = [];
      for (let round = 0; round < KILLS; round++) {
        await produce(round * SHARE + 1);
        const leader = await cluster.leader();
        const underWay = workers.map(async ({ client, running }) => {
          const begun = running.items.length;
          await client.call({ op: "allow", name, permits: PERMITS / 2 });
          await running.has(begun + PERMITS / 10);
        });
        await Promise.all(underWay);
        for (const { client } of workers) client.start({ op: "allow", name, permits: PERMITS / 2 });
        const producing = produce(round * SHARE + SHARE / 2 + 1);
        await leader.kill();
        await producing;
        leader.start();

        // The worker is killed with jobs in hand.
        const victim = workers[round % 2] as (typeof workers)[number];
        const begun = victim.running.items.length;
        await victim.client.call({ op: "allow", name, permits: PERMITS / 10 });
        await victim.running.has(begun + 1);
        await victim[Symbol.asyncDispose]();
        workers = workers.with(round % 2, stack.use(startWorker(victim.library, nodes)));

        const [, byPython = 0, byJavaScript = 0] = await counters();
        expect(byPython + byJavaScript).toBeWithin(
          (doneAtKills.at(-1) ?? 0) + 1,
          (round + 1) * SHARE,
        );
        doneAtKills.push(byPython + byJavaScript);
        await cluster.ready(cluster.nodes);
      }
      for (const { client } of workers)
        await client.call({ op: "allow", name, permits: 10 * JOBS });
      await cluster.until("all jobs are settled", async () => {
        const { ready, leased, delayed } = await direct.queues.get(name, "g");
        return ready + leased + delayed === 0;
      });
      for (const { client } of workers) await client.call({ op: "stop", name });

      const [sum, byPython = 0, byJavaScript = 0] = await counters();
      expect([sum, byPython + byJavaScript]).toEqual([(JOBS * (JOBS + 1)) / 2, JOBS]);
      expect(Math.min(byPython, byJavaScript)).toBeGreaterThan(PERMITS / 10);
      console.log(
        `Python did ${byPython} jobs, JavaScript ${byJavaScript}; done after each kill: ${doneAtKills}`,
      );
    },
    600_000,
  );
