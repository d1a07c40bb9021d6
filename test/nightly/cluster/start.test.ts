// New clusters of three, five and seven nodes, started as documented: node 1 always becomes the first leader. Then node 2
// is killed, misses writes and catches up after its restart. `STARTS=10 LEADER_MS=3000` tests each size with and without TLS,
// ten times, with the election timeout of production, and needs an idle machine.

import { expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { type Cluster, makeCluster } from "../../support/process/cluster.ts";
import { createTopic, produce, readAll } from "../../support/process/node-client.ts";

const { STARTS: STARTS_TEXT, LEADER_MS = "15000" } = process.env;
const STARTS = Number(STARTS_TEXT ?? 1);
/** Longest time from the start of the last node to a leader that accepts writes. */
const LEADER_MS_MAX = Number(LEADER_MS);
const START_MS_MAX = 60_000;
setDefaultTimeout(START_MS_MAX * STARTS);
const PRIORITY_MAX = 100;
const PRIORITY_STEP = 10;

/** Creates TLS certificates as many guides describe them: RSA, with the node's name only as the common name. */
function plainCertificates(ids: readonly string[]) {
  const path = testDirectory();
  const script = `
    openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -days 365 -subj /CN=ca
    for node in ${ids.join(" ")}; do
      openssl req -newkey rsa:2048 -nodes -keyout $node.key -out $node.csr -subj /CN=$node
      openssl x509 -req -in $node.csr -CA ca.pem -CAkey ca.key -CAcreateserial -out $node.pem -days 365
    done`;
  const made = Bun.spawnSync(["sh", "-ec", script], { cwd: path, stderr: "pipe" });
  expect(made.exitCode, made.stderr.toString()).toBe(0);
  return (id: string) => ({
    RF_HA_TLS: "1",
    RF_HA_TLS_CA: join(path, "ca.pem"),
    RF_HA_TLS_CERT: join(path, `${id}.pem`),
    RF_HA_TLS_KEY: join(path, `${id}.key`),
  });
}

const leadersOf = (cluster: Cluster): string[] =>
  cluster.nodes.flatMap(({ id, lines }) =>
    lines.filter(({ event }) => event === "became_leader").map(() => id),
  );

async function startAndUse(nodes: number, isTls: boolean, start: number): Promise<void> {
  const ids = Array.from({ length: nodes }, (_, i) => `node${i + 1}`);
  const certificateEnv = isTls ? plainCertificates(ids) : undefined;
  await using cluster = await makeCluster({
    nodes,
    isTls: false,
    priorities: ids.map((_, i) => PRIORITY_MAX - i * PRIORITY_STEP),
    env: { RF_HA_WRITE_CONCERN: String((nodes + 1) / 2), RF_HA_DEDICATED_WORKER: "0" },
    envOf: (number) => ({
      ...(number === 0 && { RF_HA_BOOTSTRAP_LEADER: "1" }),
      ...certificateEnv?.(ids[number] as string),
    }),
  });
  const first = cluster.node(0);
  // The order in which the nodes start must not affect which node becomes the leader.
  for (let i = 0; i < nodes; i++) cluster.node((i + start) % nodes).start();
  // Measure only from when all nodes listen: the startup time of the processes does not count.
  await Promise.all(cluster.nodes.map((node) => node.line("listening")));
  const startedMs = performance.now();
  await cluster.until("node1 takes writes", () => first.takesWrites());
  const leaderMs = performance.now() - startedMs;

  await first.process.line("became_leader");
  expect(leadersOf(cluster)).toEqual(["node1"]);
  expect(leaderMs).toBeLessThan(LEADER_MS_MAX);
  await createTopic(first.url, "orders", 1);
  const target = { topic: "orders", partition: 0 };
  expect(await produce(first.url, target, "first")).toMatchObject({ status: 200, offset: 0 });

  const second = cluster.node(1);
  await second.kill();
  for (let i = 1; i <= 20; i++)
    expect(await produce(first.url, target, `missed ${i}`)).toMatchObject({
      status: 200,
      offset: i,
    });
  second.start();
  await cluster.ready([second]);
  const values = (await readAll(second.url, "orders", 0)).map(({ value }) => value);
  expect(values).toEqual(["first", ...Array.from({ length: 20 }, (_, i) => `missed ${i + 1}`)]);
  expect(leadersOf(cluster)).toEqual(["node1"]);
}

for (const nodes of [3, 5, 7])
  for (const isTls of STARTS_TEXT === undefined ? [nodes === 3] : [false, true])
    test.if(!isTls || hasTools("openssl"))(
      `node 1 of ${nodes} leads first ${isTls ? "with" : "without"} TLS, and node 2 catches up after a restart`,
      async () => {
        for (let start = 0; start < STARTS; start++) await startAndUse(nodes, isTls, start);
      },
    );
