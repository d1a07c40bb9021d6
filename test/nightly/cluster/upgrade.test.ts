// Upgrades from the previous release and back, node by node under load. `test/build-previous.sh` builds the required binaries.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { OLDEST_PEER } from "../../../src/adapters/peers/handshake.ts";
import { FEATURE_LEVEL } from "../../../src/base/model/features.ts";
import { Ayder, type Message } from "../../../src/client/mod.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { ClusterLoad } from "../../support/load/cluster.ts";
import { Prng } from "../../support/prng.ts";
import { type Cluster, type ClusterNode, makeCluster } from "../../support/process/cluster.ts";
import { spawnNode, startNode } from "../../support/process/node.ts";
import { produce } from "../../support/process/node-client.ts";
import { RELEASES, type Release } from "../../support/process/releases.ts";

setDefaultTimeout(300_000);
const TOPIC = "upgraded";

/** Starts a cluster of a release under load. */
async function previousCluster(release: Release): Promise<{ cluster: Cluster; load: ClusterLoad }> {
  const cluster = await makeCluster();
  for (const node of cluster.nodes) {
    node.program = release.program;
    node.start();
  }
  await cluster.ready();
  const load = new ClusterLoad(cluster, {
    topic: TOPIC,
    partitions: 3,
    clients: 10,
    random: new Prng(11),
  });
  await load.createTopic();
  load.start();
  await load.more(50);
  return { cluster, load };
}

/** Restarts one node with another Ayder binary while the other nodes keep running. */
async function replace(
  { cluster, load }: { cluster: Cluster; load: ClusterLoad },
  node: ClusterNode,
  program: readonly string[] | undefined,
): Promise<void> {
  expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });
  await load.more(30);
  node.program = program;
  node.start();
  await cluster.ready();
  await load.more(30);
}

const grow = async (cluster: Cluster, partitions: number): Promise<Response> =>
  (await cluster.leader()).ask("/broker/topics", {
    method: "POST",
    body: JSON.stringify({ name: TOPIC, partitions }),
  });

/** Sets a schedule and three timers. Returns the check that they have gone on after the upgrade. */
async function setSchedules(cluster: Cluster): Promise<() => Promise<void>> {
  const ayder = new Ayder({ nodes: cluster.nodes.map(({ url }) => url) });
  const { schedules } = ayder;
  const start = Date.now();
  const settings = {
    beat: { everyMs: 100, missed: "all" },
    fired: { at: start },
    soon: { at: start + 4000 },
    far: { at: start + 86_400_000 },
  } as const;
  const putAll = () =>
    Promise.all(Object.entries(settings).map(([name, one]) => schedules.put("timed", name, one)));
  await ayder.topics.create("timed", { partitions: 1 });
  const [firstMs] = (await putAll())[0].nextMs;
  await cluster.until("a timer fires", async () => (await schedules.get("timed", "fired"))?.lastMs);
  return async () => {
    expect((await putAll()).map(({ changed }) => changed)).toEqual([false, false, false, false]);
    expect((await schedules.get("timed", "far"))?.nextMs).toEqual([settings.far.at]);
    await cluster.until("the level rises", () =>
      schedules.pause("timed", "far").then(
        () => true,
        () => undefined,
      ),
    );
    const endMs = Math.max(Date.now(), settings.soon.at) + 200;
    await cluster.until(
      "the schedule goes on",
      async () => ((await schedules.get("timed", "beat"))?.lastMs ?? 0) > endMs || undefined,
    );
    await schedules.pause("timed", "beat");
    await schedules.run("timed", "far");
    const messages: Message[] = [];
    for await (const message of ayder.tail("timed", { from: "earliest" })) {
      if (message.schedule === "far") break;
      messages.push(message);
    }
    const of = (name: string) => messages.filter(({ schedule }) => schedule === name);
    const times = (name: string) => of(name).map(({ eventTimeMs }) => eventTimeMs);
    expect([times("fired"), times("soon")]).toEqual([[start], [settings.soon.at]]);
    expect(times("beat")).toEqual(of("beat").map((_, i) => firstMs + 100 * i));
    expect(of("beat").at(-1)?.previousScheduledAt?.getTime()).toBe(times("beat").at(-2));
  };
}

