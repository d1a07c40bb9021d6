// `ayder cluster` on real nodes. The cases share one cluster, and each begins where the last has ended.
// node2 forwards writes, and the others redirect them.

import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { type Cluster, type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { program, startNode } from "../../support/process/node.ts";

setDefaultTimeout(120_000);
let cluster: Cluster;
let [node1, node2, node3, node4] = [] as unknown as [
  ClusterNode,
  ClusterNode,
  ClusterNode,
  ClusterNode,
];

beforeAll(async () => {
  cluster = await startCluster({
    spares: 1,
    envOf: (number) => (number === 1 ? { RF_HA_WRITES: "forward" } : {}),
  });
  [node1, node2, node3, node4] = [
    cluster.node(0),
    cluster.node(1),
    cluster.node(2),
    cluster.node(3),
  ];
  await cluster.transfer(node1);
});

afterAll(() => cluster?.[Symbol.asyncDispose]());

const spawn = (line: string, at: readonly Pick<ClusterNode, "url">[]) =>
  Bun.spawn([...program, "cluster", ...line.split(" ")], {
    env: { AYDER_URL: at.map(({ url }) => url).join() },
    stdout: "pipe",
    stderr: "pipe",
  });

async function run(line: string, ...at: readonly Pick<ClusterNode, "url">[]) {
  const child = spawn(line, at);
  const [out, complaints] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  const lines = out.split("\n").flatMap((one) => (one === "" ? [] : [JSON.parse(one)]));
  return { code: await child.exited, lines, complaints };
}

const printed = (fields: object) => ({ code: 0, lines: [{ ok: true, ...fields }], complaints: "" });
const refused = (part: string) => ({
  code: 1,
  lines: [],
  complaints: expect.stringContaining(part),
});
const voters = async (): Promise<string[]> =>
  (await cluster.members(await cluster.leader())).flatMap((one) =>
    one.is_voter ? [one.node_id] : [],
  );

test("a node without the settings of a cluster takes no member", async () => {
  await using single = await startNode({ dataDir: testDirectory() });

  expect(await run("add node2 127.0.0.1:1", single)).toEqual(refused("runs as a single node"));
  expect((await run("list", single)).lines).toHaveLength(1);
});

test("every node lists the members with the lag that the leader knows", async () => {
  for (const node of [node2, node3])
    expect((await run("list", node)).lines).toMatchObject(
      [node1, node2, node3].map(({ id, raftAddress }) => ({
        node_id: id,
        advertise_addr: raftAddress,
        role: id === "node1" ? "leader" : "follower",
        lag_entries: expect.any(Number),
      })),
    );
  expect((await node3.ask("/ha/membership?leader=1")).status).toBe(307);
  expect(await (await node2.ask("/ha/membership?leader=1")).text()).not.toContain("null");
});

test("a wrong id or address changes nothing, and is named", async () => {
  const unknown = "node9 is not a member. The members are node1, node2, node3";
  expect(await run("promote node9", node2)).toEqual(refused(unknown));
  expect(await run("transfer node9", node3)).toEqual(refused(unknown));
  expect(await run("remove node9", node3)).toEqual({
    ...printed({ node_id: "node9", removed: false }),
    complaints: `${unknown}\n`,
  });
  expect(await run(`add node3 ${node4.raftAddress}`, node2)).toEqual(
    refused(`node3 is at ${node3.raftAddress}`),
  );
  expect(await run("add node4 nowhere", node2)).toEqual(refused("host:port"));
  expect(await cluster.members(node1)).toHaveLength(3);
});

test("a node that never answers stays a learner, and the command says how to undo that", async () => {
  expect(await run(`add node4 ${node4.raftAddress} --timeout 1s`, node3)).toEqual(
    refused("To undo: ayder cluster remove node4"),
  );
  expect(await run("transfer node4", node3)).toEqual(refused("node4 is a learner"));
  expect(await run("remove node4", node3)).toEqual(printed({ node_id: "node4", removed: true }));
});

test("an addition continues after an interruption, and through the death of the leader", async () => {
  const line = `add node4 ${node4.raftAddress} --priority 50`;
  const first = spawn(line, [node1]);
  await cluster.until("node4 is added", async () => (await cluster.members(node1)).length === 4);
  first.kill("SIGINT");
  await first.exited;

  const again = run(`${line} --learner`, node1, node3);
  const additions = () => node1.lines.filter((one) => JSON.stringify(one).includes("addNode"));
  await cluster.until("it has asked again", () => additions().length === 3);
  await node1.kill();
  node4.start();
  expect(await again).toEqual(printed({ node_id: "node4", role: "learner" }));
  expect(await voters()).toEqual(["node1", "node2", "node3"]);

  const promoted = printed({ node_id: "node4", role: "voter" });
  expect(await run("promote node4", node1, node4)).toEqual(promoted);
  expect(await run(line, node2)).toEqual(promoted);
});

test("a removal that would leave no majority is refused, also when a voter has only just frozen", async () => {
  expect(await run("transfer node1", node2)).toEqual(refused("node1 is unreachable or behind"));
  node1.start();
  await cluster.ready();
  expect(await run("transfer node1", node2)).toMatchObject(printed({ leader_id: "node1" }));
  expect(await run("remove node4", node2)).toEqual(printed({ node_id: "node4", removed: true }));

  node3.pause();
  expect(await run("remove node2", node1)).toEqual(refused("unreachable or behind: node3."));
  node3.resume();
  expect(await voters()).toEqual(["node1", "node2", "node3"]);
});

test("a learner that its leader calls ready is not promoted while its few entries are large", async () => {
  const { membership } = JSON.parse(await (await node1.ask("/ha/membership")).text());
  const learner = membership.nodes[2];
  expect(learner).toMatchObject({ lag_bytes: expect.any(Number), resyncing: expect.any(Boolean) });
  Object.assign(learner, { is_voter: false, ready: true, lag_entries: 5, last_contact_ms: 0 });
  // It was frozen a moment ago, and may not have reconnected yet.
  learner.connected = true;
  const lags = [4e8, 3e8, 2e8, 1e8, 1e6];
  const promotedAt: number[] = [];
  using leader = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: ({ method }) => {
      if (method === "POST") promotedAt.push(learner.lag_bytes);
      else learner.lag_bytes = lags.shift() ?? 0;
      return Response.json({ ok: true, membership });
    },
  });
  expect((await run("promote node3", { url: leader.url.origin })).code).toBe(0);
  expect(promotedAt).toEqual([1e6]);
});

