// Backups of a running node under load. A backup contains everything that was acknowledged before it, a restored node has the
// same state, accepts writes and survives SIGKILL, damaged backups are refused, and a cluster that lost its majority is restored.

import { expect, test } from "bun:test";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { Prng } from "../../support/prng.ts";
import {
  expectKept,
  hashOf,
  limitSize,
  MISSING,
  run,
  withinLimit,
} from "../../support/process/backup.ts";
import { canCut, startCluster } from "../../support/process/cluster.ts";
import { makeTopic, names, store, valuesOf } from "../../support/process/cluster-client.ts";
import { liveManifest } from "../../support/process/data-directory.ts";
import { startGate } from "../../support/process/gate.ts";
import {
  program,
  runCommand,
  SMALL_SEGMENTS,
  startNode,
  waitUntil,
} from "../../support/process/node.ts";
import {
  call,
  commit,
  createTopic,
  metrics,
  NETWORK_TOKEN,
  produce,
  produceBatch,
  readAll,
} from "../../support/process/node-client.ts";

const ROUNDS = Number(process.env["BACKUP_ROUNDS"] ?? 1);
const TEST_MS_MAX = 300_000;
const TOPIC = "kept";
const DAMAGED = 12;
const WRONG_ARGUMENTS = 64;

/** A client that writes, commits offsets and changes topics until it is stopped. Tracks acknowledged records by value. */
class Busy {
  readonly stored = new Map<string, number>();
  committed = -1;
  isOver = false;
  readonly #url: string;
  readonly #done: Promise<unknown>;

