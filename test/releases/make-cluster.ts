// Lets a release leave a stopped cluster in the folders `node1` to `node3`. One follower lacks nearly everything, the
// other lacks the leader's last entry, and Kafka's transactions are open.

import { cpSync } from "node:fs";
import { join } from "node:path";
import type { Release } from "../support/process/releases.ts";
import { clusterWith, sessionWith, startTogether } from "./cluster.ts";
import { EAGER, writeEarly } from "./early.ts";
import { examine, writeAll } from "./everything.ts";

async function write({ version, program, featureLevel }: Release, folder: string) {
  await using cluster = await clusterWith({ ...EAGER, RF_HA_CATCH_UP_BYTES: `${1 << 20}` });
  for (const node of cluster.nodes) node.program = program;
  const leader = await startTogether(cluster);
  using session = await sessionWith(leader, version);
  await cluster.until(
    "the level has risen",
    async () => (await leader.featureLevel()) === featureLevel,
  );
  await session.ask("/broker/topics", { name: "unconfirmed", partitions: 1 });
  await cluster.same();
  const [far, near] = await cluster.followers();
  await far.kill("SIGTERM");
  const notes = { ...(await writeEarly(session)), ...(await writeAll(session, "late")) };
  await cluster.same();
  await near.kill("SIGKILL");
  await session.send("/broker/topics/unconfirmed/produce?timeout_ms=200", "may be lost");
  await leader.kill("SIGTERM");
  for (const { id, dataDir } of cluster.nodes)
    cpSync(dataDir, join(folder, id), { recursive: true });
  return notes;
}

/** Returns what the release answers when its nodes start again. */
export async function makeCluster(release: Release, folder: string) {
  const notes = await write(release, folder);
  await using cluster = await clusterWith({});
  for (const node of cluster.nodes) {
    cpSync(join(folder, node.id), node.dataDir, { recursive: true });
    node.program = release.program;
  }
  using session = await sessionWith(await startTogether(cluster), release.version);
  return { notes, answers: await examine(session, notes, true) };
}
