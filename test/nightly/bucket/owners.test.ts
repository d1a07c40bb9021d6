// Second clusters beside one whose history is in MinIO, on the binary: copies of its volume, and restores in a chain.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { cpSync } from "node:fs";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { hasMinio, type Minio, startMinio } from "../../support/process/minio.ts";
import { runCommand, SMALL_SEGMENTS, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics, produce, readAll } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TIERED = { ...SMALL_SEGMENTS, RF_LOCAL_BYTES: "1", RF_BACKUP_KEEP_MS: "1500" };
const RECORDS = 40;
let minio: Minio;

async function fill(url: string, topic: string): Promise<void> {
  await createTopic(url, topic, 1);
  for (let i = 0; i < RECORDS; i++) {
    const value = crypto.getRandomValues(new Uint8Array(50_000)).toHex();
    expect((await produce(url, { topic, partition: 0 }, value)).status).toBe(200);
  }
}

const metric = async (url: string, name: string) =>
  (await metrics(url, [`ayder_bucket_${name}`]))[0];
const claim = (url: string, ...argv: string[]) => runCommand(["claim", ...argv, "--url", url]);

/** A running cluster with packs of the topic `orders`. */
async function production(place: ReturnType<typeof bucketPlace>) {
  const node = await place.start("production", TIERED);
  await fill(node.url, "orders");
  await waitUntil("there are packs", async () =>
    (await place.keys()).some((key) => key.includes("/pack/")),
  );
  return Object.assign(node, await place.shipped(node.url));
}

describe.skipIf(!hasMinio())("a second cluster in the bucket", () => {
  beforeAll(async () => {
    minio = await startMinio();
  });
  afterAll(() => minio[Symbol.asyncDispose]());

  test("that is a copy of a volume stays fenced after it has reclaimed its past and restarted", async () => {
    using place = bucketPlace(minio, "copy");
    await (await production(place)).kill("SIGTERM");
    cpSync(`${place.path}/production`, `${place.path}/copy`, { recursive: true });
    await using node = await place.start("production", TIERED);
    await fill(node.url, "later");
    await place.shipped(node.url);
    {
      await using copy = await place.start("copy", TIERED);
      await copy.line("bucket_diverged");
      await call(copy.url, "/broker/topics/orders", { method: "DELETE" });
      for (const topic of ["one", "two"]) await fill(copy.url, topic);
      await call(copy.url, "/admin/compact", { method: "POST" });
    }
    await node.line("bucket_contested");
    expect(await metric(node.url, "owner_unclear")).toBe(1);
    expect((await claim(node.url)).code).toBe(0);

    await using copy = await place.start("copy", TIERED);

    await copy.line("bucket_diverged");
    const refused = await claim(copy.url);
    expect([refused.code > 0, refused.err]).toEqual([
      true,
      expect.stringContaining("A copy of this cluster"),
    ]);
    await fill(node.url, "last");
    await place.shipped(node.url);
    expect([await metric(node.url, "fenced"), await metric(node.url, "owner_unclear")]).toEqual([
      0, 0,
    ]);
    expect((await readAll(node.url, "orders", 0)).length).toBe(RECORDS);
  });

  test("that replaces a borrower leaves the lender alone, and is displaced only by its name", async () => {
    using place = bucketPlace(minio, "chain");
    await using node = await production(place);
    const others = async (...known: string[]) =>
      (await place.clusters()).filter(
        (one) => one.ranges.length > 0 && !known.includes(one.cluster_id),
      );
    const started = async (name: string, ...known: string[]) => {
      const one = await place.start(name, TIERED);
      const { cluster_id: id } = await waitUntil(
        "it has a backup",
        async () => (await others(...known))[0],
      );
      return Object.assign(one, { id });
    };
    // The window is short, so a sweep can take a checkpoint away from a restore.
    const restore = (name: string, ...more: string[]) =>
      waitUntil("a restore ends", async () => (await place.restore(name, ...more)).code === 0);
    await restore("staging", "--borrow");
    const staging = await started("staging", node.clusterId);
    await staging.kill("SIGTERM");

    await restore("second", "--cluster", staging.id, "--take-over");

    await using second = await started("second", node.clusterId, staging.id);
    const file = `${place.path}/staging.backup`;
    expect((await runCommand(["backup", `${place.path}/staging`, file])).code).toBe(0);
    const again = await place.run("restore", file, `${place.path}/third`, "--take-over");
    expect([again.code, JSON.stringify(again.json)]).toEqual([
      64,
      expect.stringContaining(`--instead-of ${second.id}`),
    ]);
    await call(second.url, "/broker/topics/orders", { method: "DELETE" });
    await waitUntil(
      "staging's backup is gone",
      async () => (await place.keys(`${staging.id}/checkpoint/`)).length === 0,
    );
    expect(await metric(node.url, "fenced")).toBe(0);
    expect((await readAll(node.url, "orders", 0)).length).toBe(RECORDS);
    expect((await claim(second.url, node.clusterId)).err).toContain("belongs to cluster");
  });

  test("finds its marker deleted, and writes it again", async () => {
    using place = bucketPlace(minio, "marker");
    await using node = await production(place);

    await minio.bucket.delete(`marker/${node.clusterId}/cluster`);

    await waitUntil(
      "the marker is back",
      async () => (await place.keys(`${node.clusterId}/cluster`)).length === 1,
    );
    await fill(node.url, "later");
    await place.shipped(node.url);
  });
});
