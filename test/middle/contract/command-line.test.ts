// Tests CLI commands that run next to a node: their output must match the node, and their exit statuses the documentation.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { freePorts } from "../../support/process/network.ts";
import { program, runCommand, startNode } from "../../support/process/node.ts";

const H = { authorization: "Bearer dev" };
const BENCH_MODES = ["produce", "batch", "consume", "tail"];

const CAMEL_CASE = expect.stringMatching(/[A-Z]/);

/** All field names in a JSON value, at any depth. */
const namesIn = (value: unknown): readonly string[] =>
  typeof value === "object" && value !== null
    ? Object.entries(value).flatMap(([name, item]) => [name, ...namesIn(item)])
    : [];

/** Runs an `ayder` command and parses its stdout as JSON. */
async function jsonOf(...args: string[]): Promise<{ code: number; json: Record<string, unknown> }> {
  const { code, out } = await runCommand(args);
  return { code, json: JSON.parse(out) };
}

test("ayder bench works in every mode and at a fixed rate, and ayder inspect finds the written records", async () => {
  const path = testDirectory();
  const dataDir = join(path, "data");
  await using node = await startNode({ dataDir });
  await fetch(`${node.url}/broker/topics`, { method: "POST", headers: H, body: '{"name":"gone"}' });
  await fetch(`${node.url}/broker/topics/gone`, { method: "DELETE", headers: H });

  for (const mode of BENCH_MODES) {
    const args = ["--mode", mode, "--seconds", "1", "--warmup", "0", "--connections", "4"];
    const { code, json } = await jsonOf("bench", node.url, ...args, "--json");

    expect(json).toMatchObject({ ok: true, mode, errors: 0, topic: "ayder.bench" });
    expect(code).toBe(0);
    expect(json["records"]).toBeGreaterThan(0);
  }
  const paced = await jsonOf("bench", node.url, "--seconds", "1", "--rate", "200", "--json");
  expect(paced.json).toMatchObject({ ok: true, rate: 200, unanswered: 0 });
  expect(paced.json["latency_ms"]).toMatchObject({ count: expect.any(Number) });
  expect(paced.json["service_ms"]).toMatchObject({ count: expect.any(Number) });

  // Retention would go on deleting between the listing and the stop.
  const unlimited = { method: "POST", headers: H, body: '{"settings":{"retention.bytes":"-1"}}' };
  expect((await fetch(`${node.url}/broker/topics/ayder.bench/settings`, unlimited)).ok).toBe(true);
  // The bench does not wait for its last write. This one is applied after it.
  const last = `${node.url}/broker/topics/ayder.bench/produce`;
  expect((await fetch(last, { method: "POST", headers: H, body: "last" })).status).toBe(200);
  const reply = await fetch(`${node.url}/broker/topics`, { headers: H });
  const { topics } = (await reply.json()) as {
    topics: { topic: string; partition_details: { start_offset: number; next_offset: number }[] }[];
  };
  const [{ start_offset: start, next_offset: next } = { start_offset: 0, next_offset: 0 }] =
    topics[0]?.partition_details ?? [];
  await node.kill("SIGTERM");
  const inspected = await jsonOf("inspect", dataDir, "--json");
  expect(inspected.code).toBe(0);
  expect(inspected.json).toMatchObject({
    ok: true,
    node_id: "node1",
    compacted_index: expect.any(Number),
    segments: expect.arrayContaining([
      expect.objectContaining({
        first_index: expect.any(Number),
        valid_bytes: expect.any(Number),
      }),
    ]),
  });
  expect(namesIn(inspected.json)).not.toContainEqual(CAMEL_CASE);
  expect(inspected.json["topics"]).toEqual([
    {
      name: "ayder.bench",
      topic_id: 2,
      mode: "sealed",
      partitions: 1,
      records: next - start,
      written: next,
    },
  ]);
}, 300_000);

test("ayder bench reports a refused token and a node that does not answer", async () => {
  const path = testDirectory();
  // The kernel may give a port that it has chosen to another process as soon as the node is gone.
  const [port = 0] = freePorts("127.0.0.1", 1);
  await using node = await startNode({ dataDir: join(path, "data"), port });

  const refused = await jsonOf("bench", node.url, "--token", "wrong", "--seconds", "1", "--json");
  expect(refused.code).toBe(1);
  expect(String(refused.json["message"])).toContain("401");
  await node.kill("SIGTERM");
  const alone = await jsonOf("bench", node.url, "--seconds", "1", "--json");
  expect(alone).toMatchObject({ code: 1, json: { ok: false } });
}, 300_000);

test("ayder version --verbose names the disk backend of this machine and the reason for it", async () => {
  const { code, json } = await jsonOf("version", "--verbose", "--json");

  expect(code).toBe(0);
  expect(json).toMatchObject({ bun: Bun.version, architecture: process.arch });
  expect(["uring", "worker"]).toContain(String(json["disk"]));
  for (const field of ["version", "commit", "target", "kernel", "disk_reason", "liburing"])
    expect(String(json[field])).not.toBe("");
  // The output fields `disk` and `io_uring` must agree, whichever disk backend this machine uses.
  expect(json["disk"] === "uring").toBe(json["io_uring"] === true);
});

test.each([
  [["help"]],
  [["help", "bench"]],
  [["docs"]],
  [["docs", "command-line"]],
  [["docs", "disk", "full"]],
  [["version", "--verbose"]],
  [["check-config", "--workers", "4"]],
])("%j prints JSON with names in snake_case", async (args) => {
  const { json } = await jsonOf(...args, "--json");

  expect(namesIn(json).length).toBeGreaterThan(1);
  expect(namesIn(json)).not.toContainEqual(CAMEL_CASE);
});

test("an invalid argument ends with status 64, the closest valid word and the usage", async () => {
  for (const [args, words] of [
    [
      ["backup", "u", "f", "--tokn", "x"],
      ["--tokn", "--token", "Usage: ayder backup"],
    ],
    [["bakcup"], ["did you mean backup?"]],
    [["--prot", "1"], ["nearest is --port"]],
  ] as const) {
    const { code, output } = await runCommand(args);

    expect(code).toBe(64);
    for (const word of words) expect(output).toContain(word);
  }
});

test.if(hasTools("script"))("colours appear only in a terminal and without NO_COLOR", async () => {
  const line = [...program, "help"].map((word) => `'${word}'`).join(" ");
  const onTerminal = async (env: Record<string, string>): Promise<string> => {
    const { PATH = "" } = process.env;
    const child = Bun.spawn(["script", "-qec", line, "/dev/null"], {
      env: { PATH, TERM: "xterm", ...env },
      stdin: "ignore",
      stdout: "pipe",
    });
    return child.stdout.text();
  };

  expect(await onTerminal({})).toContain("\x1b[1mRun a node\x1b[0m");
  expect(await onTerminal({ NO_COLOR: "1" })).not.toContain("\x1b[1m");
  expect((await runCommand(["help"])).output).not.toContain("\x1b[");
});
