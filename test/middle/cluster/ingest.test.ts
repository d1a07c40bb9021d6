// A follower forwards ingest requests, and a request of several parts is stored once across changes of the leader.

import { expect, setDefaultTimeout, test } from "bun:test";
import { startCluster } from "../../support/process/cluster.ts";
import { makeTopic } from "../../support/process/cluster-client.ts";
import { call, tokenOf } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);

test("a sender that retries with its idempotency key neither loses nor repeats an event", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, "logs", 1);
  const leader = await cluster.leader();
  const { url } = cluster.running.find((node) => node !== leader);
  const events = Array.from({ length: 400_000 }, (_, n) => `{"n":${n}}`);
  const init = {
    method: "POST",
    body: events.join("\n"),
    redirect: "manual",
    headers: { authorization: `Basic ${btoa(`:${tokenOf(url)}`)}`, "idempotency-key": "k" },
  };
  const ship = async () =>
    (await fetch(new URL("/broker/topics/logs/ingest?key_field=n", url), init)).status;
  const stored = async () => (await call(url, "/broker/tail/logs?until=end&encoding=raw")).text();

  const first = ship();
  while ((await stored()) === "");
  await leader.kill();
  const statuses = [await first];
  while (statuses.at(-1) >= 500) statuses.push(await ship());

  expect(statuses.at(-1)).toBe(200);
  expect((await stored()) === `${init.body}\n`).toBe(true);
});
