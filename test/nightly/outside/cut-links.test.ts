// All kinds of clients at once, while a node loses links to its peers and the clients still reach it.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Kafka, logLevel, Partitioners } from "kafkajs";
import { Ayder } from "../../../src/client/mod.ts";
import { hasTools } from "../../support/available.ts";
import { Driver, JAVASCRIPT, PYTHON } from "../../support/clients/drivers.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { hasJava, jarsOf, startJava, startProgram } from "../../support/java.ts";
import { kafkaCluster } from "../../support/process/kafka-cluster.ts";
import { program, waitUntil } from "../../support/process/node.ts";
import { readAll } from "../../support/process/node-client.ts";
import { PeerLinks } from "../../support/process/peer-links.ts";

setDefaultTimeout(300_000);
const PAUSE_MS_MAX = 15_000;
const START_MS_MAX = 90_000;
const PACE_MS = 200;
const LIBRARIES = Object.entries({ javascript: JAVASCRIPT, python: PYTHON[0]! });
/** The topics of the libraries' consumers and workers. */
const HANDLED = LIBRARIES.flatMap(([name]) => [`${name}-consume`, `${name}-work`]);

/** By client: the numbers that it has read or written so far. */
type Numbers = Record<string, () => readonly number[]>;

/** The clients of one case. */
interface Scene {
  readonly stack: AsyncDisposableStack;
  /** These get each number of the feed once, and in order. */
  readonly streams: Numbers;
  /** These may get a number again that they have not committed. */
  readonly groups: Numbers;
  /** By topic. */
  readonly writers: Numbers;
  /** Each stops a writer, and waits for its last write. */
  readonly stops: (() => Promise<unknown>)[];
}

const upTo = (last: number): number[] => Array.from({ length: last }, (_, at) => at + 1);
const numbersIn = (text: string, pattern: RegExp): number[] =>
  Array.from(text.matchAll(pattern), ([, number]) => Number(number));

/** Writes 1, 2, 3… A write that fails ends the writer, and its stop throws. */
function startWriter(scene: Scene, topic: string, write: (n: number) => Promise<unknown>): void {
  let [written, isWriting] = [0, true];
  const writing = (async () => {
    for (; isWriting; written++, await Bun.sleep(PACE_MS)) await write(written + 1);
  })();
  writing.catch((error: unknown) => console.error(`The writer of ${topic} has failed`, error));
  scene.writers[topic] = () => upTo(written);
  scene.stack.defer(() => {
    isWriting = false;
  });
  scene.stops.push(() => {
    isWriting = false;
    return writing;
  });
}

function startLibraries({ stack, streams, groups }: Scene, urls: readonly string[]): void {
  for (const [language, library] of LIBRARIES) {
    const driver = stack.use(new Driver(library));
    // Other settings make another client, which no redirect of its neighbour moves off the first node.
    const client = (number: number) => driver.client(urls, { timeoutMs: 120_000 + number });
    const count = Number.MAX_SAFE_INTEGER;
    const tail = client(0).start({ op: "tail", name: "feed", count, from: "earliest" });
    const watch = client(1).start({ op: "watch", name: "feed", count });
    const consumer = client(2).start({ op: "consume", name: `${language}-consume` });
    const worker = client(3).start({ op: "work", name: `${language}-work`, leaseMs: 20_000 });
    streams[`${language} tail`] = () => tail.items;
    streams[`${language} watch`] = () => watch.items;
    groups[`${language} consumer`] = () => consumer.items;
    groups[`${language} worker`] = () => worker.items;
  }
  const words = ["tail", "feed", "--since", "1h", "--raw", "--url", urls.join()];
  const command = stack.use(startProgram(testDirectory(), ...program, ...words));
  streams["ayder tail"] = () => numbersIn(command.output(), /^(\d+)\n/gm);
}

async function startKafkaClients(scene: Scene, brokers: string[]): Promise<void> {
  const { stack, groups, writers, stops } = scene;
  const path = testDirectory();
  const reading = ["-u", "-X", "auto.offset.reset=earliest", "-f", "read %s\n", "-G", "kcat"];
  const kcat = stack.use(startProgram(path, "kcat", "-b", brokers.join(), ...reading, "feed"));
  groups["kcat"] = () => numbersIn(kcat.output(), /read (\d+)\n/g);

  const source = join(import.meta.dir, "../../kafka/java/Numbers.java");
  const java = stack.use(startJava(await jarsOf("kafka"), path, source, brokers.join(), "stop"));
  groups["java consumer"] = () => numbersIn(java.output(), /read (\d+)\n/g);
  writers["java"] = () => numbersIn(java.output(), /wrote (\d+)\n/g);
  stops.push(() => {
    writeFileSync(join(path, "stop"), "");
    return waitUntil("Java's producer ends", () => /^done$/m.test(java.output()), START_MS_MAX);
  });

  const kafka = new Kafka({ brokers, logLevel: logLevel.NOTHING });
  const createPartitioner = Partitioners.DefaultPartitioner;
  const producer = kafka.producer({ idempotent: true, createPartitioner });
  // kafkajs looks for a lost coordinator only after five more fetches, and then waits out its own former session.
  const consumer = kafka.consumer({
    groupId: "kafkajs",
    maxWaitTimeInMs: 100,
    sessionTimeout: 6000,
    heartbeatInterval: 1000,
  });
  stack.defer(async () => void (await Promise.all([producer.disconnect(), consumer.disconnect()])));
  await producer.connect();
  startWriter(scene, "kafkajs", (n) =>
    producer.send({ topic: "kafkajs", messages: [{ value: `${n}` }] }),
  );
  const read: number[] = [];
  await consumer.subscribe({ topic: "feed", fromBeginning: true });
  await consumer.run({ eachMessage: async ({ message }) => void read.push(Number(message.value)) });
  groups["kafkajs consumer"] = () => read;
}

