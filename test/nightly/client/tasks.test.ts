// Tasks on the binary: between the languages, through the outbox, and on three nodes while leaders and workers are killed.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { Ayder } from "../../../src/client/mod.ts";
import { isAvailable } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { hasPostgres, startPostgres } from "../../support/postgres.ts";
import { CLUSTER_MS_MAX, startCluster } from "../../support/process/cluster.ts";
import { startNode, waitUntil } from "../../support/process/node.ts";
import { blocksOf } from "../../support/process/samples.ts";

const [ROUNDS, PER_ROUND] = [5, 1000];
const PRIORITIES = ["high", "normal", "low"] as const;

/** Every run that counts adds its number to a sum, and notes that it has run. */
const WORKER = `
  import { Ayder } from ${JSON.stringify(join(import.meta.dir, "../../../src/client/mod.ts"))};
  const tasks = new Ayder({ nodes: process.env.NODES.split(","), onWarning() {} }).tasks("sums");
  tasks.define("add", async ({ n, fails }, job, txn) => {
    await Bun.sleep(n % 20);
    if (job.attempt <= fails) throw new Error("fails");
    txn.add("stats/sum", n).add("stats/runs");
    return n;
  }, { attempts: 6, backoffMs: 20, resultTtlMs: 3_600_000, onDead: ({ n }, _, txn) => txn.add("stats/dead", n) });
  await tasks.work({ concurrency: 8, leaseMs: 3000, onError() {} }).done;
`;

const sum = (numbers: Iterable<number>) => [...numbers].reduce((all, n) => all + n, 0);

const ROOT = join(import.meta.dir, "../../..");
const { AYDER_PYTHON: python = "" } = process.env;
const hasPython = isAvailable(
  "AYDER_PYTHON, a Python with the client and psycopg",
  Bun.which(python) !== null && Bun.spawnSync([python, "-c", "import ayder, psycopg"]).success,
);

async function blockOf(kind: string, url: string): Promise<string> {
  const blocks = blocksOf(await Bun.file(join(ROOT, "docs/guides/tasks.md")).text());
  const body = blocks.find((block) => block.kind === kind)?.body ?? "";
  return body.replace(/(http:\/\/)?localhost:1109/, url);
}

test.if(hasPython)(
  "the page's Python runs, and each language runs the tasks of the other and of curl",
  async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    const tasks = new Ayder({ nodes: [node.url] }).tasks("mail");
    tasks.define("in-javascript", ({ é }) => [é, null], { resultTtlMs: 60_000 });
    const rest = `
print(tasks.send("in-javascript", {"é": 1}, id="a/b ü'").result(timeout=60), handle)
input()`;
    const program = (await blockOf("python", node.url)) + rest;
    await using child = Bun.spawn([python, "-u", "-c", program], { stdin: "pipe" });
    const lines = child.stdout.values();
    expect(`${Buffer.from((await lines.next()).value ?? [])}`).toStartWith("sent");
    const worker = tasks.work();
    let printed = "";
    while (!/\d\n/.test(printed))
      printed += Buffer.from((await lines.next()).value ?? expect.unreachable());
    await worker.stop();

    expect(printed.trim()).toBe("[1, None] mail/high/0/welcome/u17/0");
    await Bun.$`sh -c ${await blockOf("sh", node.url)}`.quiet();
    const own = await tasks.send("welcome", { user: 20 });
    const byCurl = tasks.handle("mail/normal/0/welcome/u19/1");
    expect(
      await Promise.all([own, byCurl].map((one) => one.result({ timeoutMs: 60_000 }))),
    ).toEqual(["sent", "sent"]);
  },
  120_000,
);

