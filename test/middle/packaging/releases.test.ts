// The two promises to the users of each release: the names that its programs use still exist, and the data that it stored
// opens whole. `test/build-previous.sh` builds the required binaries.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { FEATURE } from "../../../src/base/model/features.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { hashOf } from "../../support/process/backup.ts";
import { commandNames, httpNames, metricNames } from "../../support/process/interface.ts";
import {
  program,
  type RunningNode,
  runCommand,
  SMALL_SEGMENTS,
  startNode,
} from "../../support/process/node.ts";
import {
  call,
  commit,
  committedOffset,
  createTopic,
  produce,
  produceBatch,
  readAll,
} from "../../support/process/node-client.ts";
import { RELEASES, type Release } from "../../support/process/releases.ts";
import { hasAllCases } from "../../support/seeded.ts";

setDefaultTimeout(300_000);
const HOUR_MS = 3_600_000;
const QUEUE = { topic: "jobs", group: "mailer" };
const QUEUE_PATH = "/broker/groups/jobs/mailer";
const BYTES = new Uint8Array([0, 255, 10, 200]);

/** Sends a request that must succeed, and returns its JSON. */
async function ask<Reply = object>(
  url: string,
  path: string,
  body?: object | string,
  method = "POST",
): Promise<Reply> {
  const text = typeof body === "object" ? JSON.stringify(body) : body;
  const reply = await call(url, path, text === undefined ? {} : { method, body: text });
  const answer = await reply.text();
  expect(reply.status, `${path}: ${answer}`).toBe(200);
  return JSON.parse(answer);
}

const lease = async (url: string) =>
  (
    await ask<{ messages: { lease: string; value: string }[] }>(url, "/broker/lease", {
      ...QUEUE,
      limit: 10,
    })
  ).messages;

const hasQueues = ({ featureLevel }: Release): boolean => featureLevel >= FEATURE.queues;

/** Writes several segments of records, a group's offset and keys. */
async function writeData(url: string): Promise<void> {
  await createTopic(url, "events", 2);
  for (let batch = 0; batch < 8; batch++) {
    const values = Array.from({ length: 300 }, (_, i) => `${batch}-${i}-`.padEnd(1000, "x"));
    expect(
      (await produceBatch(url, { topic: "events", partition: batch % 2 }, values)).status,
    ).toBe(200);
  }
  expect(
    (await produce(url, { topic: "events", partition: 0, idempotencyKey: "once" }, BYTES)).status,
  ).toBe(200);
  expect(await commit(url, "events", "billing", 1, 77)).toBe(200);
  await ask(url, "/kv/config/kept", "first");
  await ask(url, "/kv/config/kept", "second");
  await ask(url, `/kv/config/expiring?ttl_ms=${HOUR_MS}`, "soon");
}

/** Leaves a queue with one job in each state. Returns the lease that is still held. */
async function writeQueue(url: string): Promise<string> {
  await createTopic(url, "jobs", 1);
  await ask(url, QUEUE_PATH, { mode: "queue", dead_letter: "jobs.dead", lease_ms: HOUR_MS }, "PUT");
  await produceBatch(url, { topic: "jobs" }, ["done", "dead", "leased"]);
  const [done, dead, leased] = (await lease(url)).map((job) => job.lease);
  await ask(url, "/broker/settle", { ...QUEUE, ack: [done], reject: [{ lease: dead }] });
  await ask(url, `/broker/topics/jobs/produce?delay_ms=${HOUR_MS}`, "delayed");
  await produce(url, { topic: "jobs" }, "ready");
  // The lease has more time left than a restart can give it, so the state hash stays.
  await ask(url, QUEUE_PATH, { mode: "queue", dead_letter: "jobs.dead", lease_ms: 600_000 }, "PUT");
  return leased ?? "";
}

const contentOf = async (url: string) => ({
  hash: await hashOf(url),
  records: [await readAll(url, "events", 0), await readAll(url, "events", 1)],
  committed: await committedOffset(url, "events", "billing", 1),
  keys: await Promise.all(
    ["kept", "expiring"].map(async (key) => {
      const { value, cas } = await ask<{ value: string; cas: number }>(url, `/kv/config/${key}`);
      return { value, cas };
    }),
  ),
});

/** Listing them starts the program once for each command, so all releases share the list. */
let currentCommands: ReturnType<typeof commandNames> | undefined;

