// Tests the monitor on a simulated node, with time in the hands of the test.

import { expect, test } from "bun:test";
import { Histogram } from "../../../../src/base/lib/collections/histogram.ts";
import { isVitals } from "../../../../src/base/model/vitals.ts";
import { anchor } from "../../../../src/server/manual/anchor.ts";
import { MANUAL } from "../../../../src/server/manual/mod.ts";
import { AccessWatch, digestOf } from "../../../../src/server/monitor/access-problems.ts";
import { History, latencySince } from "../../../../src/server/monitor/history.ts";
import { Monitor } from "../../../../src/server/monitor/mod.ts";
import { KINDS, problemsOfNode } from "../../../../src/server/monitor/problems.ts";
import { Traffic } from "../../../../src/server/serving/mod.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

const GIB = 2 ** 30;
const RESOURCES = { diskBytes: 0, memoryBytes: GIB, memoryBytesMax: 4 * GIB };

function watched() {
  const node = SimNode.ready(simDisk());
  const traffic = new Traffic();
  const monitor = new Monitor({ broker: () => node.broker, traffic, resources: () => RESOURCES });
  let nowMs = 0;
  const pass = (seconds: number, each?: () => void): void => {
    for (let second = 0; second < seconds; second++) {
      each?.();
      nowMs += 1000;
      monitor.tick(nowMs, nowMs);
    }
  };
  const write = (topicId: number, count: number): void => {
    const waiters = Array.from({ length: count }, () => node.send(topicId, "x"));
    node.until(() => waiters.every((waiter) => node.outcomes.has(waiter)));
  };
  const said = () => monitor.problems().flatMap(({ topic, message }) => (topic ? message : []));
  return { node, traffic, monitor, pass, write, said };
}

test("a transaction is a problem once it has held readers for a minute, until it ends", () => {
  const { node, pass, said } = watched();
  const producer = new SimTransactor(() => node, "billing-1");
  producer.write(node.topic("orders"), 0, ["open"]);
  node.clock.pass(30_000);
  pass(2);
  expect(said()).toEqual([]);
  node.clock.pass(100_000);
  pass(2);
  expect(said()).toEqual([
    "Transaction billing-1 has been open for 2 minutes, and holds back the readers of orders.",
  ]);
  producer.end(false);
  pass(2);
  expect(said()).toEqual([]);
});

test("rates follow the records, and return to 0", () => {
  const { node, traffic, monitor, pass, write } = watched();
  const id = node.topic("orders");
  write(id, 500);
  pass(1);
  expect(monitor.ratesOf(id)).toEqual({ writes: 0, reads: 0 });
  pass(29, () => {
    write(id, 20);
    traffic.of(id).recordsOut += 7;
  });
  expect(monitor.ratesOf(id)).toEqual({ writes: 20, reads: 7 });
  expect(monitor.history.series("writes").at(-1)).toBe(20);
  expect(monitor.history.series("medianMs").at(-1)).toBeGreaterThan(0);
  // The creation of the topic counts as a write.
  expect(node.replica.writes.latencyMs.count).toBe(1 + 500 + 29 * 20);
  pass(30);
  expect(monitor.ratesOf(id)).toEqual({ writes: 0, reads: 0 });
  expect(monitor.history.series("medianMs").at(-1)).toBeUndefined();
});

test("a queue's problems: no worker, dropped jobs and lost jobs, each for an hour", () => {
  const { node, pass, write, said } = watched();
  const [id, place] = [node.topic("mail"), { topic: "mail", group: "send" }];
  const { queues } = node.broker;
  node.good(queues.set({ ...place, settings: {}, from: "earliest" }));
  write(id, 3);
  pass(10);
  expect(said()).toEqual(["Queue send of mail has no worker: 3 jobs wait."]);
  const { messages } = node.good(
    queues.lease({ ...place, limit: 1, leaseMs: undefined, isWaiting: false }).leased,
  );
  const settlements = messages.map(({ lease }) => ({ kind: "reject" as const, lease, reason: "" }));
  node.good(queues.settle({ ...place, settlements }));
  node.good(node.broker.deletions.deleteBefore({ topic: "mail", partition: 0, beforeOffset: 3 }));
  node.until(() => [...queues.statuses()][0]?.lost === 2);
  pass(3000);
  expect(said()).toEqual([
    "Queue send of mail has lost 2 jobs, deleted before they were done.",
    "Queue send of mail has dropped 1 job: it has no dead-letter topic.",
  ]);
  pass(601);
  expect(said()).toEqual([]);
});

