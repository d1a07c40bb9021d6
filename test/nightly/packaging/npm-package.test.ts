// Installs the npm package in empty folders, from its tarball and from the git URL of the newest commit, and uses its command.
// Also runs `npm start` in a fresh clone of that commit.

import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import packageFile from "../../../package.json" with { type: "json" };
import { packForRegistry } from "../../../packaging/tarball.ts";
import { NOTICES_FILE, SBOM_FILE } from "../../../packaging/third-party.ts";
import { EXIT_CODES } from "../../../src/base/lib/fatal.ts";
import { hasTools, isAvailable } from "../../support/available.ts";
import { freePorts } from "../../support/process/network.ts";
import { waitUntil } from "../../support/process/node.ts";
import { processesOf } from "../../support/process/processes-of.ts";
import { blocksOf } from "../../support/process/samples.ts";

const ROOT = join(import.meta.dir, "../../..");
const INSTALL_MS = 600_000;
const USE_MS = 300_000;
const hasNpm = hasTools("node", "npm", "npx");
const hasGit = hasTools("git") && isAvailable("a git checkout", existsSync(join(ROOT, ".git")));

const work = mkdtempSync(join(tmpdir(), "ayder-npm-"));
const tarball = join(work, `ayder-${packageFile.version}.tgz`);
afterAll(() => rmSync(work, { recursive: true, force: true }), USE_MS);

/** A user's environment: without the programs of the checkout, which `npm run` adds, and without settings of a node. */
const env = {
  ...Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("RF_"))),
  PATH: (process.env["PATH"] ?? "")
    .split(":")
    .filter((folder) => !folder.includes("node_modules"))
    .join(":"),
};

/** Runs a command that must end with `status`, and returns its standard output. */
async function run(cwd: string, command: readonly string[], status = 0): Promise<string> {
  const child = Bun.spawn([...command], { cwd, env, stdout: "pipe", stderr: "pipe" });
  const [output, errors] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  expect(await child.exited, `${command.join(" ")}\n${output}${errors}`).toBe(status);
  return output.trim();
}

/** Starts a node with an installed command, and waits until it is ready. */
async function serve(folder: string, ayder: string) {
  const port = String(freePorts("127.0.0.1", 1)[0]);
  const child = Bun.spawn([ayder, "--port", port, "--data", join(folder, "data")], {
    cwd: folder,
    env: { ...env, RF_HTTP_THREADS: "2" },
    stderr: "ignore",
  });
  const call = (path: string, body?: string): Promise<Response> =>
    fetch(`http://127.0.0.1:${port}${path}`, {
      headers: { authorization: "Bearer dev", ...(path === "/" && { accept: "text/html" }) },
      ...(body !== undefined && { method: "POST", body }),
    });
  const isReady = async () => (await call("/ready").catch(() => undefined))?.ok === true;
  try {
    await waitUntil("the node is ready", isReady, 20_000);
  } catch (error) {
    child.kill("SIGKILL");
    throw error;
  }
  return { child, port, call, [Symbol.dispose]: () => child.kill("SIGKILL") };
}

