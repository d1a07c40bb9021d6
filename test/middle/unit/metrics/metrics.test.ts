// The output of /metrics and /metrics_ha: complete, and valid for Prometheus.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { createDashboard } from "../../../../packaging/dashboard.ts";
import { doublingBounds, Histogram } from "../../../../src/base/lib/collections/histogram.ts";
import { LoopTrace } from "../../../../src/base/lib/runtime/loop-trace.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import { NodeProbe } from "../../../../src/engine/broker/mod.ts";
import { RouteStats } from "../../../../src/server/http/stats.ts";
import { groupLagParts } from "../../../../src/server/metrics/group-lag.ts";
import {
  type ClusterNumbers,
  createHaMetrics,
  createMetrics,
  type MetricsSources,
} from "../../../../src/server/metrics/mod.ts";
import { HookCounts } from "../../../../src/server/serving/hooks.ts";
import { hasTools } from "../../../support/available.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const LIMITS = { topicsMax: 2, groupsMax: 2 };

const syncMicros = new Histogram([100, 200]);
const { broker } = SimNode.ready(simDisk());
const newProbe = () => new NodeProbe(broker, "simulated", syncMicros);

/** The text of `/metrics` of a node with the given topics and consumer groups. */
function nodeText(changes: Partial<Pick<NodeProbe, "topics" | "groups">> = {}): Promise<string> {
  const latency = new Histogram(doublingBounds(0.001, 3));
  for (const seconds of [0.001, 0.003, 9]) latency.record(seconds);
  const route = Object.assign(new RouteStats("GET", "/a", new LoopTrace()), { latency });
  route.byStatus[404] = 1;
  const http: MetricsSources["http"]["probe"] = {
    routes: [route],
    connections: 5,
    tailReaders: 1,
    longPolls: 2,
    streams: 1,
    queries: {
      processes: 1,
      queries: 9,
      memory: () => ({ nodeBytes: 900_000_000, bytes: 70, bytesMax: 80 }),
      interrupted: {
        time_ms: 2,
        memory_bytes: 0,
        memory_shared: 0,
        disk_short: 0,
        client_gone: 0,
        node_stopping: 0,
        crash: 0,
      },
    },
    threads: 2,
    waitingWrites: 3,
    decodedBytes: 0,
    memoryGate: { counts: { begun: 0, delayed: 0, refused: 0 }, waiting: 0 },
    inflightBytes: 4,
    replyBytes: 5,
    readersCutOff: 0,
    hooks: new Map([["payments", new HookCounts()]]),
    refusals: { skippedEvents: 0, review: () => [{ topic: "orders" }] },
    lostReaders: { review: () => [] },
    forwarded: { answered: 2, unreachable: 1, unknown: 0 },
    traffic: () => ({ recordsIn: 1, bytesIn: 10, recordsOut: 2, bytesOut: 20 }),
    trafficTotal: { recordsIn: 4, bytesIn: 40, recordsOut: 8, bytesOut: 80 },
  };
  const node = Object.assign(newProbe(), changes);
  const metrics = createMetrics(
    {
      version: "0.0.0",
      http: { probe: http },
      node: () => node,
      certificates: () => [],
      shares: new Shares(),
      memoryPlan: { limitBytes: 1e9, shares: { replies: 6 } },
    },
    LIMITS,
  );
  return textOf(metrics);
}

const textOf = async (metrics) => (await Array.fromAsync(metrics.parts())).join("");

/** The text of `/metrics_ha` of a node with two peers. */
function clusterText(changes: Partial<ClusterNumbers> = {}): Promise<string> {
  const peer = {
    nodeId: "node2",
    isVoter: true,
    isConnected: true,
    state: "replicate",
    matchIndex: 90,
    lagEntries: 10,
    lagBytes: 4096,
    lastContactMs: 25,
    bytesSent: 7,
    bytesReceived: 8,
  } as const;
  const never = { ...peer, nodeId: "node3", isVoter: false, isConnected: false } as const;
  const peers = [
    peer,
    { ...never, state: "probe", lastContactMs: Number.POSITIVE_INFINITY } as const,
  ];
  const known = { term: 3, commitIndex: 100, leaderUrl: "http://127.0.0.1:1109" };
  const numbers = { ...newProbe().cluster(), ...known, peers, ...changes };
  return textOf(createHaMetrics(() => ({ cluster: () => numbers })));
}

test("the owners of memory add up to the total, and each is shown with what it may take", async () => {
  const text = await nodeText();
  const owned = [...text.matchAll(/^ayder_memory_bytes\S+ (\d+)$/gm)].map(([, n]) => Number(n));

  expect(owned.reduce((sum, bytes) => sum + bytes)).toBe(900_000_070);
  expect(text.split("\n")).toEqual(
    expect.arrayContaining([
      'ayder_memory_bytes{owner="queries"} 70',
      'ayder_memory_allowed_bytes{owner="queries"} 80',
      'ayder_memory_allowed_bytes{owner="replies"} 6',
      "ayder_memory_used_bytes 900000070",
      "ayder_memory_limit_bytes 1000000000",
    ]),
  );
});

