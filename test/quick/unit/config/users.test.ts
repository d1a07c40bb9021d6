// The settings of users, and their reload.

import { expect, test } from "bun:test";
import { insecureReason, loadConfig, Renewal } from "../../../../src/base/config/mod.ts";
import { createLogger } from "../../../../src/base/lib/runtime/logger.ts";

const SECRET = "the-secret-of-billing";
const BILLING = { secret: SECRET, consume: ["orders"] };

const load = (users: object | string, env = {}) =>
  loadConfig({
    argv: [],
    env: { RF_USERS: typeof users === "string" ? users : JSON.stringify(users), ...env },
    readFile: (path) => ({ "/empty": "\n", "/secret": `${SECRET}\r\n` })[path],
  });

function loaded(users: object, env = {}) {
  const result = load(users, env);
  if (!result.ok) throw new Error(JSON.stringify(result.error));
  return result.value;
}

test.each([
  [`{"a":{"secret":"${SECRET}"`, "JSON object"],
  [{ secret: SECRET }, "users.secret must be a table"],
  [{ "a b": BILLING }, "name of user 1"],
  [{ a: { consume: ["orders"] } }, "needs secret, secret_file or oidc"],
  [{ a: { secret: SECRET } }, "needs a right"],
  [{ a: { ...BILLING, secret: "" } }, "empty secret"],
  [{ a: { ...BILLING, secret_file: "/empty" } }, "empty secret"],
  [{ a: { ...BILLING, secret: "dev" } }, "publicly known"],
  [{ a: { ...BILLING, secret: `${SECRET}\n` } }, "one line"],
  [{ a: { ...BILLING, secret_file: SECRET } }, "readable file"],
  [{ a: { ...BILLING, secret_file: "/secret" } }, "users.a repeats a secret of users.a"],
  [{ a: BILLING, b: BILLING }, "users.b repeats a secret of users.a"],
  [{ a: { ...BILLING, secret: "taken" } }, "repeats a secret of RF_BEARER_TOKENS"],
  [{ a: { ...BILLING, write: "a,b" } }, "users.a.write must be a list of names"],
  [{ a: { ...BILLING, read: ["*.events"] } }, "users.a.read must be a list of names"],
  [{ a: { ...BILLING, groups: ["a*b"] } }, "users.a.groups must be a list of names"],
  [{ a: { ...BILLING, groups: "a,b" } }, "users.a.groups must be a list of names"],
  [{ a: { ...BILLING, group: ["a"] } }, "users.a.group is not a setting of a user"],
  [{ a: { ...BILLING, rate: "fast" } }, "users.a.rate must be one to three numbers"],
  [{ a: { ...BILLING, read: Array.from({ length: 200 }, (_, i) => `t${i}`) } }, "may have 200"],
])("wrong users are refused without showing a secret: %j", (users, why) => {
  const result = load(users, { RF_BEARER_TOKENS: "taken@read" });

  expect(result.ok ? [] : result.error.problems).toEqual([
    { variable: "RF_USERS", value: "(not shown)", range: expect.stringContaining(why) },
  ]);
  expect(JSON.stringify(result)).not.toContain(SECRET);
});

test("users end the token dev, and the node listens on all addresses", () => {
  const { config } = loaded({ a: { secret_file: "/secret", read: "*", rate: 5 } });

  expect(config).toMatchObject({ tokens: [], hasKnownToken: false, httpHost: "::" });
  expect(config.users).toMatchObject([
    { secrets: [SECRET], topics: { read: ["*"] }, rate: { perSecond: 5 } },
  ]);
  expect(loaded({}).config.hasKnownToken).toBe(true);
});

test("a cluster gets no secret from users, and says what to set", () => {
  const at = (host: string) => ({
    RF_HA_ENABLED: "1",
    RF_HA_NODE_ID: "n",
    RF_HA_NODES: `n:${host}:7000`,
  });
  const tokens = { ...at("10.0.0.1"), RF_BEARER_TOKENS: "a-token-of-the-cluster" };

  expect(insecureReason(loaded({ a: BILLING }, at("10.0.0.1")).config.cluster!)).toContain(
    "RF_HA_SECRET",
  );
  expect(JSON.stringify(loaded({ a: BILLING }, at("127.0.0.1")).notices)).toContain("RF_HA_SECRET");
  expect(loaded({ a: BILLING }, tokens).config.cluster?.secret).toBe(
    loaded({}, tokens).config.cluster!.secret!,
  );
});

test("users are not reloaded under another issuer or claim than they were written for", () => {
  const toml = (issuer: string, oidc: string) =>
    `oidc_issuer = "${issuer}"\noidc_audience = "a"\noidc_jwks = "https://a.test/"\n[users.a]\noidc = "${oidc}"\nread = "*"`;
  let text = toml("first", "old");
  const input = { argv: ["--config", "/c"], env: {}, readFile: () => text, stampOf: () => text };
  const [taken, errors] = [[], []] as unknown[][];
  const renewal = new Renewal({
    config: loadConfig(input).value.config,
    input,
    now: () => 0,
    logger: { info: () => undefined, error: (event: string) => errors.push(event) },
    users: { tokens: (holders) => taken.push(...holders) },
  });

  text = toml("second", "new");
  renewal.check(true);

  expect([taken, errors]).toEqual([[], ["renewal_refused"]]);
});

test("a changed secret file or right is reloaded, and a wrong one leaves the users as they were", () => {
  const toml = (right: string) => `[users.a]\nsecret_file = "/s"\n${right} = ["orders"]`;
  const files = new Map([
    ["/c", toml("consume")],
    ["/s", SECRET],
  ]);
  const input = {
    argv: ["--config", "/c"],
    env: {},
    readFile: (path: string) => files.get(path),
    stampOf: (path: string) => files.get(path) ?? "",
  };
  const first = loadConfig(input);
  const [taken, lines] = [[], []] as unknown[][];
  const renewal = new Renewal({
    config: first.value.config,
    input,
    now: () => 0,
    logger: createLogger({
      level: "info",
      component: "main",
      now: () => 0,
      write: (line) => lines.push(line),
    }),
    users: { tokens: (holders) => taken.push(...holders) },
  });

  for (const [path, text] of [
    ["/s", `${SECRET}-2`],
    ["/c", toml("write")],
    ["/s", ""],
    ["/c", ""],
  ]) {
    files.set(path, text);
    renewal.check(true);
  }

  expect(taken).toMatchObject([
    { secrets: [`${SECRET}-2`], topics: { write: [] } },
    { topics: { write: ["orders"] } },
  ]);
  expect(lines.map((line) => JSON.parse(line).event).slice(2)).toEqual([
    "renewal_refused",
    "renewal_refused",
  ]);
  expect(lines.join()).not.toContain(SECRET);
});
