// The cluster settings of the configuration: their meaning, their checks, and that secrets are never shown.

import { afterAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import {
  advertisedUrl,
  type ClusterConfig,
  insecureReason,
  loadConfig,
} from "../../../../src/base/config/mod.ts";
import { makeAuthority } from "../../../support/certificates/authority.ts";

const authority = await makeAuthority(["node1"]);
afterAll(() => authority.clean());
const { caPath, certPath, keyPath } = authority.pathsOf("node1");
const FILES: Readonly<Record<string, string>> = {
  "/ok/ca": readFileSync(caPath, "utf8"),
  "/ok/cert": readFileSync(certPath, "utf8"),
  "/ok/key": readFileSync(keyPath, "utf8"),
};

const NODES = "node1:10.0.0.1:7000:200,node2:[fd00::2]:7000,node3:host-3.example:7100:0";
const BASE = { RF_HA_ENABLED: "1", RF_HA_NODE_ID: "node1", RF_HA_NODES: NODES };

const load = (env: Record<string, string>) =>
  loadConfig({ argv: [], env, readFile: (path) => FILES[path] });

function clusterOf(env: Record<string, string> = {}): ClusterConfig {
  const loaded = load({ ...BASE, ...env });
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  if (loaded.value.config.cluster === undefined) throw new Error("There is no cluster");
  return loaded.value.config.cluster;
}

function problemsOf(env: Record<string, string>) {
  const loaded = load(env);
  return loaded.ok ? [] : loaded.error.problems;
}

function noticesOf(env: Record<string, string>) {
  const loaded = load(env);
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  return loaded.value.notices.filter(
    ({ event }) => !event.startsWith("default_token") && event !== "short_tokens",
  );
}

test("a node id and a list of nodes are enough for a cluster; all other settings have defaults", () => {
  const cluster = clusterOf();

  expect(cluster).toEqual({
    nodeId: "node1",
    nodes: [
      { nodeId: "node1", host: "10.0.0.1", port: 7000, priority: 200 },
      { nodeId: "node2", host: "fd00::2", port: 7000, priority: 100 },
      { nodeId: "node3", host: "host-3.example", port: 7100, priority: 0 },
    ],
    isBootstrap: false,
    writeConcern: "majority",
    heartbeatMs: 50,
    electionTimeoutMs: 1500,
    quickElectionMs: 300,
    tls: undefined,
    secret: undefined,
    otherSecret: undefined,
    isInsecure: false,
    advertiseUrl: undefined,
    isForwarding: false,
    redirectStatus: 307,
    absenceMs: 600_000,
    catchUpBytes: 1_073_741_824,
    raftHost: "10.0.0.1",
    bindHost: "10.0.0.1",
    bindPort: 7000,
  });
  expect(Object.isFrozen(cluster)).toBe(true);
});

test("with RF_HA_ENABLED=0 there is no cluster, and a warning names the unused settings", () => {
  expect(load({}).ok && load({})).toMatchObject({ value: { config: { cluster: undefined } } });
  expect(noticesOf({})).toEqual([]);
  expect(noticesOf({ RF_HA_ENABLED: "0" })).toEqual([]);
  expect(noticesOf({ RF_HA_ENABLED: "0", RF_HA_SECRET: "hush", RF_HA_NODE_ID: "a" })).toEqual([
    {
      level: "warn",
      event: "cluster_settings_unused",
      fields: {
        message:
          "RF_HA_ENABLED is not 1: this node runs without a cluster and ignores its cluster settings",
        variables: "RF_HA_NODE_ID RF_HA_SECRET",
      },
    },
  ]);
});

test("all settings are read", () => {
  const cluster = clusterOf({
    RF_HA_NODE_ID: "node2",
    RF_HA_BOOTSTRAP_LEADER: "1",
    RF_HA_WRITE_CONCERN: "3",
    RF_HA_HEARTBEAT_MS: "100",
    RF_HA_ELECTION_TIMEOUT_MS: "400",
    RF_HA_TLS: "1",
    RF_HA_TLS_CA: "/ok/ca",
    RF_HA_TLS_CERT: "/ok/cert",
    RF_HA_TLS_KEY: "/ok/key",
    RF_HA_INSECURE: "1",
    RF_HA_REDIRECT_STATUS: "308",
    RF_HA_CATCH_UP_BYTES: "1048576",
    RF_HTTP_ADVERTISE: "https://node2.example:8443/",
  });

  expect(cluster).toMatchObject({
    isBootstrap: true,
    writeConcern: 3,
    heartbeatMs: 100,
    electionTimeoutMs: 400,
    tls: { caPath: "/ok/ca", certPath: "/ok/cert", keyPath: "/ok/key" },
    isInsecure: true,
    redirectStatus: 308,
    catchUpBytes: 1_048_576,
    advertiseUrl: "https://node2.example:8443",
    raftHost: "fd00::2",
    bindHost: "fd00::2",
    bindPort: 7000,
  });
});

test.each([
  ["0.0.0.0", "0.0.0.0", 7000],
  ["0.0.0.0:7900", "0.0.0.0", 7900],
  [":7900", "10.0.0.1", 7900],
  ["[::]", "::", 7000],
])(
  "with RF_HA_BIND=%s a node listens on %s port %d, and its peers still use the address in the list",
  (bind, bindHost, bindPort) => {
    const cluster = clusterOf({ RF_HA_BIND: bind });

    expect(cluster).toMatchObject({ bindHost, bindPort, raftHost: "10.0.0.1" });
    expect(advertisedUrl(cluster, false, 1109)).toBe("http://10.0.0.1:1109");
  },
);

describe("nodes", () => {
  test.each([
    ["node1", "node 1 is not id:host:raft_port:priority"],
    ["node1:host", "node 1 is not"],
    ["node1:host:7000,", "node 2 is not"],
    ["node1:host:7000:1:2", "node 1 is not"],
    ["node1:fd00::1:7000", "node 1 is not"],
    ["node1:[host]:7000", "node 1 is not"],
    ["node1:ho st:7000", "node 1 is not"],
    ["node1:host:0", "node 1 has a port"],
    ["node1:host:65536", "node 1 has a port"],
    ["node1:host:7000:1001", "node 1 has a priority above 1000"],
    ["node1:host:7000:-1", "node 1 is not"],
    [":host:7000", "node 1 has an id"],
    ["no de:host:7000", "node 1 has an id"],
    [`${"n".repeat(121)}:host:7000`, "node 1 has an id"],
    ["node1:a:7000,node1:b:7000", "node 2 has the same id as another node"],
    ["node1:a:7000,node2:a:7000", "node 2 has the same address as another node"],
    [
      Array.from({ length: 10 }, (_, i) => `n${i}:h:${7000 + i}`).join(","),
      "10 nodes are more than",
    ],
  ])("%s is refused", (nodes, why) => {
    const problems = problemsOf({ ...BASE, RF_HA_NODES: nodes });

    expect(problems).toMatchObject([{ variable: "RF_HA_NODES", value: nodes }]);
    expect(problems[0]?.range).toContain(why);
  });

  test.each([
    [1, 0],
    [2, 1],
    [3, 0],
    [4, 1],
    [5, 0],
    [7, 0],
    [9, 1],
  ])("a list of %d nodes causes %d warnings about its length", (count, warnings) => {
    const nodes = Array.from({ length: count }, (_, i) => `node${i + 1}:127.0.0.1:${7000 + i}`);

    const found = noticesOf({ ...BASE, RF_HA_NODES: nodes.join(",") });

    expect(found.filter(({ event }) => event === "unusual_cluster_size")).toHaveLength(warnings);
  });
});

test.each([
  [{ RF_HA_ENABLED: "1" }, ["RF_HA_NODES", "RF_HA_NODE_ID"]],
  [{ RF_HA_ENABLED: "1", RF_HA_NODES: NODES }, ["RF_HA_NODE_ID"]],
  [{ ...BASE, RF_HA_NODE_ID: "node4" }, ["RF_HA_NODE_ID"]],
  [{ ...BASE, RF_HA_NODE_ID: "node 1" }, ["RF_HA_NODE_ID"]],
  [{ ...BASE, RF_HA_WRITE_CONCERN: "4" }, ["RF_HA_WRITE_CONCERN"]],
  [{ ...BASE, RF_HA_WRITE_CONCERN: "0" }, ["RF_HA_WRITE_CONCERN"]],
  [{ ...BASE, RF_HA_WRITE_CONCERN: "most" }, ["RF_HA_WRITE_CONCERN"]],
  [{ ...BASE, RF_HA_SYNC_MODE: "sync" }, ["RF_HA_SYNC_MODE"]],
  [{ ...BASE, RF_HA_ELECTION_TIMEOUT_MS: "199" }, ["RF_HA_ELECTION_TIMEOUT_MS"]],
  [
    { ...BASE, RF_HA_HEARTBEAT_MS: "100", RF_HA_ELECTION_TIMEOUT_MS: "300" },
    ["RF_HA_ELECTION_TIMEOUT_MS"],
  ],
  [{ ...BASE, RF_HA_TLS: "1" }, ["RF_HA_TLS_CA", "RF_HA_TLS_CERT", "RF_HA_TLS_KEY"]],
  [
    {
      ...BASE,
      RF_HA_TLS: "1",
      RF_HA_TLS_CA: "/ok/ca",
      RF_HA_TLS_CERT: "/no/cert",
      RF_HA_TLS_KEY: "/ok/key",
    },
    ["RF_HA_TLS_CERT"],
  ],
  [{ ...BASE, RF_HA_DEDICATED_WORKER: "maybe" }, ["RF_HA_DEDICATED_WORKER"]],
  [{ ...BASE, RF_HA_REDIRECT_STATUS: "302" }, ["RF_HA_REDIRECT_STATUS"]],
  [{ ...BASE, RF_HA_CATCH_UP_BYTES: "1000" }, ["RF_HA_CATCH_UP_BYTES"]],
  [{ ...BASE, RF_HTTP_ADVERTISE: "host" }, ["RF_HTTP_ADVERTISE"]],
  [{ ...BASE, RF_HTTP_ADVERTISE: "http://host/path" }, ["RF_HTTP_ADVERTISE"]],
  [{ ...BASE, RF_HTTP_ADVERTISE: "ftp://host" }, ["RF_HTTP_ADVERTISE"]],
  [{ ...BASE, RF_HTTP_ADVERTISE: "http://user@host" }, ["RF_HTTP_ADVERTISE"]],
  [
    {
      ...BASE,
      RF_HA_NODE_ID: "node4",
      RF_HA_HEARTBEAT_MS: "100",
      RF_HA_ELECTION_TIMEOUT_MS: "300",
      RF_HA_TLS: "1",
      RF_RECORD_BYTES_MAX: "33554432",
    },
    [
      "RF_HA_ELECTION_TIMEOUT_MS",
      "RF_HA_NODE_ID",
      "RF_HA_TLS_CA",
      "RF_HA_TLS_CERT",
      "RF_HA_TLS_KEY",
      "RF_RECORD_BYTES_MAX",
    ],
  ],
] as [Record<string, string>, string[]][])("%j is refused", (env, variables) => {
  expect(
    problemsOf(env)
      .map(({ variable }) => variable)
      .sort(),
  ).toEqual(variables);
});

test("RF_HA_DEDICATED_WORKER=1 is accepted, with a warning that it has no effect", () => {
  expect(noticesOf({ ...BASE, RF_HA_DEDICATED_WORKER: "1" })).toMatchObject([
    { level: "warn", event: "no_dedicated_worker" },
  ]);
  expect(noticesOf({ ...BASE, RF_HA_DEDICATED_WORKER: "0" })).toEqual([]);
});

test.each([
  ["10", 1500, 300],
  ["50", 1500, 300],
  ["100", 1500, 600],
  ["10000", 60_000, 60_000],
])(
  "with a heartbeat every %s ms, the default election timeouts are %d and %d ms",
  (ms, electionTimeoutMs, quickElectionMs) => {
    expect(clusterOf({ RF_HA_HEARTBEAT_MS: ms })).toMatchObject({
      electionTimeoutMs,
      quickElectionMs,
    });
  },
);

describe("write concern", () => {
  test.each([
    ["1", undefined, 1],
    ["2", undefined, 2],
    ["all", undefined, "all"],
    ["majority", undefined, "majority"],
    [undefined, "async", 1],
    [undefined, "sync-majority", "majority"],
    [undefined, "sync-all", "all"],
    [undefined, "0", 1],
    [undefined, "1", "majority"],
    [undefined, "2", "all"],
    ["2", "1", 2],
    ["1", "async", 1],
    ["2", "sync-majority", 2],
    ["3", "sync-all", 3],
  ] as const)("%p with mode %p is %p", (concern, mode, expected) => {
    const env = {
      ...(concern !== undefined && { RF_HA_WRITE_CONCERN: concern }),
      ...(mode !== undefined && { RF_HA_SYNC_MODE: mode }),
    };
    expect(clusterOf(env).writeConcern).toBe(expected);
  });

  test.each([
    ["1", "sync-majority"],
    ["2", "async"],
    ["2", "sync-all"],
    ["majority", "sync-all"],
    ["all", "async"],
  ])("%s and %s contradict each other, and the error names both", (concern, mode) => {
    const problems = problemsOf({ ...BASE, RF_HA_WRITE_CONCERN: concern, RF_HA_SYNC_MODE: mode });

    expect(problems).toMatchObject([{ variable: "RF_HA_WRITE_CONCERN", value: concern }]);
    expect(problems[0]?.range).toContain(`RF_HA_SYNC_MODE, which is ${mode}`);
  });
});

describe("secrets", () => {
  test("the secret is derived from RF_HA_SECRET, or else from the tokens in any order, or else there is none", () => {
    const own = clusterOf({
      RF_HA_SECRET: "a long and random secret",
      RF_BEARER_TOKENS: "x",
    }).secret;
    const tokens = clusterOf({ RF_BEARER_TOKENS: "x@read,y" }).secret;

    expect(own).toMatch(/^[0-9a-f]{64}$/);
    expect(clusterOf({ RF_HA_SECRET: "a long and random secret" }).secret).toBe(own);
    expect(tokens).toMatch(/^[0-9a-f]{64}$/);
    expect(tokens).not.toBe(own);
    expect(clusterOf({ RF_BEARER_TOKENS: "y,x" }).secret).toBe(tokens);
    expect(clusterOf({ RF_BEARER_TOKENS: "y" }).secret).not.toBe(tokens);
    expect(clusterOf({}).secret).toBeUndefined();
    expect(clusterOf({ RF_BEARER_TOKENS: "dev" }).secret).toBeUndefined();
  });

  test("no configuration, problem or warning contains a secret", () => {
    const env = { ...BASE, RF_HA_SECRET: "hush-hush", RF_HA_NODE_ID: "node9" };

    expect(JSON.stringify(load(env))).not.toContain("hush");
    expect(JSON.stringify(load({ ...env, RF_HA_NODE_ID: "node1" }))).not.toContain("hush");
    expect(JSON.stringify(load({ RF_HA_SECRET: "hush-hush" }))).not.toContain("hush");
    expect(noticesOf({ ...env, RF_HA_NODE_ID: "node1" })).toMatchObject([
      { event: "weak_cluster_secret" },
    ]);
  });
});

describe("insecureReason()", () => {
  const LOCAL = "node1:127.0.0.1:7000,node2:localhost:7001,node3:[::1]:7002";

  test.each([
    ["peers on a network and nothing else", {}, true],
    ["only loopback", { RF_HA_NODES: LOCAL }, false],
    ["loopback peers and an open address", { RF_HA_NODES: LOCAL, RF_HA_BIND: "0.0.0.0" }, true],
    ["one peer elsewhere", { RF_HA_NODES: `${LOCAL},node4:10.0.0.4:7000` }, true],
    ["its own address elsewhere", { RF_HA_NODES: "node1:0.0.0.0:7000" }, true],
    ["a secret", { RF_HA_SECRET: "a long and random secret" }, false],
    ["tokens", { RF_BEARER_TOKENS: "mine" }, false],
    ["the token that everybody knows", { RF_BEARER_TOKENS: "dev" }, true],
    ["consent", { RF_HA_INSECURE: "1" }, false],
    [
      "TLS",
      {
        RF_HA_TLS: "1",
        RF_HA_TLS_CA: "/ok/ca",
        RF_HA_TLS_CERT: "/ok/cert",
        RF_HA_TLS_KEY: "/ok/key",
      },
      false,
    ],
  ] as [string, Record<string, string>, boolean][])("with %s: %#", (_what, env, isInsecure) => {
    const reason = insecureReason(clusterOf(env));

    expect(reason !== undefined).toBe(isInsecure);
    if (isInsecure) expect(reason).toContain("RF_HA_SECRET");
  });
});

test.each([
  [{}, "http://10.0.0.1:1109"],
  [{ RF_HA_NODE_ID: "node2" }, "http://[fd00::2]:1109"],
  [{ RF_HTTP_ADVERTISE: "public.example:80" }, "http://public.example:80"],
  [{ RF_HTTP_ADVERTISE: "[fd00::9]:80" }, "http://[fd00::9]:80"],
  [{ RF_HTTP_ADVERTISE: "http://a.example" }, "http://a.example"],
] as [Record<string, string>, string][])("%j is advertised as %s", (env, url) => {
  expect(advertisedUrl(clusterOf(env), false, 1109)).toBe(url);
});

test("with HTTPS, the default advertised address starts with https", () => {
  const tls = { RF_TLS_CERT: "/ok/cert", RF_TLS_KEY: "/ok/key" };

  expect(advertisedUrl(clusterOf(tls), true, 1109)).toBe("https://10.0.0.1:1109");
  expect(clusterOf({ ...tls, RF_HTTP_ADVERTISE: "a:1" }).advertiseUrl).toBe("https://a:1");
});

test.each([
  [{ RF_HA_WRITE_CONCERN: "1" }, true],
  [{ RF_HA_SYNC_MODE: "async" }, true],
  [{ RF_HA_WRITE_CONCERN: "2" }, false],
  [{}, false],
])("with %j, a warning that a failover can lose writes is %p", (settings, isWarned) => {
  const events = noticesOf({ ...BASE, ...settings }).map(({ event }) => event);

  expect(events.includes("weak_write_concern")).toBe(isWarned);
});
