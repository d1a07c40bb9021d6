// Settings as people type and save them: the result is that of the clean input, or a message names the cause.

import { expect, test } from "bun:test";
import { createPrivateKey, generateKeyPairSync, hkdfSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { type ConfigInput, loadConfig, readPem } from "../../../../src/base/config/mod.ts";
import { input } from "../../../../src/wiring/surroundings.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";

const TOKEN = "a-token-0123456789";
const CLUSTER = { RF_HA_ENABLED: "1", RF_HA_NODE_ID: "a", RF_HA_NODES: "a:127.0.0.1:7000" };

function load(env: ConfigInput["env"], rest: Partial<ConfigInput> = {}) {
  const loaded = loadConfig({
    argv: [],
    env: { RF_BEARER_TOKENS: TOKEN, ...env },
    readFile: () => undefined,
    ...rest,
  });
  const { notices } = loaded.ok ? loaded.value : loaded.error;
  return {
    config: loaded.ok ? loaded.value.config : undefined,
    problems: loaded.ok ? "" : loaded.error.problems.map(({ range }) => range).join("\n"),
    warnings: notices.map(({ fields }) => fields["message"]).join("\n"),
  };
}

function saved(content: string | Uint8Array): string {
  const path = join(testDirectory(), "saved");
  writeFileSync(path, content);
  return path;
}
const loadFile = (content: string | Uint8Array, rest: Partial<ConfigInput> = {}) =>
  load(
    {},
    { argv: ["--config", "a.toml"], readFile: () => input.readFile(saved(content)), ...rest },
  );
const secretsOf = (list: string) =>
  load({ RF_BEARER_TOKENS: list }).config?.tokens.map(({ secret }) => secret);
const utf16 = (text: string) => Buffer.from(`\ufeff${text}`, "utf16le");

test.each([
  ["RF_SEGMENT_BYTES", "64MB", { segmentBytes: 64_000_000 }],
  ["RF_SEGMENT_BYTES", "32 MiB", { segmentBytes: 33_554_432 }],
  ["RF_QUERY_BYTES", "0.5Gi", { queryBytesMax: 536_870_912 }],
  ["RF_IDEMPOTENCY_TTL_MS", "1h30m", { idempotencyTtlMs: 5_400_000 }],
  ["RF_WRITE_TIMEOUT_MS", "500ms", { writeTimeoutMs: 500 }],
  ["RF_METRICS_OPEN", "No", { isMetricsOpen: false }],
  ["RF_STOP_WITH_STDIN", '"ON"\r', { stopsWithInput: true }],
  ["RF_LOG_LEVEL", "DEBUG", { logLevel: "debug" }],
  ["RF_HTTP_THREADS", "Auto", { httpThreads: 0 }],
  ["RF_HTTP_ADDR", "'127.0.0.1:80'", { httpHost: "127.0.0.1", httpPort: 80 }],
  ["RF_DATA_DIR", "\r", { dataDir: "./data" }],
])("%s=%j is understood", (name, text, expected) => {
  expect(load({ [name]: text })).toMatchObject({ config: expected, warnings: "" });
});

test.each([
  ["RF_SEGMENT_BYTES", "64M", "MiB"],
  ["RF_SEGMENT_BYTES", "1h", "MiB"],
  ["RF_GROUP_IDLE_MS", "1M", "duration"],
  ["RF_SEGMENTS_KEPT", "1kB", "whole number"],
])("%s=%s is refused", (name, text, cause) => {
  expect(load({ [name]: text }).problems).toContain(cause);
});

test.each([
  ["store\r", "carriage return"],
  ['"store"', "quotes"],
  ["store ", "space"],
])("the data directory %j is store, unless a directory has exactly that name", (name, cause) => {
  expect(load({ RF_DATA_DIR: name })).toMatchObject({ config: { dataDir: "store" }, warnings: "" });
  const exists = () => true;
  for (const kept of [
    load({ RF_DATA_DIR: name }, { exists }),
    load({}, { argv: ["--data", name], exists }),
  ]) {
    expect(kept.config?.dataDir).toBe(name);
    expect(kept.warnings).toContain(cause);
  }
});

test.each([
  [{ RF_DATA_DIR: "store # the log" }, "comment"],
  [{ RF_DATA_DIR: "store\rRF_HA_SECRET=hush" }, '"store\\r…"'],
  [{ RF_DATA_DIR: "~/store" }, "no shell"],
])("%j gets a warning", (env, cause) => {
  expect(load(env).warnings).toContain(cause);
});

test("the secret of a cluster depends on the text as it is written", () => {
  const secretOf = (env: ConfigInput["env"]) =>
    load({ ...CLUSTER, ...env }).config?.cluster?.secret;
  const derived = (source: string, text: string) =>
    Buffer.from(hkdfSync("sha256", text, "", `ayder cluster ${source} 1`, 32)).toString("hex");

  expect(secretOf({ RF_HA_SECRET: `${TOKEN}\r` })).toBe(derived("secret", `${TOKEN}\r`));
  expect(secretOf({ RF_BEARER_TOKENS: '"a,b"' })).toBe(derived("tokens", '"a\nb"'));
  const { warnings } = load({ ...CLUSTER, RF_HA_SECRET: `${TOKEN}\r` });
  expect(warnings).toContain("carriage return");
  expect(warnings).not.toContain(TOKEN);
});

test.each([
  ['"a,b,c"', ['"a', "b", 'c"', "a", "c"]],
  ["'a','b'", ["'a'", "'b'", "a", "b"]],
  ['"a,b@read"\r', ["a", "b"]],
  ['"a@10:20"', ['"a', "a"]],
  ['"dev"', ['"dev"']],
  ['a"b', ['a"b']],
])("the list %j has the tokens %j", (list, secrets) => {
  expect(secretsOf(list)).toEqual(secrets);
});

test.each([
  "a@read,write",
  "a:read",
  "a,Admin",
  '"a@read,write"',
  "a@read=x,write=y",
  "a:read@100",
])("%s is refused, because a scope would be a token", (list) =>
  expect(load({ RF_BEARER_TOKENS: list }).problems).toContain("token 2 is the word of a scope"),
);

test.each([
  ["a@read=orders,payments", "2"],
  ["a@read=orders, pay.*+refunds@10", "2"],
  ["a,b@write=x.*:c", "3"],
  ['a@read=orders,"payments"', "2"],
  ["a@read=orders,c2VjcmV0/w==,payments", "3"],
  ["a@read=orders,*.eu", "2"],
  ["a@read=*,payments", "2"],
  ["a@read=orders,b@admin,c", undefined],
  ["a@read,b", undefined],
  ["a@read=orders+payments", undefined],
])("in %s, the token that is refused as a topic is %p", (list, place) => {
  const { config, problems } = load({ RF_BEARER_TOKENS: list });
  expect(/token (\d) follows the topics.*@admin/.exec(problems)?.[1]).toBe(place);
  expect(config === undefined).toBe(place !== undefined);
});

test("a scope names several topics with +", () => {
  expect(load({ RF_BEARER_TOKENS: "a@READ=orders+pay.*@5" }).config?.tokens).toMatchObject([
    {
      access: "read",
      scope: [
        { prefix: "orders", isExact: true },
        { prefix: "pay.", isExact: false },
      ],
    },
  ]);
  for (const list of ["a@read=x+", "a@read=x*y", "a@constructor"])
    expect(secretsOf(list)).toBeUndefined();
});

const FILE = '# Zoë\ndata_dir = "Zoë"\nsegment_bytes = "32MiB"\n';

test.each([
  ["a byte order mark", `\ufeff${FILE}`],
  ["CR", FILE.replaceAll("\n", "\r")],
  ["UTF-16 with CRLF", utf16(FILE.replaceAll("\n", "\r\n"))],
  ["big-endian UTF-16", utf16(FILE).swap16()],
])("a file with %s is read as the clean one", (_, content) => {
  expect(loadFile(content)).toEqual({ ...loadFile(FILE), problems: "", warnings: "" });
});

test.each([
  ["port = 1\r\n\r\nsegment_bytes = 64MB\r\ndisk = 'auto'", /line 3: .*"64MB"/],
  ['cors_origins = [\n"*",\n]\ndata_dir = "C:\\data"', /line 4: .*single quotes/],
  ["ha_secret = hush", /^(?!.*hush).*line 1/],
  ['[data_dir]\npath = "store"', /has a table/],
  [Buffer.from([0xff, 0xfe, 0, 0, 0x61, 0, 0, 0]), /file in UTF-8/],
  [Buffer.from(FILE, "latin1"), /file in UTF-8/],
  [Buffer.from("port = 1", "utf16le"), /UTF-16 with a byte order mark/],
])("the file %j is refused with its cause", (content, cause) => {
  expect(loadFile(content).problems).toMatch(cause);
});

test("a repeated setting gets a warning, and data under the name of a table stays in use", () => {
  expect(loadFile("disk = 'auto'\nrf_disk = 'worker'").warnings).toContain("RF_DISK twice");
  expect(loadFile("[data_dir]", { exists: () => true }).config?.dataDir).toBe("[object Object]");
});

test("a PEM key is read with a byte order mark, in UTF-16, with CR, indented and in quotes", () => {
  const { privateKey } = generateKeyPairSync("ed25519");
  const pem = String(privateKey.export({ type: "pkcs8", format: "pem" }));
  for (const content of [
    `\ufeff${pem}`,
    utf16(pem),
    pem.replaceAll("\n", "\r"),
    pem.replace(/^/gm, "  "),
    `"${pem}"`,
  ])
    expect(createPrivateKey(readPem(saved(content))).equals(privateKey)).toBe(true);
});
