// `ayder repair` on the binary: drawn damage, a cut with its saved records and a bucket, and what earlier repairs have left.

import { expect, setDefaultTimeout, test } from "bun:test";
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { NodeFiles } from "../../../src/adapters/io/mod.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { hurt } from "../../support/log/hurts.ts";
import { Prng } from "../../support/prng.ts";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { makeCluster } from "../../support/process/cluster.ts";
import { liveManifest } from "../../support/process/data-directory.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { runCommand, SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import {
  call,
  createTopic,
  metrics,
  produce,
  produceBatch,
  readAll,
} from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";
import { runs, SEED } from "../../support/seeded.ts";

setDefaultTimeout(300_000);
const ENV = { ...SMALL_SEGMENTS, RF_COMPRESS_AFTER_MS: "0" };

async function ask(url: string, path: string, body?: unknown, method = "POST") {
  const init =
    body === undefined
      ? {}
      : { method, body: typeof body === "string" ? body : JSON.stringify(body) };
  return JSON.parse(await (await call(url, path, init)).text());
}

async function repair(dataDir: string, options = {}) {
  const { code, out } = await runCommand(["repair", dataDir, "--accept-loss", "--json"], options);
  return { code, ...JSON.parse(out) };
}

/** Writes several segments to two partitions, beside a topic that is deleted. Returns each record with its entry. */
async function fill(url: string, rounds = 60) {
  await createTopic(url, "orders", 2);
  await createTopic(url, "gone", 1);
  await ask(url, "/broker/groups/orders/workers", { mode: "queue" }, "PUT");
  const records = [];
  for (let round = 0; round < rounds; round++) {
    const partition = round % 2;
    const values = Array.from({ length: 50 }, (_, i) => `${round} ${i} `.padEnd(1500, "order "));
    const { offset, batchId } = await produceBatch(url, { topic: "orders", partition }, values);
    records.push(...values.map((value, i) => ({ partition, offset: offset + i, value, batchId })));
    if (round < 12) await produce(url, { topic: "gone" }, "x".repeat(200_000));
    if (round === 12) await call(url, "/broker/topics/gone", { method: "DELETE" });
  }
  return records;
}

const valuesOf = async (url: string, partition: number) =>
  (await readAll(url, "orders", partition)).map(({ value }) => value);

/** The directory is clean, its backup restores, and a member joins. `check` gets the address of each such node. */
async function expectOrdinary(dataDir: string, check: (url: string) => Promise<void>) {
  expect(await runCommand(["inspect", dataDir])).toMatchObject({ code: 0 });
  const dataDirOf = (number: number) => (number === 0 ? dataDir : undefined);
  await using cluster = await makeCluster({ nodes: 1, spares: 1, env: ENV, dataDirOf });
  const [first, second] = [cluster.node(0), cluster.node(1)];
  const RF_HA_NODES = cluster.nodes.map(({ id, raftAddress }) => `${id}:${raftAddress}:100`).join();
  for (const node of cluster.nodes) node.start({ RF_HA_NODES });
  await cluster.ready([first]);
  await check(first.url);
  const added = { node_id: second.id, advertise_addr: second.raftAddress, http_addr: second.url };
  expect(await cluster.change("membership/add", added)).toMatchObject({ status: 200 });
  await cluster.ready();
  await cluster.same();
  await check(second.url);
  const folder = testDirectory();
  expect(await runCommand(["backup", first.url, `${folder}/backup`])).toMatchObject({ code: 0 });
  expect(await runCommand(["restore", `${folder}/backup`, `${folder}/data`])).toMatchObject({
    code: 0,
  });
  await using restored = await startNode({ dataDir: `${folder}/data`, env: ENV });
  await check(restored.url);
}

const isIn = (lost, { partition, offset }) =>
  lost.some(
    (one) => one.partition === partition && one.first_offset <= offset && offset < one.next_offset,
  );

