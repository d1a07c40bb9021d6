// Settings that would be ignored or misread keep a node from starting. Those of other software do not.

import { expect, test } from "bun:test";
import { loadConfig } from "../../../../src/base/config/mod.ts";

const SECRET = "9f2c41d07be35a68c1d4e7f20a93b586";

function problemsOf(env: Record<string, string>, file?: string) {
  const argv = file === undefined ? [] : ["--config", "a.toml"];
  const loaded = loadConfig({ argv, env, readFile: () => file });
  return loaded.ok ? [] : loaded.error.problems;
}

test.each([
  ["RF_DATADIR", "RF_DATA_DIR"],
  ["RF_DATA_DIRECTORY", "RF_DATA_DIR"],
  ["rf_data_dir", "RF_DATA_DIR"],
  ["RF_S3_BUCKET", "RF_BUCKET"],
  ["RF_TLS_CERTIFICATE", "RF_TLS_CERT"],
  ["RF_TLS_KEY_FILE", "RF_TLS_KEY"],
  ["RF_BEARER_TOKEN", "RF_BEARER_TOKENS"],
  ["RF_WRITE_TIMEOUT", "RF_WRITE_TIMEOUT_MS"],
  ["RF_MAX_BODY_BYTES", "RF_BODY_BYTES_MAX"],
  ["RF_HA_ENABLE", "RF_HA_ENABLED"],
  ["RF_SEGMENT_BITES", "RF_SEGMENT_BYTES"],
])("the variable %s is refused as near %s, unless it is empty", (variable, meant) => {
  const problems = problemsOf({ [variable]: SECRET });

  expect(problems).toMatchObject([{ variable }]);
  expect(problems[0]?.range).toEndWith(meant);
  expect(JSON.stringify(problems)).not.toContain(SECRET);
  expect(problemsOf({ [variable]: "" })).toEqual([]);
});

test.each(["\ufeffRF_DATA_DIR", "export RF_DATA_DIR", "RF_DATA_DIR "])(
  "the variable %j is refused for the characters around its name",
  (name) => {
    expect(problemsOf({ [name]: "store" })).toMatchObject([
      { variable: "RF_DATA_DIR", range: expect.stringContaining("around its name") },
    ]);
  },
);

test.each(
  "PORT HOME TOKEN API_KEY USERNAME PASSWORD ROOT_URL ACCESS_ID LOG_FILE DEBUG TIMEOUT DATA HOST DIR TASK".split(
    " ",
  ),
)("RF_%s may belong to other software", (name) => {
  expect(problemsOf({ [`RF_${name}`]: "1" })).toEqual([]);
});

test.each(["RF", "RF_HTTP", "RF_BUCKET", "RF_HA_NODES", "RF_DATA_DIR"])(
  "the variables that Kubernetes adds for the service %s have no effect",
  (service) => {
    const env = {
      [`${service}_SERVICE_HOST`]: "10.0.0.1",
      [`${service}_SERVICE_PORT`]: "80",
      [`${service}_SERVICE_PORT_HTTP`]: "80",
      [`${service}_PORT`]: "tcp://10.0.0.1:80",
      [`${service}_PORT_80_TCP`]: "tcp://10.0.0.1:80",
      [`${service}_PORT_80_TCP_PORT`]: "80",
      [`${service}_PORT_80_TCP_ADDR`]: "10.0.0.1",
      [`${service}_PORT_80_UDP_PROTO`]: "udp",
    };
    const input = { argv: [], readFile: () => undefined };

    expect(loadConfig({ ...input, env })).toEqual(loadConfig({ ...input, env: {} }));
  },
);

test.each([
  [`[user.a]\nsecret = "${SECRET}"`, "[user]", "the nearest is users"],
  ["[server]\nport = 1", "[server]", "outside sections"],
  [`colour = "${SECRET}"`, "colour", "a.toml"],
  ['datadir = "/data"', "datadir", "the nearest is data_dir"],
])("the file %j is refused", (file, variable, hint) => {
  const problems = problemsOf({}, file);

  expect(problems).toMatchObject([{ variable }]);
  expect(problems[0]?.range).toContain(hint);
  expect(JSON.stringify(problems)).not.toContain(SECRET);
});

const CLUSTER = { RF_HA_ENABLED: "1", RF_HA_NODE_ID: "a", RF_HA_NODES: "a:127.0.0.1:7000" };

test.each([
  ["RF_HA_ENABLED", { RF_HA_NODES: "a:127.0.0.1:7000" }],
  ["RF_HA_ENABLED", { RF_HA_NODE_ID: "a", RF_HA_ENABLED: "" }],
  ["RF_HA_TLS", { ...CLUSTER, RF_HA_TLS_CERT: "a.pem" }],
])("%s must be set beside %j, if only to 0", (variable, env) => {
  expect(problemsOf(env)).toMatchObject([{ variable }]);
  expect(problemsOf({ ...env, [variable]: "0" })).toEqual([]);
});

test.each([
  [`alice:${SECRET}`, 1],
  [`"alice:${SECRET}"`, 1],
  [`${SECRET}@read:alice`, 2],
  [`${SECRET}@read:alice@100`, 2],
  [`${SECRET}@100,200`, 2],
  ["dev@100,200", 2],
  ["$ALICE_TOKEN", 1],
  ["$K8S_TOKEN", 1],
  ["%TOKEN%", 1],
  [`\${ALICE_TOKEN_OF_THE_SHOP}@read`, 1],
  ["<alice-token>", 1],
  [`${SECRET},undefined@read`, 2],
  ["off", 1],
])("the tokens %s are refused for token %d, which is not shown", (tokens, place) => {
  const problems = problemsOf({ RF_BEARER_TOKENS: tokens });

  expect(problems).toMatchObject([{ variable: "RF_BEARER_TOKENS" }]);
  expect(problems[0]?.range).toContain(`token ${place} `);
  expect(JSON.stringify(problems)).not.toMatch(/alice|9f2c|200/i);
});

test.each([
  "s3cret:reader@read",
  "dev@100:200",
  "a,b",
  "12345",
  `dev,${SECRET}`,
  `"dev,${SECRET}"`,
  `alice@admin:${SECRET}`,
  `${SECRET},reader@read@100`,
  `$${SECRET}`,
])("the tokens %s are valid", (tokens) => {
  expect(problemsOf({ RF_BEARER_TOKENS: tokens })).toEqual([]);
});
