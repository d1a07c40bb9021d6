// Consumers of Java and librdkafka with `group.protocol=consumer` on three nodes: through joins, leaves, kills of the leader and a change of protocol.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { appendFileSync, existsSync } from "node:fs";
import { join } from "node:path";
import { hasTools } from "../../../support/available.ts";
import { temporaryDirectory } from "../../../support/disk/real-disk.ts";
import {
  hasJava,
  type JavaProcess,
  jarsOf,
  startJava,
  startProgram,
} from "../../../support/java.ts";
import { feederOf } from "../../../support/process/feeder.ts";
import { kafkaCluster } from "../../../support/process/kafka-cluster.ts";
import { waitUntil } from "../../../support/process/node.ts";
import { createTopic } from "../../../support/process/node-client.ts";

setDefaultTimeout(900_000);
const WAIT_MS = 120_000;
const PARTITIONS = 6;

/** Starts the program with the consumers. */
type Start = (directory: string, ...words: string[]) => Promise<JavaProcess>;

const startWithJava: Start = async (directory, ...words) =>
  startJava(
    await jarsOf("kafka"),
    directory,
    join(import.meta.dir, "../../../kafka/java/GroupReaders.java"),
    ...words,
  );

/** Debian's librdkafka is older than the protocol, so pip fetches one, once. */
const startWithPython: Start = async (directory, ...words) => {
  const folder = join(import.meta.dir, "../../../artefacts/confluent-kafka-2.16.2");
  if (!existsSync(folder))
    await Bun.$`pip install -q --only-binary :all: --target ${folder} confluent-kafka==2.16.2`.quiet();
  const source = join(import.meta.dir, "../../../kafka/group-readers.py");
  return startProgram(directory, "env", `PYTHONPATH=${folder}`, "python3", source, ...words);
};

const CLIENTS = [
  {
    name: "Java",
    isThere: hasJava(),
    start: startWithJava,
    assignors: ["Range", "CooperativeSticky"].map(
      (name) => `org.apache.kafka.clients.consumer.${name}Assignor`,
    ),
  },
  {
    name: "librdkafka",
    isThere: hasTools("python3", "pip"),
    start: startWithPython,
    assignors: ["range", "cooperative-sticky"],
  },
];

/** Replays what the consumers have printed. Throws if one has failed, lost a partition, or used that of another. */
function replay(output: string) {
  const owners = new Map<string, string>();
  const read = new Set<number>();
  const closed = new Set(Array.from(output.matchAll(/^closed (\w+)$/gm), ([, name]) => name));
  let moves = 0;
  for (const [line, event, name = "", partition = "", value] of output.matchAll(
    /^> (\w+) (\w+) (\S+)(.*)\n/gm,
  )) {
    const owner = owners.get(partition);
    if (event === "failed" || event === "lost" || owner !== (event === "got" ? undefined : name))
      throw new Error(`${line} while the owner is ${owner}`);
    if (event === "read") read.add(Number(value));
    else moves += 1;
    if (event === "got") owners.set(partition, name);
    if (event === "gave") owners.delete(partition);
  }
  return { owners: [...owners.values()], read, moves, closed };
}

async function startScene(start: Start) {
  const stack = new AsyncDisposableStack();
  const [cluster, addresses] = await kafkaCluster();
  stack.use(cluster);
  const { path, clean } = temporaryDirectory();
  stack.defer(clean);
  for (const node of cluster.nodes) node.start();
  await cluster.ready();
  await createTopic((await cluster.leader()).url, "in", PARTITIONS);
  const orders = join(path, "orders");
  appendFileSync(orders, "");
  const program = stack.use(await start(path, addresses.join(), orders));
  const seen = () => replay(program.output());
  let [fed, isFeeding] = [0, true];
  const feed = feederOf(cluster, "in", PARTITIONS);
  const feeding = (async () => {
    for (; isFeeding; fed++, await Bun.sleep(30)) await feed(fed);
  })();
  stack.defer(() => {
    isFeeding = false;
    return feeding;
  });
  /** Waits until every record so far, and a later one of each partition, has been read. */
  const caughtUp = async (): Promise<void> => {
    const numbers = Array.from({ length: fed + 2 * PARTITIONS }, (_, number) => number);
    await waitUntil(
      "all records are read",
      () => seen().read.isSupersetOf(new Set(numbers)),
      WAIT_MS,
    );
  };
  return {
    seen,
    order: (...lines: string[]) => appendFileSync(orders, `${lines.join("\n")}\n`),
    /** Waits until these consumers have equal shares, and read them. */
    async shared(...names: string[]): Promise<void> {
      const has = (name: string): boolean =>
        seen().owners.filter((owner) => owner === name).length === PARTITIONS / names.length;
      await waitUntil(`${names} share the partitions`, () => names.every(has), WAIT_MS);
      await caughtUp();
    },
    async killLeader(): Promise<void> {
      const leader = await cluster.leader();
      await leader.kill();
      await cluster.leader(cluster.running);
      leader.start();
      await cluster.ready();
      await caughtUp();
    },
    [Symbol.asyncDispose]: () => stack.disposeAsync(),
  };
}

for (const { name, isThere, start, assignors } of CLIENTS)
  describe.if(isThere)(`${name} skips no record, and no partition has two owners`, () => {
    test("through joins, leaves and five kills of the leader", async () => {
      await using scene = await startScene(start);
      const { order, shared, killLeader, seen } = scene;
      order("start a", "start b pattern=i[mn]", "start c group.instance.id=c");
      await shared("a", "b", "c");
      const { moves } = seen();
      await killLeader();
      await killLeader();
      expect(seen().moves).toBe(moves);

      order("stop a");
      await killLeader();
      await shared("b", "c");
      order("start d group.remote.assignor=range");
      await killLeader();
      await shared("b", "c", "d");

      order("stop b", "start e");
      await killLeader();
      await shared("c", "d", "e");

      // A static member that restarts gets its two partitions back, and no other moves.
      const before = seen().moves;
      order("stop c");
      await waitUntil("c has left", () => seen().closed.has("c"), WAIT_MS);
      order("start f group.instance.id=c");
      await shared("d", "e", "f");
      expect(seen().moves).toBe(before + 4);
    });

    test.each(assignors)(
      "while a group with %s moves to the consumer protocol and back",
      async (assignor) => {
        await using scene = await startScene(start);
        const { order, shared, killLeader } = scene;
        const classic = `group.protocol=classic partition.assignment.strategy=${assignor}`;
        order(`start a ${classic}`, `start b ${classic}`);
        await shared("a", "b");
        order("start c");
        await shared("a", "b", "c");
        await killLeader();
        order("stop a", `start d ${classic}`);
        await shared("b", "c", "d");
        order("stop c");
        await shared("b", "d");
        order(`start e ${classic}`);
        await shared("b", "d", "e");
      },
    );
  });
