// A consume-transform-produce loop in kafkajs on three nodes, while the leader and the program are killed.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { isLongRun } from "../../support/available.ts";
import { KafkaClient } from "../../support/kafka.ts";
import { CLUSTER_MS_MAX, startCluster } from "../../support/process/cluster.ts";
import { makeTopic } from "../../support/process/cluster-client.ts";
import { freePorts } from "../../support/process/network.ts";
import { waitUntil } from "../../support/process/node.ts";
import { committedOffset, metrics, readAll } from "../../support/process/node-client.ts";

const KILLS = isLongRun ? 10 : 5;
const PARTITIONS = [0, 1];
const RECORDS_PER_STEP = 20;

test(`each result is written once, with the leader and the program killed ${KILLS} times each`, async () => {
  const ports = freePorts("127.0.0.1", 3);
  const addresses = ports.map((port) => `127.0.0.1:${port}`);
  await using cluster = await startCluster({
    envOf: (node) => ({ RF_KAFKA_ADDR: addresses[node] ?? "" }),
  });
  for (const topic of ["input", "output"]) await makeTopic(cluster, topic, PARTITIONS.length);

  const program = join(import.meta.dir, "../../kafka/transform-loop.ts");
  const start = () =>
    Bun.spawn([process.execPath, program, addresses.join()], {
      stdout: "ignore",
      stderr: "ignore",
    });
  let child = start();
  using _ = { [Symbol.dispose]: () => child.kill("SIGKILL") };

  /** Waits until a question to the leader has the answer true. */
  const until = (what: string, ask: (url: string, port: number) => Promise<boolean>) =>
    waitUntil(
      what,
      async () => {
        const { url, number } = await cluster.leader();
        return ask(url, ports[number] ?? 0).catch(() => false);
      },
      CLUSTER_MS_MAX,
    );
  const inputs: string[] = [];
  const feed = async (): Promise<void> => {
    for (const partition of PARTITIONS) {
      const sequence = Math.floor(inputs.length / 2 / RECORDS_PER_STEP) * RECORDS_PER_STEP;
      const records = Array.from({ length: RECORDS_PER_STEP }, (_, i) => ({
        value: `${partition}-${sequence + i}`,
      }));
      await until("the input is stored", async (_, port) => {
        using client = await KafkaClient.connect(port);
        const sender = { producerId: 1, epoch: 0, sequence };
        return (await client.produce("input", partition, records, sender)).error === 0;
      });
      inputs.push(...records.map(({ value }) => value));
    }
  };
  const done = async (url: string): Promise<number> =>
    (await committedOffset(url, "input", "loop", 0)) +
    (await committedOffset(url, "input", "loop", 1)) +
    2;

  let doneBefore = 0;
  for (let kill = 0; kill < 2 * KILLS; kill++) {
    // Each kill comes after progress, and mostly in the middle of a transaction.
    await until("the program is at work", async (url) => {
      const [open] = await metrics(url, ["ayder_kafka_open_transactions"]);
      const doneNow = await done(url);
      if (inputs.length - doneNow < 5 * RECORDS_PER_STEP) await feed();
      if (doneNow <= doneBefore || open === 0) return false;
      doneBefore = doneNow;
      return true;
    });
    if (kill % 2 === 0) {
      const leader = await cluster.leader();
      await leader.kill();
      leader.start();
    } else {
      child.kill("SIGKILL");
      await child.exited;
      child = start();
    }
    await until("the offsets are known", async (url) => {
      doneBefore = Math.max(doneBefore, await done(url));
      return true;
    });
  }
  await until("all input is done", async (url) => (await done(url)) === inputs.length);
  child.kill("SIGKILL");
  await cluster.ready();
  await cluster.same();

  const wanted = inputs.map((value) => `result of ${value}`).sort();
  for (const { url } of cluster.nodes) {
    const read = await Promise.all(PARTITIONS.map((at) => readAll(url, "output", at)));
    expect(read.flatMap((part) => part.map(({ value }) => value)).sort()).toEqual(wanted);
  }
  await until("the leader answers a fetch", async (_, port) => {
    using client = await KafkaClient.connect(port);
    const parts = await Promise.all(PARTITIONS.map((at) => client.fetch("output", at, 0)));
    const fetched = parts.flatMap(({ records }) => records.map(({ value }) => `${value}`));
    return Bun.deepEquals(fetched.sort(), wanted);
  });
}, 900_000);
