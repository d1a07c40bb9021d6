// A follower returns to a cluster whose leader was added while it was down.

import { expect, setDefaultTimeout, test } from "bun:test";
import { startCluster } from "../../support/process/cluster.ts";
import { makeTopic, send } from "../../support/process/cluster-client.ts";
import { runCommand } from "../../support/process/node.ts";

setDefaultTimeout(120_000);

test.each([
  { proof: "a secret", isTls: false, env: { RF_HA_SECRET: "the secret that the nodes have" } },
  { proof: "a certificate", isTls: true, env: {} },
])("with $proof, it catches up and makes the majority", async ({ isTls, env }) => {
  await using cluster = await startCluster({ spares: 1, isTls, env });
  await makeTopic(cluster, "t");
  const old = await cluster.leader();
  const [stays, away] = await cluster.followers();
  const added = cluster.node(3);
  const operate = async (...words: string[]): Promise<void> =>
    expect(await runCommand(["cluster", ...words, "--url", stays.url])).toMatchObject({ code: 0 });
  await away.kill();
  added.start();
  await operate("add", added.id, added.raftAddress);
  await operate("transfer", added.id);
  await operate("remove", old.id);
  await old.kill();

  away.start();

  expect(await away.line("newcomer_admitted")).toMatchObject({ node: added.id });
  await cluster.until("it is ready", () => away.isReady());
  await stays.kill("SIGKILL");
  await cluster.until("the new node stores a write", async () => {
    const reply = await send(added, "POST", "/broker/topics/t/produce", "pen");
    return reply.status === 200;
  });
});
