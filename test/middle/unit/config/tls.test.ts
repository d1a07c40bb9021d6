// TLS files, for clients and between nodes: every problem is found before the node listens, and reported with the
// name of its variable.

import { afterAll, describe, expect, test } from "bun:test";
import { createPrivateKey } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { loadConfig } from "../../../../src/base/config/mod.ts";
import { hasTools } from "../../../support/available.ts";
import { makeAuthority } from "../../../support/certificates/authority.ts";

const authority = await makeAuthority(["node1", "node2"]);
afterAll(() => authority.clean());

const CUT_CHARS = 200;
const BROKEN = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
const at = (name: string): string => join(authority.directory, name);
const textOf = (name: string): string => readFileSync(at(name), "utf8");

function made(name: string, text: string): string {
  writeFileSync(at(name), text);
  return at(name);
}

const encrypted = made(
  "encrypted.key",
  createPrivateKey(textOf("node1.key"))
    .export({ type: "pkcs8", format: "pem", cipher: "aes-256-cbc", passphrase: "x" })
    .toString(),
);
const ODD_CURVE = at("odd.pem");
const hasOpenssl = hasTools("openssl");
if (hasOpenssl)
  Bun.spawnSync(
    [
      ...["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:secp224r1"],
      ...["-nodes", "-subj", "/CN=node1", "-keyout", at("odd.key"), "-out", ODD_CURVE],
    ],
    { stderr: "ignore" },
  );
const MISSING = at("missing");
const EMPTY = made("empty", "");
const GARBAGE = made("garbage", "hello");
const CUT = made("cut.pem", textOf("node1.pem").slice(0, CUT_CHARS));
const BROKEN_CHAIN = made("chain.pem", textOf("node1.pem") + BROKEN);
const WHOLE_CHAIN = made("whole.pem", textOf("node1.pem") + textOf("ca.pem"));
const NAMED_CURVE = made(
  "curve.key",
  `-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n${textOf("node1.key")}`,
);
const [CA, CERT, KEY] = [at("ca.pem"), at("node1.pem"), at("node1.key")];

function problemsOf(env: Record<string, string>) {
  const loaded = loadConfig({
    argv: [],
    env,
    readFile: (path) => {
      try {
        return readFileSync(path, "utf8");
      } catch {
        return undefined;
      }
    },
  });
  return loaded.ok ? [] : loaded.error.problems;
}

const CLUSTER = {
  RF_HA_ENABLED: "1",
  RF_HA_NODE_ID: "node1",
  RF_HA_NODES: "node1:127.0.0.1:7000",
  RF_HA_TLS: "1",
};

describe.each([
  [
    "clients",
    "RF_TLS_CERT",
    "RF_TLS_KEY",
    (cert: string, key: string) => ({ RF_TLS_CERT: cert, RF_TLS_KEY: key }),
  ],
  [
    "nodes",
    "RF_HA_TLS_CERT",
    "RF_HA_TLS_KEY",
    (cert: string, key: string) => ({
      ...CLUSTER,
      RF_HA_TLS_CA: CA,
      RF_HA_TLS_CERT: cert,
      RF_HA_TLS_KEY: key,
    }),
  ],
] as const)("certificate and key for %s", (_whom, certVariable, keyVariable, env) => {
  test.each([
    ["a certificate", CERT, KEY],
    ["a chain", WHOLE_CHAIN, KEY],
    ["a key after the parameters of its curve", CERT, NAMED_CURVE],
  ])("%s is accepted", (_what, cert, key) => {
    expect(problemsOf(env(cert, key))).toEqual([]);
  });

  test.each([
    [MISSING, "readable file"],
    [EMPTY, "certificate"],
    [GARBAGE, "certificate"],
    [KEY, "certificate"],
    [CUT, "certificate"],
    [BROKEN_CHAIN, "certificate"],
  ])("an invalid certificate is reported with its variable and path: %s", (cert, range) => {
    expect(problemsOf(env(cert, KEY))).toEqual([
      { variable: certVariable, value: cert, range: expect.stringContaining(range) },
    ]);
  });

  test.each([
    [MISSING, "readable file"],
    [EMPTY, "private key"],
    [GARBAGE, "private key"],
    [CERT, "private key"],
    [encrypted, "without a passphrase"],
    [at("node2.key"), `${certVariable}, ${CERT}`],
  ])("an invalid key is reported with its variable and path: %s", (key, range) => {
    expect(problemsOf(env(CERT, key))).toEqual([
      { variable: keyVariable, value: key, range: expect.stringContaining(range) },
    ]);
  });

  test.if(hasOpenssl)("a certificate with a curve that TLS does not support is refused", () => {
    expect(problemsOf(env(ODD_CURVE, at("odd.key")))).toEqual([
      { variable: certVariable, value: ODD_CURVE, range: expect.stringContaining("TLS can use") },
    ]);
  });

  test("if both files are invalid, both are reported", () => {
    expect(problemsOf(env(GARBAGE, MISSING)).map(({ variable }) => variable)).toEqual([
      certVariable,
      keyVariable,
    ]);
  });
});

test.each([MISSING, EMPTY, GARBAGE, KEY, BROKEN_CHAIN])(
  "the CA certificate %s is refused",
  (ca) => {
    const paths = { RF_HA_TLS_CA: ca, RF_HA_TLS_CERT: CERT, RF_HA_TLS_KEY: KEY };

    expect(problemsOf({ ...CLUSTER, ...paths })).toMatchObject([
      { variable: "RF_HA_TLS_CA", value: ca },
    ]);
  },
);

test("a missing file is reported even if the other variable is not set", () => {
  expect(
    problemsOf({ RF_TLS_CERT: MISSING })
      .map(({ variable }) => variable)
      .sort(),
  ).toEqual(["RF_TLS_CERT", "RF_TLS_KEY"]);
});

test("files of disabled settings are not read", () => {
  expect(problemsOf({ ...CLUSTER, RF_HA_TLS: "0", RF_HA_TLS_CERT: MISSING })).toEqual([]);
});
