// `ayder queue work` and the library's worker: leases, signals, child processes, and leaders that die or freeze.

import { expect, setDefaultTimeout, setSystemTime, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Ayder } from "../../../src/client/mod.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { freePorts } from "../../support/process/network.ts";
import { program, runCommand, startNode, waitUntil } from "../../support/process/node.ts";

setDefaultTimeout(300_000);
/** A lease that a worker keeps although a busy machine stalls it for two seconds. */
const LEASE_MS = 5000;
const LONG_JOB_MS = LEASE_MS + 1000;

/** The queue `w` of the topic `t`, and the means to work on it. */
async function queueAt(nodes: readonly string[], settings: object = {}) {
  const cwd = testDirectory();
  const ayder = new Ayder({ nodes });
  const path = "/broker/groups/t/w";
  await ayder.cluster.text({ path: "/broker/topics", body: '{"name":"t"}' });
  const body = JSON.stringify({ mode: "queue", max_attempts: 1, ...settings });
  await ayder.cluster.text({ method: "PUT", path, body });
  const status = () => ayder.cluster.json<Record<string, number>>({ path });
  const work = (flags: readonly string[], command: readonly string[], url = nodes.join()) => {
    const words = [...program, "queue", "work", "t", "w", "--url", url, ...flags, "--", ...command];
    const child = Bun.spawn(words, { cwd, stdout: "pipe", stderr: "pipe", detached: true });
    const ended = Promise.all([child.exited, child.stdout.text(), child.stderr.text()]).then(
      ([code, out, err]) => ({ code, out, err }),
    );
    return { child, ended, [Symbol.dispose]: () => child.kill("SIGHUP") };
  };
  return {
    ayder,
    cwd,
    status,
    work,
    waits: () => waitUntil("a worker waits", async () => (await status())["waiting_workers"] === 1),
    appears: (name: string) => waitUntil(name, () => existsSync(join(cwd, name))),
  };
}

async function single(settings?: object) {
  const node = await startNode({ dataDir: join(testDirectory(), "data") });
  const queue = await queueAt([node.url], settings);
  return { ...queue, url: node.url, [Symbol.asyncDispose]: () => node[Symbol.asyncDispose]() };
}

const sh = (script: string) => ["sh", "-c", script];
const UNTIL_GO = "until [ -e go ]; do sleep 0.05; done";
const SETTLED = { ready: 0, leased: 0, delayed: 0, dead: 0 };
const timesDone = (out: string): number => out.split('"done"').length - 1;

/** Whether a process has ended, or has taken its signals and sleeps again. */
function hasHandledSignals({ pid, exitCode, signalCode }: Bun.Subprocess): boolean {
  if (exitCode !== null || signalCode !== null) return true;
  return /^State:\s+S.*^ShdPnd:\s+0+$/ms.test(readFileSync(`/proc/${pid}/status`, "utf8"));
}

test("a command that outlasts its lease is done once, also with 1000 idle jobs", async () => {
  await using queue = await single({ lease_ms: LEASE_MS });
  using worker = queue.work(["--jobs", "1000"], sh(`sleep ${LONG_JOB_MS / 1000}; touch over`));
  await queue.waits();
  await queue.ayder.produce("t", "x");
  await queue.appears("over");
  worker.child.kill("SIGTERM");
  expect(timesDone((await worker.ended).out)).toBe(1);
  expect(await queue.status()).toMatchObject(SETTLED);
});

test("the command line limits and pauses a queue, and discards its jobs", async () => {
  await using queue = await single({ order: "key" });
  const run = async (action: string, ...flags: string[]) =>
    (await runCommand(["queue", action, "t", "w", "--url", queue.url, ...flags])).output.trim();
  for (const key of "aab") await queue.ayder.produce("t", "job", { key, partition: 0 });

  await run("create", "--time-limit", "2m", "--rate", "20/s");
  expect(await queue.status()).toMatchObject({
    timeout_ms: 120_000,
    rate: { max: 20, per_ms: 1000 },
  });
  await run("create", "--rate", "none");
  expect(await queue.status()).toMatchObject({ timeout_ms: 120_000, rate: null });
  expect(await run("create", "--rate", "20")).toContain("--rate 20: must be a rate like 20/1s");
  expect(await run("create", "--rate", "20/.5s")).toContain("must be a rate like 20/1s");
  expect(await run("discard")).toContain("--key or --job is missing");
  const reply = async (...words: Parameters<typeof run>) => JSON.parse(await run(...words));
  await run("pause", "--key", "b");
  expect(await reply("pause")).toEqual({ ok: true, paused: true, paused_keys: [{ key: "b" }] });
  expect(await reply("discard", "--key", "a")).toEqual({ ok: true, discarded: 2, leased: 0 });
  expect(await reply("discard", "--job", "0:2", "--dead")).toMatchObject({ discarded: 0 });
  expect(await reply("discard", "--job", "0:2")).toMatchObject({ discarded: 1 });
  expect(await reply("resume")).toMatchObject({ paused: false, paused_keys: [{ key: "b" }] });
  expect(await queue.status()).toMatchObject(SETTLED);
  const metrics = await (await fetch(`${queue.url}/metrics`)).text();
  expect(metrics).toContain('ayder_queue_discarded_total{topic="t",group="w"} 3');
});

