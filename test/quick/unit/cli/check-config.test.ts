// `ayder check-config` prints all problems and warnings of a configuration, as text or as JSON.

import { expect, test } from "bun:test";
import { checkConfig } from "../../../../src/tools/cli/check-config.ts";
import { parseArguments, partArguments } from "../../../../src/tools/cli/parse.ts";
import { recordedOutput } from "../../../support/process/output.ts";

const FOREIGN = { RF_COLOUR: "red", RF_BEARER_TOKENS: "a-token-that-is-long-enough" };
const NOTICE = {
  level: "warn",
  event: "unknown_variable",
  fields: {
    variable: "RF_COLOUR",
    message: "The node ignores the variable RF_COLOUR, which is none of its settings",
  },
};

async function check(env: Record<string, string>, ...argv: string[]) {
  const output = recordedOutput();
  const { own, settings } = partArguments("check-config", argv);
  const given = parseArguments("check-config", own);
  if (!given.ok) throw new Error(given.error);
  const input = { argv: settings, env, readFile: () => undefined };
  const code = await checkConfig(given.value, input, output);
  return { code, ...output };
}

test("a valid configuration is printed with its warnings", async () => {
  expect(await check(FOREIGN)).toMatchObject({
    code: 0,
    printed: [
      "The configuration is valid",
      "Warning: The node ignores the variable RF_COLOUR, which is none of its settings",
    ],
    complaints: [],
  });
  expect(await check({})).toMatchObject({
    printed: [
      "The configuration is valid",
      "Warning: The publicly known token dev is valid, so the node serves only this machine: set RF_BEARER_TOKENS to serve others",
    ],
  });
  expect(
    (await check({ RF_BEARER_TOKENS: "a-token-that-is-long-enough" }, "--workers", "4")).printed[1],
  ).toStartWith("Notice: flag_ignored, flag --workers");
});

test("an invalid configuration is reported with its problems first, then its warnings", async () => {
  expect(await check({ ...FOREIGN, RF_DISK: "tape" })).toMatchObject({
    code: 64,
    printed: [],
    complaints: [
      "RF_DISK=tape: must be auto, uring or worker",
      "Warning: The node ignores the variable RF_COLOUR, which is none of its settings",
    ],
  });
});

test("a misspelt variable fails the check", async () => {
  expect(await check({ RF_DATADIR: "/data" })).toMatchObject({
    code: 64,
    complaints: [
      "RF_DATADIR: must be corrected or removed: no setting has this name, and the nearest is RF_DATA_DIR",
    ],
  });
});

test("settings that contradict each other are reported", async () => {
  const { complaints } = await check({ RF_TLS_CERT: "/gone", RF_COLOUR: "red" });

  expect(complaints[0]).toBe(
    "RF_TLS_KEY: not set, but RF_TLS_CERT requires it\nRF_TLS_CERT=/gone: must be a path to a readable file in UTF-8, or UTF-16 with a byte order mark",
  );
  expect(complaints[1]).toContain("RF_COLOUR");
  expect(complaints[2]).toContain("The publicly known token dev is valid");
});

test("a cluster without a secret is reported", async () => {
  const env = {
    RF_HA_ENABLED: "1",
    RF_HA_NODE_ID: "node1",
    RF_HA_NODES: "node1:10.0.0.1:7000",
    RF_COLOUR: "red",
  };

  const { code, complaints } = await check(env);

  expect(code).toBe(7);
  expect(complaints[0]).toContain("RF_HA_SECRET");
  expect(complaints[1]).toContain("RF_COLOUR");
  expect(JSON.parse((await check(env, "--json")).printed[0] ?? "")).toMatchObject({
    ok: false,
    error: "insecure_cluster",
    notices: [{ event: "unknown_variable" }, { event: "default_token" }],
  });
});

test("with --json, problems and warnings are lists", async () => {
  expect(await check(FOREIGN, "--json")).toMatchObject({
    code: 0,
    printed: [JSON.stringify({ ok: true, notices: [NOTICE] })],
    complaints: [],
  });
  const { code, printed } = await check({ ...FOREIGN, RF_DISK: "tape" }, "--json");
  expect(code).toBe(64);
  expect(JSON.parse(printed[0] ?? "")).toEqual({
    ok: false,
    error: "invalid_configuration",
    message: "RF_DISK=tape: must be auto, uring or worker",
    problems: [{ variable: "RF_DISK", value: "tape", range: "auto, uring, worker" }],
    notices: [NOTICE],
  });
});

test("named listeners are shown with their defaults", async () => {
  const env = {
    RF_KAFKA_ADDR: "9092",
    RF_LISTENERS: '{"a":{"addr":9094,"advertise":"a.example"}}',
  };

  expect((await check(env)).printed.slice(1, 3)).toEqual([
    "Listener of RF_KAFKA_ADDR: 127.0.0.1:9092, advertised as 127.0.0.1:9092, without TLS",
    "Listener a: 127.0.0.1:9094, advertised as a.example:9094, without TLS",
  ]);
  expect(JSON.parse((await check(env, "--json")).printed.join("")).listeners).toMatchObject([
    { name: null },
    { name: "a", addr: "127.0.0.1:9094", advertise: "a.example:9094", tls: false },
  ]);
});