/** Waits until each writer has stored, and each reader has got, a number whose write begins from now on. Returns how long each took. */
async function goOn({ streams, groups, writers }: Scene, boundMs: number) {
  const next = (topic: string): number => (writers[topic]?.().length ?? 0) + 2;
  const waiting = new Map([
    ...Object.entries({ ...streams, ...groups }).map(
      ([name, numbers]) => [name, { numbers, wanted: next("feed") }] as const,
    ),
    ...Object.entries(writers).map(
      ([topic, numbers]) => [`writer of ${topic}`, { numbers, wanted: next(topic) }] as const,
    ),
  ]);
  const tookMs: Record<string, number> = {};
  const startMs = performance.now();
  while (waiting.size > 0 && performance.now() < startMs + boundMs) {
    for (const [name, { numbers, wanted }] of waiting)
      if (numbers().some((number) => number >= wanted) && waiting.delete(name))
        tookMs[name] = Math.round(performance.now() - startMs);
    await Bun.sleep(100);
  }
  expect([...waiting.keys()], `Stuck. The others took ${JSON.stringify(tookMs)}`).toEqual([]);
  return tookMs;
}

const CASES = (["the leader", "a follower", "one link"] as const).flatMap((what) =>
  (["refusing", "silence"] as const).map((how) => [what, how] as const),
);

describe.if(hasJava() && hasTools("kcat") && PYTHON[0]!.isAvailable)("every client", () => {
  test.each(CASES)("goes on within 15 s when %s is cut off by %s", async (what, how) => {
    const [made, addresses] = await kafkaCluster({}, { isTls: false });
    await using cluster = made;
    using links = await PeerLinks.start(cluster);
    await cluster.ready();
    const leader = await cluster.leader();
    const victim = what === "the leader" ? leader : await cluster.follower();
    const others = cluster.nodes.filter((node) => node !== victim);
    // Every client begins at the node that will be cut off.
    const nodes = [victim, ...others];
    const urls = nodes.map(({ url }) => url);
    const ayder = new Ayder({ nodes: urls });
    for (const topic of ["feed", "java", "kafkajs", ...HANDLED])
      await ayder.topics.create(topic, { partitions: 1 });
    await using stack = new AsyncDisposableStack();
    const scene: Scene = { stack, streams: {}, groups: {}, writers: {}, stops: [] };
    startLibraries(scene, urls);
    await startKafkaClients(
      scene,
      nodes.map(({ number }) => addresses[number] ?? ""),
    );
    startWriter(scene, "feed", (n) =>
      ayder.transact((txn) => {
        for (const topic of ["feed", ...HANDLED]) txn.produce(topic, n);
        // A watch lists the existing keys by name.
        txn.put(`feed/${String(n).padStart(6, "0")}`, n);
      }),
    );
    await goOn(scene, START_MS_MAX);
    expect(await cluster.leader()).toBe(leader);

    links.cut(victim, what === "one link" ? [leader] : others, how);
    const tookMs = await goOn(scene, PAUSE_MS_MAX);
    console.log(`${what}, ${how}: ${JSON.stringify(tookMs)}`);
    await cluster.until("the node has lost the cluster", async () => !(await victim.isReady()));
    await goOn(scene, PAUSE_MS_MAX);
    links.heal();
    await cluster.ready();
    await goOn(scene, PAUSE_MS_MAX);

    await Promise.all(scene.stops.map((stop) => stop()));
    const { url } = await cluster.leader();
    for (const [topic, numbers] of Object.entries(scene.writers)) {
      const stored = (await readAll(url, topic, 0)).map(({ value }) => Number(value));
      expect([topic, stored]).toEqual([topic, [...numbers()]]);
    }
    const fed = scene.writers["feed"]?.() ?? [];
    for (const [name, numbers] of Object.entries({ ...scene.streams, ...scene.groups })) {
      const hasAll = (): boolean => new Set(numbers()).isSupersetOf(new Set(fed));
      await waitUntil(`${name} has all numbers`, hasAll, START_MS_MAX);
      if (name in scene.streams) expect([name, numbers()]).toEqual([name, fed]);
    }
    // A handler adds its number in the transaction that commits it.
    const sum = fed.reduce((all, number) => all + number, 0);
    for (const topic of HANDLED) {
      const sumNow = async () => (await ayder.keys.get(`${topic}/sum`))?.json<number>() ?? 0;
      await waitUntil(`${topic} is handled`, async () => (await sumNow()) >= sum, START_MS_MAX);
      expect([topic, await sumNow()]).toEqual([topic, sum]);
    }
  });
});
