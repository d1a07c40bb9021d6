// What every release has stored opens whole, and answers as that release did. `test/releases` has the fixtures.

import { afterAll, afterEach, describe, expect, spyOn, test } from "bun:test";
import { ZSTD } from "../../../src/adapters/s3/zstd.ts";
import {
  type BackupLocation,
  contentsOf,
  listClusters,
  restoreFrom,
} from "../../../src/engine/bucket/mod.ts";
import { BackupParser, Restore } from "../../../src/engine/log/mod.ts";
import { examine, readAll } from "../../releases/everything.ts";
import { expectAnswers } from "../../releases/expect-answers.ts";
import { loadFixture, versionsWith } from "../../releases/fixture.ts";
import { bucketWith, diskWith, serveInProcess } from "../../releases/in-process.ts";
import { bulk } from "../../releases/parts/bulk.ts";
import { isSince } from "../../releases/session.ts";
import { SimNode, simDisk } from "../../support/sim/node.ts";

const NEW_NODE = { nodeId: "node1", randomId: () => "7".repeat(32) };
const { now } = Date;
const clock = spyOn(Date, "now");
afterEach(() => clock.mockImplementation(now));
afterAll(() => clock.mockRestore());

async function restoredDisk(place: BackupLocation, state: "oldest" | "newest") {
  const contents = await contentsOf(place);
  const target = state === "oldest" ? { index: contents.checkpoints[0]?.index } : {};
  const disk = simDisk();
  const onDamage = (message: string) => expect.unreachable(message);
  (
    await restoreFrom(place, contents, { ...NEW_NODE, files: disk.files, target, onDamage })
  ).fence();
  return disk;
}

for (const version of versionsWith("node"))
  describe(`release ${version}`, () => {
    let loading: ReturnType<typeof loadFixture> | undefined;
    const load = async () => {
      loading ??= loadFixture(`node-${version}`);
      const fixture = await loading;
      clock.mockImplementation(() => now() + fixture.shiftMs);
      return fixture;
    };

    test("its directory opens whole, and its keys, leases and producers go on", async () => {
      const { folder, expected } = await load();
      const { notes, hash, answers } = expected.directory;
      // The hash includes the feature level, which the first election raises.
      const replayed = new SimNode(diskWith(folder("directory")));
      expect(replayed.broker.stateHash().hash).toBe(hash);
      await using node = await serveInProcess(version, diskWith(folder("directory")));
      expectAnswers(await examine(node.session, notes, true), answers);
      if (!isSince(version, "0.2.0") || isSince(version, "0.6.0")) return;
      // These releases counted a job that they had dropped. It must not return with a dead-letter topic.
      const queue = "/broker/groups/early.orderedQueue/mailer";
      await node.session.put(queue, { mode: "queue", order: "key", dead_letter: "letters" });
      expect(await node.session.ask(queue)).toMatchObject({ dead_letter: "letters", dead: 0 });
    });

    test("its backup is restored whole", async () => {
      const { file, expected } = await load();
      const disk = simDisk();
      const restore = new Restore(disk.files, NEW_NODE);
      const parser = new BackupParser(restore);
      parser.feed(file("backup"));
      parser.end();
      restore.finish();
      restore.fence();
      await using node = await serveInProcess(version, disk);
      expectAnswers(await readAll(node.session), expected.backup.answers.read);
    });

    if (!isSince(version, "0.3.0")) return;
    test("its bucket is restored whole, with its packs", async () => {
      const { folder, expected } = await load();
      const { clusterId, answers } = expected.bucket;
      using bucket = bucketWith(folder("bucket"));
      const disk = await restoredDisk({ bucket, zstd: ZSTD, clusterId }, "newest");
      await using node = await serveInProcess(version, disk, bucket);
      expectAnswers(await readAll(node.session), answers.read);
    });

    if (!isSince(version, "0.8.0")) return;
    test("its checkpoint with archives in the order of time is restored", async () => {
      const { folder, expected } = await load();
      using bucket = bucketWith(folder("bucket"));
      // The cluster that was taken over had no packs yet at its first checkpoint.
      const clusterId = (await listClusters(bucket)).find((id) => id !== expected.bucket.clusterId);
      const disk = await restoredDisk({ bucket, zstd: ZSTD, clusterId }, "oldest");
      await using node = await serveInProcess(version, disk);
      const answers = expected.bucket.answers.read["early.bulk"];
      expect(await bulk.read(node.session, "early.bulk")).toEqual(answers);
    });
  });

test("a directory opens in which 0.2.0 has acknowledged a job twice", async () => {
  const { folder, expected } = await loadFixture("twice-0.2.0");
  await using node = await serveInProcess("0.2.0", diskWith(folder("directory")));
  for (const [path, fields] of Object.entries(expected.replies))
    expect(await node.session.ask(path), path).toMatchObject(fields);
});
