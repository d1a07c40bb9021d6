// The configuration: the priority of its sources, its checks, and its warnings.

import { expect, test } from "bun:test";
import { type ConfigInput, loadConfig } from "../../../../src/base/config/mod.ts";

const load = (input: Partial<ConfigInput> = {}) =>
  loadConfig({ argv: [], env: {}, readFile: () => undefined, ...input });

function configOf(input: Partial<ConfigInput> = {}) {
  const loaded = load(input);
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  return loaded.value.config;
}

function noticesOf(input: Partial<ConfigInput>) {
  const loaded = load(input);
  return loaded.ok ? loaded.value.notices : [];
}

function problemsOf(input: Partial<ConfigInput>) {
  const loaded = load(input);
  return loaded.ok ? [] : loaded.error.problems;
}

test("a package's address of the manual replaces the default, but not the user's setting", () => {
  const env = { AYDER_DOCS_URL_DEFAULT: "/docs" };
  const file = { argv: ["--config", "a.toml"], readFile: () => 'docs_url = "https://a.example/"' };

  expect(configOf().docsUrl).toBe("https://ayder.dev/docs");
  expect(configOf({ env }).docsUrl).toBe("/docs");
  expect(configOf({ env, ...file }).docsUrl).toBe("https://a.example");
  expect(configOf({ env: { ...env, RF_DOCS_URL: "/log/docs/" } }).docsUrl).toBe("/log/docs");
});

test("without settings, a node listens on 127.0.0.1:1109 and accepts the token dev", () => {
  const config = configOf();

  expect(config).toMatchObject({
    httpHost: "127.0.0.1",
    httpPort: 1109,
    dataDir: "./data",
    tokens: [{ secret: "dev", access: "full" }],
    hasKnownToken: true,
    segmentBytes: 67_108_864,
    segmentsKept: 2,
    holdBytesMax: 1 << 30,
    bodyBytesMax: 16_777_216,
    recordBytesMax: 1_048_576,
    writeTimeoutMs: 5000,
    inflightBytesMax: 268_435_456,
    idempotencyTtlMs: 86_400_000,
    idempotencyKeysMax: 1_000_000,
    createsTopics: true,
    rocket: { defaultMode: "sealed", bytesMax: 268_435_456, partitionBytesMax: 67_108_864 },
    isMetricsOpen: true,
    isHaMetricsOpen: true,
    disk: "auto",
  });
  expect(Object.isFrozen(config)).toBe(true);
});

test("flags have priority over the environment, the environment over the file, and the file over the defaults", () => {
  const readFile = () =>
    'data_dir = "/file"\nrf_log_level = "error"\nsegment_bytes = 33554432\nport = 3';
  const argv = ["--config", "a.toml", "--data", "/flag"];
  const env = { RF_DATA_DIR: "/env", RF_LOG_LEVEL: "warn" };

  expect(configOf({ argv, env, readFile })).toMatchObject({
    dataDir: "/flag",
    logLevel: "warn",
    segmentBytes: 33_554_432,
    httpPort: 3,
  });
});

test.each([
  ["", {}, "127.0.0.1", 1109],
  ["localhost", {}, "localhost", 1109],
  ["10.0.0.1:80", { RF_BEARER_TOKENS: "a" }, "10.0.0.1", 80],
  ["[::1]:80", {}, "::1", 80],
  ["[::]", { RF_BEARER_TOKENS: "a" }, "::", 1109],
  [":80", {}, "127.0.0.1", 80],
  ["127.0.0.2:80", { PORT: "81" }, "127.0.0.2", 81],
  ["", { RF_BEARER_TOKENS: "dev@100,a" }, "127.0.0.1", 1109],
  ["", { RF_BEARER_TOKENS: "a" }, "::", 1109],
  ["127.0.0.1", { RF_BEARER_TOKENS: "a" }, "127.0.0.1", 1109],
])("RF_HTTP_ADDR=%p sets the host and the port", (address, env, httpHost, httpPort) => {
  expect(configOf({ env: { RF_HTTP_ADDR: address, ...env } })).toMatchObject({
    httpHost,
    httpPort,
  });
});

