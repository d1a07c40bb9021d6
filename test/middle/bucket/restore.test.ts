// `ayder restore` from MinIO on a bad day: what it refuses before the download, outages, kills, and which cluster it chooses.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { RESTORE_FOLDER } from "../../../src/engine/log/mod.ts";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { hasMinio, type Minio, startMinio } from "../../support/process/minio.ts";
import { program, runCommand, SMALL_SEGMENTS, waitUntil } from "../../support/process/node.ts";
import { call, createTopic, produce } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
let minio: Minio;
let place: ReturnType<typeof bucketPlace>;
/** The lost cluster: before it had packs, with packs that only its log names, and after their topic was deleted. */
let early: State;
let packed: State;
let last: State;

type State = Awaited<ReturnType<typeof place.shipped>>;
type Rule = (method: string, path: string) => Promise<never> | number | undefined;

/** A proxy for the bucket that answers with the status that a rule gives, and notes the objects that it has passed on. */
function proxyWith(rule: Rule = () => undefined) {
  const fetched: string[] = [];
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch(request) {
      const { method, headers } = request;
      const { pathname, search } = new URL(request.url);
      const status = await rule(method, pathname);
      if (status !== undefined) return new Response(null, { status });
      if (/\/log\/|\/checkpoint\/.*\d$/.test(pathname)) fetched.push(pathname);
      const body = method === "PUT" ? await request.bytes() : null;
      return fetch(minio.env["RF_BUCKET_ENDPOINT"] + pathname + search, { method, headers, body });
    },
  });
  const env = { ...place.env, RF_BUCKET_ENDPOINT: server.url.origin };
  const argv = (to: string, ...more: string[]) => [
    "restore",
    place.url,
    `${place.path}/${to}`,
    ...more,
  ];
  return {
    fetched,
    restore: (to: string, ...more: string[]) => runCommand(argv(to, ...more), { env }),
    spawn: (to: string) => Bun.spawn([...program, ...argv(to)], { env, stderr: "ignore" }),
    [Symbol.dispose]: () => void server.stop(true),
  };
}

const newestLog = async (): Promise<string> =>
  (await place.keys(`${last.clusterId}/log/`)).at(-1) ?? "";

describe.skipIf(!hasMinio())("a restore from a bucket", () => {
  beforeAll(async () => {
    minio = await startMinio();
    place = bucketPlace(minio, "restore");
    await using node = await place.start("lost", { ...SMALL_SEGMENTS, RF_LOCAL_BYTES: "1" });
    await place.shipped(node.url);
    for (const topic of ["orders", "users"]) await createTopic(node.url, topic, 1);
    early = await place.shipped(node.url);
    await waitUntil("the log names a pack", async () => {
      for (let i = 0; i < 10; i++)
        await produce(node.url, { topic: "orders", partition: 0 }, "x".repeat(60_000));
      return (await place.keys()).filter((key) => key.includes("/pack/")).length > 1;
    });
    packed = await place.shipped(node.url);
    await call(node.url, "/broker/topics/orders", { method: "DELETE" });
    await place.shipped(node.url);
    await node.kill("SIGTERM");
    const index = (await place.clusters())[0]?.ranges.at(-1)?.to.index;
    const { json } = await place.restore("whole");
    last = { ...packed, index: index ?? 0, hash: json.state_hash };
  });
  afterAll(async () => {
    place[Symbol.dispose]();
    await minio[Symbol.asyncDispose]();
  });

  test("asks for a flag before it reads the checkpoint, and only if the target has packs", async () => {
    using proxy = proxyWith();
    const refused = await proxy.restore("refused", "--index", String(packed.index));
    expect([refused.code, readdirSync(`${place.path}/refused`)]).toEqual([64, []]);
    expect(proxy.fetched.filter((path) => path.includes("/checkpoint/"))).toEqual([]);

    for (const { index } of [early, last]) {
      const { code, err } = await proxy.restore(`at ${index}`, "--index", String(index));
      expect([code, err]).toEqual([0, expect.stringContaining(`claim ${last.clusterId} --force`)]);
    }
  });

  test("refuses a take-over with read-only credentials before the download", async () => {
    using proxy = proxyWith((method) => (method === "PUT" ? 403 : undefined));
    const { code, err } = await proxy.restore("read-only", "--take-over");
    expect([code, err, proxy.fetched]).toEqual([1, expect.stringContaining("403"), []]);
  });

  test("resumes after a failure and after a kill, and a node refuses the directory meanwhile", async () => {
    const [newest, directory] = [await newestLog(), `${place.path}/resumed`];
    const objects = `${directory}/${RESTORE_FOLDER}/objects`;
    const isPart = (name: string): boolean => name.includes("checkpoint");
    let asked = 0;
    // The first request for the newest object belongs to the search for packs.
    const isLate = (path: string): boolean => path.endsWith(newest) && ++asked % 2 === 0;
    {
      using proxy = proxyWith((_, path) => (isLate(path) ? 403 : undefined));
      expect((await proxy.restore("resumed")).err).toContain("run the restore again");
    }
    {
      using proxy = proxyWith((_, path) =>
        isLate(path) ? new Promise(() => undefined) : undefined,
      );
      await using child = proxy.spawn("resumed");
      await waitUntil("it waits for the newest object", () => asked === 4);
      expect((await proxy.restore("resumed")).err).toContain("holds it");
      child.kill("SIGKILL");
    }
    const started = await runCommand(["--data", directory], { env: { RF_PORT: "0" } });
    expect([started.code, started.output]).toEqual([
      10,
      expect.stringContaining("incomplete restore"),
    ]);
    using proxy = proxyWith();
    writeFileSync(`${directory}/notes`, "");
    expect((await proxy.restore("resumed")).err).toContain("it is not empty");
    rmSync(`${directory}/notes`);
    const torn = `${objects}/${readdirSync(objects).find((name) => !isPart(name))}`;
    truncateSync(torn, statSync(torn).size - 1);

    const { out, err } = await proxy.restore("resumed");

    expect([out, err]).toEqual([
      expect.stringContaining(last.hash),
      expect.stringContaining("Resuming"),
    ]);
    expect(proxy.fetched.filter(isPart)).toEqual([]);
    expect(readdirSync(directory)).not.toContain(RESTORE_FOLDER);
  });

  test("says what it takes over, lists the heir, and then chooses it", async () => {
    const { clusterId } = last;
    const { json, err } = await place.restore("heir", "--take-over");
    expect(err).toContain(`Taking over cluster ${clusterId}\n  topics`);
    const facts = { cluster_id: clusterId, topics: ["users"], topic_count: 1, nodes: ["node1"] };
    expect(json).toMatchObject({
      take_over: { clusters: [facts], owns: [clusterId], borrows: [] },
    });
    const { cluster_id: heirId } = json;
    await using _ = await place.start("heir");

    const clusters = await waitUntil("the heir has a backup", async () => {
      const all = await place.clusters();
      return all.length === 2 && all.every(({ ranges }) => ranges.length > 0) ? all : undefined;
    });

    const listed = (id: string) => clusters.find(({ cluster_id: own }) => own === id);
    expect(listed(clusterId)).toMatchObject({ ...facts, heir: heirId });
    expect(listed(heirId)).toMatchObject({ topics: ["users"], heir: null, took_over: [clusterId] });
    expect(await place.run("verify", place.url)).toMatchObject({
      code: 0,
      json: { cluster_id: heirId },
    });
    using proxy = proxyWith();
    const again = await proxy.restore("again", "--cluster", clusterId, "--take-over");
    expect([again.err, proxy.fetched]).toEqual([expect.stringContaining("--instead-of"), []]);
  });
});
