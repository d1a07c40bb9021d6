// Power failures during writes on a real file system with a journal: unflushed data is lost, torn or out of order. No
// acknowledged record may be lost. For long runs: `POWER_ROUNDS=500` and `POWER_CLUSTER_ROUNDS=100`.

import { expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { syncless } from "../../support/defects/syncless.ts";
import { hasPowerCuts, type PowerMount, powerMount } from "../../support/disk/power-mount.ts";
import { CUTS } from "../../support/disk/volatile-disk.ts";
import { LogOracle } from "../../support/judge/log-oracle.ts";
import { ClusterLoad } from "../../support/load/cluster.ts";
import { Load } from "../../support/load/node.ts";
import { Prng } from "../../support/prng.ts";
import { makeCluster } from "../../support/process/cluster.ts";
import { program, SMALL_SEGMENTS, startNode } from "../../support/process/node.ts";
import { createTopic } from "../../support/process/node-client.ts";

const { POWER_ROUNDS = "5", POWER_CLUSTER_ROUNDS = "2", POWER_SEED = "1" } = process.env;
const ROUNDS = Number(POWER_ROUNDS);
const CLUSTER_ROUNDS = Number(POWER_CLUSTER_ROUNDS);
const ROUND_MS_MAX = 60_000;
setDefaultTimeout(ROUND_MS_MAX * (ROUNDS + 1));
/** Number of power failure rounds after which the test continues with an empty disk. */
const ROUNDS_PER_DISK = 50;
const DISK_MIB = 256;
const PARTITIONS = 4;
const TOPIC = "power";
const CUT_DELAY_MS_MAX = 30;
/** Time to wait for the disk's next flush, at which the scheduled power cut happens. */
const FLUSH_MS = 20;

const SETTINGS: readonly Readonly<Record<string, string>>[] = [
  SMALL_SEGMENTS,
  SMALL_SEGMENTS,
  { ...SMALL_SEGMENTS, RF_DISK: "worker" },
];

/** Runs several power failures on one disk. Returns the violations, the number of acknowledged records and what the disk lost. */
async function lifetime(rounds: number, random: Prng, command: readonly string[]) {
  await using disk = await powerMount(DISK_MIB);
  const dataDir = join(disk.path, "data");
  const oracle = new LogOracle(TOPIC, PARTITIONS);
  const load = new Load({
    topic: TOPIC,
    partitions: PARTITIONS,
    writers: 16,
    largeBytes: 30_000,
    random,
    oracle,
  });
  let kept: readonly string[] = [];
  for (let round = 0; round <= rounds && kept.length === 0; round++) {
    const env = SETTINGS[round % SETTINGS.length] ?? {};
    await using node = await startNode({ dataDir, env, program: command });
    await createTopic(node.url, TOPIC, PARTITIONS);
    await load.retry(node.url);
    await oracle.check(node.url, round % 10 === 0 || round === rounds);
    kept = [...oracle.faults];
    if (round === rounds) break;
    const { ended } = await load.run(node.url, 20 + random.below(130));
    await Bun.sleep(random.below(CUT_DELAY_MS_MAX));
    // Only a cut at a flush is sure to find unflushed writes.
    const when = round > 0 && random.chance(0.3) ? "now" : "flush";
    disk.cut(when, CUTS[random.below(CUTS.length)] ?? "nothing", random.below(2 ** 31));
    await Bun.sleep(FLUSH_MS);
    load.stop();
    await node.kill("SIGKILL");
    await ended;
    await disk.restore();
  }
  return { faults: kept, acknowledged: oracle.acknowledged, ...(await disk.end()) };
}

test.if(hasPowerCuts && hasTools("unshare"))(
  "a power failure loses unsynced data, even if another test has copied the mount into its namespace",
  async () => {
    await using disk = await powerMount(DISK_MIB);
    await using other = Bun.spawn([
      "unshare",
      "--mount",
      "sh",
      "-c",
      "echo copied; exec sleep 600",
    ]);
    await other.stdout.getReader().read();
    const file = join(disk.path, "unsynced");
    writeFileSync(file, "only in the page cache");
    disk.cut("now", "nothing", 1);

    await disk.restore();

    // The file system's journal may have committed the name of the file, but not its data.
    expect(existsSync(file) ? readFileSync(file, "utf8") : "").not.toContain("page cache");
    writeFileSync(file, "the file system is writable");
  },
);

test.skipIf(!hasPowerCuts)(
  `${ROUNDS} power failures of one node lose no acknowledged record`,
  async () => {
    const random = new Prng(Number(POWER_SEED));
    const begun = performance.now();
    const total = { acknowledged: 0, flushes: 0, lostWrites: 0, lostBytes: 0 };
    for (let left = ROUNDS; left > 0; left -= ROUNDS_PER_DISK) {
      const outcome = await lifetime(Math.min(left, ROUNDS_PER_DISK), random, program);
      expect(outcome.faults, `seed ${POWER_SEED}, ${left} rounds before the end`).toEqual([]);
      for (const name of ["acknowledged", "flushes", "lostWrites", "lostBytes"] as const)
        total[name] += outcome[name];
      console.log(`${ROUNDS - left} rounds and more: ${JSON.stringify(total)}`);
    }
    const seconds = ((performance.now() - begun) / 1000).toFixed(0);
    console.log(`power loss: ${ROUNDS} rounds in ${seconds} s: ${JSON.stringify(total)}`);
    // The disk must have lost some writes, otherwise the test proves nothing.
    expect(total.lostWrites).toBeGreaterThan(0);
  },
);

test.skipIf(!hasPowerCuts)(
  "a build without syncs fails the test",
  async () => {
    await using build = await syncless();
    const random = new Prng(Number(POWER_SEED));
    // A build that never syncs may also fail to start after a power failure.
    const found = await lifetime(10, random, build.command).then(
      ({ faults }) => faults,
      (error: unknown) => [String(error)],
    );
    expect(found.length).toBeGreaterThan(0);
    console.log(`without syncs: ${found[0]?.slice(0, 200)}`);
  },
  ROUND_MS_MAX * 10,
);

test.skipIf(!hasPowerCuts)(
  `${CLUSTER_ROUNDS} simultaneous power failures of three nodes lose no acknowledged record`,
  async () => {
    const random = new Prng(Number(POWER_SEED));
    const disks: PowerMount[] = [];
    for (let i = 0; i < 3; i++) disks.push(await powerMount(2 * DISK_MIB));
    try {
      await using cluster = await makeCluster({
        dataDirOf: (node) => join(disks[node]?.path ?? "", "data"),
        env: { ...SMALL_SEGMENTS, RF_HA_CATCH_UP_BYTES: "1048576", RF_SEGMENTS_KEPT: "20" },
      });
      await using load = new ClusterLoad(cluster, {
        topic: TOPIC,
        partitions: 3,
        clients: 12,
        random,
        flowBytes: 1 << 20,
      });
      for (let round = 0; round < CLUSTER_ROUNDS; round++) {
        for (const node of cluster.nodes) node.start();
        await cluster.ready(cluster.nodes);
        if (round === 0) await load.createTopic();
        load.start();
        await load.more(40 + random.below(40));
        const kind = CUTS[random.below(CUTS.length)] ?? "nothing";
        const when = random.chance(0.3) ? "now" : "flush";
        for (const disk of disks) disk.cut(when, kind, random.below(2 ** 31));
        await Bun.sleep(FLUSH_MS);
        // Cut the power of the nodes whose disks did not flush in time. They fail too soon after the other nodes for a client to notice.
        for (const disk of disks) disk.cut("now", kind, 0);
        await Promise.all(cluster.nodes.map((node) => node.kill()));
        for (const disk of disks) await disk.restore();
        for (const node of cluster.nodes) node.start();
        await cluster.ready(cluster.nodes);
        await load.more(20);
        await load.stop();
        const faults = await load.check(round % 10 === 9);
        if (faults.length > 0) console.error(cluster.report());
        expect(faults.slice(0, 10), `round ${round}, seed ${POWER_SEED}`).toEqual([]);
        await Promise.all(cluster.nodes.map((node) => node.kill()));
        console.log(`round ${round}: ${kind}, ${when}, ${load.oracle.acknowledged} acknowledged`);
      }
    } finally {
      for (const disk of disks) console.log(JSON.stringify(await disk.end()));
    }
  },
  ROUND_MS_MAX * (CLUSTER_ROUNDS + 1),
);