test("a command that outlasts the queue's time limit is ended, and its job fails", async () => {
  await using queue = await single({ timeout_ms: 1500 });
  await queue.ayder.produce("t", "hangs");
  using worker = queue.work(
    ["--until-empty"],
    sh("trap 'touch ended; exit' TERM; sleep 600 & wait"),
  );

  expect((await worker.ended).out).toContain('"outcome":"failed"');
  await queue.appears("ended");
});

test("the command of a cancelled job is ended, and the job does not run again", async () => {
  await using queue = await single({ lease_ms: LEASE_MS, max_attempts: 5 });
  await queue.ayder.produce("t", "hangs");
  using worker = queue.work(
    ["--until-empty"],
    sh("trap 'touch ended; exit' TERM; touch begun; sleep 600 & wait"),
  );
  await queue.appears("begun");
  await runCommand(["queue", "cancel", "t", "w", "--all", "--url", queue.url]);

  await queue.appears("ended");
  expect((await worker.ended).out).toContain("cancelled");
  expect(await queue.status()).toMatchObject(SETTLED);
});

test("a worker extends a lease whatever its wall clock says", async () => {
  await using queue = await single({ lease_ms: LEASE_MS });
  await queue.ayder.produce("t", "x");
  setSystemTime(Date.now() - 3_600_000);
  try {
    await queue.ayder.work("t", "w", () => Bun.sleep(LONG_JOB_MS), { untilEmpty: true }).done;
  } finally {
    setSystemTime();
  }
  expect(await queue.status()).toMatchObject(SETTLED);
});

test("a job whose lease has ended is not printed as done", async () => {
  await using queue = await single({ lease_ms: LEASE_MS });
  await queue.ayder.produce("t", "x");
  using worker = queue.work(["--until-empty"], sh(`touch begun; ${UNTIL_GO}`));
  await queue.appears("begun");
  worker.child.kill("SIGSTOP");
  await waitUntil("the lease ends", async () => (await queue.status())["leased"] === 0);
  await Bun.write(join(queue.cwd, "go"), "");
  worker.child.kill("SIGCONT");
  expect(JSON.parse((await worker.ended).out)).toMatchObject({
    outcome: "failed",
    reason: expect.stringContaining("lease"),
  });
});

test("Ctrl-C lets the running command finish", async () => {
  await using queue = await single();
  await queue.ayder.produce("t", "x");
  using worker = queue.work([], sh(`touch begun; ${UNTIL_GO}`));
  await queue.appears("begun");
  process.kill(-worker.child.pid, "SIGINT");
  await Bun.write(join(queue.cwd, "go"), "");
  const { code, out } = await worker.ended;
  expect([code, timesDone(out)]).toEqual([0, 1]);
  expect(await queue.status()).toMatchObject(SETTLED);
});

test("a second signal ends the command with its children, and gives the job back", async () => {
  await using queue = await single();
  await queue.ayder.produce("t", "x");
  using worker = queue.work([], sh("sleep 600 & touch begun; wait"));
  await queue.appears("begun");
  worker.child.kill("SIGINT");
  worker.child.kill("SIGTERM");
  // Standard output stays open for as long as `sleep` lives.
  expect((await worker.ended).out).toBe("");
  expect(worker.child.signalCode).toMatch(/SIGINT|SIGTERM/);
  expect(await queue.status()).toMatchObject({ ...SETTLED, ready: 1 });
});