test("after drawn damage, a node has the records of some entry but for those reported, and is ordinary", async () => {
  const original = testDirectory();
  await using writer = await startNode({ dataDir: original, env: ENV });
  const records = await fill(writer.url);
  await ask(writer.url, "/admin/compact", {});
  await waitUntil("an archive", () => readdirSync(original).some((name) => /archive/.test(name)));
  await writer.kill("SIGTERM");
  for (let seed = 0; seed < runs(4); seed++) {
    const dataDir = testDirectory();
    cpSync(original, dataDir, { recursive: true });
    const how = hurt(new NodeFiles(dataDir), new Prng(1000 * SEED + seed));
    const { code, message, lost, cut_index: cut } = await repair(dataDir);
    if (code !== 0) expect(message, how).toContain("Nothing was changed. Restore a backup");
    else
      await expectOrdinary(dataDir, async (url) => {
        const kept = records.filter((one) => one.batchId <= (cut ?? Infinity) && !isIn(lost, one));
        for (const partition of [0, 1])
          expect(await valuesOf(url, partition), how).toEqual(
            kept.filter((one) => one.partition === partition).map(({ value }) => value),
          );
      });
  }
});

/** Overwrites the commands behind a text in the newest segment that has it. */
function loseEntry(dataDir: string, text: string): void {
  for (const name of readdirSync(dataDir).filter((one) => one.endsWith(".log"))) {
    const bytes = readFileSync(`${dataDir}/${name}`);
    const at = bytes.indexOf(text);
    if (at >= 0) writeFileSync(`${dataDir}/${name}`, bytes.fill(7, at, at + text.length + 8));
  }
}

test.skipIf(!hasMinio())(
  "after a cut, the later records and keys load again, and the bucket goes on",
  async () => {
    await using minio = await startMinio();
    using place = bucketPlace(minio, "repair");
    const env = { ...ENV, RF_LOCAL_BYTES: "4MiB" };
    await using before = await place.start("data", env);
    const records = await fill(before.url, 100);
    await waitUntil("packs", async () =>
      (await place.keys()).some((key) => key.includes("/pack/")),
    );
    await place.shipped(before.url);
    await before.kill("SIGTERM");
    // No file is reclaimed behind the cut.
    await using quiet = await place.start("data", { ...ENV, RF_LOCAL_BYTES: "1GiB" });
    await Bun.sleep(2000);
    await createTopic(quiet.url, "twice", 1);
    await ask(quiet.url, "/kv/config/old", "to be deleted");
    await produce(quiet.url, { topic: "orders", partition: 0 }, "in the lost entry");
    const later = await produce(quiet.url, { topic: "orders", partition: 0 }, "behind the cut");
    await ask(quiet.url, "/kv/config/new", "set later");
    await call(quiet.url, "/kv/config/old", { method: "DELETE" });
    await call(quiet.url, "/broker/topics/twice", { method: "DELETE" });
    await createTopic(quiet.url, "twice", 1);
    await produce(quiet.url, { topic: "twice" }, "of the second");
    await createTopic(quiet.url, "young", 3);
    await produce(quiet.url, { topic: "young", partition: 1 }, "in a new topic");
    const logIdOf = async (url: string) =>
      (await call(url, "/broker/consume/orders/g?limit=1")).headers.get("ayder-log-id");
    const logId = await logIdOf(quiet.url);
    await place.shipped(quiet.url);
    await quiet.kill("SIGTERM");
    loseEntry(`${place.path}/data`, "in the lost entry");

    const report = await runCommand(["repair", `${place.path}/data`]);
    expect([report.code, report.out]).toEqual([
      3,
      expect.stringContaining("Try ayder restore first"),
    ]);
    const { saved_file: file, steps, ...plan } = await repair(`${place.path}/data`);
    expect(plan).toMatchObject({
      code: 0,
      lost: [{ topic: "orders", partition: 0, first_offset: 2500, next_offset: 2501 }],
      undone_deletions: [{ topic: "twice" }],
      cut_index: later.batchId - 2,
      skipped_offsets: 1e9,
    });
    expect(steps).toEqual([
      expect.stringContaining(`ayder reload ${file}`),
      expect.stringContaining("ayder claim --force"),
      expect.stringContaining("check the retention"),
    ]);

    await using node = await place.start("data", env);
    expect(await logIdOf(node.url)).not.toBe(logId);
    const command = (...words: string[]) => runCommand(words, { env: { AYDER_URL: node.url } });
    expect(await command("reload", file)).toMatchObject({ code: 0 });
    const kept = records.filter(({ partition }) => partition === 0).map(({ value }) => value);
    expect(await valuesOf(node.url, 0)).toEqual([...kept, "behind the cut"]);
    expect((await readAll(node.url, "orders", 0)).at(-1)?.offset).toBe(kept.length + 1e9);
    expect(await readAll(node.url, "young", 1)).toMatchObject([
      { value: "in a new topic", offset: 1e9 },
    ]);
    expect(await readAll(node.url, "twice", 0)).toEqual([]);
    expect(JSON.stringify(await ask(node.url, "/broker/topics"))).toContain("recovered-");
    expect(await ask(node.url, "/kv/config/new")).toMatchObject({ value: btoa("set later") });
    expect((await call(node.url, "/kv/config/old")).status).toBe(404);
    expect(await ask(node.url, "/broker/groups/orders/workers")).toMatchObject({
      ready: records.length + 1,
      lost: 0,
    });

    await node.line("bucket_diverged");
    expect(await command("claim", "--force")).toMatchObject({ code: 0 });
    // The hole moves to a pack, too.
    const values = Array.from({ length: 200 }, () => "x".repeat(1500));
    for (let i = 0; i < 30; i++)
      await produceBatch(node.url, { topic: "orders", partition: 0 }, values);
    await place.shipped(node.url);
    expect(await place.restore("again", "--borrow")).toMatchObject({
      code: 0,
      json: { missing_packs: 0 },
    });
    expect((await valuesOf(node.url, 0)).length).toBe(kept.length + 6001);
  },
);