test("--port has priority over PORT, and also works with an equals sign", () => {
  expect(configOf({ argv: ["--port", "7"], env: { PORT: "8" } }).httpPort).toBe(7);
  expect(configOf({ argv: ["--port=7"] }).httpPort).toBe(7);
});

test.each([
  [["-p", "7"], {}, "127.0.0.1", 7],
  [["--http", "7"], {}, "127.0.0.1", 7],
  [["--http", "127.0.0.2:7"], { PORT: "8", RF_HTTP_PORT: "9" }, "127.0.0.2", 7],
  [["--http", "127.0.0.2"], { PORT: "8" }, "127.0.0.2", 8],
  [["--http", ":0"], { PORT: "8" }, "127.0.0.1", 0],
  [[], { PORT: "8", RF_HTTP_PORT: "9" }, "127.0.0.1", 9],
  [["--config", "a"], { PORT: "8" }, "127.0.0.1", 8],
] as [string[], Record<string, string>, string, number][])(
  "with the flags %j and the environment %j, the node listens on %s port %d",
  (argv, env, httpHost, httpPort) => {
    const readFile = () => "http_port = 3";

    expect(configOf({ argv, env, readFile })).toMatchObject({ httpHost, httpPort });
  },
);

test("the value of an unknown flag is not shown, because it can be a secret", () => {
  for (const argv of [["--tokens", "hush"], ["--tokens=hush"], ["hush"]]) {
    const problems = problemsOf({ argv });

    expect(problems).toHaveLength(1);
    expect(JSON.stringify(problems)).not.toContain("hush");
  }
});

test("a warning about short tokens contains their positions and not the tokens", () => {
  const env = { RF_BEARER_TOKENS: "hush@read:a-token-that-is-long-enough,hushhush@admin" };

  const notices = noticesOf({ env });

  expect(notices).toMatchObject([{ level: "warn", event: "short_tokens" }]);
  expect(notices[0]?.fields["message"]).toEndWith("1, 3");
  expect(JSON.stringify(notices)).not.toContain("hush");
});

test.each([
  ["RF_HTTP_ADDR", "host:99999"],
  ["RF_HTTP_ADDR", "a b"],
  ["RF_HTTP_ADDR", "::1"],
  ["PORT", "65536"],
  ["PORT", "-1"],
  ["PORT", "80.5"],
  ["RF_SEGMENT_BYTES", "1"],
  ["RF_SEGMENT_BYTES", "2147483648"],
  ["RF_SEGMENT_BYTES", "64M"],
  ["RF_WRITE_TIMEOUT_MS", "0"],
  ["RF_INFLIGHT_BYTES", "99999999999999999999"],
  ["RF_LOG_LEVEL", "loud"],
  ["RF_DISK", "tape"],
  ["RF_AUTO_CREATE_TOPICS", "maybe"],
  ["RF_DOCS_URL", "nowhere"],
  ["RF_DOCS_URL", "//docs.example"],
  ["RF_ROCKET", "2"],
  ["RF_ROCKET_BYTES", "1048576"],
  ["RF_ROCKET_PARTITION_BYTES", "268435457"],
] as const)("%s=%s is refused, and the message contains the valid range", (variable, value) => {
  const problems = problemsOf({ env: { [variable]: value } });

  expect(problems).toMatchObject([{ variable, value }]);
  expect(problems[0]?.range.length).toBeGreaterThan(3);
});

test.each([
  [64, 16],
  [512, 32],
  [2048, 128],
  [65_536, 256],
])("with %d MiB of memory, requests in progress can use %d MiB", (memory, expected) => {
  const MIB = 1 << 20;
  const env = { RF_KV_BYTES: "1048576", RF_SHARED_ENTRIES: "1000" };

  expect(configOf({ env, memoryBytes: memory * MIB }).inflightBytesMax).toBe(expected * MIB);
});

test("all problems are reported at once", () => {
  const problems = problemsOf({
    argv: ["--nonsense", "--port"],
    env: { RF_LOG_LEVEL: "loud", RF_DISK: "tape", RF_BEARER_TOKENS: "a@1:2:3:4" },
  });

  expect(problems.map(({ variable }) => variable).sort()).toEqual([
    "--nonsense",
    "--port",
    "RF_BEARER_TOKENS",
    "RF_DISK",
    "RF_LOG_LEVEL",
  ]);
});

