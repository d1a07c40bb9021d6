// SIGTERM under load: the node completes all accepted requests, exits with status 0 within its time limit, and loses
// nothing.

import { expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync } from "node:fs";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { LogOracle } from "../../support/judge/log-oracle.ts";
import { Load } from "../../support/load/node.ts";
import { Prng } from "../../support/prng.ts";
import { freePorts } from "../../support/process/network.ts";
import {
  program,
  SMALL_SEGMENTS,
  spawnNode,
  startNode,
  waitUntil,
  within,
} from "../../support/process/node.ts";
import { call, createTopic } from "../../support/process/node-client.ts";

const ROUNDS = 6;
const PARTITIONS = 2;
const TOPIC = "stops";
/** Time limit for the shutdown, well below the node's grace period for unfinished requests. */
const STOP_MS_MAX = 5000;
setDefaultTimeout(300_000);

test("SIGTERM under load completes requests in progress, exits with status 0 and loses nothing", async () => {
  const dataDir = testDirectory();
  const random = new Prng(2);
  const oracle = new LogOracle(TOPIC, PARTITIONS);
  const load = new Load({
    topic: TOPIC,
    partitions: PARTITIONS,
    writers: 16,
    largeBytes: 100_000,
    random,
    oracle,
  });
  let unanswered = 0;
  let slowestMs = 0;

  for (let round = 0; round < ROUNDS; round++) {
    const env = round % 2 === 0 ? SMALL_SEGMENTS : { ...SMALL_SEGMENTS, RF_DISK: "worker" };
    await using node = await startNode({ dataDir, env });
    await createTopic(node.url, TOPIC, PARTITIONS);
    await oracle.check(node.url, false);
    await load.retry(node.url);

    const { ended } = await load.run(node.url, 200 + random.below(300));
    const asked = performance.now();
    const exit = await node.kill("SIGTERM");
    const stopMs = performance.now() - asked;
    await within(STOP_MS_MAX, "every request has ended", ended);

    expect({ round, ...exit, fatal: node.lines.find((line) => line.event === "fatal") }).toEqual({
      round,
      code: 0,
      signal: null,
      fatal: undefined,
    });
    expect(node.lines.at(-1)?.event).toBe("stopped");
    expect(stopMs).toBeLessThan(STOP_MS_MAX);
    slowestMs = Math.max(slowestMs, stopMs);
    unanswered += load.unanswered;
  }
  await using node = await startNode({ dataDir });
  await load.retry(node.url);
  await oracle.check(node.url, true);

  expect(oracle.faults).toEqual([]);
  // Every accepted request got a reply before the shutdown, so the node has stored only acknowledged records.
  expect(oracle.seen).toBe(oracle.acknowledged);
  expect(load.duplicates).toBe(0);
  console.log(
    `stops: ${ROUNDS} rounds, ${oracle.acknowledged} acknowledged of ${oracle.seen} records, ` +
      `${unanswered} requests without an answer (${JSON.stringify([...load.breaks])}), ` +
      `${load.duplicates} of ${load.retried} keyed ones were stored, ` +
      `refusals ${JSON.stringify([...load.refusals])}, ` +
      `slowest stop ${slowestMs.toFixed(0)} ms`,
  );
});

test("SIGTERM ends long polls and tails immediately, and idle connections do not delay it", async () => {
  const dataDir = testDirectory();
  await using node = await startNode({ dataDir });
  await createTopic(node.url, TOPIC, PARTITIONS);
  const poll = call(node.url, `/broker/consume/${TOPIC}/g/0?wait_ms=60000`);
  const tail = await call(node.url, `/broker/tail/${TOPIC}/0`);
  await waitUntil("the poll waits", async () =>
    /^ayder_http_long_polls\S* 1$/m.test(await (await call(node.url, "/metrics")).text()),
  );

  const asked = performance.now();
  const exit = await node.kill("SIGTERM");

  expect(exit.code).toBe(0);
  expect(performance.now() - asked).toBeLessThan(STOP_MS_MAX);
  expect((await poll).status).toBe(200);
  await within(STOP_MS_MAX, "the tail ends", tail.text());
});

test("SIGTERM ends a node that waits for its peers, even as process 1 of a container", async () => {
  const path = testDirectory();
  const [raft = 0, http = 0] = freePorts("127.0.0.1", 2);
  await using node = spawnNode({
    dataDir: path,
    port: http,
    env: {
      RF_HA_ENABLED: "1",
      RF_HA_NODE_ID: "node1",
      RF_HA_NODES: `node1:127.0.0.1:${raft},node2:127.0.0.1:9`,
    },
    // As root, run the node as process 1: the kernel delivers only those signals to process 1 for which it has a handler.
    wrapper: process.getuid?.() === 0 ? ["unshare", "--pid", "--fork", "--kill-child"] : [],
  });
  await node.line("waiting_for_peers");
  const children = readFileSync(`/proc/${node.pid}/task/${node.pid}/children`, "utf8").trim();

  process.kill(Number(children) || node.pid, "SIGTERM");

  expect(await within(5000, "the node ends", node.exited)).toMatchObject({ code: 0 });
});

test("with RF_STOP_WITH_STDIN=1, a node ends with the process that started it, even during its start", async () => {
  for (const isServing of [true, false]) {
    const dataDir = testDirectory();
    const node = Bun.spawn([...program, "--port", "0", "--data", dataDir], {
      env: { ...process.env, RF_STOP_WITH_STDIN: "1" },
      stdin: "pipe",
      stdout: "ignore",
      stderr: "pipe",
    });
    const reader = node.stderr.getReader();
    let said = "";
    for (const mark = isServing ? '"ready"' : '"starting"'; !said.includes(mark); ) {
      const { done, value } = await reader.read();
      if (done) throw new Error(`The node ended: ${said}`);
      said += new TextDecoder().decode(value);
    }

    await node.stdin.end();

    expect(await within(STOP_MS_MAX, "the node ends", node.exited)).toBe(0);
  }
});
