// Output of failing commands: an error message, one JSON format, and an exit status from the documented table. The output
// contains no stack traces.

import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { chmodSync, existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { EXIT_CODES, type FatalReason } from "../../../src/base/lib/fatal.ts";
import { COMMAND_LIST } from "../../../src/tools/cli/table.ts";
import { hasTools } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { freePorts } from "../../support/process/network.ts";
import { runCommand, startNode } from "../../support/process/node.ts";

const COMMANDS = COMMAND_LIST.map(([name]) => name).filter((name) => name !== "serve");

const STACK = /^ +at /m;

let directory = temporaryDirectory();
beforeEach(() => {
  directory = temporaryDirectory();
});
afterEach(() => directory.clean());

/** File permissions do not apply to root, so tests of them run as another user if `setpriv` is available. */
const AS_NOBODY: readonly string[] =
  process.getuid?.() === 0 ? ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"] : [];
const canBeNobody = AS_NOBODY.length === 0 || hasTools("setpriv");

/** Runs an `ayder` command with `--json` that must fail, with an error message on stderr and the common JSON error on stdout. */
async function expectFailure(
  args: readonly string[],
  error: FatalReason,
  says: string,
  wrapper: readonly string[] = [],
): Promise<void> {
  const { code, out, err } = await runCommand([...args, "--json"], { wrapper });

  expect(err).toContain(says);
  expect(err).not.toMatch(STACK);
  const { message, ...facts } = JSON.parse(out);
  expect({ args, ...facts }).toMatchObject({ args, ok: false, error });
  expect(message).toBe(err.split("\nWarning: ")[0]?.trimEnd());
  expect(code).toBe(EXIT_CODES[error]);
}

const expectUnusable = (
  args: readonly string[],
  says: string,
  wrapper: readonly string[] = [],
): Promise<void> => expectFailure(args, "data_unusable", says, wrapper);

test.each(COMMANDS)("%s refuses an unknown option", async (name) => {
  const takesSettings = name === "check-config" || name === "healthcheck";

  await expectFailure(
    [name, "--nonsense"],
    takesSettings ? "invalid_configuration" : "invalid_arguments",
    "--nonsense",
  );
});

test("a failing command without --json prints only the error message", async () => {
  const failed = await runCommand(["inspect", join(directory.path, "missing")]);

  expect(failed).toMatchObject({
    code: EXIT_CODES.data_unusable,
    out: "",
    err: `Cannot list ${join(directory.path, "missing")}: ENOENT\n`,
  });
});

test("an unknown command, page or shell and an invalid address or id are invalid arguments", async () => {
  for (const [args, says] of [
    [["bakcup"], "did you mean backup?"],
    [["help", "bakcup"], "did you mean backup?"],
    [["docs", "xyzzyq"], "No page has the name or the words"],
    [["completion", "tcsh"], "bash, zsh or fish"],
    [["backup", "nowhere", "file"], "an http or https address"],
    [["bench", "nowhere"], "an http or https address"],
    [["restore", "file", "dir", "--node-id", "a b"], "1 to 120"],
    [["certs", "--out", "dir", "--nodes", "a b"], "1 to 120"],
    [["prove", "--binary", " "], "Usage: ayder prove"],
    [["sandbox", "--host", "203.0.113.9"], "Cannot listen"],
  ] as const)
    await expectFailure(args, "invalid_arguments", says);
}, 300_000);

test("commands name a file that they cannot use, and leave no files behind", async () => {
  const { path } = directory;
  const at = (name: string): string => join(path, name);
  await using node = await startNode({ dataDir: at("data") });
  writeFileSync(at("file"), "mine");
  mkdirSync(at("full"));
  writeFileSync(join(at("full"), "mine"), "mine");
  mkdirSync(at("certs"));
  for (const name of ["ca.pem", "ca.key"]) writeFileSync(join(at("certs"), name), "none");
  const before = readdirSync(path, { recursive: true, encoding: "utf8" }).sort();

  for (const [args, says] of [
    [["inspect", at("missing")], `list ${at("missing")}: ENOENT`],
    [["backup", node.url, at("missing/file")], `write ${at("missing/file.partial")}: ENOENT`],
    [["backup", node.url, at("full")], `write ${at("full")}: EISDIR`],
    [["restore", at("missing"), at("new")], `read ${at("missing")}: ENOENT`],
    [["restore", at("full"), at("new")], `read ${at("full")}: EISDIR`],
    [["restore", at("file"), at("file")], `make ${at("file")}: EEXIST`],
    [["restore", at("file"), at("full")], "it is not empty"],
    [["certs", "--out", at("file/new"), "--nodes", "a"], `make ${at("file/new")}: ENOTDIR`],
    [["certs", "--out", at("certs"), "--nodes", "a"], "Cannot use the authority"],
    [["prove", "--binary", at("missing")], `Cannot prove ${at("missing")}`],
  ] as const)
    await expectUnusable(args, says);
  await expectFailure(
    ["restore", at("file"), at("new")],
    "backup_damaged",
    "Cannot use the backup",
  );
  for (const name of ["check-config", "healthcheck"])
    await expectFailure([name, "--config", at("missing")], "invalid_configuration", at("missing"));

  expect(readdirSync(path, { recursive: true, encoding: "utf8" }).sort()).toEqual(
    [...before, "new"].sort(),
  );
}, 300_000);

test("a node that does not answer or refuses the token counts as unavailable", async () => {
  const { path } = directory;
  // The kernel may give a port that it has chosen to another process as soon as the node is gone.
  const [port = 0] = freePorts("127.0.0.1", 1);
  await using node = await startNode({ dataDir: join(path, "data"), port });
  const file = join(path, "file");

  await expectFailure(
    ["backup", node.url, file, "--token", "wrong"],
    "node_unavailable",
    "unauthorized",
  );
  await expectFailure(["bench", node.url, "--token", "wrong"], "node_unavailable", "unauthorized");
  await node.kill("SIGTERM");
  await expectFailure(["backup", node.url, file], "node_unavailable", "ECONNREFUSED");
  await expectFailure(["bench", node.url], "node_unavailable", "ECONNREFUSED");
  await expectFailure(["healthcheck", "--port", `${port}`], "node_unavailable", "ECONNREFUSED");
}, 300_000);

test("a port that another process uses is reported as in use", async () => {
  using server = Bun.serve({ port: 0, hostname: "127.0.0.1", fetch: () => new Response() });

  await expectFailure(
    ["sandbox", "--port", String(server.port)],
    "address_in_use",
    "Cannot listen",
  );
});

test("a first start on a port that is in use creates no data directory", async () => {
  using server = Bun.serve({ port: 0, hostname: "127.0.0.1", fetch: () => new Response() });
  const dataDir = join(directory.path, "data");

  const { code } = await runCommand(["--port", String(server.port), "--data", dataDir]);

  expect(code).toBe(EXIT_CODES.address_in_use);
  expect(existsSync(dataDir)).toBe(false);
});

test("a failed check prints its result and the common fields of errors", async () => {
  const proved = await runCommand(["prove", "--binary", "false", "--json"]);

  expect(JSON.parse(proved.out)).toMatchObject({
    ok: false,
    error: "check_failed",
    message: expect.stringContaining("ended"),
    nodes: 1,
    records_checked: 0,
  });
  expect(proved.code).toBe(EXIT_CODES.check_failed);
});

describe("ayder inspect", () => {
  test("refuses a path that is not the data directory of a node", async () => {
    const { path } = directory;
    writeFileSync(join(path, "file"), "mine");
    mkdirSync(join(path, "empty"));
    mkdirSync(join(path, "other"));
    writeFileSync(join(path, "other", "holiday.jpg"), "mine");

    for (const [name, says] of [
      ["missing", "ENOENT"],
      ["file", "ENOTDIR"],
      ["empty", "not the data directory of a node"],
      ["other", "not the data directory of a node"],
    ] as const)
      await expectUnusable(["inspect", join(path, name)], says);
  });

  test("names the file of a node that it cannot read", async () => {
    const dataDir = join(directory.path, "data");
    mkdirSync(join(dataDir, "state"), { recursive: true });
    writeFileSync(join(dataDir, "manifest"), "");

    await expectUnusable(["inspect", dataDir], "state: EISDIR");
  });

  test.if(canBeNobody)(
    "reports missing permissions for a directory and for a file in it",
    async () => {
      const dataDir = join(directory.path, "data");
      await using node = await startNode({ dataDir });
      await node.kill("SIGTERM");
      chmodSync(directory.path, 0o755);
      // Without root, the test and the command are the same user.
      for (const path of [join(dataDir, "meta.json"), dataDir]) chmodSync(path, 0);

      await expectUnusable(["inspect", dataDir], "EACCES", AS_NOBODY);
      chmodSync(dataDir, 0o755);
      await expectUnusable(["inspect", dataDir], "meta.json: EACCES", AS_NOBODY);
    },
  );
});

test.if(canBeNobody)("a read-only directory is no failure of export or inspect", async () => {
  const [dataDir, backup, copy] = ["data", "backup", "copy"].map((one) =>
    join(directory.path, one),
  );
  await (await startNode({ dataDir })).kill("SIGTERM");
  await runCommand(["backup", dataDir, backup]);
  await runCommand(["restore", backup, copy]);
  expect(readdirSync(copy).join()).toContain(".index");
  for (const name of readdirSync(copy)) chmodSync(join(copy, name), 0o444);
  for (const path of [directory.path, copy]) chmodSync(path, 0o755);

  for (const words of [["export", "--data"], ["inspect"]])
    expect(await runCommand([...words, copy], { wrapper: AS_NOBODY })).toMatchObject({ code: 0 });
});
