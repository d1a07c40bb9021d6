// Tasks that each release has stored, and the workers and tails of the previous release across a rolling upgrade.

import { expect, test } from "bun:test";
import { once } from "node:events";
import net from "node:net";
import { join } from "node:path";
import { Kafka, logLevel, Partitioners } from "kafkajs";
import { FEATURE_LEVEL } from "../../../src/base/model/features.ts";
import { hasTools, isAvailable } from "../../support/available.ts";
import { fillTasks, patientClient } from "../../support/console-data.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { python } from "../../support/packages.ts";
import { launchBrowser } from "../../support/process/browser.ts";
import { bucketPlace } from "../../support/process/bucket-place.ts";
import { makeCluster } from "../../support/process/cluster.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { freePorts } from "../../support/process/network.ts";
import { runCommand, SMALL_SEGMENTS, startNode, waitUntil } from "../../support/process/node.ts";
import { metrics, readAll } from "../../support/process/node-client.ts";
import { RELEASES } from "../../support/process/releases.ts";
import { OLD_COMMIT, ON_NODE, onPython } from "../../support/workers/clients.ts";

/** Tasks came with 0.6.0. */
const WITH_TASKS = RELEASES.filter(({ featureLevel }) => featureLevel >= 6);

const installerOf =
  ({ commit }, language) =>
  (folder) =>
    commit === OLD_COMMIT ? language.old(folder) : language.released(folder, commit);

async function oldClient(release, folder, nodes) {
  await installerOf(release, ON_NODE)(folder);
  const { Ayder } = await import(join(folder, "node_modules/ayder-client/node.js"));
  return new Ayder({ nodes });
}

/** Writes small batches to many partitions, until a file is sorted. Returns the number of records. */
async function fillSorted(ayder, url) {
  await ayder.topics.create("wide", { partitions: 32 });
  let count = 0;
  await waitUntil(
    "a file is sorted",
    async () => {
      for (let round = 0; round < 20 && count < 8000; round++)
        await Promise.all(
          Array.from({ length: 32 }, (_, partition) =>
            ayder.produce("wide", `${count++} `.padEnd(600, "x"), { partition }),
          ),
        );
      return (await metrics(url, ["ayder_sorted_segments_total"]))[0] > 0;
    },
    120_000,
  );
  return count;
}

for (const release of WITH_TASKS)
  test.if(release.isBuilt && hasMinio())(
    `the directory, the backup and the bucket of ${release.version} have sorted archives, dead jobs and tasks in every state`,
    async () => {
      await using minio = await startMinio();
      using place = bucketPlace(minio, "tasks");
      const env = {
        ...place.env,
        ...SMALL_SEGMENTS,
        RF_BACKUP_INTERVAL_MS: "100",
        RF_COMPRESS_AFTER_MS: "0",
      };
      await using old = await startNode({
        dataDir: `${place.path}/data`,
        program: release.program,
        env,
      });
      const before = await oldClient(release, place.path, [old.url]);
      const count = await fillSorted(before, old.url);
      await (await fillTasks(before)).stop({ timeoutMs: 100 }).catch(() => undefined);
      await before.queues.pause("mail.normal", "tasks");
      const send = () => before.tasks("mail").send("report", {}, { priority: "low" });
      const [running, cancelled, waiting] = [await send(), await send(), await send()];
      await before.cluster.json({
        path: "/broker/lease",
        body: { topic: "mail.low", group: "tasks", lease_ms: 600_000 },
      });
      await cancelled.cancel();
      await before.produce("plain", "bad");
      await before.work("plain", "w", (job) => job.reject("kept"), { untilEmpty: true }).done;
      expect((await runCommand(["backup", old.url, `${place.path}/backup`], release)).code).toBe(0);
      await place.shipped(old.url);
      await old.kill("SIGKILL");
      expect((await place.restore("of-bucket")).code).toBe(0);
      expect(
        (await place.run("restore", `${place.path}/backup`, `${place.path}/of-file`)).code,
      ).toBe(0);

      for (const name of ["data", "of-file", "of-bucket"]) {
        await using node = await place.start(name, SMALL_SEGMENTS);
        const ayder = patientClient([node.url]);
        const tasks = ayder.tasks("mail");
        const handles = [
          running,
          cancelled,
          waiting,
          "mail/high/0/welcome//0",
          "mail/low/0/invoice//0",
        ];
        expect(await Promise.all(handles.map((one) => tasks.handle(`${one}`).state()))).toEqual([
          "running",
          "cancelled",
          "waiting",
          "done",
          "failed",
        ]);
        const counts = await tasks.counts();
        expect(counts.waiting + counts.running + counts.scheduled).toBe(16 + 6 + 2);
        expect(await Array.fromAsync(ayder.schedules.list("mail.normal"))).toHaveLength(2);
        expect(await tasks.retryDead()).toBe(1243);
        expect(await ayder.queues.redrive("plain", "w")).toMatchObject({ redriven: 1 });
        for (let partition = 0; partition < 32; partition++)
          expect(
            (await readAll(node.url, "wide", partition)).map(({ value }) =>
              Number.parseInt(value, 10),
            ),
          ).toEqual(Array.from({ length: count / 32 }, (_, i) => 32 * i + partition));
      }
    },
    300_000,
  );

const programsOf = (nodes, name) => ({
  "app.mjs": `import { Ayder } from "ayder-client";
export const tasks = new Ayder({ nodes: ${nodes} }).tasks("pay");
tasks.define("book", ({ n }, job, txn) => void txn.produce("booked", "${name} " + n));`,
  "app.py": `from ayder import Ayder
tasks = Ayder(nodes=${nodes}).tasks("pay")
@tasks.task(name="book")
def book(n):
    tasks.current.txn.produce("booked", f"${name} {n}")`,
});

