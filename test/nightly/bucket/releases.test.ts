// The bucket of each release opens whole: its backup, and the packs that hold the only copy of old records.

import { expect, test } from "bun:test";
import { FEATURE } from "../../../src/base/model/features.ts";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { createTopic, metrics, produceBatch, readAll } from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";

const TIERED = { ...SMALL_SEGMENTS, RF_LOCAL_BYTES: "1" };

for (const release of RELEASES.filter(({ featureLevel }) => featureLevel >= FEATURE.packs))
  test.if(release.isBuilt && hasMinio())(
    `the bucket of ${release.version} is verified, restored, and continued by its upgraded node`,
    async () => {
      await using minio = await startMinio();
      using place = bucketPlace(minio, "released");
      const values: string[] = [];
      const packs = async () => (await place.keys()).filter((key) => key.includes("/pack/")).length;
      const writePacks = async (url: string): Promise<void> => {
        const before = await packs();
        await waitUntil("more records move to the bucket", async () => {
          const more = Array.from({ length: 50 }, (_, i) =>
            `${values.length + i}`.padEnd(8000, "x"),
          );
          expect((await produceBatch(url, { topic: "orders" }, more)).status).toBe(200);
          values.push(...more);
          return (await packs()) > before + 1;
        });
      };
      const expectAll = async (url: string): Promise<void> => {
        const read = (await readAll(url, "orders", 0)).map(({ value }) => value);
        expect(Bun.hash(read.join())).toBe(Bun.hash(values.join()));
        const [packReads] = await metrics(url, ["ayder_bucket_read_seconds_count"]);
        expect(packReads).toBeGreaterThan(0);
      };
      await using old = await startNode({
        dataDir: `${place.path}/data`,
        program: release.program,
        env: { ...place.env, ...TIERED, RF_BACKUP_INTERVAL_MS: "100" },
      });
      await createTopic(old.url, "orders", 1);
      await writePacks(old.url);
      const state = await place.shipped(old.url);
      await old.kill("SIGTERM");

      expect(await place.run("verify", place.url)).toMatchObject({ code: 0 });
      const { json } = await place.restore("copy", "--borrow", "--index", `${state.index}`);
      expect(json).toMatchObject({ state_hash: state.hash });
      await using node = await place.start("data", TIERED);
      await expectAll(node.url);
      await writePacks(node.url);
      await place.shipped(node.url);
      await node.kill("SIGTERM");

      expect(await place.restore("heir", "--take-over")).toMatchObject({ code: 0 });
      await using heir = await place.start("heir", TIERED);
      await expectAll(heir.url);
    },
    300_000,
  );
