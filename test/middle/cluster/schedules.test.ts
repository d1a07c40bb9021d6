// A schedule on three processes, while their leader is killed again and again. With BIG=1: ten times.

import { expect, test } from "bun:test";
import { startCluster } from "../../support/process/cluster.ts";
import { makeTopic, send } from "../../support/process/cluster-client.ts";

const KILLS = process.env["BIG"] === "1" ? 10 : 2;
const EVERY_MS = 200;

test("each due time fires once, and a cancelled timer never", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, "ticks");
  const transact = (body: object) =>
    cluster.until("the transaction is stored", async () => {
      const reply = await send(await cluster.leader(), "POST", "/broker/txn", body).catch(
        () => undefined,
      );
      return reply?.status === 200;
    });
  const fired = async (): Promise<{ event_time_ms: number; value: string }[]> => {
    const reply = await (await cluster.leader()).ask(
      "/broker/consume/ticks/g/0?offset=0&limit=5000",
    );
    return ((await reply.json()) as { messages?: [] }).messages ?? [];
  };
  const firedUpTo = (timeMs: number) =>
    cluster.until(
      "it has caught up",
      async () => ((await fired()).at(-1)?.event_time_ms ?? 0) > timeMs,
    );
  const topic = "ticks";
  await transact({
    schedule: [{ topic, name: "tick", every_ms: EVERY_MS, missed: "all", value: "tick" }],
  });
  const cancelled: number[] = [];
  for (let kill = 0; kill < KILLS; kill++) {
    const timer = { topic, name: `timer ${kill}`, at_ms: Date.now() + 1500 };
    const gone = { topic, name: `gone ${kill}` };
    await transact({
      schedule: [timer, { ...gone, at_ms: timer.at_ms }].map((one) => ({
        ...one,
        value: one.name,
      })),
    });
    await transact({ unschedule: [gone] });
    // On a slow machine the timer may have fired before it was cancelled.
    if (Date.now() < timer.at_ms - 500) cancelled.push(kill);
    const leader = await cluster.leader();
    await leader.kill("SIGKILL");
    await firedUpTo(Date.now());
    leader.start();
    await cluster.ready();
  }
  await firedUpTo(Date.now() + 1500);

  const records = await fired();
  const ticks = records.filter(({ value }) => value === "tick").map((one) => one.event_time_ms);
  expect(ticks).toEqual(ticks.map((_, i) => (ticks[0] as number) + i * EVERY_MS));
  const values = records.map(({ value }) => value);
  expect(values.filter((value) => value.startsWith("timer"))).toEqual(
    Array.from({ length: KILLS }, (_, kill) => `timer ${kill}`),
  );
  expect(cancelled.filter((kill) => values.includes(`gone ${kill}`))).toEqual([]);
  await transact({ unschedule: [{ topic, name: "tick" }] });
  await cluster.same();
}, 300_000);