test.if(hasPython && hasPostgres())(
  "a task of either language exists exactly if its transaction commits",
  async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    await using db = await startPostgres();
    const ayder = new Ayder({ nodes: [node.url] });
    const [tasks, seen] = [ayder.tasks("mail"), [] as string[]];
    const note = tasks.define("note", ({ text }) => seen.push(text));
    await Promise.all([tasks.setup(), ayder.outbox.create(db.sql)]);
    for (const end of ["ROLLBACK", "COMMIT"]) {
      await db.sql.unsafe("BEGIN");
      await note.send({ text: `js ${end}` }, { outbox: db.sql, id: "a", delayMs: 0 });
      await db.sql.unsafe(end);
    }
    await Bun.$`${python} -c ${`
import ayder, psycopg
note = ayder.Ayder("${node.url}").tasks("mail").task(lambda text: None, name="note")
db = psycopg.connect("postgres://postgres@127.0.0.1:${db.port}/postgres")
for end in ("rollback", "commit"):
    note.using(outbox=db, priority="low").send("python " + end)
    getattr(db, end)()`}`;

    const relay = ayder.outbox.relay(db.sql);
    await waitUntil(
      "both are moved",
      async () =>
        (await ayder.queues.get("mail.low", "tasks")).ready +
          (await ayder.queues.get("mail.normal", "tasks")).ready ===
        2,
    );
    await relay.stop();
    await tasks.work({ untilEmpty: true }).done;

    expect(seen).toEqual(["js COMMIT", "python commit"]);
  },
  120_000,
);

test("5,000 tasks give exact sums across five kills of the leader and kills of workers", async () => {
  await using cluster = await startCluster();
  await using stack = new AsyncDisposableStack();
  const nodes = cluster.nodes.map(({ url }) => url);
  const ayder = new Ayder({ nodes, timeoutMs: CLUSTER_MS_MAX, onWarning: () => undefined });
  const tasks = ayder.tasks("sums");
  const env = { ...process.env, NODES: nodes.join() };
  const start = () => stack.use(Bun.spawn([process.execPath, "-e", WORKER], { env }));
  await tasks.setup();
  const workers = [start(), start()];
  const drained = Promise.withResolvers<void>();

  async function send(n: number) {
    // Neighbours share an id. One in 50 always fails, and one in 25 waits to be cancelled.
    const id = n % 10 < 2 ? `${n - (n % 10)}` : undefined;
    const isCancelled = n % 25 === 4;
    const fails = n % 50 === 7 ? 99 : Number(n % 7 === 0);
    const options = {
      id,
      priority: PRIORITIES[Math.floor(n / 10) % 3],
      delayMs: isCancelled ? 3_600_000 : undefined,
    };
    const handle = await tasks.send<number>("add", { n, fails }, options);
    // A discard whose reply is lost is not repeated by itself.
    if (isCancelled)
      await cluster.until("it is cancelled", () =>
        handle.cancel().then(
          () => true,
          () => false,
        ),
      );
    // A waiting handle polls. One in 11 waits across the kills, which includes every kind of send.
    if (n % 11 !== 0) await drained.promise;
    // Priorities are strict, so a low one of the first round can wait for nearly the whole test.
    const end = await handle.result({ timeoutMs: 540_000 }).catch(({ code }) => code);
    return { n, id, isCancelled, fails, end };
  }

  const sends: ReturnType<typeof send>[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    for (let i = 0; i < PER_ROUND; i++) sends.push(send(round * PER_ROUND + i));
    const runs = async () => (await ayder.keys.get("stats/runs"))?.json<number>() ?? 0;
    await cluster.until("tasks run", async () => (await runs()) > round * 0.7 * PER_ROUND + 100);
    workers.shift()?.kill("SIGKILL");
    workers.push(start());
    const leader = await cluster.leader();
    await leader.kill();
    leader.start();
    await cluster.ready(cluster.nodes);
  }
  await cluster.until("no task is ready", async () => {
    const queues = PRIORITIES.map((priority) => ayder.queues.get(`sums.${priority}`, "tasks"));
    return (await Promise.all(queues)).every(({ ready }) => ready === 0);
  });
  drained.resolve();
  const ends = await Promise.all(sends);

  for (const { n, id, isCancelled, fails, end } of ends) {
    if (isCancelled) expect(["cancelled", "result_unavailable"]).toContain(end);
    else if (fails > 1) expect(end).toBe("task_failed");
    else expect(id === undefined ? [n] : [n, Number(id) + 1]).toContain(end);
  }
  const results = new Set(ends.map(({ end }) => end).filter((end) => typeof end === "number"));
  const dead = sum(ends.filter(({ end }) => end === "task_failed").map(({ n }) => n));
  const stored = async (name) => (await ayder.keys.get(`stats/${name}`))?.json<number>();
  await cluster.until("onDead has run", async () => ((await stored("dead")) ?? 0) >= dead);
  expect([await stored("sum"), await stored("runs"), await stored("dead")]).toEqual([
    sum(results),
    results.size,
    dead,
  ]);
}, 600_000);
