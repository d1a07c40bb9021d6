// The executable's first SQL statement on machines that lack something: a volume that may hold code, space, memory or Landlock.

import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { landlockVersion } from "../../../src/adapters/io/mod.ts";
import { hasTools, isAvailable } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { privateMib } from "../../support/process/memory.ts";
import { program, type RunningNode, startNode } from "../../support/process/node.ts";

const post = async ({ url }: RunningNode, path: string, body: string): Promise<unknown> =>
  (
    await fetch(url + path, { method: "POST", headers: { authorization: "Bearer dev" }, body })
  ).json();

/** Starts a node on a volume of its own, which only it can see. */
function startOnVolume(options: string, env: Readonly<Record<string, string>> = {}) {
  const dataDir = testDirectory();
  const script = `mount -t tmpfs -o mode=700,${options} none ${dataDir} && exec "$@"`;
  const wrapper = ["unshare", "--mount", "--propagation", "private", "sh", "-c", script, "sh"];
  return startNode({ dataDir, env, wrapper });
}

const canMount = isAvailable("root", process.getuid?.() === 0) && hasTools("unshare");

describe.if(isAvailable("the executable", program.length === 1) && canMount)("the library", () => {
  test.each([
    ["size=2g", /sql-spill\/libduckdb \(deleted\)/],
    ["size=2g,noexec", /memfd:libduckdb/],
    ["size=220m", /memfd:libduckdb/],
  ])("on a volume with %s is loaded from %s", async (options, place) => {
    await using node = await startOnVolume(options);

    expect(await post(node, "/broker/sql", "select 1")).toMatchObject({ rows: [[1]] });

    const child = readFileSync(`/proc/${node.pid}/task/${node.pid}/children`, "latin1").trim();
    expect(readFileSync(`/proc/${child}/maps`, "latin1")).toMatch(place);
  });

  test("that fits neither the volume nor the memory is refused, and the node goes on", async () => {
    await using node = await startOnVolume("size=2g,noexec", { RF_MEMORY_BYTES: `${192 << 20}` });

    expect(await post(node, "/broker/sql", "select 1")).toMatchObject({
      error: "sql_unavailable",
      message: expect.stringContaining("noexec"),
    });
    expect(await post(node, "/broker/topics", '{"name":"t"}')).toMatchObject({ ok: true });
  });

  test("is unpacked without holding it in the node's memory", async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    const beforeMib = privateMib(node.pid);

    await post(node, "/broker/sql", "select 1");

    expect(privateMib(node.pid) - beforeMib).toBeLessThan(55);
  });
});

test.if(hasTools("strace"))("without Landlock, SQL works and the node warns once", async () => {
  const call = "landlock_create_ruleset";
  const wrapper = [
    "strace",
    "-Dfo/dev/null",
    "--seccomp-bpf",
    `-etrace=${call}`,
    `-einject=${call}:error=ENOSYS`,
  ];
  await using node = await startNode({ dataDir: testDirectory(), wrapper });

  for (let time = 0; time < 3; time++)
    expect(await post(node, "/broker/sql", "select 1")).toMatchObject({ rows: [[1]] });

  await node.kill("SIGTERM");
  expect(node.lines.filter(({ event }) => event === "sql_not_confined")).toHaveLength(1);
});

test.if(hasTools("strace") && landlockVersion() > 0)(
  "a confinement that fails gives sql_unavailable with its cause",
  async () => {
    const call = "landlock_restrict_self";
    const wrapper = [
      "strace",
      "-Dfo/dev/null",
      "--seccomp-bpf",
      `-etrace=${call}`,
      `-einject=${call}:error=EPERM`,
    ];
    await using node = await startNode({ dataDir: testDirectory(), wrapper });

    for (let time = 0; time < 2; time++)
      expect(await post(node, "/broker/sql", "select 1")).toMatchObject({
        error: "sql_unavailable",
        message: expect.stringMatching(/Cannot confine.*EPERM/),
      });
  },
);
