// OpenID Connect without a node: its settings, the rules for tokens, and the issuer's keys.

import { expect, test } from "bun:test";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { holdersOf, loadConfig } from "../../../../src/base/config/mod.ts";
import { createLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { Authority } from "../../../../src/server/serving/auth.ts";
import { OidcIssuer } from "../../../../src/server/serving/oidc-issuer.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";
import { MockIssuer, makeKey, tokenOf, USERS } from "../../../support/issuer.ts";
import { waitUntil } from "../../../support/process/node.ts";

const load = (env: Record<string, string>, text?: string) =>
  loadConfig({ env, argv: [], readFile: () => text });

function trusting(env: Record<string, string>, dataDir = testDirectory()) {
  const loaded = load(env, '{"keys":[]}');
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  const { config } = loaded.value;
  const logger = createLogger({ level: "error", component: "test", write: () => 0, now: Date.now });
  const issuer = new OidcIssuer(config.oidc!, dataDir, logger);
  const authority = new Authority(holdersOf(config), undefined, [], issuer.tokens);
  /** The user's name, or the refusal. */
  const outcome = async (token: string) => {
    const verified = await authority.verify(`Bearer ${token}`)!;
    const user = authority.grant(`Bearer ${token}`)?.rights.user;
    return verified.ok || user ? user : `${verified.error.code}: ${verified.error.message}`;
  };
  return { issuer, authority, outcome, [Symbol.dispose]: () => issuer.stop() };
}

test("the settings must be complete, and the keys must come by a safe way", () => {
  const wrong = (env: Record<string, string>, text?: string) => {
    const loaded = load(env, text);
    return loaded.ok ? [] : loaded.error.problems.map(({ variable }) => variable.slice(8));
  };
  expect(wrong({ RF_USERS: JSON.stringify(USERS) })).toEqual(["ISSUER", "AUDIENCE", "JWKS"]);
  const some = { RF_OIDC_ISSUER: "i", RF_OIDC_AUDIENCE: "a" };
  expect(wrong(some)).toEqual(["JWKS"]);
  for (const RF_OIDC_JWKS of ["http://issuer.test/", "https://a:b@issuer.test/", "ftp://x"])
    expect(wrong({ ...some, RF_OIDC_JWKS })).toEqual(["JWKS"]);
  for (const RF_OIDC_JWKS of ["https://issuer.test/", "http://localhost:1/", "/keys.json"])
    expect(wrong({ ...some, RF_OIDC_JWKS }, '{"keys":[]}')).toEqual([]);
});

test("a broken file of keys is a warning, so that it blocks neither a start nor a reload", () => {
  const env = { RF_OIDC_ISSUER: "i", RF_OIDC_AUDIENCE: "a", RF_OIDC_JWKS: "/keys.json" };
  for (const text of ["", undefined])
    expect(load(env, text).value.notices).toContainEqual(
      expect.objectContaining({ event: "oidc_keys_failed" }),
    );
});

test("a new key under an old id works, and so does a key with members that do not matter", async () => {
  using mock = new MockIssuer();
  using node = trusting(mock.env);
  expect(await node.outcome(mock.token())).toBe("billing");
  const next = makeKey(mock.keys[0]!.jwk.kid);
  mock.keys = [next];
  const odd = { ...next.jwk, key_ops: [], alg: null, d: "AAAA" };
  mock.answer = () =>
    Response.json({
      keys: [
        { kty: "RSA", kid: "broken", x5c: ["AA"] },
        { ...makeKey("a").jwk, key_ops: ["encrypt"] },
        { ...makeKey("b", "RS256").jwk, alg: "RSA-OAEP" },
        { ...makeKey("c", "EdDSA").jwk, crv: "X25519" },
        odd,
      ],
    });

  await waitUntil(
    "the key works",
    async () => (await node.outcome(mock.token())) === "billing",
    9000,
  );

  expect([mock.paths.length, node.issuer.tokens.keys.size]).toEqual([2, 1]);
}, 30_000);

test("the manual's example is a valid configuration", async () => {
  const page = await Bun.file("docs/operating/security.md").text();
  const readFile = () => /```toml\n(oidc_issuer.*?)```/s.exec(page)?.[1];
  expect(loadConfig({ env: {}, argv: ["--config", "a.toml"], readFile })).toMatchObject({
    value: { config: { oidc: { claim: "azp", isUrl: true }, users: [{ name: "billing" }] } },
  });
});

test("so is its example of a user", async () => {
  const page = await Bun.file("docs/operating/security.md").text();
  const file = /```toml\n(.*?)```/s.exec(page)?.[1];
  const readFile = (path) => (path.endsWith(".toml") ? file : "a-secret-of-this-test");
  expect(loadConfig({ env: {}, argv: ["--config", "a.toml"], readFile })).toMatchObject({
    value: { config: { users: [{ name: "billing" }] } },
  });
});

test("a token needs a signature of the issuer and the right claims, and a refusal names the cause", async () => {
  using mock = new MockIssuer();
  mock.keys.push(makeKey("rsa", "RS256"), makeKey("edwards", "EdDSA"), makeKey("second"));
  using node = trusting(mock.env);
  for (const key of mock.keys)
    for (const header of [{}, { kid: undefined }])
      expect(await node.outcome(tokenOf(key, { aud: ["x", "ayder"] }, header))).toBe("billing");
  for (const [token, cause] of mock.badTokens())
    expect(await node.outcome(token)).toMatch(new RegExp(`^unauthorized: .*${cause}`));
  expect(mock.paths).toEqual(["/keys"]);
});

test("a token is verified once, follows a reload of the users, and makes no other tokens", async () => {
  using mock = new MockIssuer();
  using node = trusting({ ...mock.env, RF_OIDC_CLAIM: "azp" });
  const token = mock.token({ azp: "audit-app", exp: 4e9 });
  await Promise.all([node.outcome(token), node.outcome(token)]);
  expect([await node.outcome(token), node.issuer.counts.valid]).toEqual(["audit", 1]);
  const grant = node.authority.grant(`Bearer ${token}`)!;
  expect(grant.expiresMs).toBe(4e12);
  expect(node.authority.sign(grant, { access: "read", topics: "*", expiresMs: 1 }).ok).toBe(false);
  expect(node.authority.ofSecret(token)).toBeUndefined();
  const { holders } = node.authority;
  expect(new Authority(holders, node.authority).grant(`Bearer ${token}`)).toBeDefined();
  expect(new Authority([], node.authority).grant(`Bearer ${token}`)).toBeUndefined();
});

test("unknown keys cause one fetch for all, which brings new keys and ends withdrawn ones", async () => {
  using mock = new MockIssuer();
  using node = trusting(mock.env);
  const old = mock.token();
  expect(await node.outcome(old)).toBe("billing");
  mock.keys = [makeKey("next")];
  const fresh = node.outcome(mock.token());
  const [, payload, signature] = old.split(".");
  const forged = Array.from({ length: 1100 }, (_, i) => {
    const header = Buffer.from(`{"alg":"ES256","kid":"${i}"}`).toString("base64url");
    return node.outcome(`${header}.${payload}.${signature}`);
  });
  expect(await fresh).toBe("billing");
  const codes = Object.groupBy(await Promise.all(forged), (text) => `${text?.split(":")[0]}`);
  expect([codes["unauthorized"]?.length, codes["overloaded"]?.length]).toEqual([999, 101]);
  expect(node.authority.grant(`Bearer ${old}`)).toBeUndefined();
  expect(mock.paths).toHaveLength(2);
}, 30_000);

test.each([
  ["status 302", () => new Response(null, { status: 302, headers: { location: "/lure" } })],
  ["more than 1048576 bytes", () => new Response(" ".repeat(2 << 20))],
  ["no JSON Web Key Set", () => new Response("<html>")],
  ["no public key", () => Response.json({ keys: [{ kty: "oct", k: "AAAA" }] })],
])("a load fails with %s, and tokens are postponed", async (trouble, answer) => {
  using mock = new MockIssuer();
  mock.answer = answer;
  using node = trusting(mock.env);
  expect(await node.outcome(mock.token())).toStartWith("not_ready");
  expect(node.issuer.trouble).toContain(trouble);
  expect(mock.paths).toEqual(["/keys"]);
});

test("a file is watched, and its last keys outlast a broken one", async () => {
  using mock = new MockIssuer();
  const file = join(testDirectory(), "keys.json");
  writeFileSync(file, JSON.stringify({ keys: [mock.keys[0]!.jwk] }));
  using node = trusting({ ...mock.env, RF_OIDC_JWKS: file });
  expect(await node.outcome(mock.token())).toBe("billing");
  writeFileSync(file, "{");
  await waitUntil("the load fails", () => node.issuer.trouble);
  expect(await node.outcome(mock.token({ jti: "new" }))).toBe("billing");
  const next = makeKey("next");
  writeFileSync(file, JSON.stringify({ keys: [next.jwk] }));
  expect([await node.outcome(tokenOf(next)), node.issuer.trouble]).toEqual(["billing", undefined]);
}, 30_000);

test.each([
  [undefined, 60],
  ["10m", 600],
])("with the leeway %p a token lasts %i s longer, and begins no earlier", async (set, leewayS) => {
  using mock = new MockIssuer();
  const { RF_OIDC_LEEWAY_MS: _, ...env } = mock.env;
  using node = trusting({ ...env, ...(set && { RF_OIDC_LEEWAY_MS: set }) });
  const nowS = Math.floor(Date.now() / 1000);
  const late = mock.token({ exp: nowS - leewayS + 20 });
  expect(await node.outcome(late)).toBe("billing");
  expect(node.authority.grant(`Bearer ${late}`)?.expiresMs).toBe((nowS + 20) * 1000);
  expect(await node.outcome(mock.token({ exp: nowS - leewayS }))).toContain("has expired");
  expect(await node.outcome(mock.token({ nbf: nowS + 50 }))).toBe("billing");
  expect(await node.outcome(mock.token({ nbf: nowS + 90 }))).toContain("not valid yet");
  expect(node.issuer.counts).toMatchObject({ valid: 2, expired: 1, invalid: 1 });
});

test.each(["application/jwk-set+json", "application/json"])(
  "the keys come from an issuer that serves only %s",
  async (type) => {
    using mock = new MockIssuer();
    mock.answer = ({ headers }) =>
      [type, "*/*"].some((one) => (headers.get("accept") ?? one).includes(one))
        ? Response.json({ keys: [mock.keys[0]!.jwk] }, { headers: { "content-type": type } })
        : new Response(null, { status: 406 });
    using node = trusting(mock.env);
    expect(await node.outcome(mock.token())).toBe("billing");
  },
);

const DAY_MS = 86_400_000;
const down = () => new Response(null, { status: 503 });

/** The data directory of a node that has loaded the keys and stopped. The issuer is down since. */
async function afterARun(mock: MockIssuer) {
  const directory = testDirectory();
  const file = join(directory, "oidc-keys.json");
  using _ = trusting(mock.env, directory);
  await waitUntil("the keys are stored", () => existsSync(file));
  mock.answer = down;
  const text = () => readFileSync(file, "utf8");
  const age = (ms: number) =>
    writeFileSync(file, JSON.stringify({ ...JSON.parse(text()), loaded_ms: Date.now() - ms }));
  return { directory, file, text, age };
}

test("stored keys count only for their issuer and address, for a day, and intact", async () => {
  using mock = new MockIssuer();
  const { directory, file, text, age } = await afterARun(mock);
  const outcome = async (env = {}, claims = {}) => {
    using node = trusting({ ...mock.env, ...env }, directory);
    return await node.outcome(mock.token(claims));
  };
  age(DAY_MS - 60_000);
  const before = text();
  expect([await outcome(), text()]).toEqual(["billing", before]);
  expect(await outcome({ RF_OIDC_JWKS: `${mock.url}/other` })).toStartWith("not_ready");
  expect(await outcome({ RF_OIDC_ISSUER: "i" }, { iss: "i" })).toStartWith("not_ready");
  for (const spoil of [
    () => age(DAY_MS),
    () => age(-DAY_MS / 2),
    () => writeFileSync(file, before.slice(0, -20)),
  ]) {
    spoil();
    expect(await outcome()).toStartWith("not_ready");
  }
});

test("stored keys end in a running node when they are a day old", async () => {
  using mock = new MockIssuer();
  const { directory, age } = await afterARun(mock);
  age(DAY_MS - 2500);
  using node = trusting(mock.env, directory);
  const token = mock.token();
  expect([await node.outcome(token), node.issuer.trouble]).toEqual([
    "billing",
    expect.stringContaining("503"),
  ]);
  await waitUntil("the key ends", () => node.authority.grant(`Bearer ${token}`) === undefined);
  expect(node.issuer.tokens.keys.size).toBe(0);
}, 30_000);

test.each([
  ["another key", [makeKey("next").jwk], false],
  ["no key", [], false],
  ["another key, which cannot be stored", [makeKey("next").jwk], true],
])("a set with %s ends the stored keys for good", async (_, keys, isBlocked) => {
  using mock = new MockIssuer();
  const { directory, file, text } = await afterARun(mock);
  if (isBlocked) mkdirSync(join(directory, "oidc-keys.next"));
  mock.answer = () => Response.json({ keys });
  using first = trusting(mock.env, directory);
  expect(await first.outcome(mock.token())).not.toBe("billing");
  await waitUntil("the file changes", () =>
    isBlocked ? !existsSync(file) : !/first/.test(text()),
  );
  mock.answer = down;
  using second = trusting(mock.env, directory);
  expect(await second.outcome(mock.token())).toStartWith("not_ready");
});
