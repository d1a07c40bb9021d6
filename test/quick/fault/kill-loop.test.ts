// Kills a node with SIGKILL during writes, again and again. No acknowledged record may be lost, duplicated, moved or
// changed, and commits must not go back. `KILL_ROUNDS=200` runs longer.

import { expect, setDefaultTimeout, test } from "bun:test";
import { readdirSync } from "node:fs";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { LogOracle } from "../../support/judge/log-oracle.ts";
import { Load } from "../../support/load/node.ts";
import { Prng } from "../../support/prng.ts";
import { SMALL_SEGMENTS, spawnNode, startNode } from "../../support/process/node.ts";
import { createTopic } from "../../support/process/node-client.ts";

const { KILL_ROUNDS = "6", KILL_SEED = "1" } = process.env;
const ROUNDS = Number(KILL_ROUNDS);
const ROUND_MS_MAX = 30_000;
setDefaultTimeout(ROUND_MS_MAX * (ROUNDS + 1));
/** Every this many rounds, the test reads all records instead of only the new ones. */
const WHOLE_ROUNDS = 10;
const PARTITIONS = 4;
const TOPIC = "kills";

const WORKER = { ...SMALL_SEGMENTS, RF_DISK: "worker" };
/** The node settings of the kill test: mostly small segments, because a large segment takes many rounds to fill. */
const SETTINGS: readonly Readonly<Record<string, string>>[] = [
  ...[SMALL_SEGMENTS, WORKER, SMALL_SEGMENTS, WORKER, SMALL_SEGMENTS, SMALL_SEGMENTS, WORKER],
  ...[SMALL_SEGMENTS, SMALL_SEGMENTS, WORKER, SMALL_SEGMENTS, { RF_SEGMENT_BYTES: "17825792" }],
  ...[SMALL_SEGMENTS, {}],
];
/** Counts the data directory's files by kind. A full state snapshot (base file) shows that incremental snapshots were merged. */
function filesByKind(dataDir: string): string {
  const kinds = new Map<string, number>();
  for (const name of readdirSync(dataDir)) {
    const kind = name.split(".")[1] ?? name;
    kinds.set(kind, (kinds.get(kind) ?? 0) + 1);
  }
  return [...kinds].map(([kind, count]) => `${count} ${kind}`).join(", ");
}

/** Log events during startup at which the test also kills the node. */
const START_EVENTS = ["starting", "disk", "recovered", "became_leader"] as const;

test(`${ROUNDS} kills during writes lose, duplicate and move no record`, async () => {
  const dataDir = testDirectory();
  const random = new Prng(Number(KILL_SEED));
  const oracle = new LogOracle(TOPIC, PARTITIONS);
  const load = new Load({
    topic: TOPIC,
    partitions: PARTITIONS,
    writers: 16,
    largeBytes: 30_000,
    random,
    oracle,
  });
  const readyMs: number[] = [];
  let unanswered = 0;
  let killedStarts = 0;
  const started = performance.now();

  for (let round = 0; round < ROUNDS; round++) {
    const env = SETTINGS[round % SETTINGS.length] ?? {};
    if (round % 4 === 3) {
      await using early = spawnNode({ dataDir, env });
      await early.line(START_EVENTS[random.below(START_EVENTS.length)] as string);
      await early.kill("SIGKILL");
      killedStarts += 1;
    }
    await using node = await startNode({ dataDir, env });
    readyMs.push(node.readyMs);
    await createTopic(node.url, TOPIC, PARTITIONS);
    await oracle.check(node.url, round % WHOLE_ROUNDS === 0);
    expect(oracle.faults, `round ${round}, seed ${KILL_SEED}`).toEqual([]);
    await load.retry(node.url);

    const { ended } = await load.run(node.url, 50 + random.below(700));
    await node.kill("SIGKILL");
    await ended;
    unanswered += load.unanswered;
  }
  await using node = await startNode({ dataDir });
  await load.retry(node.url);
  await oracle.check(node.url, true);

  expect(oracle.faults).toEqual([]);
  expect(Object.fromEntries(load.refusals)).toEqual({});
  readyMs.sort((left, right) => left - right);
  console.log(
    `kill loop: ${ROUNDS} rounds and ${killedStarts} killed starts in ` +
      `${((performance.now() - started) / 1000).toFixed(0)} s; ${oracle.acknowledged} acknowledged of ` +
      `${oracle.seen} records; ${unanswered} requests unanswered, ${load.retried} retried by key, ` +
      `${load.duplicates} of them already there; ready after ${readyMs[readyMs.length >> 1]?.toFixed(0)} ms ` +
      `in the median, ${readyMs.at(-1)?.toFixed(0)} ms at most; files: ${filesByKind(dataDir)}`,
  );
});