test.each([
  [{ RF_RECORD_BYTES_MAX: "2000000", RF_BODY_BYTES_MAX: "1000000" }, "RF_RECORD_BYTES_MAX"],
  [{ RF_SEGMENT_BYTES: "1048576" }, "RF_SEGMENT_BYTES"],
  [{ RF_INFLIGHT_BYTES: "1048576" }, "RF_INFLIGHT_BYTES"],
  [{ RF_TLS_CERT: "cert.pem" }, "RF_TLS_KEY"],
  [{ RF_TLS_KEY: "key.pem" }, "RF_TLS_CERT"],
])("%p contradicts itself", (env, variable) => {
  expect(
    problemsOf({ env: env as Record<string, string> }).map((problem) => problem.variable),
  ).toContain(variable);
});

test("an error about tokens does not contain them", () => {
  const problems = problemsOf({ env: { RF_BEARER_TOKENS: "hush@1:2:3:4" } });

  expect(JSON.stringify(problems)).not.toContain("hush");
});

test("the variables of clusters, keys and rocket topics are not reported as unknown", () => {
  const env = {
    RF_HA_ENABLED: "0",
    RF_SHARED_ENTRIES: "5",
    RF_ROCKET: "0",
  };

  expect(noticesOf({ env }).map(({ event }) => event)).toEqual(["default_token"]);
});

test("--workers and --aof are accepted and ignored, with a notice", () => {
  const notices = noticesOf({ argv: ["--workers", "4", "--aof=always"] });

  expect(
    notices.filter(({ event }) => event === "flag_ignored").map(({ fields: { flag } }) => flag),
  ).toEqual(["--workers", "--aof"]);
});

test.each(["", "dev", "a,dev@100"])(
  "the tokens %p on an open address need RF_HTTP_INSECURE=1",
  (tokens) => {
    const env = { RF_HTTP_ADDR: "0.0.0.0", RF_BEARER_TOKENS: tokens };

    const problems = problemsOf({ env });

    expect(problems).toMatchObject([{ variable: "RF_BEARER_TOKENS" }]);
    expect(problems[0]?.range).toContain("RF_HTTP_INSECURE=1");
    expect(configOf({ env: { ...env, RF_HTTP_INSECURE: "1" } }).httpHost).toBe("0.0.0.0");
  },
);

test("the token dev causes a warning, and a more serious one if the node is reachable from the network", () => {
  expect(noticesOf({})).toMatchObject([{ level: "warn", event: "default_token" }]);
  expect(noticesOf({ env: { RF_HTTP_ADDR: "0.0.0.0", RF_HTTP_INSECURE: "1" } })).toMatchObject([
    { level: "warn", event: "default_token_on_network" },
  ]);
  expect(noticesOf({ env: { RF_BEARER_TOKENS: "a-token-that-is-long-enough" } })).toEqual([]);
});

test("an empty variable counts as not set", () => {
  expect(configOf({ env: { RF_BEARER_TOKENS: "", PORT: "" } })).toMatchObject({
    httpHost: "127.0.0.1",
    httpPort: 1109,
  });
});

test("a missing or invalid file is reported", () => {
  expect(problemsOf({ argv: ["--config", "none.toml"] })).toMatchObject([
    { variable: "--config", value: "none.toml" },
  ]);
  expect(problemsOf({ argv: ["--config", "a"], readFile: () => "a = = 1" })).toMatchObject([
    { variable: "--config" },
  ]);
});

test.each(["", "*", "[::]"])("without IPv6, the host %j means all addresses of IPv4", (host) => {
  const env = {
    RF_BEARER_TOKENS: "a",
    RF_HTTP_ADDR: `${host}:1109`,
    RF_KAFKA_ADDR: `${host}:9092`,
  };
  const { config } = loadConfig({
    argv: [],
    env,
    readFile: () => undefined,
    hasIpv6: () => false,
  }).value;
  expect([config.httpHost, config.kafka.listeners[0].host]).toEqual(["0.0.0.0", "0.0.0.0"]);
});
