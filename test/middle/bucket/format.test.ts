// The format number of a backup in MinIO across the upgrade to feature level 6.

import { expect, test } from "bun:test";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { runCommand } from "../../support/process/node.ts";
import { createTopic } from "../../support/process/node-client.ts";
import { RELEASES, releaseOf } from "../../support/process/releases.ts";

const OLD = releaseOf("0.5.0");

test.skipIf(!hasMinio() || !OLD.isBuilt)(
  "older releases refuse a bucket once its log has level 6",
  async () => {
    await using minio = await startMinio();
    using place = bucketPlace(minio, "format");
    await using before = await place.start("data", {}, OLD.program);
    await createTopic(before.url, "orders", 1);
    await place.shipped(before.url);
    await before.kill("SIGTERM");
    await using node = await place.start("data");
    await node.line("checkpoint_stored");
    const { hash } = await place.shipped(node.url);

    for (const { version, program, isBuilt } of RELEASES) {
      if (!isBuilt || !["0.4.0", "0.5.0"].includes(version)) continue;
      for (const words of [
        ["verify", place.url],
        ["restore", place.url, `${place.path}/old`],
      ]) {
        const { code, out, err } = await runCommand(words, { program, env: place.env });
        expect(out + err).toContain("format 7");
        expect(code).not.toBe(0);
      }
    }
    expect(await place.restore("new")).toMatchObject({ code: 0, json: { state_hash: hash } });
    expect(await Bun.file(`${place.path}/new/meta.json`).text()).toContain('"format":7');
  },
  // Longer than any of its waits, so that one in vain names itself.
  240_000,
);
