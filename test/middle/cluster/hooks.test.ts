// Webhooks that reach a follower are stored once, also when they are repeated across a kill of the leader.

import { expect, setDefaultTimeout, test } from "bun:test";
import { deliver, HOOK_NAMES, HOOKS, post, SIGNERS, storedEvents } from "../../support/hooks.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { checkSenders, SENDER_HOOKS } from "../../support/senders.ts";

setDefaultTimeout(300_000);

test("a follower passes webhooks on, and each is stored once across a kill of the leader", async () => {
  const env = {
    RF_HOOKS: JSON.stringify({ ...HOOKS, ...SENDER_HOOKS }),
    RF_WRITE_TIMEOUT_MS: "60000",
  };
  await using cluster = await startCluster({ env });
  const leader = await cluster.leader();
  const { url } = cluster.running.find((node) => node !== leader)!;
  const bodyOf = (i: number): string => JSON.stringify({ id: `evt_${i}`, note: "Grüße" });
  const send = (from: number, to: number) =>
    Array.from({ length: to - from }, (_, i) =>
      HOOK_NAMES.map((hook) => deliver(url, hook, bodyOf(from + i), { id: `msg_${from + i}` })),
    ).flat();

  for (const reply of await Promise.all(send(0, 5))) expect(reply.status).toBe(200);
  const inFlight = send(5, 25);
  await Promise.race(inFlight);
  await leader.kill();
  // The senders do not retry: the follower waits for the next leader.
  for (const reply of await Promise.all([...inFlight, ...send(20, 30)]))
    expect(reply.status).toBe(200);
  for (const reply of await Promise.all(send(0, 30)))
    expect(reply).toMatchObject({ status: 200, duplicate: true });
  for (const hook of HOOK_NAMES)
    expect(await post(url, hook, bodyOf(99), await SIGNERS[hook](bodyOf(0)))).toMatchObject({
      status: 401,
      error: "invalid_signature",
    });

  const stored = await storedEvents(url);
  const wanted = HOOK_NAMES.flatMap((hook) =>
    Array.from({ length: 30 }, (_, i) => `${hook} ${bodyOf(i)}`),
  );
  const found = stored.map(({ headers, value }) => `${headers["ayder-hook"]} ${value}`);
  expect(found.sort()).toEqual(wanted.sort());
  const next = await cluster.leader();
  await checkSenders(cluster.running.find((node) => node !== next)!.url);
  await cluster.same();
});
