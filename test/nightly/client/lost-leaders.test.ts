// What every client library promises when the leader of three nodes changes. `bad-days.test.ts` has the faults of the network.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { Ayder } from "../../../src/client/mod.ts";
import { Driver, JAVASCRIPT, type Library, PYTHON } from "../../support/clients/drivers.ts";
import { FaultyProxy } from "../../support/clients/faulty-proxy.ts";
import {
  CLUSTER_MS_MAX,
  type Cluster,
  type ClusterNode,
  startCluster,
} from "../../support/process/cluster.ts";

const LIBRARIES = [JAVASCRIPT, ...PYTHON];
/** More than one request holds. */
const RECORDS = 1100;
const TEST_MS = 300_000;

const stack = new AsyncDisposableStack();
const drivers = new Map<Library, Driver>();
let cluster: Cluster;
let direct: Ayder;
let topics = 0;

beforeAll(async () => {
  for (const library of LIBRARIES)
    if (library.isAvailable) drivers.set(library, stack.use(new Driver(library)));
  cluster = stack.use(await startCluster());
  direct = new Ayder({ nodes: cluster.nodes.map(({ url }) => url), timeoutMs: CLUSTER_MS_MAX });
}, TEST_MS);
afterAll(() => stack.disposeAsync());

const range = (length: number, first = 0) => Array.from({ length }, (_, at) => first + at);

/** A topic that is named after the library, and a proxy of its own. */
async function begin(library: Library) {
  await cluster.ready(cluster.nodes);
  const name = `${library.title.replaceAll(/\W/g, "")}-${topics++}`;
  await direct.topics.create(name, { partitions: 1 });
  const proxy = stack.use(await FaultyProxy.start(cluster.nodes.map(({ url }) => url)));
  const connect = (nodes: readonly ClusterNode[], silenceMs = 60_000) =>
    (drivers.get(library) as Driver).client(
      nodes.map(({ number }) => `${proxy.urls[number]}`),
      { silenceMs },
    );
  return { name, proxy, connect };
}

for (const library of LIBRARIES)
  describe.if(library.isAvailable)(library.title, () => {
    test(
      "a client that knows only a follower finds the leader, and stays with it",
      async () => {
        const { name, proxy, connect } = await begin(library);
        const [leader, follower] = [await cluster.leader(), await cluster.follower()];
        const client = connect([follower]);

        for (const sum of [1, 2])
          expect(await client.call({ op: "add", name, value: 1 })).toBe(sum);

        const doors = proxy.requests.map(({ door }) => door);
        expect(doors).toEqual([follower.number, leader.number, leader.number]);
      },
      TEST_MS,
    );

    test(
      "a leader that only the nodes can reach gets a write through a follower",
      async () => {
        const { name, proxy, connect } = await begin(library);
        proxy.blackHoles.add((await cluster.leader()).number);
        const client = connect([await cluster.follower()], 300);

        expect(await client.call({ op: "produce", name, values: [1, 2] })).toEqual([0, 1]);
      },
      TEST_MS,
    );
  });

/**
 * Starts streams and a consumer, and writes that the leader stores without the client hearing of it.
 * @returns the rest of the scenario, for the time after the leader is lost.
 */
async function leaveInDoubt(library: Library, leader: ClusterNode, known: readonly ClusterNode[]) {
  const { name, proxy, connect } = await begin(library);
  const client = connect(known, 1000);
  const values = range(2 * RECORDS + 1, 1);
  const add = () => client.call({ op: "add", name: `${name}.keys`, value: 1 });
  await add();
  const watch = client.start({ op: "watch", name: `${name}.keys`, count: 3 });
  const tail = client.start({ op: "tail", name, count: values.length, from: "earliest" });
  client.start({ op: "consume", name, leaseMs: 4000 });
  await client.call({ op: "produce", name, values: values.slice(0, RECORDS) });
  await Promise.all([watch.has(1), tail.has(1)]);
  proxy.rule = ({ door, method }) =>
    door === leader.number && method === "POST" ? { kind: "stall", upTo: /^/ } : undefined;
  const writes = [client.call({ op: "produce", name, values: values.slice(RECORDS, -1) }), add()];
  await Promise.all([watch.has(2), tail.has(RECORDS + 1)]);

  return async () => {
    expect(await Promise.all(writes), name).toEqual([range(RECORDS, RECORDS), 2]);
    await client.call({ op: "produce", name, values: values.slice(-1) });
    await add();
    await Promise.all([watch.has(3), tail.has(values.length)]);
    expect([tail.items, watch.items], name).toEqual([values, [1, 2, 3]]);
    const sum = values.reduce((all, value) => all + value);
    const summed = async () => (await direct.keys.get(`${name}/sum`))?.json<number>() ?? 0;
    await cluster.until(`${name} is consumed`, async () => (await summed()) >= sum);
    await client.call({ op: "stop", name });
    expect(await summed(), name).toBe(sum);
  };
}

// All libraries share each election.
test.each(["frozen", "killed"])(
  "records and changes arrive once and in order across a %s leader",
  async (how) => {
    await cluster.ready(cluster.nodes);
    const [leader, follower] = [await cluster.leader(), await cluster.follower()];
    const known = how === "killed" ? [follower] : [leader, follower];
    const rests = await Promise.all(
      [...drivers.keys()].map((library) => leaveInDoubt(library, leader, known)),
    );

    if (how === "killed") await leader.kill();
    else leader.pause();
    try {
      await Promise.all(rests.map((rest) => rest()));
    } finally {
      leader.resume();
    }
  },
  TEST_MS,
);
