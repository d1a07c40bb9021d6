// Exactly-once programs of the Java world on three nodes, with the settings of `docs/integrations/engines.md`, while the leader changes.
// With `BIG=1` each runs through a rolling restart and three kills of the leader.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { appendFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isLongRun } from "../../../support/available.ts";
import { temporaryDirectory } from "../../../support/disk/real-disk.ts";
import { hasJava, type JavaProcess, jarsOf, startJava } from "../../../support/java.ts";
import type { Cluster } from "../../../support/process/cluster.ts";
import { feederOf } from "../../../support/process/feeder.ts";
import { kafkaCluster } from "../../../support/process/kafka-cluster.ts";
import { freePorts } from "../../../support/process/network.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { createTopic, readAll } from "../../../support/process/node-client.ts";

setDefaultTimeout(1_200_000);
const WAIT_MS = 300_000;
const PAGE = await Bun.file(
  join(import.meta.dir, "../../../../docs/integrations/engines.md"),
).text();

/** The user of the Streams application, which has the least rights that it can run with. */
const COUNTER = {
  secret: "the-secret-of-the-counter",
  consume: ["in"],
  write: ["out"],
  admin: ["counter-*"],
  groups: ["counter*"],
};
const LOGIN = [
  "security.protocol=SASL_PLAINTEXT",
  "sasl.mechanism=PLAIN",
  `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="counter" password="${COUNTER.secret}";`,
];
const USERS = { RF_BEARER_TOKENS: "dev", RF_USERS: JSON.stringify({ counter: COUNTER }) };

interface Scene {
  readonly cluster: Cluster;
  readonly address: string;
  readonly directory: string;
}

/** Writes the settings that the page gives for a program to a file, and returns its path. */
function settingsOf({ directory }: Scene, name: string, ...more: string[]): string {
  const text = PAGE.split(`\`\`\`properties ${name}\n`)[1]?.split("```")[0];
  expect(text).toBeString();
  const path = join(directory, `${name}.properties`);
  writeFileSync(path, `${text}${more.join("\n")}\n`);
  return path;
}

/** Returns the function that writes a number to the topic `in`. */
const toTopic = ({ cluster }: Scene) => feederOf(cluster, "in", 2);

async function startConnect(scene: Scene): Promise<JavaProcess> {
  const url = `http://127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`;
  const own = [
    `bootstrap.servers=${scene.address}`,
    `listeners=${url}`,
    "plugin.discovery=service_load",
  ];
  const main = "org.apache.kafka.connect.cli.ConnectDistributed";
  const jars = await jarsOf("kafka");
  await Bun.$`javac -proc:none -cp ${jars} -d ${scene.directory} ${join(import.meta.dir, "../../../kafka/java/LineSource.java")}`;
  const services = "META-INF/services/org.apache.kafka.connect.source.SourceConnector";
  await Bun.write(join(scene.directory, services), "LineSource");
  const worker = startJava(
    `${jars}:${scene.directory}`,
    scene.directory,
    main,
    settingsOf(scene, "connect", ...own),
  );
  const file = join(scene.directory, "numbers");
  const body = JSON.stringify({ "connector.class": "LineSource", file });
  const request = { method: "PUT", body, headers: { "content-type": "application/json" } };
  const create = () =>
    fetch(`${url}/connectors/numbers/config`, request).then(
      ({ ok }) => ok,
      () => false,
    );
  await waitUntil("the connector exists", async () => !worker.isAlive() || create(), WAIT_MS);
  return worker;
}

const source =
  (kind: "kafka" | "flink", file: string, settings?: string, ...more: string[]) =>
  async (scene: Scene) => {
    const words = [join(import.meta.dir, "../../../kafka/java", file), scene.address];
    if (settings !== undefined) words.push(settingsOf(scene, settings, ...more));
    return startJava(await jarsOf(kind), scene.directory, ...words);
  };

const PROGRAMS = {
  "the Java client": { start: source("kafka", "Copier.java"), feeder: toTopic },
  "Kafka Streams": {
    start: source("kafka", "StreamsCounter.java", "streams", ...LOGIN),
    feeder: toTopic,
  },
  Flink: { start: source("flink", "FlinkCopier.java", "flink"), feeder: toTopic },
  "Kafka Connect": {
    start: startConnect,
    feeder:
      ({ directory }: Scene) =>
      async (number: number) =>
        appendFileSync(join(directory, "numbers"), `${number}\n`),
  },
};

describe.if(hasJava())("every result is there once", () => {
  test.each(Object.entries(PROGRAMS))("from %s", async (_, { start, feeder }) => {
    const [made, addresses] = await kafkaCluster(USERS);
    await using cluster = made;
    const { path, clean } = temporaryDirectory();
    using _directory = { [Symbol.dispose]: clean };
    const scene = { cluster, address: addresses.join(), directory: path };
    for (const node of cluster.nodes) node.start();
    await cluster.ready();
    await createTopic((await cluster.leader()).url, "in", 2);
    await createTopic((await cluster.leader()).url, "out", 1);
    await using program = await start(scene);
    let [fed, isFeeding] = [0, true];
    const feed = feeder(scene);
    const feeding = (async () => {
      for (; isFeeding; await Bun.sleep(50)) await feed(fed++);
    })();
    await using _feeder = {
      [Symbol.asyncDispose]: async () => {
        isFeeding = false;
        await feeding;
      },
    };
    const results = async () =>
      (await readAll((await cluster.leader()).url, "out", 0)).map(({ value }) =>
        `${value}`.split(" ").map(Number),
      );
    const progress = (wanted = fed + 20) =>
      waitUntil(
        `${wanted} results`,
        async () => {
          if (!program.isAlive()) throw new Error(program.output().slice(-4000));
          await Bun.sleep(500);
          return (await results().catch(() => [])).length >= wanted;
        },
        WAIT_MS,
      );
    await progress();

    for (const node of isLongRun ? cluster.nodes : [await cluster.leader()]) {
      await node.kill("SIGTERM");
      node.start();
      await cluster.ready();
      await progress();
    }
    for (let kills = isLongRun ? 3 : 1; kills > 0; kills--) {
      const leader = await cluster.leader();
      await leader.kill();
      await progress();
      leader.start();
      await cluster.ready();
    }

    isFeeding = false;
    await feeding;
    await progress(fed);
    const found = await results();
    expect(found.map(([number = -1]) => number).sort((a, b) => a - b)).toEqual(
      Array.from({ length: fed }, (_, i) => i),
    );
    const counts = new Map<number, number>();
    for (const [number = 0, count] of found) {
      counts.set(number % 10, (counts.get(number % 10) ?? 0) + 1);
      if (count !== undefined) expect([number, count]).toEqual([number, counts.get(number % 10)!]);
    }
  });
});