test("a job that arrives after SIGTERM is not begun", async () => {
  await using queue = await single();
  using worker = queue.work([], ["echo", "ran"]);
  await queue.waits();
  worker.child.kill("SIGTERM");
  await waitUntil("the worker has handled the signal", () => hasHandledSignals(worker.child));
  await queue.ayder.produce("t", "x");
  expect(await worker.ended).toEqual({ code: 0, out: "", err: "" });
  expect(await queue.status()).toMatchObject({ ...SETTLED, ready: 1 });
});

test("a command that cannot start stops the worker, and costs no attempt", async () => {
  await using queue = await single();
  await queue.ayder.produce("t", "x");
  const script = join(queue.cwd, "script");
  await Bun.write(script, "#!/no/such/interpreter\n");
  await Bun.$`chmod +x ${script}`;
  for (const command of [["./misspelt"], ["A=b", "misspelt"], ["./script"]]) {
    const { code, err } = await queue.work(["--until-empty"], command).ended;
    expect([code, err]).toEqual([64, expect.stringContaining(`Cannot start ${command.at(-1)}`)]);
    expect(await queue.status()).toMatchObject({ ...SETTLED, ready: 1 });
  }
});

test("standard error is passed on, and a background child does not hold the job", async () => {
  await using queue = await single();
  await queue.ayder.produce("t", "x", { key: "a\0b" });
  const script = `echo "careful $AYDER_KEY_B64" >&2; (${UNTIL_GO}; touch gone) >/dev/null &`;
  const { code, out, err } = await queue.work(["--until-empty"], sh(script)).ended;
  await Bun.write(join(queue.cwd, "go"), "");
  await queue.appears("gone");
  expect([code, timesDone(out), err]).toEqual([0, 1, "careful YQBi\n"]);
});

test("AYDER_URL names several nodes, and may stand in quotes like AYDER_TOKEN", async () => {
  await using queue = await single();
  const host = `127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`;
  const env = { AYDER_URL: `"${host}, ${queue.url}"\r`, AYDER_TOKEN: "'dev' " };
  expect(await runCommand(["queue", "show", "t", "w"], { env })).toMatchObject({
    code: 0,
    err: "",
  });
  const { code, err } = await runCommand(["topics", "--url", host], { env: {} });
  expect([code, err]).toEqual([1, expect.stringContaining(` at http://${host}: `)]);
});

test.each(["redirect", "forward"])("a worker outlasts a frozen leader, with %s", async (mode) => {
  await using cluster = await startCluster({ env: { RF_HA_WRITES: mode } });
  const [leader, follower] = [await cluster.leader(), await cluster.follower()];
  const queue = await queueAt(
    cluster.nodes.map(({ url }) => url),
    { max_attempts: 5, lease_ms: 2000 },
  );
  using worker = queue.work([], sh("touch begun"), follower.url);
  await queue.waits();
  leader.pause();
  await queue.ayder.produce("t", "x");
  await queue.appears("begun");
  worker.child.kill("SIGTERM");
  expect(await worker.ended).toMatchObject({ code: 0, err: "" });
  leader.resume();
});

test("the results of jobs are stored once while the leader is frozen and killed", async () => {
  await using cluster = await startCluster();
  const settings = { max_attempts: 50, lease_ms: 2000, backoff_ms: [0] };
  const { ayder, status } = await queueAt(
    cluster.nodes.map(({ url }) => url),
    settings,
  );
  await ayder.cluster.text({ path: "/broker/topics", body: '{"name":"results"}' });
  const names = Array.from({ length: 3000 }, (_, i) => `${i}`);
  await Promise.all(names.map((name) => ayder.produce("t", name)));
  let begun = 0;
  let leader = await cluster.leader();
  const worker = ayder.work(
    "t",
    "w",
    async (job, txn) => {
      txn.produce("results", job.bytes);
      begun += 1;
      if (begun === 500) leader.pause();
      if (begun !== 1500) return;
      leader.resume();
      await cluster.ready();
      leader = await cluster.leader();
      await leader.kill();
    },
    { concurrency: 16, onError: () => undefined },
  );
  await waitUntil("every job is settled", async () => {
    const { ready, leased, delayed } = await status();
    return ready === 0 && leased === 0 && delayed === 0;
  });
  await worker.stop();
  const results: string[] = [];
  await ayder.work("results", "w", (job) => results.push(job.text()), { untilEmpty: true }).done;
  expect(results.sort()).toEqual(names.sort());
});
