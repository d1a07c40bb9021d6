// Certificates and tokens that change while a node runs. The node uses new files when they are complete and valid.
// Otherwise it logs the reason and keeps the old ones.

import { afterAll, beforeEach, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { loadConfig, Renewal } from "../../../../src/base/config/mod.ts";
import { createLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { makeAuthority } from "../../../support/certificates/authority.ts";

const authority = await makeAuthority(["node1", "node2"]);
afterAll(() => authority.clean());
const textOf = (name: string): string => readFileSync(join(authority.directory, name), "utf8");
const [CA, CERT, KEY, FILE] = ["/ca.pem", "/node.pem", "/node.key", "/ayder.toml"];
const YEAR_MS = 366 * 24 * 3600 * 1000;
const LONG = ["first-token-of-this-test", "second-token-of-this-test"];

let files: Map<string, string>;
const stamps = new Map<string, number>();
let nowMs = 0;
let lines: Record<string, unknown>[] = [];
let taken: unknown[] = [];
const put = (path: string, text: string): void => {
  stamps.set(path, (stamps.get(path) ?? 0) + 1);
  files.set(path, text);
};

beforeEach(() => {
  files = new Map([
    [CA, textOf("ca.pem")],
    [CERT, textOf("node1.pem")],
    [KEY, textOf("node1.key")],
    [FILE, `bearer_tokens = "${LONG[0]}"`],
  ]);
  [nowMs, lines, taken] = [Date.now(), [], []];
});

function renewal(env: Readonly<Record<string, string>>, isShown: unknown = true): Renewal {
  const input = {
    argv: ["--config", FILE],
    env,
    readFile: (path: string) => files.get(path),
    stampOf: (path: string) => String(stamps.get(path)),
  };
  const loaded = loadConfig(input);
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  const { config } = loaded.value;
  return new Renewal({
    config: config.generatedTokenPath ? { ...config, tokens: [{ secret: "generated" }] } : config,
    input,
    now: () => nowMs,
    logger: createLogger({
      level: "info",
      component: "main",
      now: () => 0,
      write: (line) => lines.push(JSON.parse(line)),
    }),
    users: {
      clientTls: (tls) => {
        if (isShown) taken.push(tls);
        return isShown;
      },
      peerTls: (tls) => taken.push(tls) > 0,
      tokens: (tokens) => taken.push(tokens.map(({ secret }) => secret)),
    },
  });
}
const CLIENTS = { RF_TLS_CERT: CERT, RF_TLS_KEY: KEY };
const PEERS = {
  RF_HA_ENABLED: "1",
  RF_HA_NODE_ID: "node1",
  RF_HA_NODES: "node1:127.0.0.1:7000",
  RF_HA_TLS: "1",
  RF_HA_TLS_CA: CA,
  RF_HA_TLS_CERT: CERT,
  RF_HA_TLS_KEY: KEY,
};

test("a certificate that is written in several steps is used after its files have stopped changing", () => {
  const subject = renewal(CLIENTS);
  subject.check();
  put(CERT, textOf("node2.pem"));
  subject.check();
  put(KEY, textOf("node2.key"));
  subject.check();
  expect(taken).toEqual([]);

  subject.check();
  subject.check();
  expect(taken).toMatchObject([{ cert: textOf("node2.pem"), key: textOf("node2.key") }]);
  expect(lines).toMatchObject([{ event: "certificate_renewed", for: "clients", file: CERT }]);
});

test("an explicit request checks the files immediately, and logs a result even if nothing has changed", () => {
  const subject = renewal(CLIENTS);
  subject.check(true);
  expect(lines).toMatchObject([{ event: "nothing_to_renew" }]);

  put(KEY, textOf("node2.key"));
  subject.check(true);
  expect(taken).toEqual([]);
  expect(lines.at(-1)).toMatchObject({ event: "renewal_refused", variable: "RF_TLS_KEY" });

  put(CERT, textOf("node2.pem"));
  subject.check(true);
  expect(taken).toHaveLength(1);
});

test("an invalid file is logged once per minute, and checked again", () => {
  const subject = renewal(PEERS);
  put(CERT, "not a certificate");
  for (let second = 0; second < 65; second++) {
    subject.check();
    nowMs += 1000;
  }
  expect(lines.map(({ event, variable }) => [event, variable])).toEqual([
    ["renewal_refused", "RF_HA_TLS_CERT"],
    ["renewal_refused", "RF_HA_TLS_CERT"],
  ]);

  put(CERT, textOf("node1.pem"));
  put(CA, textOf("ca.pem") + textOf("ca.pem"));
  subject.check();
  subject.check();
  expect(taken).toMatchObject([{ cert: textOf("node1.pem") }]);
  expect(lines.at(-1)).toMatchObject({ for: "nodes", authorities: 2 });
});

test("an expired certificate does not replace another one, and an expired certificate in use is logged", () => {
  const subject = renewal(CLIENTS);
  nowMs += YEAR_MS;
  subject.warn();
  expect(lines).toMatchObject([{ event: "certificate_expired", file: CERT }]);

  put(CERT, textOf("node1.pem"));
  subject.check(true);
  expect(taken).toEqual([]);
  expect(lines.at(-1)).toMatchObject({
    event: "renewal_refused",
    range: expect.stringContaining("valid now"),
  });
});

test("if a new certificate needs a restart, the log says so", () => {
  const subject = renewal(CLIENTS, false);
  put(CERT, textOf("node1.pem"));
  subject.check(true);
  expect(lines).toMatchObject([
    { event: "renewal_refused", range: expect.stringContaining("restart") },
  ]);
});

test("a refusal stands until a reload of those files succeeds, or the old ones are back", () => {
  const subject = renewal(CLIENTS);
  const after = (path: string, text: string) => {
    put(path, text);
    subject.check(true);
    return subject.refused;
  };
  const [tls, tokens] = ["its TLS files for clients", "its tokens, users and hooks"];

  expect(after(FILE, "bearer_tokens = ")).toEqual([tokens]);
  expect(after(KEY, textOf("node2.key"))).toEqual([tls, tokens]);
  expect(after(CERT, textOf("node2.pem"))).toEqual([tokens]);
  expect(after(FILE, `bearer_tokens = "${LONG[0]}"`)).toEqual([]);

  const inUse = stamps.get(FILE) ?? 0;
  expect(after(FILE, "")).toEqual([tokens]);
  stamps.set(FILE, inUse);
  subject.check();
  expect(subject.refused).toEqual([]);
});

test("a certificate that a listener refuses later stays refused", async () => {
  const subject = renewal(CLIENTS, Promise.resolve(false));
  put(CERT, textOf("node1.pem"));
  subject.check(true);
  await Bun.sleep(0);
  subject.check();
  expect(subject.refused).toEqual(["its TLS files for clients"]);
});

test("new tokens in the file of --config are used, and all other changes in it are ignored", () => {
  const subject = renewal({});
  put(FILE, `bearer_tokens = "${LONG.join()}"\nlog_level = "debug"`);
  subject.check(true);
  put(FILE, `bearer_tokens = "${LONG.join()}"\n`);
  subject.check(true);

  expect(taken).toEqual([LONG]);
  expect(lines).toMatchObject([{ event: "tokens_renewed", tokens: 2 }]);
});

test.each([
  ["no tokens, which would make the known token dev valid", {}, ""],
  ["an invalid file", {}, "bearer_tokens = "],
  ["a token twice", {}, `bearer_tokens = "${LONG[0]},${LONG[0]}"`],
  [
    "the tokens from which the nodes derive their common secret",
    { ...PEERS, RF_HA_TLS: "0" },
    `bearer_tokens = "${LONG[1]}"`,
  ],
])("new tokens are refused: %s", (_, env, text) => {
  const subject = renewal(env);
  put(FILE, text);
  subject.check(true);

  expect(taken).toEqual([]);
  expect(lines).toMatchObject([{ event: "renewal_refused" }]);
  expect(JSON.stringify(lines)).not.toContain(LONG[0] as string);
});

test("a generated token outlasts a reload, ends with configured tokens, and does not come back", () => {
  put(FILE, "");
  const subject = renewal({ RF_HTTP_ADDR: "0.0.0.0", RF_GENERATE_TOKEN: "1" });
  for (const text of ["# no tokens yet", `bearer_tokens = "${LONG[0]}"`, ""]) {
    put(FILE, text);
    subject.check(true);
  }

  expect(taken).toEqual([[LONG[0]]]);
  expect(lines).toMatchObject([{ event: "tokens_renewed" }, { event: "renewal_refused" }]);
});