const release = RELEASES.at(-1);

describe.if(release.isBuilt)(`from ${release.version}`, () => {
  test("a cluster is upgraded node by node, the leader last: nothing is lost, and a topic grows afterwards", async () => {
    const running = await previousCluster(release);
    await using cluster = running.cluster;
    await using load = running.load;
    const checkSchedules = await setSchedules(cluster);

    const order = [...(await cluster.followers()), await cluster.leader()];
    for (const node of order) await replace(running, node, undefined);

    const reply = await grow(cluster, 5);
    expect(await reply.json()).toEqual({ ok: true, topic: TOPIC, partitions: 5 });
    await load.more(50);
    await load.stop();
    expect(await load.check(true)).toEqual([]);
    const { url } = await cluster.leader();
    expect(await produce(url, { topic: TOPIC, partition: 4 }, "there")).toMatchObject({
      status: 200,
    });
    await checkSchedules();
    await cluster.same();
  });

  test("an upgrade that stops half-way serves on, uses no newer feature, and can be taken back", async () => {
    const running = await previousCluster(release);
    await using cluster = running.cluster;
    await using load = running.load;

    const upgraded = await cluster.followers();
    for (const node of upgraded) await replace(running, node, undefined);
    // An upgraded leader must not write anything that nodes of the previous release cannot read.
    const old = await cluster.leader();
    await cluster.transfer(upgraded[0]);
    await cluster.leader(upgraded);
    await load.more(50);
    expect(old.isAlive).toBe(true);

    for (const node of upgraded) await replace(running, node, release.program);
    await load.stop();
    expect(await load.check(true)).toEqual([]);
    await cluster.same();
  });

  test("a mixed cluster survives the kill and the stop of either kind of leader", async () => {
    const running = await previousCluster(release);
    await using cluster = running.cluster;
    await using load = running.load;
    const [upgraded, changing] = await cluster.followers();
    const old = await cluster.leader();
    await replace(running, upgraded, undefined);

    for (const program of [release.program, undefined]) {
      await replace(running, changing, program);
      for (const leader of [old, upgraded])
        for (const signal of ["SIGKILL", "SIGTERM"] as const) {
          await cluster.transfer(leader);
          await cluster.leader([leader]);
          await leader.kill(signal);
          await load.more(30);
          leader.start();
          await cluster.ready();
          await load.more(30);
        }
    }

    await load.stop();
    expect(await load.check(true)).toEqual([]);
    await cluster.same();
  });
});

for (const release of RELEASES)
  test.if(release.isBuilt && release.featureLevel < FEATURE_LEVEL)(
    `${release.version} refuses a directory that it cannot read, and does not change it`,
    async () => {
      const dataDir = testDirectory();
      await using before = await startNode({ dataDir, program: release.program });
      await before.kill("SIGTERM");
      await using after = await startNode({ dataDir });
      await after.kill("SIGTERM");
      await using back = spawnNode({ dataDir, program: release.program });
      expect((await back.exited).code).toBe(9);
      await using again = await startNode({ dataDir });
      expect(again.isAlive()).toBe(true);
    },
  );

for (const { version, program, isBuilt, featureLevel } of RELEASES)
  test.if(isBuilt && Bun.semver.order(version, OLDEST_PEER) < 0)(
    `a node refuses the peers of ${version}, and names both ways`,
    async () => {
      await using cluster = await makeCluster();
      for (const node of cluster.nodes) {
        node.program = program;
        node.start();
      }
      await cluster.ready();
      const node = await cluster.follower();
      await node.kill("SIGTERM");
      node.program = undefined;
      node.start();

      const { detail } = await node.line("peer_refused");

      expect(detail).toContain(
        `level ${featureLevel}, and this node needs ${OLDEST_PEER} or later`,
      );
      expect(detail).toMatch(/roll all nodes to \S+ .* or stop all nodes, upgrade them/);
      expect((await node.ask("/ready")).status).toBe(503);
    },
  );