test("a histogram has cumulative buckets up to +Inf, a sum and a count", async () => {
  const text = await nodeText();
  const lines = text
    .split("\n")
    .filter((line) => line.startsWith("ayder_http_request_duration_seconds_"));

  expect(lines).toEqual([
    'ayder_http_request_duration_seconds_bucket{method="GET",route="/a",le="0.001"} 1',
    'ayder_http_request_duration_seconds_bucket{method="GET",route="/a",le="0.002"} 1',
    'ayder_http_request_duration_seconds_bucket{method="GET",route="/a",le="0.004"} 2',
    'ayder_http_request_duration_seconds_bucket{method="GET",route="/a",le="+Inf"} 3',
    'ayder_http_request_duration_seconds_sum{method="GET",route="/a"} 9.004',
    'ayder_http_request_duration_seconds_count{method="GET",route="/a"} 3',
  ]);
  expect(text).toContain('ayder_http_requests_total{method="GET",route="/a",status="404"} 1');
});

test("microseconds are exported as seconds", async () => {
  syncMicros.record(150);

  const text = await nodeText();

  expect(text).toContain('ayder_log_sync_duration_seconds_bucket{le="0.0001"} 0');
  expect(text).toContain('ayder_log_sync_duration_seconds_bucket{le="0.0002"} 1');
  expect(text).toContain("ayder_log_sync_duration_seconds_sum 0.00015");
});

