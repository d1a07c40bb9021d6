// The continuous backup on the binary, with MinIO: restores after the loss of all disks and to a chosen time, fences, deletion,
// and objects that are damaged or missing.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { cpSync, readdirSync } from "node:fs";
import { checkpointsFolder, logFolder, parseLogKey } from "../../../src/engine/bucket/layout.ts";
import { expectKept } from "../../support/process/backup.ts";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { makeTopic, store } from "../../support/process/cluster-client.ts";
import { hasMinio, type Minio, startMinio } from "../../support/process/minio.ts";
import { runCommand, SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, metrics, produce, readAll } from "../../support/process/node-client.ts";

const TEST_MS = 300_000;

let minio: Minio;

const placeOf = (name: string) => bucketPlace(minio, name);

async function write(url: string, topic: string, value: string): Promise<void> {
  expect((await produce(url, { topic, partition: 0 }, value)).status).toBe(200);
}

const valuesOf = async (url: string, topic: string): Promise<readonly string[]> =>
  (await readAll(url, topic, 0)).map(({ value }) => value);

describe.skipIf(!hasMinio())("a backup in a bucket", () => {
  beforeAll(async () => {
    minio = await startMinio();
  }, TEST_MS);
  afterAll(() => minio[Symbol.asyncDispose]());

  test(
    "has every record acknowledged 15 s before three nodes lose their disks under load",
    async () => {
      using place = placeOf("disks");
      await using cluster = await startCluster({ env: place.env });
      await makeTopic(cluster, "orders");
      const acknowledged: {
        readonly value: string;
        readonly offset: number;
        readonly atMs: number;
      }[] = [];
      const endMs = performance.now() + 28_000;
      const load = async (writer: number): Promise<void> => {
        for (let i = 0; performance.now() < endMs; i++) {
          const value = `${writer} ${i} ${"x".repeat(200)}`;
          const [offset = -1] = await store(cluster, "orders", [value]);
          acknowledged.push({ value, offset, atMs: performance.now() });
          // Each `store` searches for the leader, which is costly. The pause is the interval of the uploads.
          await Bun.sleep(100);
        }
      };
      await Promise.all([1, 2].map(load));
      const lostMs = performance.now();
      await Promise.all(cluster.nodes.map((node) => node.kill()));
      for (const node of cluster.nodes) node.wipe();

      expect((await place.restore("restored")).code).toBe(0);
      await using node = await place.start("restored");
      const old = acknowledged.filter(({ atMs }) => atMs < lostMs - 15_000);
      expect(old.length).toBeGreaterThan(10);
      await expectKept(
        node.url,
        "orders",
        new Map(old.map(({ value, offset }) => [value, offset])),
      );
      await write(node.url, "orders", "after the restore");
    },
    TEST_MS,
  );

  test(
    "has the last write of a node that is stopped in order",
    async () => {
      using place = placeOf("stop");
      await using node = await place.start("first", { RF_BACKUP_INTERVAL_MS: "10m" });
      await node.line("checkpoint_stored");
      await createTopic(node.url, "orders", 1);
      await write(node.url, "orders", "last");
      await node.kill("SIGTERM");

      expect((await place.restore("restored")).code).toBe(0);
      await using restored = await place.start("restored");
      expect(await valuesOf(restored.url, "orders")).toEqual(["last"]);
    },
    TEST_MS,
  );

  test(
    "restores the state of a chosen time or index, and refuses one that it lacks",
    async () => {
      using place = placeOf("times");
      await using node = await place.start("first");
      await createTopic(node.url, "orders", 1);
      await place.shipped(node.url);
      const states = [];
      for (const value of ["one", "two", "three"]) {
        await write(node.url, "orders", value);
        states.push(await place.shipped(node.url));
      }

      for (const { index, hash, timeMs } of states) {
        const expected = { applied_index: index, state_hash: hash };
        expect(
          (await place.restore(`at ${index}`, "--to", new Date(timeMs).toISOString())).json,
        ).toMatchObject(expected);
        expect((await place.restore(`to ${index}`, "--index", String(index))).json).toMatchObject(
          expected,
        );
      }
      for (const option of [
        ["--to", "2001-01-01T00:00Z"],
        ["--index", "1000"],
      ]) {
        const { code, err } = await place.restore("none", ...option);
        expect([code, readdirSync(`${place.path}/none`)]).toEqual([10, []]);
        expect(err).toContain(`(index ${states[2]?.index})`);
      }
      await using restored = await place.start(`at ${states[1]?.index}`);
      expect(await valuesOf(restored.url, "orders")).toEqual(["one", "two"]);
      await waitUntil(
        "the restored cluster has its own folder",
        async () => (await place.clusters()).length === 2 || undefined,
      );
      expect((await place.restore("which")).err).toContain("--cluster");
      expect(
        (await place.restore("which", "--cluster", states[0]?.clusterId ?? "")).json.state_hash,
      ).toBe(states[2]?.hash ?? "");
    },
    TEST_MS,
  );

  test.each([
    ["behind", 5, 0],
    ["ahead", 0, 20],
  ])(
    "fences a copied data directory that is %s, which still takes writes",
    async (name, own, copied) => {
      using place = placeOf(name);
      {
        await using node = await place.start("first");
        await createTopic(node.url, "orders", 1);
        await place.shipped(node.url);
        await node.kill("SIGTERM");
      }
      cpSync(`${place.path}/first`, `${place.path}/copy`, { recursive: true });
      {
        await using alone = await startNode({ dataDir: `${place.path}/copy` });
        for (let i = 0; i < copied; i++) await write(alone.url, "orders", `copy ${i}`);
      }
      await using node = await place.start("first");
      for (let i = 0; i <= own; i++) await write(node.url, "orders", `first ${i}`);
      const { hash } = await place.shipped(node.url);
      const keys = await place.keys();

      await using copy = await place.start("copy");
      await copy.line("bucket_diverged");
      await write(copy.url, "orders", "fenced");
      expect(await metrics(copy.url, ["ayder_bucket_fenced"])).toEqual([1]);
      expect(await metrics(node.url, ["ayder_bucket_fenced"])).toEqual([0]);
      expect((await place.keys()).filter((key) => !key.endsWith("/contest"))).toEqual(keys);
      expect((await place.restore("restored")).json.state_hash).toBe(hash);
    },
    TEST_MS,
  );

  test(
    "names a damaged or missing object in verify and restore",
    async () => {
      using place = placeOf("damage");
      await using node = await place.start("first");
      await createTopic(node.url, "orders", 1);
      let clusterId = "";
      for (let i = 0; i < 4; i++) {
        await write(node.url, "orders", `record ${i}`);
        ({ clusterId } = await place.shipped(node.url));
      }
      await node.kill("SIGTERM");
      const [part = "", done = ""] = await place.keys(checkpointsFolder(clusterId));
      const [log = "", next = ""] = (await place.keys(logFolder(clusterId))).slice(-2);
      const expectNamed = async (text: string): Promise<void> => {
        for (const { code, err } of [
          await place.run("verify", place.url),
          await place.restore("restored"),
        ]) {
          expect(err).toContain(text);
          expect(code).toBe(12);
        }
        expect(readdirSync(`${place.path}/restored`)).toEqual([]);
      };

      for (const [key, missing] of [
        [part, part],
        [done, "no complete checkpoint"],
        [log, `${parseLogKey(log)?.last} are missing before ${next}`],
      ] as const) {
        const whole = await minio.bucket.get(`damage/${key}`);
        await minio.bucket.put(
          `damage/${key}`,
          whole.map((byte, at) => (at >= whole.length >> 1 ? ~byte : byte)),
        );
        await expectNamed(key);
        await minio.bucket.delete(`damage/${key}`);
        await expectNamed(missing);
        await minio.bucket.put(`damage/${key}`, whole);
      }
      expect((await place.run("verify", place.url)).json.problems).toEqual([]);
    },
    TEST_MS,
  );

  test(
    "restores packs only as borrowed or taken over, and the heir deletes them after the window",
    async () => {
      using place = placeOf("packs");
      const tiering = { ...SMALL_SEGMENTS, RF_LOCAL_BYTES: String(1 << 20) };
      await using node = await place.start("first", tiering);
      await createTopic(node.url, "orders", 1);
      const values: string[] = [];
      await waitUntil("records are packed", async () => {
        for (let i = 0; i < 10; i++) {
          values.push(`${values.length} ${"x".repeat(60_000)}`);
          await write(node.url, "orders", values.at(-1) ?? "");
        }
        // The second pack is uploaded only after the log names the first.
        return (await place.keys()).filter((key) => key.includes("/pack/")).length > 1 || undefined;
      });
      const { clusterId } = await place.shipped(node.url);
      const file = `${place.path}/file.backup`;
      await place.run("backup", node.url, file);
      await node.kill("SIGTERM");
      for (const from of [place.url, file]) {
        const { code, err } = await place.run("restore", from, `${place.path}/refused`);
        expect([code, readdirSync(`${place.path}/refused`)]).toEqual([64, []]);
        expect(err).toContain("--borrow or --take-over");
      }

      expect((await place.run("verify", place.url)).json.packs).toBeGreaterThan(0);
      const [pack = ""] = await place.keys(`${clusterId}/pack/`);
      const whole = await minio.bucket.get(`packs/${pack}`);
      await minio.bucket.put(
        `packs/${pack}`,
        whole.map((byte, at) => (at === 100 ? ~byte : byte)),
      );
      expect((await place.run("verify", place.url)).json.problems).toEqual([
        expect.stringContaining(pack),
      ]);
      await minio.bucket.delete(`packs/${pack}`);
      expect((await place.run("verify", place.url)).json.problems).toEqual([
        `Cannot use ${pack}: it is missing`,
      ]);
      expect(await place.restore("drill", "--borrow")).toMatchObject({
        code: 0,
        err: expect.stringContaining(pack),
        json: { missing_packs: 1 },
      });
      await minio.bucket.put(`packs/${pack}`, whole);
      expect(await place.keys(`${clusterId}/heir`)).toEqual([]);

      {
        await using astray = await place.start("first", { RF_BUCKET: `${place.url}-other` });
        await astray.line("bucket_foreign");
        expect((await minio.bucket.list("packs-other/")).objects).toEqual([]);
      }

      expect(
        (await place.run("restore", file, `${place.path}/from file`, "--take-over")).code,
      ).toBe(0);
      await using old = await place.start("first", tiering);
      await old.line("bucket_inherited");
      expect((await place.restore("heir", "--take-over")).json.missing_packs).toBe(0);
      await using heir = await place.start("heir", { RF_BACKUP_KEEP_MS: "2000" });
      await waitUntil(
        "the heir has deleted the old backup",
        async () => (await place.keys(logFolder(clusterId))).length === 0 || undefined,
      );
      expect(await valuesOf(heir.url, "orders")).toEqual(values);

      expect((await call(heir.url, "/broker/topics/orders", { method: "DELETE" })).status).toBe(
        200,
      );
      await waitUntil("an idle cluster has only one checkpoint left", async () => {
        const keys = await place.keys();
        return (
          (!keys.some((key) => /\/(pack|log)\//.test(key)) &&
            keys.filter((key) => key.endsWith("/done")).length === 1) ||
          undefined
        );
      });
    },
    TEST_MS,
  );

  test(
    "names what is wrong with a command line, an empty prefix or the credentials",
    async () => {
      using place = placeOf("empty");
      const to = `${place.path}/restored`;
      for (const [code, text, ...argv] of [
        [10, "Cannot find a backup in", place.url, to],
        [64, "<to> is missing", place.url],
        [64, "--to noon: must be", place.url, to, "--to", "noon"],
        [64, "--to --index: give only one", place.url, to, "--to", "5m", "--index", "5"],
        [64, "--borrow --take-over: give only one", place.url, to, "--borrow", "--take-over"],
        [64, "--topic: needs a backup in a file", place.url, to, "--topic", "orders"],
        [64, "--index: needs a backup in a bucket", "node.backup", to, "--index", "5"],
      ] as const)
        expect(await place.run("restore", ...argv)).toMatchObject({
          code,
          err: expect.stringContaining(text),
        });
      const env = { ...place.env, AWS_SECRET_ACCESS_KEY: "wrong" };
      const { code, out } = await runCommand(["verify", place.url, "--json"], { env });
      expect([code, JSON.parse(out).error]).toEqual([1, "bucket_unavailable"]);
    },
    TEST_MS,
  );

  test(
    "takes writes while the bucket is down, reports its lag, and catches up",
    async () => {
      using place = placeOf("down");
      await minio.stop();
      await using node = await place.start("first");
      try {
        await createTopic(node.url, "orders", 1);
        await write(node.url, "orders", "while it is down");
        await node.line("bucket_unreachable");
        await waitUntil(
          "the lag shows",
          async () =>
            ((await metrics(node.url, ["ayder_bucket_backup_lag_seconds"]))[0] ?? 0) > 0 ||
            undefined,
        );
        expect(await metrics(node.url, ["ayder_bucket_reachable"])).toEqual([0]);
      } finally {
        await minio.start();
      }

      const { hash } = await place.shipped(node.url);
      expect((await place.restore("restored")).json.state_hash).toBe(hash);
      await node.line("bucket_reachable");
      // The bucket lists an object before the node learns that its upload has succeeded.
      await waitUntil("the metrics show no lag and a time to restore from", async () => {
        const [lag, from = 0] = await metrics(node.url, [
          "ayder_bucket_backup_lag_seconds",
          "ayder_bucket_restorable_from_seconds",
        ]);
        return lag === 0 && from > 0;
      });
    },
    TEST_MS,
  );
});