const release = RELEASES.find(({ version }) => version === "0.5.0");

test.skipIf(!release?.isBuilt)(
  "a directory that 0.5.0 has repaired opens as before, and can be made ordinary",
  async () => {
    const dataDir = testDirectory();
    await using old = await startNode({ dataDir, env: SMALL_SEGMENTS, program: release?.program });
    const records = await fill(old.url);
    await produce(old.url, { topic: "orders", partition: 0 }, "in the lost entry");
    // The segment of the middle record has only orders. An earlier one has the deletion of a topic.
    const index = Number(records[records.length / 2].batchId);
    const fromMiddle = () =>
      liveManifest(dataDir).segments.filter((one) => one.isDerived && one.lastIndex >= index);
    await waitUntil("two indexed segments", () => fromMiddle().length >= 2);
    await old.kill("SIGTERM");
    const [{ sequence }] = fromMiddle();
    for (const kind of ["log", "index"])
      rmSync(`${dataDir}/${`${sequence}`.padStart(12, "0")}.${kind}`);
    loseEntry(dataDir, "in the lost entry");
    const { code, lost } = await repair(dataDir, release);
    expect([code, lost.length]).toEqual([0, 2]);

    await using node = await startNode({ dataDir, env: ENV });
    const { offset } = await produce(
      node.url,
      { topic: "orders", partition: 0 },
      "after the repair",
    );
    await ask(node.url, "/admin/compact", {});
    await waitUntil(
      "compression",
      async () => ((await metrics(node.url, ["ayder_log_live_bytes"]))[0] ?? 0) > 0,
    );
    await expect(valuesOf(node.url, 0)).rejects.toThrow("records_damaged");
    await node.kill("SIGTERM");

    expect(await repair(dataDir)).toMatchObject({ code: 0, lost, cut_index: null });
    const kept = records.filter((one) => !isIn(lost, one));
    await expectOrdinary(dataDir, async (url) => {
      const values = kept.filter(({ partition }) => partition === 0).map(({ value }) => value);
      expect(await valuesOf(url, 0)).toEqual([...values, "after the repair"]);
      expect((await readAll(url, "orders", 0)).at(-1)?.offset).toBe(offset);
    });
    const restoredDir = `${testDirectory()}/data`;
    expect((await runCommand(["backup", dataDir, `${restoredDir}.backup`])).code).toBe(0);
    expect((await runCommand(["restore", `${restoredDir}.backup`, restoredDir])).code).toBe(0);
    await using alone = await startNode({ dataDir: restoredDir, env: ENV });
    expect(await ask(alone.url, "/broker/groups/orders/workers")).toMatchObject({
      ready: kept.length + 1,
      lost: records.length - kept.length,
    });
  },
);