test.each([
  [{}, []],
  [{ diskFreeBytes: GIB / 2 }, ["disk_full"]],
  [{ lackingBytes: 1 }, ["disk_too_small"]],
  [{ diskFreeBytes: 1.5 * GIB }, ["disk_short"]],
  [{ diskFreeBytes: 40 * GIB, diskBytes: 1000 * GIB }, ["disk_short"]],
  [{ memoryBytes: 3.5 * GIB, damagedFiles: 1 }, ["memory_short", "records_damaged"]],
  [{ hasTooManyKeys: true }, ["keys_over_budget"]],
  [{ certificateEndsMs: 13 * 86_400_000 }, ["certificate_expiring"]],
  [{ certificateEndsMs: 15 * 86_400_000 }, []],
  [{ certificateEndsMs: 5 }, ["certificate_expired"]],
])("a node with %j has the problems %j", (facts, codes) => {
  const healthy = { ...RESOURCES, node: "a", wallMs: 9, reserveBytes: GIB, damagedFiles: 0 };
  expect(Array.from(problemsOfNode({ ...healthy, ...facts }), ({ code }) => code)).toEqual(codes);
});

test("disk_too_small names quarantine/ if that holds space", () => {
  const facts = { ...RESOURCES, node: "a", wallMs: 9, reserveBytes: GIB, damagedFiles: 0 };
  const told = (quarantinedBytes: number) =>
    [...problemsOfNode({ ...facts, lackingBytes: 1, quarantinedBytes })][0]?.message;
  expect(told(GIB)).toContain("quarantine/ holds 1");
  expect(told(0)).not.toContain("quarantine");
});