describe.if(hasNpm)("the npm package", () => {
  beforeAll(() => packForRegistry(ROOT, work, "https://git.example/owner/ayder"), INSTALL_MS);

  test("names its repository, and is not private", async () => {
    const manifest = JSON.parse(await run(work, ["tar", "-xOf", tarball, "package/package.json"]));

    expect(manifest.repository.url).toBe("git+https://git.example/owner/ayder.git");
    expect(manifest).not.toContainAnyKeys(["private", "scripts"]);
  });

  const sources = [
    { name: "tarball", words: [tarball], isPossible: true },
    {
      name: "tarball without scripts",
      words: [tarball, "--ignore-scripts"],
      isPossible: true,
    },
    { name: "git URL", words: [`git+file://${ROOT}`], isPossible: hasGit },
  ];
  for (const { name, words, isPossible } of sources)
    describe.if(isPossible)(`from the ${name}`, () => {
      // The name has a space, which the command must cope with.
      const folder = join(work, `from ${name}`);
      const ayder = join(folder, "node_modules/.bin/ayder");

      beforeAll(async () => {
        await Bun.write(join(folder, "package.json"), "{}");
        await run(folder, ["npm", "install", "--prefer-offline", ...words]);
        // Neither the command nor its child processes may load these.
        await Bun.write(join(folder, ".env"), "RF_HTTP_ADDR=nonsense\n");
        await Bun.write(join(folder, "bunfig.toml"), 'preload = ["./absent.ts"]\n');
      }, INSTALL_MS);

      test("installs built files, Bun and DuckDB, and nothing else", () => {
        const visible = (path: string): string[] =>
          readdirSync(join(folder, path))
            .filter((file) => !file.startsWith("."))
            .sort();

        expect(visible("node_modules")).toEqual([
          "@duckdb",
          "@oven",
          "ayder",
          "bun",
          "detect-libc",
        ]);
        expect(visible("node_modules/ayder")).toEqual([
          "LICENSE",
          "README.md",
          "dist",
          "package.json",
        ]);
        expect(visible("node_modules/ayder/dist/npm")).toContainValues([NOTICES_FILE, SBOM_FILE]);
      });

      test("exports the client library to Node", async () => {
        const program = 'console.log(typeof new (await import("ayder/client")).Ayder().produce)';
        expect(await run(folder, ["node", "--input-type=module", "-e", program])).toBe("function");
      });

      test(
        "starts a node for a test",
        async () => {
          const program = `const node = await (await import("ayder/testing")).startNode();
            console.log((await node.client.produce("orders", 1)).offset);
            await node.stop();`;
          expect(await run(folder, ["node", "--input-type=module", "-e", program])).toBe("0");
        },
        USE_MS,
      );

      test("reports its version, and passes on exit statuses", async () => {
        expect(await run(folder, [ayder, "version"])).toBe(packageFile.version);
        await run(folder, [ayder, "no-such-command"], EXIT_CODES.invalid_arguments);
        await run(folder, [ayder, "inspect", join(folder, "gone")], EXIT_CODES.data_unusable);
      });

      test(
        "stores a record, serves SQL and the console, and obeys signals",
        async () => {
          using first = await serve(folder, ayder);
          await first.call("/broker/topics", '{"name":"events","partitions":1}');
          expect((await first.call("/broker/topics/events/produce", '{"n":7}')).ok).toBe(true);
          const sql = "select value->>'n' as n from events";
          expect(await (await first.call("/broker/sql", sql)).json()).toMatchObject({
            rows: [[7]],
          });
          expect(await (await first.call("/")).text()).toContain("<title>Ayder console</title>");
          for (const path of [
            "/console/console.js",
            "/docs",
            "/swagger/swagger-ui.css",
            "/metrics",
          ]) {
            const reply = await first.call(path);
            expect([path, reply.status, (await reply.text()) !== ""]).toEqual([path, 200, true]);
          }

          first.child.kill("SIGKILL");
          await first.child.exited;
          await waitUntil("no process is left", () => processesOf(folder).length === 0);

          using second = await serve(folder, ayder);
          second.child.kill("SIGHUP");
          expect(await (await second.call("/broker/sql", sql)).json()).toMatchObject({
            rows: [[7]],
          });
          second.child.kill("SIGTERM");
          expect(await second.child.exited).toBe(EXIT_CODES.ok);
        },
        USE_MS,
      );

      if (name === "tarball")
        test(
          "starts further nodes for `ayder prove`",
          async () => {
            expect(JSON.parse(await run(folder, [ayder, "prove"]))).toMatchObject({ ok: true });
          },
          USE_MS,
        );
    });

  test(
    "npx and bunx run the tarball",
    async () => {
      const folder = join(work, "runners");
      const bunx = join(folder, "bunx");
      mkdirSync(folder);
      symlinkSync(process.execPath, bunx);
      const words = ["--package", tarball, "ayder", "version"];
      // Both keep what they install; these settings put it where the test removes it.
      const npx = ["npx", "--yes", "--cache", join(folder, "cache")];

      expect(await run(folder, [...npx, ...words])).toBe(packageFile.version);
      expect(await run(folder, ["env", `TMPDIR=${folder}`, bunx, ...words])).toBe(
        packageFile.version,
      );
    },
    INSTALL_MS,
  );
});

test.if(hasNpm && hasGit)(
  "npm start in a fresh clone installs only what a node needs, and later needs no registry",
  async () => {
    const clone = join(work, "fresh clone");
    await run(work, ["git", "clone", "--quiet", ROOT, clone]);
    const has = (path: string): boolean => existsSync(join(clone, path));
    const megabytes = async () =>
      Number.parseInt(await run(clone, ["du", "-sm", "node_modules"]), 10);
    const versions = async (): Promise<string[]> => {
      const paths = new Bun.Glob("node_modules/{*,@*/*}/package.json").scanSync(clone);
      const manifests = await Promise.all(
        [...paths].map((path) => Bun.file(join(clone, path)).json()),
      );
      return manifests.map(({ name, version }) => `${name}@${version}`).sort();
    };
    const offline = [
      "env",
      `npm_config_registry=http://127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`,
      `BUN_INSTALL_CACHE_DIR=${join(work, "empty cache")}`,
    ];
    const version = [...offline, "npm", "start", "--silent", "--", "version"];

    const first = Bun.spawn(["npm", "start", "--silent", "--", "version"], {
      cwd: clone,
      env,
      stderr: "pipe",
    });
    expect(await first.stderr.text()).toStartWith("Installing Bun and the libraries of a node");
    expect(await first.stdout.text()).toBe(`${packageFile.version}\n`);
    expect(await megabytes()).toBeLessThan(275);
    const lock = await Bun.file(join(clone, "bun.lock")).text();
    expect((await versions()).filter((one) => !lock.includes(`["${one}"`))).toEqual([]);
    expect(await run(clone, version)).toBe(packageFile.version);

    const command = join(work, "start");
    await Bun.write(command, '#!/bin/sh\nexec sh packaging/start.sh "$@"\n');
    chmodSync(command, 0o755);
    {
      using node = await serve(clone, command);
      for (const path of ["/console/console.js", "/docs", "/openapi.json", "/metrics"])
        expect([path, (await node.call(path)).status]).toEqual([path, 200]);
      const answer = await node.call("/broker/sql", "select 7");
      expect(await answer.json()).toMatchObject({ rows: [[7]] });
      const blocks = blocksOf(await Bun.file(join(clone, "README.md")).text());
      const program = blocks.find(({ kind }) => kind === "js")?.body ?? "";
      const local = program.replace("localhost:1109", `127.0.0.1:${node.port}`);
      expect(await run(clone, ["node", "--input-type=module", "-e", local])).toBe(
        "{ item: 'pen' }",
      );
    }

    await run(clone, ["npm", "run", "setup"]);
    const all = await versions();
    expect(await run(clone, version)).toBe(packageFile.version);
    expect(await versions()).toEqual(all);
    expect(has("dist/client/node.d.ts")).toBe(true);
    expect(await run(clone, ["git", "status", "--porcelain"])).toBe("");
  },
  INSTALL_MS,
);