/** Gives each connection to the next node that runs, so that an event's id travels between old and new nodes. */
async function balancerOf(cluster) {
  let turn = 0;
  const server = net.createServer((near) => {
    const { hostname, port } = new URL(cluster.running[turn++ % cluster.running.length].url);
    const far = net.connect(Number(port), hostname);
    for (const socket of [near, far]) socket.on("error", () => near.destroy());
    near.pipe(far).pipe(near);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    url: `http://127.0.0.1:${server.address().port}`,
    [Symbol.dispose]: () => server.close(),
  };
}

/** Runs in a page: keeps the values that an `EventSource` for each address gets. */
function listen(urls) {
  globalThis.values = urls.map((url) => {
    const values = [];
    new EventSource(url).onmessage = ({ data }) => values.push(JSON.parse(data).value);
    return values;
  });
}

for (const release of RELEASES.slice(-1))
  test.if(release.isBuilt && isAvailable("AYDER_PYTHON", python !== "") && hasTools("chromium"))(
    `three nodes roll from ${release.version} while both protocols send tasks to old workers and a new one, and tails read the results`,
    async () => {
      using site = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response("") });
      const [folder, brokers] = [
        testDirectory(),
        freePorts("127.0.0.1", 3).map((port) => `127.0.0.1:${port}`),
      ];
      await using cluster = await makeCluster({
        env: { RF_CORS_ORIGINS: site.url.origin },
        envOf: (node) => ({ RF_KAFKA_ADDR: brokers[node] }),
      });
      await using stack = new AsyncDisposableStack();
      for (const node of cluster.nodes) Object.assign(node, { program: release.program }).start();
      await cluster.ready();
      const urls = cluster.nodes.map(({ url }) => url);
      const ayder = await oldClient(release, folder, urls);
      const tasks = ayder.tasks("pay");
      await tasks.setup();
      await ayder.topics.create("booked", { partitions: 1 });
      const workers = {
        node: installerOf(release, ON_NODE),
        python: installerOf(release, onPython(python)),
        new: ON_NODE.sources,
      };
      for (const [name, install] of Object.entries(workers)) {
        const { folder: cwd, command, env } = await install(join(folder, name));
        for (const [file, text] of Object.entries(programsOf(JSON.stringify(urls), name)))
          await Bun.write(join(cwd, file), text);
        const child = Bun.spawn(command, {
          cwd,
          env: { ...process.env, ...env },
          stdout: "ignore",
          stderr: "ignore",
        });
        stack.defer(() => child.kill("SIGKILL"));
      }
      const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer({
        idempotent: true,
        createPartitioner: Partitioners.DefaultPartitioner,
        retry: { retries: 100, maxRetryTime: 500 },
      });
      await producer.connect();
      stack.defer(() => producer.disconnect());

      const balancer = stack.use(await balancerOf(cluster));
      const { token } = await ayder.tokens.create({ access: "read", ttlMs: 600_000 });
      const page = await stack.use(await launchBrowser()).newPage();
      await page.goto(site.url.href);
      await page.evaluate(
        listen,
        ["booked", "booked/0"].map(
          (path) => `${balancer.url}/broker/tail/${path}?offset=0&access_token=${token}`,
        ),
      );
      const [tailed, stop] = [[], new AbortController()];
      const tailing = (async () => {
        for await (const record of ayder.tail("booked", { from: "earliest", signal: stop.signal }))
          tailed.push(record.text());
      })();
      stack.defer(() => stop.abort());
      const readers = async () => [tailed, ...(await page.evaluate("values"))];

      let [sent, isSending] = [0, true];
      const sending = [
        (n) => tasks.send("book", { n }, { id: `${n}` }),
        (n) =>
          producer.send({
            topic: "pay.high",
            messages: [{ headers: { task: "book" }, value: `{"n":${n}}` }],
          }),
      ].map(async (send) => {
        while (isSending) await Promise.all([send(sent++), Bun.sleep(10)]);
      });
      const booked = async () =>
        (await readAll((await cluster.leader()).url, "booked", 0)).map(({ value }) =>
          value.split(" "),
        );
      const allWork = async () => {
        const { length } = await booked();
        await cluster.until("each worker goes on", async () => {
          const later = (await booked()).slice(length);
          return later.length > 100 && new Set(later.map(([name]) => name)).size === 3;
        });
        await cluster.until("each tail goes on", async () =>
          (await readers()).every((values) => values.length > length + 100),
        );
      };
      for (const node of [await cluster.leader(), ...(await cluster.followers())]) {
        await allWork();
        await node.kill("SIGTERM");
        Object.assign(node, { program: undefined }).start();
        await cluster.ready();
      }
      await cluster.until(
        "the level rises",
        async () => (await cluster.node(0).featureLevel()) === FEATURE_LEVEL,
      );
      await allWork();
      isSending = false;
      await Promise.all(sending);

      const counts = () => patientClient(urls).tasks("pay").counts();
      await cluster.until(
        "no task is left",
        async () => !Object.values(await counts()).some(Boolean),
      );
      expect((await booked()).map(([, n]) => Number(n)).sort((a, b) => a - b)).toEqual([
        ...Array(sent).keys(),
      ]);
      const all = (await booked()).map((words) => words.join(" "));
      await cluster.until("each tail has the last result", async () =>
        (await readers()).every((values) => values.at(-1) === all.at(-1)),
      );
      expect(await readers()).toEqual([all, all, all]);
      stop.abort();
      await tailing;
    },
    300_000,
  );