for (const release of hasAllCases ? RELEASES : RELEASES.slice(-1))
  describe.if(release.isBuilt)(`release ${release.version}`, () => {
    let folder: string;
    let clean: () => void;
    let content: Awaited<ReturnType<typeof contentOf>>;
    let held: string;
    let names: Readonly<Record<"http" | "metrics", readonly string[]>>;
    /** The program under test, with data of its own. */
    let current: RunningNode;

    const fill = async (url: string): Promise<string> => {
      await writeData(url);
      return hasQueues(release) ? await writeQueue(url) : "";
    };

    beforeAll(async () => {
      ({ path: folder, clean } = temporaryDirectory());
      await using old = await startNode({
        dataDir: join(folder, "data"),
        program: release.program,
        env: SMALL_SEGMENTS,
      });
      held = await fill(old.url);
      content = await contentOf(old.url);
      names = { http: await httpNames(old.url), metrics: await metricNames(old.url) };
      expect(await runCommand(["backup", old.url, join(folder, "backup")], release)).toMatchObject({
        code: 0,
      });
      expect((await old.kill("SIGTERM")).code).toBe(0);
      current = await startNode({ dataDir: join(folder, "current"), env: SMALL_SEGMENTS });
    });
    afterAll(async () => {
      await current?.[Symbol.asyncDispose]();
      clean();
    });

    function expectAll(before: readonly string[], now: readonly string[], sample: string): void {
      expect(before).toContain(sample);
      expect([...new Set(before).difference(new Set(now))]).toEqual([]);
    }

    async function expectWhole(dataDir: string): Promise<void> {
      // The state hash includes the feature level, so it is compared before the level rises.
      const env = { ...SMALL_SEGMENTS, RF_FEATURE_LEVEL_MAX: String(release.featureLevel) };
      await using unchanged = await startNode({ dataDir, env });
      expect(await contentOf(unchanged.url)).toEqual(content);
      await unchanged.kill("SIGTERM");
      await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
      const { url } = node;
      expect(content.records.map(({ length }) => length)).toEqual([1201, 1200]);
      expect(await contentOf(url)).toEqual({ ...content, hash: expect.any(String) });
      const again = await produce(
        url,
        { topic: "events", partition: 0, idempotencyKey: "once" },
        BYTES,
      );
      expect(again).toMatchObject({ offset: 1200, isDuplicate: true });
      if (!hasQueues(release)) return;
      expect((await lease(url)).map(({ value }) => value)).toEqual(["ready"]);
      expect(await ask(url, QUEUE_PATH)).toMatchObject({
        ready: 0,
        leased: 2,
        delayed: 1,
        dead: 1,
      });
      await ask(url, "/broker/settle", { ...QUEUE, ack: [held] });
      expect(await ask(url, QUEUE_PATH)).toMatchObject({ leased: 1 });
      await ask(url, "/broker/redrive", { from: "jobs.dead" });
      expect((await lease(url)).map(({ value }) => value)).toEqual(["dead"]);
    }

    test("every route, parameter, body member and reply field still exists", async () => {
      // Every change is strict, and takes the parameter without listing it. Ingest refuses a repeat that differs.
      const dropped = /^(post|put|delete) \S+ query strict\b|\/ingest reply .*\.differs$/;
      await ask(current.url, "/broker/retention?strict=1", { topic: "*", ttl_ms: 0 });
      expectAll(
        names.http.filter((name) => !dropped.test(name)),
        await httpNames(current.url),
        "post /broker/commit body application/json $.group",
      );
    });

    test("every metric still exists, with its type and labels", async () => {
      await fill(current.url);
      await contentOf(current.url);
      expectAll(
        names.metrics,
        await metricNames(current.url),
        "/metrics ayder_http_requests_total{route}",
      );
    });

    test("every setting, command and flag still exists", async () => {
      currentCommands ??= commandNames(program);
      expectAll(
        await commandNames(release.program),
        await currentCommands,
        "ayder restore --node-id",
      );
    });

    test("its data directory opens whole, with the same state hash", () =>
      expectWhole(join(folder, "data")));

    test("its backup is restored whole, with the same state hash", async () => {
      const dataDir = join(folder, "restored");
      expect(await runCommand(["restore", join(folder, "backup"), dataDir])).toMatchObject({
        code: 0,
      });
      await expectWhole(dataDir);
    });

    // Earlier releases have other commands and messages.
    test.if(
      release.featureLevel >= FEATURE.compressedFiles &&
        release.featureLevel < FEATURE.sortedArchives,
    )("its commands refuse a directory and the backups of format 7", async () => {
      const [dataDir, full, later, target] = ["newer", "full", "later", "target"].map((name) =>
        join(folder, name),
      ) as [string, string, string, string];
      const expectRefused = async (...words: string[]): Promise<void> => {
        const { code, out, err } = await runCommand(words, release);
        expect(out + err, words.join(" ")).toContain("format 7");
        expect(code, words.join(" ")).not.toBe(0);
      };
      await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
      await writeData(node.url);
      expect((await runCommand(["backup", node.url, full])).code).toBe(0);
      expect((await runCommand(["backup", node.url, later, "--since", full])).code).toBe(0);
      await expectRefused("backup", node.url, target);
      for (const backup of [full, later]) {
        await expectRefused("verify", backup);
        await expectRefused("restore", backup, target);
        await expectRefused("restore", backup, node.url, "--topic", "events", "--as", "again");
      }
      await node.kill("SIGTERM");
      await expectRefused("backup", dataDir, target);
      await expectRefused("inspect", dataDir);
      await expectRefused("repair", dataDir);
    });

    // That release commits both acknowledgements, and then cannot apply them.
    test.if(release.version === "0.2.0")(
      "a directory opens in which a transaction has acknowledged a job twice",
      async () => {
        const dataDir = join(folder, "twice");
        await using old = await startNode({
          dataDir,
          program: release.program,
          env: SMALL_SEGMENTS,
        });
        const twice = await writeQueue(old.url);
        const body = JSON.stringify({
          settle: [{ ...QUEUE, ack: [twice, twice] }],
          kv: [{ op: "put", key: "config/sent", value: "yes" }],
        });
        await call(old.url, "/broker/txn", { method: "POST", body }).catch(() => undefined);
        expect((await old.exited).code).not.toBe(0);

        for (let start = 0; start < 2; start++) {
          await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
          expect(await ask(node.url, QUEUE_PATH)).toMatchObject({
            ready: 1,
            leased: 0,
            delayed: 1,
            dead: 1,
          });
          expect(await ask(node.url, "/kv/config/sent")).toMatchObject({ value: btoa("yes") });
          expect((await node.kill("SIGTERM")).code).toBe(0);
        }
        expect(await runCommand(["inspect", dataDir])).toMatchObject({ code: 0 });
      },
    );
  });
