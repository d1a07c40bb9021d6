// The settings of Kafka's named listeners.

import { expect, test } from "bun:test";
import { loadConfig } from "../../../../src/base/config/mod.ts";

const load = (listeners: object, env: Record<string, string> = {}) =>
  loadConfig({
    argv: [],
    env: { RF_LISTENERS: JSON.stringify(listeners), ...env },
    readFile: () => undefined,
  });

const problemsOf = (loaded: ReturnType<typeof load>): string[] =>
  loaded.ok ? [] : loaded.error.problems.map(({ variable, range }) => `${variable}: ${range}`);

test("the tables of a file are listeners, also without RF_KAFKA_ADDR", () => {
  const file = `[listeners.a]\naddr = 9093\n[listeners.b]\naddr = "[::1]:9093"\nadvertise = "b.example:1"\n`;

  const loaded = loadConfig({ argv: ["--config", "a.toml"], env: {}, readFile: () => file });

  const common = { port: 9093, isTls: false };
  expect(loaded.ok && loaded.value.config.kafka?.listeners).toEqual([
    {
      ...common,
      name: "a",
      host: "127.0.0.1",
      advertisedHost: "127.0.0.1",
      advertisedPort: undefined,
    },
    { ...common, name: "b", host: "::1", advertisedHost: "b.example", advertisedPort: 1 },
  ]);
});

test("no listeners leave Kafka's protocol off", () => {
  expect(load({})).toMatchObject({ value: { config: { kafka: undefined } } });
});

test.each([
  [{ a: {} }, "a.addr is required"],
  [{ a: { addr: "localhost" } }, "a.addr must be port"],
  [{ a: { addr: 70_000 } }, "a.addr must be port"],
  [{ a: { addr: 1, port: 1 } }, "a.port is not a setting"],
  [{ a: { addr: 1, tls: "yes" } }, "a.tls must be true or false"],
  [{ a: { addr: 1, tls: true } }, "a.tls needs RF_TLS_CERT"],
  [{ a: { addr: 1, advertise: "h:0" } }, "a.advertise must be host"],
  [{ a: { addr: 1, advertise: "0.0.0.0:1" } }, "a.advertise must name a host"],
  [{ a: { addr: 1, advertise: "[::0]" } }, "a.advertise must name a host"],
  [{ a: { addr: 1, advertise: "h".repeat(256) } }, "a.advertise must name a host"],
  [{ a: { addr: 1 }, b: { addr: 1 } }, "b.addr repeats the port 1 of listeners.a"],
  [{ a: { addr: "0.0.0.0:9092" } }, "a.addr repeats the port 9092 of RF_KAFKA_ADDR"],
  [{ a: { addr: 1109 } }, "a.addr repeats the port 1109 of HTTP"],
])("wrong listeners %# are refused by name", (listeners, why) => {
  const env = { RF_KAFKA_ADDR: "127.0.0.1", RF_BEARER_TOKENS: "a-token-of-this-test" };

  expect(problemsOf(load(listeners, env))).toEqual([expect.stringContaining(`(listeners.${why}`)]);
});

test("the token dev keeps every listener off the network", () => {
  const listeners = { a: { addr: 1 }, b: { addr: "0.0.0.0:2" } };

  expect(problemsOf(load(listeners, { RF_KAFKA_ADDR: "9092" }))).toEqual([
    expect.stringMatching(/^RF_BEARER_TOKENS: .* listens on 0\.0\.0\.0/),
  ]);
  expect(load(listeners, { RF_HTTP_INSECURE: "1" })).toMatchObject({
    value: { notices: [{ event: "default_token_on_network" }] },
  });
});