  constructor(url: string, bytes: number) {
    this.#url = url;
    const random = new Prng(7);
    this.#done = Promise.all([
      this.#write(0, bytes, random),
      this.#write(1, bytes, random),
      this.#change(),
    ]);
  }

  async #write(writer: number, bytes: number, random: Prng): Promise<void> {
    for (let i = 0; !this.isOver; i++) {
      const value = `${writer} ${i} `.padEnd(1 + random.below(bytes), "v");
      const reply = await produce(this.#url, { topic: TOPIC, partition: 0 }, value);
      expect(reply.status).toBe(200);
      this.stored.set(value, reply.offset);
      if (random.below(20) > 0) continue;
      expect(await commit(this.#url, TOPIC, "g", 0, reply.offset)).toBe(200);
      this.committed = Math.max(this.committed, reply.offset);
    }
  }

  async #change(): Promise<void> {
    for (let i = 0; !this.isOver; i++) {
      await createTopic(this.#url, `passing.${i}`, 3);
      await produceBatch(this.#url, { topic: `passing.${i}`, partition: 1 }, ["a", "b"]);
      await call(this.#url, `/broker/topics/passing.${i}`, { method: "DELETE" });
    }
  }

  async end(): Promise<void> {
    this.isOver = true;
    await this.#done;
  }
}

/** The id of a node's log, as reported in replies to consumers. */
const logOf = async (url: string): Promise<string | null> =>
  (await call(url, `/broker/consume/${TOPIC}/r/0?limit=1`)).headers.get("ayder-log-id");

/** Returns the values of all readable records. After damaged records, continues at the offset that the node suggests. */
async function readWhole(url: string): Promise<readonly string[]> {
  const values: string[] = [];
  for (let offset = 0; ; ) {
    const path = `/broker/consume/${TOPIC}/r/0?encoding=b64&limit=10&offset=${offset}`;
    const reply = await call(url, path);
    const page = (await reply.json()) as {
      readonly messages?: readonly { readonly value_b64: string }[];
      readonly next_offset: number;
    };
    if (reply.status !== 200) expect(page).toMatchObject({ error: "records_damaged" });
    else if (page.messages?.length === 0) return values;
    for (const { value_b64: value } of page.messages ?? []) values.push(atob(value));
    offset = page.next_offset;
  }
}

test(
  "a backup of a busy node contains all acknowledged writes, and the restored node accepts writes and survives a kill",
  async () => {
    const path = testDirectory();
    await using node = await startNode({ dataDir: join(path, "source"), env: SMALL_SEGMENTS });
    await createTopic(node.url, TOPIC, 1);
    const busy = new Busy(node.url, 60_000);
    for (let round = 0; round < ROUNDS; round++) {
      const { size } = busy.stored;
      await Bun.sleep(700);
      await waitUntil(
        "records are stored and committed",
        () => busy.stored.size > size && busy.committed >= 0,
      );
      const before = new Map(busy.stored);
      const { committed } = busy;
      const put = await call(node.url, "/kv/app/round", { method: "POST", body: `${round}` });
      expect(put.status).toBe(200);
      const file = join(path, `${round}.backup`);
      const directory = join(path, `restored ${round}`);
      const taken = await run("backup", node.url, file, "--json");
      expect(taken.code, taken.text).toBe(0);
      expect(readdirSync(path).filter((name) => name.endsWith(".partial"))).toEqual([]);

      const made = await run("restore", file, directory, "--json");

      expect(made.code, made.text).toBe(0);
      expect(made.json.applied_index).toBe(taken.json.applied_index);
      expect(made.json.state_hash).toBe(taken.json.state_hash as string);
      {
        await using other = await startNode({ dataDir: directory, env: SMALL_SEGMENTS });
        expect(await hashOf(other.url)).toBe(taken.json.state_hash as string);
        await expectKept(other.url, TOPIC, before);
        const key = await (await call(other.url, "/kv/app/round")).json();
        expect(key).toEqual({ value: btoa(`${round}`), cas: round + 1 });
        const page = await (await call(other.url, `/broker/consume/${TOPIC}/g/0`)).json();
        const shown = (page as { readonly committed_offset: number | null }).committed_offset;
        expect(shown ?? -1).toBeGreaterThanOrEqual(committed);
        for (let i = 0; i < 200; i++) {
          const value = `later ${i}`.padEnd(10_000, ".");
          const reply = await produce(other.url, { topic: TOPIC, partition: 0 }, value);
          expect(reply.status).toBe(200);
          before.set(value, reply.offset);
        }
        await other.kill("SIGKILL");
      }
      await using again = await startNode({ dataDir: directory, env: SMALL_SEGMENTS });
      await expectKept(again.url, TOPIC, before);
    }
    await busy.end();
    const text = await (await call(node.url, "/metrics")).text();
    expect(text).toContain(`ayder_backups_finished_total ${ROUNDS}`);
    expect(text).toContain("ayder_backups_running 0");
  },
  TEST_MS_MAX,
);

test(
  "a backup after reclaiming contains the archived records, and restores to the same state hash",
  async () => {
    const path = testDirectory();
    const env = { ...SMALL_SEGMENTS, RF_SEGMENTS_KEPT: "1" };
    await using node = await startNode({ dataDir: join(path, "source"), env });
    await createTopic(node.url, TOPIC, 1);
    await createTopic(node.url, "flow", 1);
    const stored = new Map<string, number>();
    const batch = Array.from({ length: 20 }, (_, i) => `${i}`.padEnd(20_000, "."));
    await limitSize(node.url, "flow");
    for (let i = 0; i < 60; i++) {
      await produceBatch(node.url, { topic: "flow", partition: 0 }, batch);
      const value = `kept ${i}`.padEnd(8000, ".");
      stored.set(value, (await produce(node.url, { topic: TOPIC, partition: 0 }, value)).offset);
      await call(node.url, `/kv/app/key${i % 7}`, { method: "POST", body: value });
    }
    await waitUntil("records are moved", async () => {
      await call(node.url, "/admin/compact", { method: "POST" });
      const [archives = 0, compacted = 0] = await metrics(node.url, [
        "ayder_archives",
        "ayder_log_compacted_index",
      ]);
      return archives > 0 && compacted > 0;
    });
    await withinLimit(node.url, "flow");

    const busy = new Busy(node.url, 20_000);
    const file = join(path, "moved.backup");
    const taken = await run("backup", node.url, file, "--json");
    const log = await logOf(node.url);
    expect(log).toHaveLength(32);
    await busy.end();
    expect(taken.code, taken.text).toBe(0);
    const directory = join(path, "restored");
    const made = await run("restore", file, directory, "--json");

    expect(made.code, made.text).toBe(0);
    await using other = await startNode({ dataDir: directory, env });
    expect(await hashOf(other.url)).toBe(taken.json.state_hash as string);
    // The restored log has a new id, so consumers that saved offsets beyond the backup can detect the restore.
    expect(await logOf(other.url)).not.toBe(log);
    await expectKept(other.url, TOPIC, stored);
    await other.kill("SIGKILL");
  },
  TEST_MS_MAX,
);

test(
  "a stopped node is backed up from its directory, unless a record is damaged",
  async () => {
    const path = testDirectory();
    const dataDir = join(path, "source");
    const node = await startNode({ dataDir, env: SMALL_SEGMENTS });
    await createTopic(node.url, TOPIC, 1);
    const stored = new Map<string, number>();
    for (let i = 0; i < 100; i++) {
      const value = `${i}`.padEnd(20_000, ".");
      stored.set(value, (await produce(node.url, { topic: TOPIC, partition: 0 }, value)).offset);
    }
    const file = join(path, "stopped.backup");
    expect((await run("backup", dataDir, file)).text).toContain("holds it");
    // Wait for the segment's index: damage can be skipped only in a segment that the manifest lists as indexed.
    await waitUntil("the first segment has its index", () =>
      liveManifest(dataDir).segments.some(({ isDerived }) => isDerived),
    );
    await node.kill("SIGKILL");

    const taken = await run("backup", dataDir, file, "--json");
    expect(taken.code, taken.text).toBe(0);
    expect((await run("verify", file, "--json")).json).toEqual(taken.json);
    const directory = join(path, "restored");
    const made = await run("restore", file, directory, "--json");
    expect(made.code, made.text).toBe(0);
    {
      await using other = await startNode({ dataDir: directory, env: SMALL_SEGMENTS });
      await expectKept(other.url, TOPIC, stored);
    }

    const [segment = ""] = readdirSync(dataDir)
      .filter((name) => name.endsWith(".log"))
      .sort();
    const bytes = readFileSync(join(dataDir, segment));
    bytes[300_000] = (bytes[300_000] as number) ^ 1;
    writeFileSync(join(dataDir, segment), bytes);
    for (const from of [dataDir, undefined]) {
      await using again = from === undefined ? await startNode({ dataDir }) : undefined;
      const bad = join(path, "bad.backup");
      const refused = await run("backup", from ?? again?.url ?? "", bad);
      expect(refused.code, refused.text).toBe(DAMAGED);
      expect(refused.text).toContain(`Cannot read ${segment}`);
      expect(existsSync(bad)).toBe(false);

      const partial = join(path, `partial of ${from === undefined ? "a node" : "a directory"}`);
      const saved = await run(
        "backup",
        from ?? again?.url ?? "",
        partial,
        "--skip-damaged",
        "--json",
      );
      expect(saved.code, saved.text).toBe(MISSING);
      const [missing] = saved.json.missing ?? [];
      expect(saved.json.missing).toEqual([
        {
          topic: TOPIC,
          partition: 0,
          offset: missing?.offset ?? -1,
          end_offset: expect.any(Number),
        },
      ]);
      const lost = (missing?.end_offset ?? 0) - (missing?.offset ?? 0);
      expect(lost).toBeLessThan(5);
      expect((await run("verify", partial, "--json")).json).toEqual(saved.json);
      const rest = join(path, `rest of ${from === undefined ? "a node" : "a directory"}`);
      const restored = await run("restore", partial, rest, "--json");
      expect(restored.code, restored.text).toBe(0);
      expect(restored.json.missing).toEqual(saved.json.missing);
      // All intact records are restored. As on the original node, a consumer resumes slightly after the damaged ones.
      const exported = await run("export", "--data", rest);
      expect(exported.text.match(/"value"/g)?.length).toBe(stored.size - lost);
      await using other = await startNode({ dataDir: rest, env: SMALL_SEGMENTS });
      const values = await readWhole(other.url);
      expect(values.length).toBeGreaterThan(stored.size - 20);
      expect(values.every((value) => stored.has(value))).toBe(true);
      const words = ["--topic", TOPIC, "--as", "whole", "--json"];
      const topic = await run("restore", partial, other.url, ...words);
      expect(topic.code).toBe(MISSING);
      expect(topic.json).toMatchObject({
        ok: false,
        stored: stored.size - lost,
        missing: saved.json.missing,
      });
      expect((await readAll(other.url, "whole", 0)).length).toBe(stored.size - lost);
      const next = join(path, "next");
      const refusedNext = await run("backup", from ?? again?.url ?? "", next, "--since", partial);
      expect(refusedNext.code).toBe(WRONG_ARGUMENTS);
    }
  },
  TEST_MS_MAX,
);

test(
  "a restore refuses a truncated or damaged backup and a directory that is not empty, and leaves no files",
  async () => {
    const path = testDirectory();
    const file = join(path, "whole");
    {
      await using node = await startNode({ dataDir: join(path, "source"), env: SMALL_SEGMENTS });
      await createTopic(node.url, TOPIC, 1);
      for (let i = 0; i < 60; i++)
        await produce(node.url, { topic: TOPIC, partition: 0 }, `${i}`.padEnd(50_000, "."));
      // The backup must not follow a symlink at its `.partial` path, nor keep the permissions of an existing file there.
      const victim = join(path, "victim");
      writeFileSync(victim, "untouched");
      symlinkSync(victim, `${file}.partial`);
      expect((await run("backup", node.url, file)).code).toBe(0);
      expect(readFileSync(victim, "utf8")).toBe("untouched");
      writeFileSync(`${file}.partial`, "", { mode: 0o666 });
      expect((await run("backup", node.url, file)).code).toBe(0);
      expect(statSync(file).mode & 0o777).toBe(0o600);
      const refused = await run("backup", node.url, join(path, "no"), "--token", "wrong");
      expect(refused).toMatchObject({ code: 1 });
      expect(refused.text).toContain("unauthorized");
    }
    const unreachable = await run("backup", "http://127.0.0.1:9", join(path, "no"));
    expect(unreachable.code).toBe(1);
    expect(existsSync(join(path, "no.partial"))).toBe(false);

    const bytes = readFileSync(file);
    const random = new Prng(3);
    const directory = join(path, "restored");
    const damaged = join(path, "damaged");
    for (let i = 0; i < 12; i++) {
      writeFileSync(damaged, bytes);
      if (i % 2 === 0) truncateSync(damaged, random.below(bytes.length));
      else {
        const changed = Buffer.from(bytes);
        const at = random.below(bytes.length);
        changed[at] = (changed[at] as number) ^ (1 << random.below(8));
        writeFileSync(damaged, changed);
      }
      const { code, text } = await run("restore", damaged, directory);
      expect({ code, text: text.slice(0, 25) }).toEqual({
        code: DAMAGED,
        text: "Cannot use the backup: at",
      });
      expect(readdirSync(directory)).toEqual([]);
    }
    mkdirSync(join(path, "other"));
    writeFileSync(join(path, "other", "mine"), "mine");
    expect((await run("restore", file, join(path, "other"))).code).toBe(10);
    expect(readdirSync(join(path, "other"))).toEqual(["mine"]);
    expect((await run("restore", file)).code).toBe(WRONG_ARGUMENTS);
    // The root of an ext4 volume contains `lost+found`. A restore must leave that directory alone.
    mkdirSync(join(directory, "lost+found"), { recursive: true });
    expect((await run("restore", file, directory)).code).toBe(0);
    expect(readdirSync(directory)).toContain("lost+found");
    await using restored = await startNode({ dataDir: directory, env: SMALL_SEGMENTS });
    expect((await readAll(restored.url, TOPIC, 0)).length).toBe(60);
  },
  TEST_MS_MAX,
);

test(
  "a client that disconnects during a backup aborts only that backup",
  async () => {
    const path = testDirectory();
    await using node = await startNode({ dataDir: path, env: SMALL_SEGMENTS });
    await createTopic(node.url, TOPIC, 1);
    const batch = Array.from({ length: 50 }, (_, i) => `${i}`.padEnd(10_000, "."));
    for (let i = 0; i < 60; i++)
      await produceBatch(node.url, { topic: TOPIC, partition: 0 }, batch);
    for (let i = 0; i < 5; i++) {
      const reply = await call(node.url, "/admin/backup");
      expect(reply.status).toBe(200);
      const reader = reply.body?.getReader();
      await reader?.read();
      await reader?.cancel();
      await waitUntil("the backup has ended", async () =>
        (await (await call(node.url, "/metrics")).text()).includes("ayder_backups_running 0"),
      );
    }
    const file = join(path, "..", `${Bun.hash(path)}.backup`);
    expect((await run("backup", node.url, file)).code).toBe(0);
    const text = await (await call(node.url, "/metrics")).text();
    expect(text).toContain("ayder_backups_failed_total 5");
  },
  TEST_MS_MAX,
);

test(
  "a cluster that lost all disks is restored node by node from the backup of a follower",
  async () => {
    const path = testDirectory();
    await using cluster = await startCluster({ env: SMALL_SEGMENTS });
    await makeTopic(cluster, TOPIC);
    const [follower] = await cluster.followers();
    if (follower === undefined) throw new Error("Nobody follows");
    const leader = await cluster.leader();
    const busy = new Busy(leader.url, 20_000);
    await Bun.sleep(1500);
    await waitUntil("records are stored", () => busy.stored.size > 0);
    const before = new Map(busy.stored);
    // A follower may lag. Wait until it has applied the acknowledged writes, so that its backup must contain them.
    const index = (await leader.stateHash())?.index ?? 0;
    await cluster.until(
      "the follower has it",
      async () => ((await follower.stateHash())?.index ?? 0) >= index || undefined,
    );
    const file = join(path, "follower.backup");
    const taken = await run("backup", follower.url, file, "--json");
    expect(taken.code, taken.text).toBe(0);
    await busy.end();
    for (const node of cluster.nodes) await node.kill("SIGKILL");
    for (const node of cluster.nodes) node.wipe();

    const first = cluster.node(0);
    const made = await run("restore", file, first.dataDir, "--node-id", first.id, "--json");
    expect(made.code, made.text).toBe(0);
    expect(made.json.state_hash).toBe(taken.json.state_hash as string);
    first.start();
    await cluster.ready([first]);
    expect((await first.stateHash())?.hash).toBe(taken.json.state_hash as string);
    await expectKept(first.url, TOPIC, before);
    for (const node of cluster.nodes.slice(1)) {
      node.start();
      const body = {
        node_id: node.id,
        advertise_addr: node.raftAddress,
        http_addr: node.url,
        priority: 100,
      };
      expect((await cluster.change("membership/add", body)).status).toBe(200);
      // Promote the learner only after it has caught up: an empty voter would enlarge the quorum and delay commits.
      await cluster.until(`${node.id} has caught up`, async () => {
        const metrics = await first.haMetrics();
        const lag = metrics.get(`ayder_ha_peer_lag_entries{peer="${node.id}"}`);
        const isFilled = metrics.get(`ayder_ha_peer_state{peer="${node.id}",state="replicate"}`);
        return lag === 0 && isFilled === 1 ? true : undefined;
      });
      const promoted = await cluster.change("membership/promote", { node_id: node.id });
      expect(promoted.status).toBe(200);
    }
    await cluster.ready();
    await store(cluster, TOPIC, names("after", 20));
    await cluster.same();
    await first.kill("SIGKILL");
    await cluster.leader();
    for (const node of cluster.running) {
      await expectKept(node.url, TOPIC, before);
      expect((await valuesOf(node, TOPIC)).slice(-20)).toEqual([...names("after", 20)]);
    }
  },
  TEST_MS_MAX,
);

test.if(canCut)(
  "a partitioned member refuses a backup, unless it is asked with local consistency",
  async () => {
    const path = testDirectory();
    await using cluster = await startCluster({ env: SMALL_SEGMENTS, network: "namespaces" });
    await makeTopic(cluster, TOPIC);
    await store(cluster, TOPIC, names("before", 20));
    const [follower] = await cluster.followers();
    if (follower === undefined) throw new Error("Nobody follows");
    const file = join(path, "follower.backup");
    const options = ["--token", NETWORK_TOKEN, "--json"];
    const whole = await run("backup", follower.url, file, ...options);
    expect(whole.code, whole.text).toBe(0);
    expect(Math.abs(Date.parse(whole.json.taken_at ?? "") - Date.now())).toBeLessThan(60_000);

    cluster.isolate(follower, "both");
    await store(cluster, TOPIC, names("after", 20));

    const stale = join(path, "stale.backup");
    const refused = await run(
      "backup",
      follower.url,
      stale,
      "--consistency",
      "linearizable",
      ...options,
    );
    expect(refused.code, refused.text).toBe(1);
    expect(refused.text).toContain("no_quorum");
    expect(readdirSync(path)).toEqual(["follower.backup"]);
    const local = await runCommand([
      "backup",
      follower.url,
      stale,
      "--consistency",
      "local",
      ...options,
    ]);
    expect(local.code, local.output).toBe(0);
    const leader = await cluster.leader();
    expect(JSON.parse(local.out).applied_index).toBeLessThan(
      (await leader.stateHash())?.index ?? 0,
    );
  },
  TEST_MS_MAX,
);

test(
  "killing the node, the backup or the restore halfway loses only the unfinished file or directory",
  async () => {
    const path = testDirectory();
    const dataDir = join(path, "source");
    const file = join(path, "backup");
    const directory = join(path, "restored");
    const stored = new Map<string, number>();
    const begin = (...argv: readonly string[]) =>
      Bun.spawn([...program, ...argv], { stdout: "ignore", stderr: "pipe" });
    const isBegun = (): boolean =>
      (statSync(`${file}.partial`, { throwIfNoEntry: false })?.size ?? 0) > 1 << 20;
    {
      await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
      await createTopic(node.url, TOPIC, 1);
      const batch = Array.from({ length: 50 }, (_, i) => `${i}`.padEnd(10_000, "."));
      for (let i = 0; i < 120; i++)
        await produceBatch(node.url, { topic: TOPIC, partition: 0 }, batch);
      const { offset } = await produce(node.url, { topic: TOPIC, partition: 0 }, "last");
      stored.set("last", offset);
      using gate = await startGate(node.url, "replies", 2 << 20);
      const backup = begin("backup", gate.url, file);
      await waitUntil("the backup has begun", isBegun);
      await node.kill("SIGKILL");
      gate.open();
      expect(await backup.exited).toBe(1);
      expect(readdirSync(path)).toEqual(["source"]);
    }
    await using node = await startNode({ dataDir, env: SMALL_SEGMENTS });
    {
      using gate = await startGate(node.url, "replies", 2 << 20);
      const backup = begin("backup", gate.url, file);
      await waitUntil("the backup has begun", isBegun);
      backup.kill("SIGKILL");
      await backup.exited;
    }
    expect(existsSync(file)).toBe(false);
    expect((await run("backup", node.url, file)).code).toBe(0);
    expect(readdirSync(path).sort()).toEqual(["backup", "source"]);

    await waitUntil("a restore is killed before it writes meta.json", async () => {
      const restore = begin("restore", file, directory);
      await waitUntil(
        "the restore has begun",
        () => existsSync(directory) && readdirSync(directory).length > 1,
      );
      restore.kill("SIGKILL");
      await restore.exited;
      if (!existsSync(join(directory, "meta.json"))) return true;
      // Nothing can halt a restore, so the kill may come too late. The directory must then be whole.
      await using whole = await startNode({ dataDir: directory, env: SMALL_SEGMENTS });
      await expectKept(whole.url, TOPIC, stored);
      await whole.kill("SIGKILL");
      rmSync(directory, { recursive: true });
      return false;
    });
    const refused = begin("--data", directory, "--port", "0");
    expect(await refused.exited).toBe(10);
    expect((await run("restore", file, directory)).code).toBe(0);
    await using other = await startNode({ dataDir: directory, env: SMALL_SEGMENTS });
    await expectKept(other.url, TOPIC, stored);
  },
  TEST_MS_MAX,
);