test("each kind of problem is documented, and links to a heading that exists", () => {
  const textOf = (path = "") => MANUAL.find((page) => page.path === path)?.markdown ?? "";
  const [critical, warnings] = textOf("operating/monitoring").split("These are warnings:");
  for (const [code, [severity, docs]] of Object.entries(KINDS)) {
    const [path, name = ""] = docs.split("#");
    const headings = [...textOf(path).matchAll(/^#+ (.*)$/gm)];
    expect(headings.map(([, text = ""]) => anchor(text))).toContain(name);
    expect(severity === "critical" ? critical : warnings).toContain(`- \`${code}\`: `);
  }
});

test("the history keeps one hour with rising times, also when the clock is set", () => {
  const history = new History();
  for (let i = 1; i <= 2000; i++) history.add({ timeMs: 5000 * i, writes: i });
  expect(history.series("writes")).toEqual(Array.from({ length: 720 }, (_, i) => 1281 + i));
  history.add({ timeMs: 5000 * 1283 });
  expect(history.series("writes")).toEqual([1281, 1282, undefined]);
  history.add({ timeMs: 5000 * 9000, writes: 1 });
  expect(history.series("writes")).toEqual([1]);
});

test("percentiles cover only what was counted since the last point", () => {
  const histogram = new Histogram([1, 2, 4, 8]);
  histogram.record(8, 1000);
  const before = histogram.counts.slice();
  expect(latencySince(histogram, before)).toBeUndefined();
  histogram.record(1, 98);
  histogram.record(3, 2);
  expect(latencySince(histogram, before)).toEqual({ medianMs: 1, p99Ms: 4 });
});

test("a report with a wrong field is refused, and one with an unknown field is taken", () => {
  const good = { resources: RESOURCES, readsPerSecond: 0, rates: [], problems: [] };
  expect(isVitals({ ...good, later: 1 })).toBe(true);
  const wrong = [
    { resources: null },
    { readsPerSecond: -1 },
    { rates: [[1]] },
    { problems: [{}] },
    { cluster: {} },
  ];
  expect(wrong.filter((field) => isVitals({ ...good, ...field }))).toEqual([]);
});

const NO_RIGHTS = { read: [], consume: [], produce: [], write: [], full: [] };
const ADA = { name: "ada", secrets: ["one", "two"], topics: { ...NO_RIGHTS, read: ["a", "b"] } };
const TOKEN = { secret: "three", access: "read", scope: [{ prefix: "a", isExact: true }] };
const digest = (holders: object[], cluster: object = { secret: "s" }) =>
  digestOf(holders as never, cluster as never);

test("the digest follows secrets and rights, but not their order, files or rates", () => {
  const topics = { ...NO_RIGHTS, read: ["b", "a"] };
  const same = { ...ADA, secrets: ["two", "one"], topics, secretFiles: ["/s"], rate: { rps: 1 } };
  expect(digest([same, TOKEN])).toEqual(digest([TOKEN, ADA]));
  const others = [
    [TOKEN, ADA],
    [TOKEN],
    [TOKEN, { ...ADA, secrets: ["one"] }],
    [TOKEN, { ...ADA, name: "eve" }],
    [TOKEN, { ...ADA, oidc: "ada" }],
    [TOKEN, { ...ADA, groups: [] }],
    [TOKEN, { ...ADA, topics: { ...NO_RIGHTS, write: ["a", "b"] } }],
    [{ ...TOKEN, secret: "four" }, ADA],
    [{ ...TOKEN, access: "write" }, ADA],
    [{ ...TOKEN, scope: [{ prefix: "a", isExact: false }] }, ADA],
  ];
  expect(new Set(others.map((holders) => digest(holders).sum)).size).toBe(others.length);
});

test("a digest that travels in the clear has the cluster's secret as its key, or no secrets", () => {
  const other = { ...TOKEN, secret: "four" };
  expect(digest([TOKEN], { secret: "t" }).sum).not.toBe(digest([TOKEN]).sum);
  expect(digest([TOKEN], {})).toEqual(digest([other], {}));
  expect(digest([TOKEN], { tls: {}, secret: "t" })).toEqual(digest([TOKEN], { tls: {} }));
  expect(digest([TOKEN], { tls: {} }).sum).not.toBe(digest([other], { tls: {} }).sum);
});

test("nodes that differ are a problem after five minutes, unless they cannot be compared", () => {
  const watch = new AccessWatch({ cluster: undefined, holders: () => [], refused: () => [] });
  const [old, next] = [digest([TOKEN, ADA]), digest([TOKEN])];
  const at = (minutes: number, third: typeof old | undefined) => {
    watch.compare(minutes * 60_000, Object.entries({ n1: next, n2: next, n3: third }));
    return watch.differing.map(({ message }) => message);
  };

  expect([at(10, old), at(14.9, old)]).toEqual([[], []]);
  expect(at(15, old)).toEqual([expect.stringContaining("of n1 and n2 differ from those of n3")]);
  expect([at(16, next), at(17, old), at(20, old)]).toEqual([[], [], []]);
  // An older version, and a node with the next secret of the cluster.
  expect([at(30, undefined), at(40, digest([TOKEN], { secret: "t" }))]).toEqual([[], []]);
});

test("the monitor shows a peer with other users and a refused reload, but no digest", () => {
  const cluster = SimCluster.ready();
  const refused: string[] = [];
  const monitors = cluster.nodes.map(({ broker }, i) => {
    const holders = i === 0 ? [TOKEN, ADA] : [TOKEN];
    const own = () => (i === 0 ? refused : []);
    const access = { cluster: { secret: "s" }, holders: () => holders, refused: own } as never;
    const resources = () => RESOURCES;
    return new Monitor({ broker: () => broker, traffic: new Traffic(), resources, access });
  });
  let nowMs = 0;
  const codesAfter = (seconds: number) => {
    for (const endMs = nowMs + seconds * 1000; nowMs < endMs; nowMs += 2000) {
      for (const monitor of monitors) monitor.tick(nowMs, nowMs);
      cluster.pass(20);
    }
    return monitors.map((one) => one.problems().map(({ code }) => code));
  };

  expect(codesAfter(280)).toEqual([[], [], []]);
  refused.push("its tokens");
  expect(codesAfter(40)).toEqual(monitors.map(() => ["renewal_refused", "users_differ"]));
  const shown = JSON.stringify(monitors.map((one) => [one.problems(), one.cluster]));
  for (const text of Object.values(digest([TOKEN]))) expect(shown).not.toContain(text);
});
