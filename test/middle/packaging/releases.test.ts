// The names that the programs of each release use still exist, and its commands refuse data that they would misread.
// `test/build-previous.sh` builds the required binaries.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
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
  createTopic,
  produce,
  produceBatch,
  readAll,
} from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";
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

/** Leaves a queue with one job in each state. */
async function writeQueue(url: string): Promise<void> {
  await createTopic(url, "jobs", 1);
  await ask(url, QUEUE_PATH, { mode: "queue", dead_letter: "jobs.dead", lease_ms: HOUR_MS }, "PUT");
  await produceBatch(url, { topic: "jobs" }, ["done", "dead", "leased"]);
  const [done, dead] = (await lease(url)).map((job) => job.lease);
  await ask(url, "/broker/settle", { ...QUEUE, ack: [done], reject: [{ lease: dead }] });
  await ask(url, `/broker/topics/jobs/produce?delay_ms=${HOUR_MS}`, "delayed");
  await produce(url, { topic: "jobs" }, "ready");
}

async function readData(url: string): Promise<void> {
  await readAll(url, "events", 0);
  await ask(url, "/kv/config/kept");
}

/** Names that a release has and this version lacks, for an accepted reason. */
interface Dropped {
  /** The last release that has them. */
  readonly until: string;
  readonly names: RegExp;
  readonly reason: string;
}

const DROPPED_FROM_HTTP: readonly Dropped[] = [
  {
    until: "0.9.0",
    names: /^(post|put|delete) \S+ query strict\b/,
    reason: "Every change is strict, and takes the parameter without listing it.",
  },
  {
    until: "0.9.0",
    names: /\/ingest reply .*\.differs$/,
    reason: "Ingest refuses a repeat that differs.",
  },
  {
    until: "0.9.0",
    names: /=upgrade_pending$/,
    reason: "No node is at a level at which it would answer so.",
  },
  {
    until: "0.9.0",
    names: /\/sql reply .*\.warnings/,
    reason: "SQL has errors in place of its optional warnings.",
  },
  {
    until: "0.9.0",
    names: / query headers$/,
    reason: "Still taken, but not listed: generated code has a variable of that name.",
  },
  {
    until: "0.9.0",
    names: /^(?!post \/broker\/txn).* header Idempotency-Key$/,
    reason: "Still taken, but not listed: generated code gives it the name of `idempotency_key`.",
  },
  {
    until: "0.9.0",
    names: / body application\/octet-stream \$$/,
    reason: "Still taken, but not listed: beside JSON, a generated client could send neither.",
  },
  {
    until: "0.9.0",
    names: /-(ndjson|encoded) body (application\/json|text\/plain) \$$/,
    reason: "Still taken, but not listed: generated code would send the body as one JSON string.",
  },
  {
    until: "0.9.0",
    names: /\.protocol=/,
    reason: "Still sent, but its words are not listed, because they break generated clients.",
  },
  {
    until: "0.10.0",
    names: /^get \/broker\/consume\/\S+ query held$/,
    reason: "It had no effect, and only the clients of 0.9.0 and earlier send it.",
  },
];

const DROPPED_FROM_COMMANDS: readonly Dropped[] = [
  { until: "0.9.0", names: /^RF_COMPAT$/, reason: "A node refuses that setting by name." },
];

/** The names of a release that this version must still have. */
function keptOf(names: readonly string[], version: string, dropped: readonly Dropped[]): string[] {
  const excused = dropped.filter(({ until }) => Bun.semver.order(version, until) <= 0);
  return names.filter((name) => !excused.some((one) => one.names.test(name)));
}

/** Listing them starts the program once for each command, so all releases share the list. */
let currentCommands: ReturnType<typeof commandNames> | undefined;

for (const release of hasAllCases ? RELEASES : RELEASES.slice(-1))
  describe.if(release.isBuilt)(`release ${release.version}`, () => {
    let folder: string;
    let clean: () => void;
    let names: Readonly<Record<"http" | "metrics", readonly string[]>>;
    /** The program under test, with data of its own. */
    let current: RunningNode;

    /** Some metrics appear only once they have something to count. */
    const use = async (url: string): Promise<void> => {
      await writeData(url);
      if (release.version !== "0.1.0") await writeQueue(url);
      await readData(url);
    };

    beforeAll(async () => {
      ({ path: folder, clean } = temporaryDirectory());
      await using old = await startNode({
        dataDir: join(folder, "data"),
        program: release.program,
        env: SMALL_SEGMENTS,
      });
      await use(old.url);
      names = { http: await httpNames(old.url), metrics: await metricNames(old.url) };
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

    test("every route, parameter, body member and reply field still exists", async () => {
      // What the document no longer lists must still work.
      await ask(current.url, "/broker/retention?strict=1", { topic: "*", ttl_ms: 0 });
      const headers = {
        authorization: "Bearer dev",
        "content-type": "application/octet-stream",
        "idempotency-key": "k",
      };
      for (const duplicate of [false, true]) {
        const path = `/broker/topics/unlisted/produce?headers={"a":"b"}`;
        const reply = await fetch(current.url + path, { method: "POST", headers, body: "x" });
        expect(await reply.json()).toMatchObject({ offset: 0, duplicate });
      }
      expectAll(
        keptOf(names.http, release.version, DROPPED_FROM_HTTP),
        await httpNames(current.url),
        "post /broker/commit body application/json $.group",
      );
    });

    test("every metric still exists, with its type and labels", async () => {
      await use(current.url);
      expectAll(
        names.metrics,
        await metricNames(current.url),
        "/metrics ayder_http_requests_total{route}",
      );
    });

    test("every setting, command and flag still exists", async () => {
      // The names of the manual's pages are no interface.
      const before = (await commandNames(release.program)).filter(
        (name) => !/^ayder docs \w/.test(name),
      );
      currentCommands ??= commandNames(program);
      expectAll(
        keptOf(before, release.version, DROPPED_FROM_COMMANDS),
        await currentCommands,
        "ayder restore --node-id",
      );
    });

    // Earlier releases have other commands and messages.
    test.if(["0.4.0", "0.5.0"].includes(release.version))(
      "its commands refuse a directory and the backups of format 7",
      async () => {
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
      },
    );
  });