test("a transfer chooses a voter, and says when a higher priority will take the lead back", async () => {
  await node4.kill();
  node4.wipe();
  node4.start();
  expect((await run(`add node4 ${node4.raftAddress} --priority 50`, node2)).code).toBe(0);

  const { lines, complaints } = await run("transfer node4", node3);
  expect(lines).toMatchObject([{ leader_id: "node4", previous_leader_id: "node1" }]);
  expect(complaints).toContain("has a higher priority than node4");
  const chosen = await run("transfer", node3);
  expect(chosen).toMatchObject(printed({ leader_id: (await cluster.leader()).id }));
  expect(chosen.lines[0].leader_id).not.toBe("node4");
});

test("a leader hands over before it is removed, and --force overrides the refusal", async () => {
  await cluster.transfer(node2);
  expect(await run("remove node2", node2)).toEqual(printed({ node_id: "node2", removed: true }));
  const leader = await cluster.leader([node1, node3]);
  expect(JSON.stringify(leader.lines.findLast((one) => "request" in one))).toContain("removeNode");
  expect(await run("remove node2", node2, node4)).toMatchObject({ lines: [{ removed: false }] });

  await node4.kill();
  const other = leader === node1 ? node3 : node1;
  expect(await run(`remove ${other.id} --force`, leader)).toEqual(
    printed({ node_id: other.id, removed: true }),
  );
  await cluster.until("nobody leads", async () => (await cluster.leaderNow()) === undefined);
  expect(await run("transfer --timeout 1s", leader)).toEqual(refused("No leader is known"));
});
