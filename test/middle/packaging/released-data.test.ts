// On the binary, what every release has stored opens whole, takes writes, and survives SIGKILL. `test/releases` has the fixtures.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { clusterWith, sessionWith, startTogether } from "../../releases/cluster.ts";
import { examine, readAll } from "../../releases/everything.ts";
import { expectAnswers } from "../../releases/expect-answers.ts";
import { loadFixture, versionsWith, writeFolder } from "../../releases/fixture.ts";
import { digestOf, writeLarge } from "../../releases/parts/bulk.ts";
import { startOn } from "../../releases/running.ts";
import { isSince, type Session } from "../../releases/session.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { runCommand, waitUntil } from "../../support/process/node.ts";
import { metrics } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);

function scratch() {
  const { path, clean } = temporaryDirectory();
  return { path, dataDir: join(path, "data"), [Symbol.dispose]: clean };
}

async function run(env: Record<string, string>, ...words: string[]) {
  const { code, out, output } = await runCommand([...words, "--json"], { env });
  expect(code, output).toBe(0);
  return JSON.parse(out);
}

const contentsOf = async (node: Session) => [await readAll(node), await digestOf(node, "new", 1)];

/** `examine` has changed every kind of data. This also seals the segment that the release had begun. */
async function writeMore(node: Session) {
  await writeLarge(node, "new");
  return await contentsOf(node);
}

for (const version of versionsWith("node"))
  describe(`release ${version}`, () => {
    const load = () => loadFixture(`node-${version}`);

    async function expectWhole(dataDir: string, env: Record<string, string>, { notes, answers }) {
      await using node = await startOn(version, { dataDir, env });
      expectAnswers(await examine(node.session, notes, answers.resumed !== undefined), answers);
      const written = await writeMore(node.session);
      await node.kill("SIGKILL");
      await using again = await startOn(version, { dataDir, env });
      expect(await contentsOf(again.session)).toEqual(written);
      const [packReads] = await metrics(again.url, ["ayder_bucket_read_seconds_count"]);
      expect(packReads > 0).toBe("RF_BUCKET" in env);
      expect((await again.kill("SIGTERM")).code).toBe(0);
      await run({}, "inspect", dataDir);
      return written;
    }

    test("its directory", async () => {
      const { folder, clock, expected } = await load();
      using place = scratch();
      writeFolder(place.dataDir, folder("directory"));
      await expectWhole(place.dataDir, clock, expected.directory);
    });

    test("its backup, with the same state hash", async () => {
      const { file, clock, expected } = await load();
      using place = scratch();
      const backup = join(place.path, "backup");
      await Bun.write(backup, file("backup"));
      const restored = await run(clock, "restore", backup, place.dataDir);
      expect(restored.state_hash).toBe(expected.backup.hash);
      await expectWhole(place.dataDir, clock, expected.backup);
    });

    if (!isSince(version, "0.3.0")) return;
    test.if(hasMinio())(
      "its bucket: verified, restored, continued by the upgraded node, and taken over",
      async () => {
        const { folder, clock, expected } = await load();
        await using minio = await startMinio();
        for (const [key, bytes] of folder("bucket")) await minio.bucket.put(key, bytes.slice());
        using place = scratch();
        const env = { ...clock, ...minio.env };
        const cluster = ["--cluster", expected.bucket.clusterId];
        await run(env, "verify", minio.url, ...cluster);
        const copy = join(place.path, "copy");
        await run(env, "restore", minio.url, copy, ...cluster, "--borrow");
        await expectWhole(copy, env, expected.bucket);

        const tiering = { ...env, RF_LOCAL_BYTES: "1", RF_BACKUP_INTERVAL_MS: "100" };
        writeFolder(place.dataDir, folder("tiered"));
        const written = await expectWhole(place.dataDir, tiering, expected.tiered);
        await using owner = await startOn(version, { dataDir: place.dataDir, env: tiering });
        const { applied_index: index } = await owner.session.ask("/admin/state-hash");
        await waitUntil(`the bucket has entry ${index}`, async () => {
          const { clusters } = await run(env, "restore", minio.url, "--list");
          const own = clusters.find(({ cluster_id }) => cluster_id === expected.bucket.clusterId);
          return own.ranges.at(-1).to.index >= index;
        });
        await owner.kill("SIGKILL");

        const dataDir = join(place.path, "heir");
        await run(env, "restore", minio.url, dataDir, ...cluster, "--take-over");
        await using heir = await startOn(version, { dataDir, env: tiering });
        expect(await contentsOf(heir.session)).toEqual(written);
      },
    );
  });

for (const version of versionsWith("cluster"))
  test(`a stopped cluster of ${version}, with followers that lag and open transactions`, async () => {
    const { folder, clock, expected } = await loadFixture(`cluster-${version}`);
    await using cluster = await clusterWith(clock);
    for (const { id, dataDir } of cluster.nodes) writeFolder(dataDir, folder(id));
    using leader = await sessionWith(await startTogether(cluster), version);
    expectAnswers(await examine(leader, expected.notes, true), expected.answers);
    const written = await writeMore(leader);
    await Promise.all(cluster.nodes.map((node) => node.kill("SIGKILL")));

    await startTogether(cluster);
    for (const node of cluster.nodes) {
      await cluster.transfer(node);
      using session = await sessionWith(await cluster.leader([node]), version);
      expect(await contentsOf(session), node.id).toEqual(written);
    }
  });

test("a directory of 0.2.0 with a job that was acknowledged twice", async () => {
  const { folder, clock, expected } = await loadFixture("twice-0.2.0");
  using place = scratch();
  writeFolder(place.dataDir, folder("directory"));
  for (const offset of [0, 1]) {
    await using node = await startOn("0.2.0", { dataDir: place.dataDir, env: clock });
    for (const [path, fields] of Object.entries(expected.replies))
      expect(await node.session.ask(path), path).toMatchObject(fields);
    const written = await node.session.ask("/broker/topics/new/produce?partition=0", "new");
    expect(written).toMatchObject({ offset });
    await node.kill("SIGKILL");
  }
});

test("a directory with a placeholder of 0.5.0 has all its other records after one more repair", async () => {
  const { folder, clock, expected } = await loadFixture("repaired-0.5.0");
  using place = scratch();
  writeFolder(place.dataDir, folder("directory"));
  const report = await run(clock, "repair", place.dataDir, "--accept-loss");
  expect(report.lost).toEqual(expected.lost);
  for (const offset of [expected.next_offset, expected.next_offset + 1]) {
    await using node = await startOn("0.5.0", { dataDir: place.dataDir, env: clock });
    expect(await node.session.ask("/broker/topics/events/produce", "new")).toMatchObject({
      offset,
    });
    const records = await node.session.records("events");
    expect(records.filter((record) => record.offset < expected.next_offset)).toEqual(
      expected.records,
    );
    await node.kill("SIGKILL");
  }
  await run({}, "inspect", place.dataDir);
});
