// `ayder import` stores every row once, whatever happens between and during its runs; `ayder produce` says where it stopped.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { CLUSTER_MS_MAX, startCluster } from "../../support/process/cluster.ts";
import { startGate } from "../../support/process/gate.ts";
import { program, runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { startRelay } from "../../support/process/relay.ts";

const ROWS = 240_000;
const csvOf = (rows: number): string =>
  `id,user\n${Array.from({ length: rows }, (_, id) => `${id},u${id % 7}\n`).join("")}`;

async function countOf(url: string): Promise<number> {
  const reply = await fetch(`${url}/broker/topics/t`, { headers: { authorization: "Bearer dev" } });
  const shown = (await reply.json()) as { partition_details?: { next_offset: number }[] };
  return (shown.partition_details ?? []).reduce((sum, one) => sum + one.next_offset, 0);
}

async function expectRowsOnce(url: string): Promise<void> {
  const { out } = await runCommand(["consume", "t", "--raw", "--url", url]);
  const rows = out
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  expect(rows).toHaveLength(ROWS);
  for (const some of Map.groupBy(rows, ({ user }) => user).values())
    expect(some.every(({ id }, at) => id === (some[0].id % 7) + 7 * at)).toBe(true);
}

async function piped(input: string, args: readonly string[]) {
  const child = Bun.spawn([...program, ...args], { stdin: Buffer.from(input), stderr: "pipe" });
  const [out, err] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  return { out, err, code: await child.exited };
}

test("a killed import continues, also with --again, and refuses to mix two versions", async () => {
  const directory = testDirectory();
  await using node = await startNode({ dataDir: join(directory, "data") });
  const file = join(directory, "rows.csv");
  const words = ["import", "t", file, "--key", "user"];
  const args = [...words, "--url", node.url];
  const interrupt = async (...more: string[]): Promise<void> => {
    const before = await countOf(node.url);
    // An import sends one transaction at a time, so the node has answered all that have passed the gate whole.
    using gate = await startGate(node.url, "requests", 300_000);
    const child = Bun.spawn([...program, ...words, "--url", gate.url, ...more], {
      stdout: "ignore",
    });
    await gate.halted();
    child.kill("SIGKILL");
    await child.exited;
    expect(await countOf(node.url)).toBeWithin(before + 1, before + ROWS);
  };
  await Bun.write(file, csvOf(ROWS));
  await interrupt();
  expect((await runCommand([...args, "--text", "id"])).err).toContain("the options have changed");
  await Bun.write(file, csvOf(ROWS).replace("u0", "other"));
  expect((await runCommand(args)).err).toContain("the file or the options have changed");
  await Bun.write(file, csvOf(ROWS));
  expect((await runCommand(args)).code).toBe(0);
  expect(JSON.parse((await runCommand(args)).out)).toMatchObject({
    stored: 0,
    already_stored: ROWS,
  });
  await expectRowsOnce(node.url);

  await interrupt("--again");
  await runCommand([...args, "--again"]);
  expect(await countOf(node.url)).toBe(2 * ROWS);
}, 300_000);

test("a narrow token imports files and pipes, appended rows, and into a topic that was created again", async () => {
  const directory = testDirectory();
  const token = "narrow-token-0123456789";
  await using node = await startNode({
    dataDir: join(directory, "data"),
    env: {
      RF_BEARER_TOKENS: `dev,${token}@write=t`,
      RF_RECORD_BYTES_MAX: "1000",
      RF_HTTP_THREADS: "2",
      RF_HTTP_THREADS_FROM: "0",
    },
  });
  const url = ["--url", node.url];
  const file = join(directory, "rows.csv");
  const run = (input = "", ...files: string[]) =>
    piped(input, ["import", "t", file, ...files, "--token", token, ...url]);
  await Bun.write(file, csvOf(3));
  expect((await run()).err).toContain("this token cannot create it");
  await runCommand(["topics", "create", "t", ...url]);
  expect((await run(`a\nb\n${"x".repeat(2000)}\n`, "-")).err).toContain("Line 3 is too long");
  expect(await countOf(node.url)).toBe(0);
  for (let i = 0; i < 2; i++) expect((await run('{"a":1}', "-")).code).toBe(0);
  expect(await countOf(node.url)).toBe(4);
  await Bun.write(file, csvOf(5));
  expect(JSON.parse((await run()).out)).toMatchObject({ stored: 2, already_stored: 3 });
  for (const action of ["delete", "create"]) await runCommand(["topics", action, "t", ...url]);
  expect(JSON.parse((await run()).out)).toMatchObject({ stored: 5 });

  const { code, err } = await piped(`a\n\nb\n${"x".repeat(2000)}\nc\n`, ["produce", "t", ...url]);
  expect(code).toBe(1);
  expect(err).toMatch(/Line 4 is too long.*\n2 records before it are stored in t/);
  expect(await countOf(node.url)).toBe(7);
}, 300_000);

test(
  "an import through a follower survives the death of the leader",
  async () => {
    await using cluster = await startCluster();
    const [leader, { url }] = [await cluster.leader(), await cluster.follower()];
    const file = join(testDirectory(), "rows.csv");
    await Bun.write(file, csvOf(ROWS));
    const running = runCommand(["import", "t", file, "--key", "user", "--url", url]);
    await waitUntil("the first rows are stored", async () => (await countOf(url)) > 0);
    await leader.kill();
    expect(await running).toMatchObject({ code: 0, err: "" });
    await cluster.same();
    await expectRowsOnce(url);
  },
  CLUSTER_MS_MAX,
);

test("--again stores every file after an interruption before its first row", async () => {
  const directory = testDirectory();
  await using node = await startNode({ dataDir: join(directory, "data") });
  const [one, other] = [join(directory, "one.csv"), join(directory, "other.csv")];
  await Promise.all([Bun.write(one, csvOf(2)), Bun.write(other, csvOf(3))]);
  const run = async (url: string, ...more: string[]) =>
    (await runCommand(["import", "t", one, other, "--url", url, ...more])).code;
  expect(await run(node.url)).toBe(0);
  // Two transactions set the progress of the files back, and two store their rows.
  for (const passed of [1, 2, 3]) {
    let left = passed;
    using relay = startRelay(node.url, (path) =>
      path.includes("ack=majority") && left-- <= 0 ? new Response("", { status: 400 }) : undefined,
    );
    expect([await run(relay.url, "--again"), await run(node.url, "--again")]).toEqual([1, 0]);
    expect(await countOf(node.url)).toBe(5 + 5 * passed);
  }
}, 300_000);

test("an import whose topic is created again meanwhile says how to get every row once", async () => {
  const directory = testDirectory();
  await using node = await startNode({ dataDir: join(directory, "data") });
  const file = join(directory, "rows.csv");
  await Bun.write(file, csvOf(15_000));
  const remove = () =>
    fetch(`${node.url}/broker/topics/t`, {
      method: "DELETE",
      headers: { authorization: "Bearer dev" },
    });
  let stores = 0;
  using relay = startRelay(node.url, async (path): Promise<undefined> => {
    if (!path.includes("ack=majority") || ++stores !== 2) return;
    await remove();
    await runCommand(["topics", "create", "t", "--url", node.url]);
  });

  const { code, err } = await runCommand(["import", "t", file, "--url", relay.url]);

  expect(await countOf(node.url)).toBeWithin(1, 15_000);
  expect([code, err]).toEqual([1, expect.stringContaining("delete it before you run")]);
  await remove();
  expect((await runCommand(["import", "t", file, "--url", node.url])).code).toBe(0);
  expect(await countOf(node.url)).toBe(15_000);
}, 300_000);

test.each([true, false])(
  "rows that change a type are appended once, with cells_digest: %p",
  async (hasCells) => {
    await using node = await startNode({ dataDir: join(testDirectory(), "data") });
    const file = join(testDirectory(), "rows.csv");
    const run = async (text: string) => {
      await Bun.write(file, text);
      return JSON.parse((await runCommand(["import", "t", file, "--url", node.url])).out).stored;
    };
    await run("a,b\n1,\n2,\n");
    const mark = `${node.url}/kv/t/ayder-import/path/${Bun.SHA256.hash(file, "hex")}`;
    const headers = { authorization: "Bearer dev" };
    const { value } = (await (await fetch(mark, { headers })).json()) as { value: string };
    const body = JSON.stringify({ ...JSON.parse(atob(value)), cells_digest: undefined });
    if (!hasCells) expect((await fetch(mark, { method: "POST", headers, body })).ok).toBe(true);
    expect(await run("a,b\n1,\n2,\n3b,5\n")).toBe(1);
    await Bun.write(file, "a,c\n1,\n2,\n3b,5\n4,6\n");
    expect((await runCommand(["import", "t", file, "--url", node.url])).err).toContain("--again");
  },
);