test("topics beyond the limit add up, and groups with less lag lose only their partitions", async () => {
  const topics = ["a", "b", "c", "d"].map((name, id) => ({ id, name }));
  const groups = Array.from({ length: 5000 }, (_, i) => {
    const lag = i === 1234 ? 900 : i % 7;
    const partitions = [0, 1].map((partition) => ({ partition, lag }));
    return { topic: "a", group: `g${i}`, lag: 2 * lag, partitions };
  });

  const text = await nodeText({ topics: () => topics, groups: () => groups });

  expect(text).toContain('ayder_topic_records_in_total{topic="a"} 1');
  expect(text).toContain('ayder_topic_out_bytes_total{topic="*"} 40');
  expect(text).not.toContain('topic="c"');
  const lags = text.match(/^ayder_group_lag_records.*/gm);
  expect(new Set(lags).size).toBe(5001);
  expect(lags).toContain('ayder_group_lag_records{topic="a",group="g6",partition="*"} 12');
  expect(lags.filter((line) => !line.includes("*"))).toEqual(
    [0, 1].map((at) => `ayder_group_lag_records{topic="a",group="g1234",partition="${at}"} 900`),
  );
  expect(text.match(/^# \w+ ayder_group_lag_records/gm)).toHaveLength(2);
});

test("labels are escaped", async () => {
  const text = await nodeText({ topics: () => [{ id: 1, name: 'a"b\\c\nd' }] });

  expect(text).toContain('{topic="a\\"b\\\\c\\nd"} 1');
});

test("a leader exports the progress of its followers", async () => {
  const lines = (await clusterText()).split("\n");

  for (const line of [
    "ramforge_ha_role 0",
    "ramforge_ha_state 1",
    "ramforge_ha_term 3",
    "ramforge_ha_epoch 1",
    "ramforge_ha_joint_active 0",
    "ramforge_ha_fresh_quorum 1",
    'ayder_ha_info{node_id="node1",role="leader",leader_id="node1",leader_url="http://127.0.0.1:1109"} 1',
    "ayder_ha_commit_index 100",
    'ayder_ha_peer_match_index{peer="node2"} 90',
    'ayder_ha_peer_lag_entries{peer="node2"} 10',
    'ayder_ha_peer_lag_bytes{peer="node2"} 4096',
    'ayder_ha_peer_last_contact_seconds{peer="node2"} 0.025',
    'ayder_ha_peer_state{peer="node2",state="replicate"} 1',
    'ayder_ha_peer_state{peer="node2",state="snapshot"} 0',
    'ayder_ha_peer_connected{peer="node3"} 0',
    'ayder_ha_peer_voter{peer="node3"} 0',
    'ayder_ha_peer_sent_bytes_total{peer="node2"} 7',
  ]) {
    expect(lines).toContain(line);
  }
});

test("unknown values are not exported as numbers", async () => {
  const text = await clusterText({
    role: "follower",
    leaderId: "",
    leaderUrl: "",
    peers: [
      {
        nodeId: "node2",
        isVoter: true,
        isConnected: false,
        state: "unknown",
        matchIndex: 0,
        lagEntries: 0,
        lagBytes: 0,
        lastContactMs: -1,
        bytesSent: 0,
        bytesReceived: 0,
      },
    ],
  });

  expect(text).not.toMatch(/^ayder_ha_peer_(match|lag|last)\w*\{/m);
  expect(text).toContain('ayder_ha_peer_state{peer="node2",state="unknown"} 1');
  expect(text).toContain("ayder_ha_has_leader 0");
});

test.each([
  ["leader", 0],
  ["follower", 1],
  ["candidate", 2],
  ["learner", 3],
] as const)("ramforge_ha_role of a %s is %p", async (role, number) => {
  expect(await clusterText({ role })).toContain(`\nramforge_ha_role ${number}\n`);
});

test("each scrape reads the cluster state once, and never uses an old one", async () => {
  let looks = 0;
  const metrics = createHaMetrics(() => ({
    cluster: () => {
      looks += 1;
      return { ...newProbe().cluster(), term: looks };
    },
  }));

  expect(await textOf(metrics)).toContain("ramforge_ha_term 1\n");
  expect(await textOf(metrics)).toContain("ramforge_ha_term 2\n");
});

test.if(hasTools("promtool"))("promtool reports no errors", async () => {
  for (const text of [await nodeText(), await clusterText()]) {
    const check = Bun.spawnSync(["promtool", "check", "metrics"], { stdin: Buffer.from(text) });

    expect(check.stdout.toString() + check.stderr.toString()).toBe("");
    expect(check.exitCode).toBe(0);
  }
});

test("every scrape contains the size of the heap, and of memory outside of it", async () => {
  const outside = new Uint8Array(32 << 20).fill(1);
  Bun.gc(true);
  const text = await nodeText();
  const [used, capacity, external] = ["used", "capacity", "external"].map((name) =>
    Number(new RegExp(`^ayder_heap_${name}_bytes (\\d+)$`, "m").exec(text)?.[1]),
  ) as [number, number, number];

  expect(capacity).toBeGreaterThan(0);
  expect(external).toBeGreaterThanOrEqual(outside.length);
  expect(used).toBeGreaterThanOrEqual(outside.length);
});

/** Names of metrics that a text contains but a node does not export. */
async function unknownNames(text: string): Promise<readonly string[]> {
  const scraped = (await nodeText()) + (await clusterText());
  const names = new Set(text.match(/\b(?:ayder|ramforge|process)_\w+/g));
  expect(names.size).toBeGreaterThan(10);
  return [...names].filter((name) => !scraped.includes(`# TYPE ${name.replace(/_bucket$/, "")} `));
}

/** Fails if promtool reports an error in a file. Does nothing if promtool is not installed. */
async function expectAccepted(kind: "rules" | "config", text: string): Promise<void> {
  if (!hasTools("promtool")) return;
  const path = join(testDirectory(), "file.yml");
  await Bun.write(path, text);
  const check = Bun.spawnSync(["promtool", "check", kind, path]);
  expect(check.exitCode, check.stdout.toString() + check.stderr.toString()).toBe(0);
}

test("every rule of alerts.yml has a summary, and uses only existing metrics", async () => {
  const page = await Bun.file("docs/reference/metrics.md").text();
  const rules = await Bun.file("docs/operating/alerts.yml").text();
  const alerts = rules.split("- alert: ").slice(1);

  expect(alerts.length).toBeGreaterThan(10);
  expect(alerts.filter((alert) => !/summary: ".+"/.test(alert))).toEqual([]);
  expect(await unknownNames(rules)).toEqual([]);
  await expectAccepted("rules", rules);
  const config = /^```yaml\n([\s\S]*?)^```$/m.exec(page)?.[1] ?? "";
  // Prometheus only checks that the token's file exists.
  await expectAccepted("config", config.replace("/etc/prometheus/ayder-token", import.meta.path));
});

test("the Grafana dashboard is up to date, and uses only existing metrics", async () => {
  const text = await Bun.file("docs/operating/dashboard.json").text();
  const dashboard = createDashboard();
  const queries = (dashboard.panels ?? []).flatMap((panel) =>
    "targets" in panel ? (panel.targets ?? []).map((target) => String(target["expr"])) : [],
  );

  expect(text, "run: bun packaging/dashboard.ts >docs/operating/dashboard.json").toBe(
    `${JSON.stringify(dashboard, null, 2)}\n`,
  );
  expect(await unknownNames(queries.join("\n"))).toEqual([]);
  const rules = queries.map((query, i) => ({
    record: `query:${i}`,
    // Grafana replaces `$__rate_interval` with an interval, so the test must do the same.
    expr: query.replaceAll("$__rate_interval", "5m"),
  }));
  await expectAccepted("rules", JSON.stringify({ groups: [{ name: "dashboard", rules }] }));
});

test("the lag of many groups is rendered in small parts, each only when it is asked for", async () => {
  let made = 0;
  function* groups() {
    for (; made < 20_000; made++)
      yield { topic: "t", group: `g${made}`, lag: 1, partitions: [{ partition: 0, lag: 1 }] };
  }
  let shown = 0;
  for await (const part of groupLagParts(groups(), 500)) {
    shown += part.match(/^ayder_group_lag_records\{/gm)?.length ?? 0;
    expect(part.length).toBeLessThan(100_000);
    expect(made - shown).toBeLessThanOrEqual(500);
  }
  expect(shown).toBe(20_000);
});
