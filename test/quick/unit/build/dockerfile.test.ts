// Checks that the Dockerfiles copy everything that the build needs, and that `.dockerignore` does not exclude it.
// Checks which token a node and the commands use with the variables of the images.

import { expect, test } from "bun:test";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join, normalize } from "node:path";
import { loadConfig } from "../../../../src/base/config/mod.ts";
import { createLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { withOwnToken } from "../../../../src/tools/cli/generated-token.ts";
import { configOf } from "../../../../src/tools/cli/healthcheck.ts";
import { parseArguments } from "../../../../src/tools/cli/parse.ts";
import { RestoreSite } from "../../../../src/tools/cli/restore-site.ts";
import type { CommandName } from "../../../../src/tools/cli/table.ts";
import { withGeneratedToken } from "../../../../src/wiring/generated-token.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";

const OUTSIDE = /from "((?:\.\.\/)+[^"]+)"/g;

/** The top-level files and folders outside of `src` from which the sources import. */
async function importedFromOutside(): Promise<ReadonlySet<string>> {
  const found = new Set<string>();
  for await (const file of new Bun.Glob("**/*.ts").scan("src")) {
    for (const [, path = ""] of (await Bun.file(join("src", file)).text()).matchAll(OUTSIDE)) {
      const target = normalize(join("src", dirname(file), path));
      if (!target.startsWith("src/")) found.add(target.split("/")[0] ?? "");
    }
  }
  return found;
}

test.each(["Dockerfile", "Dockerfile.musl"])(
  "%s copies everything that the sources import",
  async (name) => {
    const copied = [
      ...(await Bun.file(name).text()).matchAll(/^COPY (?!--from)(.*) \S+$/gm),
    ].flatMap(([, words = ""]) => words.split(" "));
    const letIn = (await Bun.file(".dockerignore").text()).split("\n");

    const needed = [
      ...(await importedFromOutside()),
      "src",
      "build.ts",
      "package.json",
      "bun.lock",
    ];
    expect(needed).toContain("docs");
    expect(needed.filter((path) => !copied.includes(path))).toEqual([]);
    expect(copied.filter((path) => !letIn.includes(`!${path}`))).toEqual([]);
  },
);

const TOKEN_PATH = "/data/generated-token";

function inImage(env: object, dockerfile = "Dockerfile") {
  const pairs = /^ENV (.*)/m.exec(readFileSync(dockerfile, "utf8"))?.[1]?.split(" ") ?? [];
  return {
    argv: [],
    env: { ...Object.fromEntries(pairs.map((pair) => pair.split("="))), ...env },
    readFile: () => undefined,
    exists: (path: string) => path === TOKEN_PATH,
  };
}

test.each([
  [{}, TOKEN_PATH],
  [{ RF_BEARER_TOKENS: "" }, TOKEN_PATH],
  [{ RF_HTTP_ADDR: "127.0.0.1", RF_KAFKA_ADDR: "0.0.0.0:9092" }, TOKEN_PATH],
  [{ RF_HTTP_ADDR: "127.0.0.1", RF_KAFKA_ADDR: "9092" }, "dev"],
  [{ RF_HTTP_INSECURE: "1" }, "dev"],
  [{ RF_BEARER_TOKENS: "own" }, "own"],
  [{ RF_USERS: '{"a":{"secret":"a-secret-of-this-test","consume":["a"]}}' }, ""],
  [{ RF_BEARER_TOKENS: "dev" }, "refused"],
  [{ RF_GENERATE_TOKEN: "" }, "refused"],
  [{ RF_HA_ENABLED: "1", RF_HA_NODE_ID: "a", RF_HA_NODES: "a:127.0.0.1:7000" }, "refused"],
])("with %j, the token of both images is %p", (env, expected) => {
  for (const dockerfile of ["Dockerfile", "Dockerfile.musl"]) {
    const loaded = loadConfig(inImage(env, dockerfile));
    const config = loaded.ok ? loaded.value.config : undefined;
    const all = config && [config.generatedTokenPath, ...config.tokens.map((one) => one.secret)];
    expect(all?.join("") ?? "refused").toBe(expected);
  }
});

test.each([
  ["status", {}, true],
  ["status", { RF_HTTP_ADDR: "[::]:1109" }, true],
  ["status --url localhost:8080", { PORT: "8080" }, true],
  ["backup localhost:1109 file", {}, true],
  ["restore file localhost:1109 --topic a", {}, true],
  ["status", { PORT: "8080" }, false],
  ["status", { AYDER_URL: "other:1109" }, false],
  ["status --url localhost:1109,other:1109", {}, false],
  ["backup other:1109 localhost:1109", {}, false],
  ["restore localhost:1109 other:1109 --topic a", {}, false],
  ["status --token dev", {}, false],
  ["status", { AYDER_TOKEN_FILE: "/own" }, false],
  ["status", { RF_BEARER_TOKENS: "own" }, false],
  ["status", { RF_HTTP_INSECURE: "1" }, false],
])("ayder %s with %j uses the generated token: %p", (line, env, isUsed) => {
  const [name, ...argv] = line.split(" ") as [CommandName, ...string[]];
  const input = inImage(env);
  const given = parseArguments(name, argv, input.env);
  if (!given.ok) throw new Error(given.error);

  expect(Object.values(withOwnToken(name, given.value, input).values).includes(TOKEN_PATH)).toBe(
    isUsed,
  );
});

test("the generated token is private, outlasts a start and a restore, and is replaced if it is cut short", () => {
  const config = configOf(inImage({ RF_DATA_DIR: testDirectory() }));
  const path = config.generatedTokenPath ?? "";
  const logger = createLogger({ level: "error", component: "main", now: () => 0, write: () => 0 });
  const start = (): string => withGeneratedToken(config, logger).tokens[0]?.secret ?? "";

  const first = start();
  expect(readFileSync(path, "utf8")).toBe(`${first}\n`);
  expect(statSync(path).mode & 0o777).toBe(0o600);
  new RestoreSite(config.dataDir).abandon(false);
  expect(start()).toBe(first);

  for (const part of ["", first.slice(0, 40)]) {
    writeFileSync(path, part);
    expect(start()).toHaveLength(64);
    expect(start()).not.toBe(first);
  }
});
