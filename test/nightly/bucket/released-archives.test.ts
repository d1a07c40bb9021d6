// Archives that a release has written in the order of time open whole: in its directory, its backup and its bucket.

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { FEATURE } from "../../../src/base/model/features.ts";
import {
  newEntryHeader,
  readEntryHeader,
  SEGMENT_DATA_START,
} from "../../../src/engine/log/format/segment.ts";
import { hashOf } from "../../support/process/backup.ts";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { runCommand, SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics, readAll } from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";

const [PARTITIONS, ROUNDS] = [50, 500];
const range = (length) => Array.from({ length }, (_, i) => i);

/** It compresses only beside its copies in the other partitions. */
const messageOf = (round) =>
  range(4)
    .map((part) => Bun.SHA512.hash(`${round} ${part}`, "base64"))
    .join("");

async function writeCopies(url) {
  await createTopic(url, "copies", PARTITIONS);
  for (const value of range(ROUNDS).map(messageOf)) {
    const produce = range(PARTITIONS).map((partition) => ({ topic: "copies", partition, value }));
    const reply = await call(url, "/broker/txn", {
      method: "POST",
      body: JSON.stringify({ produce }),
    });
    expect(reply.status, await reply.text()).toBe(200);
  }
}

/** Such an archive begins with an entry of the term 2. */
const archivesInTime = (cwd) =>
  [...new Bun.Glob("**/*.{archive,archive.zst}").scanSync({ cwd, absolute: true })].filter(
    (file) => {
      const stored = readFileSync(file);
      const plain = file.endsWith(".zst") ? Bun.zstdDecompressSync(stored) : stored;
      const lead = newEntryHeader();
      readEntryHeader(new DataView(plain.buffer, plain.byteOffset), SEGMENT_DATA_START, lead);
      return lead.term === 2;
    },
  ).length;

for (const release of RELEASES.filter(({ featureLevel }) => featureLevel >= FEATURE.timeArchives))
  test.if(release.isBuilt && hasMinio())(
    `the directory, the backup and the bucket of ${release.version} have archives in the order of time`,
    async () => {
      await using minio = await startMinio();
      using place = bucketPlace(minio, "copies");
      const startOld = (env) =>
        startNode({
          dataDir: `${place.path}/data`,
          program: release.program,
          env: { ...SMALL_SEGMENTS, ...env },
        });
      await using writer = await startOld({ RF_COMPRESS_AFTER_MS: "0" });
      await writeCopies(writer.url);
      await waitUntil(
        "three files are sorted",
        async () => (await metrics(writer.url, ["ayder_sorted_segments_total"]))[0] >= 3,
      );
      await writer.kill("SIGTERM");

      // The bucket comes later, so that its first checkpoint has the archives.
      await using old = await startOld({ ...place.env, RF_BACKUP_INTERVAL_MS: "100" });
      // The node's claim to the bucket changes its state, and precedes the first upload.
      await waitUntil("the bucket has a backup", async () => (await place.clusters()).length > 0);
      const { hash } = await place.shipped(old.url);
      const backup = `${place.path}/backup`;
      expect((await runCommand(["backup", old.url, backup], release)).code).toBe(0);
      await old.kill("SIGKILL");
      expect((await place.restore("of-bucket")).code).toBe(0);
      expect((await place.run("restore", backup, `${place.path}/of-file`)).code).toBe(0);

      for (const name of ["data", "of-file", "of-bucket"]) {
        const dataDir = `${place.path}/${name}`;
        expect(archivesInTime(dataDir), name).toBeGreaterThanOrEqual(3);
        // The state hash includes the feature level.
        const env = { ...SMALL_SEGMENTS, RF_FEATURE_LEVEL_MAX: `${release.featureLevel}` };
        await using node = await startNode({ dataDir, env });
        expect(await hashOf(node.url), name).toBe(hash);
        for (const partition of range(PARTITIONS))
          expect((await readAll(node.url, "copies", partition)).map(({ value }) => value)).toEqual(
            range(ROUNDS).map(messageOf),
          );
      }
    },
    300_000,
  );
