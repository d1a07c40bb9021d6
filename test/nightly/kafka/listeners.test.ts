// Several listeners on real processes: each tells its clients only its own addresses.

import { expect, setDefaultTimeout, test } from "bun:test";
import { copyFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Kafka, logLevel, Partitioners } from "kafkajs";
import { EXIT_CODES } from "../../../src/base/lib/fatal.ts";
import { FIND_COORDINATOR } from "../../../src/server/kafka/groups/membership.ts";
import { DESCRIBE_CLUSTER, METADATA } from "../../../src/server/kafka/metadata.ts";
import { makeAuthority } from "../../support/certificates/authority.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KafkaClient } from "../../support/kafka.ts";
import { type Cluster, makeCluster } from "../../support/process/cluster.ts";
import { freePorts } from "../../support/process/network.ts";
import { spawnNode } from "../../support/process/node.ts";

setDefaultTimeout(300_000);

type Address = { readonly host: string; readonly port: number };
const shown = ({ host, port }: Address): string => `${host}:${port}`;

/** Two free addresses for each node, as the lists of two listeners. */
function addressesOf({ nodes }: Cluster): [Address[], Address[]] {
  const free = nodes.map(({ raftHost: host, raftPort, url }) =>
    freePorts(host, 4)
      .filter((port) => port !== raftPort && port !== Number(new URL(url).port))
      .map((port) => ({ host, port })),
  );
  return [free.map((own) => own[0] as Address), free.map((own) => own[1] as Address)];
}

/** Every address that a node names in any reply, and its coordinator; undefined if it closes the connection. */
async function toldBy({ host, port }: Address, ca?: string) {
  using client = await KafkaClient.connect(port, { host, ...(ca !== undefined && { ca }) });
  try {
    const { brokers } = await client.ask(METADATA, { topics: [] });
    const described = await client.ask(DESCRIBE_CLUSTER, { wantsFenced: true });
    const { coordinators } = await client.ask(FIND_COORDINATOR, { keys: ["g"] });
    const found = coordinators.filter(({ error }) => error === 0);
    const all = [...new Set([...brokers, ...described.brokers, ...found].map(shown))].sort();
    return { all, coordinator: found.map(shown)[0] };
  } catch {
    return undefined;
  }
}

/** Waits until a listener names as many nodes as expected, and checks them. */
async function expectTold(
  cluster: Cluster,
  at: Address | undefined,
  expected: readonly Address[],
  ca?: string,
) {
  const all = await cluster.until("the nodes are listed", async () => {
    const told = await toldBy(at as Address, ca);
    return told?.coordinator !== undefined && told.all.length === expected.length
      ? told.all
      : undefined;
  });
  expect(all).toEqual(expected.map(shown).sort());
}

test("clients of two listeners, one with TLS, get only its addresses, and work across a kill of the leader", async () => {
  const authority = await makeAuthority(["all"]);
  using _certificates = { [Symbol.dispose]: authority.clean };
  const { caPath, certPath, keyPath } = authority.pathsOf("all");
  const ca = readFileSync(caPath, "utf8");
  await using cluster = await makeCluster({
    env: { RF_TLS_CERT: certPath, RF_TLS_KEY: keyPath },
  });
  const [inside, outside] = addressesOf(cluster);
  for (const node of cluster.nodes) {
    const [plain, secure] = [inside, outside].map((all) => shown(all[node.number] as Address));
    const listeners = { inside: { addr: plain, tls: false }, outside: { addr: secure } };
    node.start({ RF_LISTENERS: JSON.stringify(listeners) });
  }
  for (const node of cluster.nodes) await node.line("started");
  for (const { number } of cluster.nodes) {
    await expectTold(cluster, inside[number], inside);
    await expectTold(cluster, outside[number], outside, ca);
  }

  const clients = [inside, outside].map((addresses, i) => {
    const kafka = new Kafka({
      brokers: addresses.map(shown),
      ssl: addresses === outside && { ca, checkServerIdentity: () => undefined },
      logLevel: logLevel.NOTHING,
      retry: { retries: 200, initialRetryTime: 50, maxRetryTime: 250 },
    });
    return {
      producer: kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner }),
      consumer: kafka.consumer({ groupId: `g${i}`, maxWaitTimeInMs: 100 }),
      read: new Set<string>(),
    };
  });
  await using stack = new AsyncDisposableStack();
  const sent: string[] = [];
  const exchange = async (round: string): Promise<void> => {
    for (const [i, { producer }] of clients.entries()) {
      await producer.send({ topic: "t", messages: [{ value: `${round} ${i}` }] });
      sent.push(`${round} ${i}`);
    }
  };
  const expectRead = async (): Promise<void> => {
    await cluster.until("all is read", () => clients.every(({ read }) => read.size >= sent.length));
    for (const { read } of clients) expect(read).toEqual(new Set(sent));
  };
  for (const { producer } of clients) {
    stack.defer(() => producer.disconnect());
    await producer.connect();
  }
  await exchange("before");
  await Promise.all(
    clients.map(async ({ consumer, read }) => {
      stack.defer(() => consumer.disconnect());
      await consumer.subscribe({ topic: "t", fromBeginning: true });
      await consumer.run({ eachMessage: async ({ message }) => void read.add(`${message.value}`) });
    }),
  );
  await expectRead();

  const leader = await cluster.until("a node leads", async () => {
    const told = await toldBy(inside[0] as Address);
    return cluster.nodes[inside.map(shown).indexOf(told?.coordinator ?? "")];
  });
  await leader.kill();
  await exchange("after");
  await expectRead();
  for (const { number } of cluster.running) {
    await expectTold(cluster, inside[number], inside);
    await expectTold(cluster, outside[number], outside, ca);
  }
});

test("a single node serves named listeners, and renews the certificate of each", async () => {
  const [former, next] = [await makeAuthority(["n"]), await makeAuthority(["n"])];
  using _certificates = { [Symbol.dispose]: () => void [former.clean(), next.clean()] };
  const [used, renewed] = [former.pathsOf("n"), next.pathsOf("n")];
  const listeners = {
    a: { addr: 0 },
    b: { addr: 0, advertise: "b.example:1" },
    c: { addr: 0, tls: false },
  };
  await using node = spawnNode({
    dataDir: join(testDirectory(), "data"),
    env: {
      RF_LISTENERS: JSON.stringify(listeners),
      RF_TLS_CERT: used.certPath,
      RF_TLS_KEY: used.keyPath,
    },
  });
  await node.line("started");
  const [a, b, c] = node.lines.filter(({ event }) => event === "kafka_listening") as [
    Address,
    Address,
    Address,
  ];
  expect((await toldBy(c))?.all).toEqual([shown(c)]);

  copyFileSync(renewed.certPath, used.certPath);
  copyFileSync(renewed.keyPath, used.keyPath);
  await node.line("certificate_renewed");

  const ca = readFileSync(renewed.caPath, "utf8");
  const told = await Promise.all([toldBy(a, ca), toldBy(b, ca), toldBy(c), toldBy(a)]);
  expect(told.map((one) => one?.all)).toEqual([[shown(a)], ["b.example:1"], [shown(c)], undefined]);
});

test("a port that is taken ends the start with the listener's name", async () => {
  using taken = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data: () => undefined } });
  const env = { RF_LISTENERS: JSON.stringify({ a: { addr: 0 }, b: { addr: taken.port } }) };
  await using node = spawnNode({ dataDir: testDirectory(), env });

  expect((await node.exited).code).toBe(EXIT_CODES.address_in_use);
  expect(JSON.stringify(node.lines)).toContain(`127.0.0.1:${taken.port} (listeners.b)`);
});
