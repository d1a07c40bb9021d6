// The CLI commands that talk to a running node: their machine-readable and human-readable output, and their HTTP requests.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { freePorts } from "../../support/process/network.ts";
import { program, startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

const words = program.map((word) => `'${word}'`).join(" ");

/** Runs a shell script in which `ayder` is the program under test. */
async function shell(url: string, script: string, env: Record<string, string> = {}) {
  const { PATH = "" } = process.env;
  const child = Bun.spawn(["bash", "-c", `ayder() { ${words} "$@"; }\n${script}`], {
    env: { PATH, AYDER_URL: url, ...env },
    stdin: "ignore",
    stdout: "pipe",
    stderr: "pipe",
  });
  const [out, complaints] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  return { code: await child.exited, out, complaints };
}

const linesOf = (text: string) =>
  text
    .trim()
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line));

test("produce reads lines, consume prints lines, and a group gets each record once", async () => {
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  const run = async (script: string) => {
    const { code, out, complaints } = await shell(node.url, script);
    expect({ code, complaints }).toEqual({ code: 0, complaints: "" });
    return out;
  };

  await run("ayder topics create t --partitions 3 --ttl 7d");
  const written = linesOf(await run("seq 1 30000 | ayder produce t --partition 2"));
  expect(written.reduce((sum, { count }) => sum + count, 0)).toBe(30_000);
  await run(`printf 'a\\n\\nb' | ayder produce t --key k --partition 0`);

  const records = linesOf(await run("ayder consume t"));
  expect(records).toHaveLength(30_002);
  expect(records.filter(({ key }) => key === "k").map(({ value }) => value)).toEqual(["a", "b"]);
  expect(await run("ayder consume t --partition 2 --raw | md5sum")).toBe(
    await run("seq 1 30000 | md5sum"),
  );
  const first = linesOf(await run("ayder consume t g --limit 2500"));
  const rest = linesOf(await run("ayder consume t g"));
  const places = [...first, ...rest].map(({ partition, offset }) => `${partition}:${offset}`);
  expect([first.length, new Set(places).size, places.length]).toEqual([2500, 30_002, 30_002]);
  expect(linesOf(await run("ayder groups"))).toMatchObject([{ topic: "t", group: "g", lag: 0 }]);
  await run("ayder groups reset t g --to 15m");
  const [shown] = linesOf(await run("ayder groups show t g --json"));
  expect(shown).toMatchObject({ partition: 0, lag: 2 });
  await run("ayder queue create t jobs");
  expect(linesOf(await run("ayder groups show t jobs"))).toMatchObject([
    { mode: "queue", dead: 0 },
  ]);
  await run("ayder groups delete t jobs");
  await run("ayder groups delete t g");
  expect(linesOf(await run("ayder groups"))).toEqual([]);
  expect(linesOf(await run("ayder topics"))).toMatchObject([
    { topic: "t", retention: { ttl_ms: 604_800_000 } },
    { topic: "t.dead" },
  ]);
  expect(linesOf(await run("ayder topics delete t"))).toEqual([
    { ok: true, deleted: true, deleted_count: 30_002 },
  ]);
}, 300_000);

test("topics set changes only what it names, and nothing if a part cannot change", async () => {
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  const set = (options: string) => shell(node.url, `ayder topics set ${options}`);
  const after = async (options: string) => {
    const { code, out, complaints } = await set(`t ${options}`);
    expect({ code, complaints }).toEqual({ code: 0, complaints: "" });
    const { partitions, retention, settings } = JSON.parse(out);
    return { partitions, ...retention, ...settings };
  };
  const refusal = (code: number, part: string) => ({
    code,
    out: "",
    complaints: expect.stringContaining(part),
  });
  const large = { "max.message.bytes": "9000" };
  await shell(
    node.url,
    "ayder topics create t --partitions 2 --max-bytes 1MB --setting max.message.bytes=9000",
  );

  const week = { partitions: 2, ttl_ms: 604_800_000, max_bytes: 1e6, ...large };
  expect(await after("--ttl 7d")).toEqual(week);
  expect(await set("t --ttl 1s --partitions 1")).toEqual(refusal(64, "can only grow"));
  expect(await set("t --ttl 1s --partitioner crc32")).toEqual(refusal(64, "cannot change"));
  expect(await set("t --ttl 1s --partitions 9 --setting a.b=1")).toEqual(refusal(1, "a.b"));
  expect(await after("--partitions 3")).toEqual({ ...week, partitions: 3 });
  // Kafka's retention.ms=0 would delete every record.
  expect(await after("--ttl 0s --max-bytes none --setting max.message.bytes=")).toEqual({
    partitions: 3,
    ttl_ms: 0,
    max_bytes: Number.MAX_SAFE_INTEGER,
  });
  const compacted = await set("t --cleanup compact --ttl 1d");
  expect(compacted.complaints).toContain("The limits of t do not apply");
  expect(JSON.parse(compacted.out).settings).toEqual({ "cleanup.policy": "compact" });

  for (const options of ["--ttl 1d", "--partitions 4"])
    expect(await set(`typo ${options}`)).toEqual(refusal(1, "topic_not_found"));
  expect((await call(node.url, "/broker/topics/typo")).status).toBe(404);
}, 300_000);

test("topics set does not bring back a topic that is deleted between its requests", async () => {
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  await shell(node.url, "ayder topics create t --partitions 1");
  await using proxy = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: async (request) => {
      const { pathname, search } = new URL(request.url);
      if (pathname === "/broker/topics") await shell(node.url, "ayder topics delete t");
      return fetch(new Request(node.url + pathname + search, request));
    },
  });

  const set = await shell(proxy.url.origin, "ayder topics set t --partitions 2");

  expect(set).toMatchObject({ code: 1, complaints: expect.stringContaining("topic_not_found") });
  expect((await call(node.url, "/broker/topics/t")).status).toBe(404);
}, 300_000);

test("keys are written, read, listed, watched and deleted", async () => {
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  const run = async (script: string) => (await shell(node.url, script)).out;

  expect(linesOf(await run("ayder kv put jobs a/1 waiting --cas 0"))).toMatchObject([{ cas: 1 }]);
  await run("printf 'x\\ny' | ayder kv put jobs b");
  expect(await run("ayder kv get jobs b --raw")).toBe("x\ny");
  expect(linesOf(await run("ayder kv get jobs a/1"))).toEqual([{ value: "waiting", cas: 1 }]);
  expect(linesOf(await run("ayder kv list jobs a"))).toEqual([
    { key: "a/1", cas: 1, ttl_ms: 0, value: "waiting" },
  ]);
  const watch = run("ayder kv watch jobs | head -1");
  const writing = setInterval(() => run("ayder kv put jobs c now"), 300);
  expect(linesOf(await watch)).toMatchObject([{ event: "put", key: "c", value: "now" }]);
  clearInterval(writing);
  expect(linesOf(await run("ayder kv delete jobs b"))).toMatchObject([{ deleted: true }]);
  const missing = await shell(node.url, "ayder kv get jobs b");
  expect(missing).toMatchObject({ code: 1, out: "" });
  expect(missing.complaints).toContain("404 not_found");
}, 300_000);

test("a tail continues through a kill of the node", async () => {
  const dataDir = join(testDirectory(), "data");
  // The kernel may give a port that it has chosen to another process as soon as the node is gone.
  const [port = 0] = freePorts("127.0.0.1", 1);
  const first = await startNode({ dataDir, port });
  await shell(first.url, "echo before | ayder produce t");
  const tail = Bun.spawn([...program, "tail", "t", "--since", "1h", "--url", first.url], {
    stdout: "pipe",
    stderr: "pipe",
  });
  const reader = tail.stdout.getReader();
  let text = "";
  const until = async (wanted: string): Promise<void> => {
    while (!text.includes(wanted)) text += new TextDecoder().decode((await reader.read()).value);
  };
  await until("before");
  await first.kill("SIGKILL");
  await using second = await startNode({ dataDir, port });
  await shell(second.url, "echo after | ayder produce t");
  await until("after");
  tail.kill();
  expect(linesOf(text).map(({ value }) => value)).toEqual(["before", "after"]);
}, 300_000);

test.if(hasTools("curl"))(
  "--curl prints a command with the same effect, and no secret",
  async () => {
    const env = { RF_BEARER_TOKENS: "a-long-secret-of-mine" };
    await using node = await startNode({ dataDir: join(testDirectory(), "data"), env });
    const token = { AYDER_TOKEN: env.RF_BEARER_TOKENS };
    for (const command of [
      "topics create t --partitions 2",
      "topics show t",
      "kv put jobs it\\'s waiting",
      "kv get jobs it\\'s",
      "groups reset t g --to latest",
      "groups",
      "consume t",
      "status",
    ]) {
      const shown = await shell(node.url, `ayder ${command} --curl`, token);
      expect(shown.out).toStartWith("curl ");
      expect(shown.out).not.toContain(env.RF_BEARER_TOKENS);
      const { out } = await shell(node.url, shown.out.replace("curl ", "curl -sS "), token);
      expect([command, out]).toEqual([command, expect.not.stringContaining('"error"')]);
      expect(out).toStartWith("{");
    }
  },
  300_000,
);

test.if(hasTools("script"))(
  "commands print tables on a terminal, and JSON lines otherwise",
  async () => {
    await using node = await startNode({ dataDir: join(testDirectory(), "data") });
    const onTerminal = (command: string) =>
      shell(node.url, `script -qec ${JSON.stringify(`${words} ${command}`)} /dev/null`, {
        NO_COLOR: "1",
        TERM: "xterm",
      });

    expect((await onTerminal("topics create t")).out).toContain("The topic t has 8 partitions");
    expect((await onTerminal("topics")).out).toMatch(/TOPIC +PARTITIONS +RECORDS.*\r?\nt +8 +0 /);
    expect((await onTerminal("status")).out).toMatch(/node1 +leader +yes/);
    expect((await onTerminal("cluster")).out).toMatch(/node1 +- +leader +100 +0 entries/);
    await call(node.url, "/broker/retention", { method: "POST", body: '{"max_bytes":1048576}' });
    expect((await onTerminal("topics set t --ttl 36h")).out).toContain(
      "records are kept 1 d 12 h, 1.0 MiB per partition; 8 partitions",
    );
    expect((await onTerminal("topics set t --ttl 0 --max-bytes none")).out).toContain("for ever");
    expect((await onTerminal("topics --json")).out).toStartWith('{"topic":"t"');

    await shell(node.url, "ayder queue create t q");
    const body = JSON.stringify({ records: [{ value: "{}", headers: { task: "sweep" } }] });
    await call(node.url, "/broker/topics/t/produce-batch", { method: "POST", body });
    expect((await onTerminal("queue jobs t q")).out).toMatch(
      / TASK +KEY.*\r?\n.* ready +0 +sweep /,
    );

    await shell(node.url, "ayder consume t readers");
    expect((await onTerminal("queue show t readers")).out).toContain(
      "readers is a consumer group, and no work queue: use ayder groups show",
    );
    expect(linesOf((await shell(node.url, "ayder queue show t readers")).out)).toMatchObject([
      { group: "readers", lag: 0 },
    ]);
  },
);

test.each([
  ["topics show", "<topic> is missing"],
  ["groups reset t g", "--to WHERE is missing"],
  ["groups reset t g --to soon", "--to soon: must be earliest"],
  ["consume t --since 5", "--since 5: must be a number with a unit"],
  ["kv get jobs", "<key> is missing"],
  ["topics set t", "Name what to change"],
  ["topics set t --ttl 7", "--ttl 7: must be a number with a unit"],
  ["topics set t --max-bytes 10G", "--max-bytes 10G: must be a number with a unit"],
  ["topics set t --setting compact", "--setting compact: must be NAME=VALUE"],
  ["topics set t --ttl 1d --setting retention.ms=5", "another option sets it too"],
  ["cluster add node4", "<address> is missing"],
  ["cluster remove", "<id> is missing"],
  ["cluster promote node4 --timeout 0s", "--timeout 0s: must be at least 1s"],
  ["status --url ftp://x", "--url ftp://x: must be an address"],
])("ayder %s is refused before anything is sent", async (command, message) => {
  const { code, complaints } = await shell("http://127.0.0.1:1", `ayder ${command}`);
  expect(code).toBe(64);
  expect(complaints).toContain(message);
});

test("a queue runs a command for each message, and repeats those that fail", async () => {
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  const run = async (script: string) => (await shell(node.url, script)).out;
  await run(
    "ayder topics create jobs --partitions 2; ayder queue create jobs g --attempts 2 --dead-letter dead",
  );
  // With the default of a second, a slow worker would also make the second attempt.
  const body = JSON.stringify({ mode: "queue", backoff_ms: [3_600_000] });
  expect((await call(node.url, "/broker/groups/jobs/g", { method: "PUT", body })).status).toBe(200);
  await run("printf 'good\\nbad\\nfine\\n' | ayder produce jobs --partition 0");
  const script =
    "read line; [ $line != bad ] || { echo broken >&2; exit 3; }; echo $AYDER_ATTEMPT $line >&2";
  const outcomes = linesOf(
    await run(`ayder queue work jobs g --until-empty --jobs 2 -- bash -c '${script}'`),
  );
  expect(outcomes.filter(({ outcome }) => outcome === "done")).toHaveLength(2);
  expect(outcomes.find(({ outcome }) => outcome === "failed")).toMatchObject({
    offset: 1,
    attempt: 1,
    reason: "exit status 3: broken",
  });
  const [{ ready, delayed, dead }] = linesOf(await run("ayder queue show jobs g"));
  expect([ready, delayed, dead]).toEqual([0, 1, 0]);
  const { code, complaints } = await shell(node.url, "ayder queue work jobs g --until-empty");
  expect([code, complaints]).toEqual([64, expect.stringContaining("<command> is missing")]);
}, 300_000);

test("a queue's dead jobs are listed, retried and discarded, and the queue is emptied", async () => {
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  const run = async (script: string) => linesOf((await shell(node.url, script)).out);
  const queue = (action: string, flags = "") => run(`ayder queue ${action} t q ${flags}`);
  await run("seq 3 | ayder produce t --partition 0");
  const options = "--attempts 1 --by-key --coalesce --max-leased 2 --no-retain --no-dead-letter";
  expect(await queue("create", options)).toMatchObject([
    { coalesce: true, max_leased: 2, retain: false, dead_letter: null },
  ]);
  await queue("work", "--until-empty -- sh -c 'echo one >&2; echo two >&2; exit 3'");
  const dead = {
    state: "dead",
    attempts: 1,
    reason: "exit status 3: two",
    stack_trace: "exit status 3: two\none\ntwo",
  };
  expect(await queue("jobs", "--dead")).toMatchObject([dead, dead, dead]);
  expect(await queue("jobs", "--job 0:1")).toMatchObject([{ ...dead, value: "2" }]);
  const { complaints } = await shell(node.url, "ayder queue redrive t q");
  expect(complaints).toContain("ayder queue retry t q");
  expect(await queue("discard", "--dead --job 0:0")).toMatchObject([{ discarded: 1 }]);
  expect(await queue("retry", "--job 0:1")).toMatchObject([{ redriven: 1 }]);
  expect(await queue("retry")).toMatchObject([{ redriven: 1 }]);

  await call(node.url, "/broker/lease", { method: "POST", body: '{"topic":"t","group":"q"}' });
  expect(await queue("cancel", "--job 0:1")).toMatchObject([{ cancelled: 1 }]);
  await run("seq 10500 | ayder produce t --partition 0");
  expect(await queue("jobs", "--limit 1200")).toHaveLength(1200);
  for (const flags of ["", "--all --key k", "--all --limit 1", "--all --state dead"])
    expect(await queue("discard", `${flags} --json`)).toMatchObject([
      { error: "invalid_arguments" },
    ]);
  expect(await queue("discard", "--all")).toMatchObject([{ discarded: 10_501 }]);
  expect(await queue("jobs", "--job 0:2")).toMatchObject([{ state: "settled" }]);
  expect(await queue("create", "--no-coalesce --max-leased none")).toMatchObject([
    { coalesce: false, max_leased: null },
  ]);
}, 300_000);

test("statements print their rows as lines", async () => {
  await using node = await startNode({ dataDir: join(testDirectory(), "data") });
  const run = (script: string) => shell(node.url, script);
  await run("seq 1 3 | ayder produce t --key k --partition 0");

  const { out, complaints } = await run(`ayder sql 'select "offset", value::int as n from t'`);
  expect({ rows: linesOf(out), complaints }).toEqual({
    rows: [
      { offset: 0, n: 1 },
      { offset: 1, n: 2 },
      { offset: 2, n: 3 },
    ],
    complaints: "",
  });
  const large = await run("ayder sql 'select 9007199254740993 as n'");
  expect(large.out).toBe('{"n":9007199254740993}\n');
  const wrong = await run("ayder sql 'select 1 from nowhere'");
  expect(wrong.code).not.toBe(0);
  expect(wrong.complaints).toContain("topic_not_found");
}, 300_000);

test("a command says what it has not done, and a dry run changes nothing", async () => {
  const dir = testDirectory();
  const env = { RF_RECORD_BYTES_MAX: "2MiB" };
  await using node = await startNode({ dataDir: join(dir, "data"), env });
  const run = (script: string) => shell(node.url, `cd '${dir}'\n${script}`);
  const said = (part: string, code = 0) => ({ code, complaints: expect.stringContaining(part) });
  const quiet = { code: 0, complaints: "" };
  const features = (count: number) =>
    JSON.stringify({ features: Array.from({ length: count }, () => ({ a: "x".repeat(6e5) })) });
  await Bun.write(join(dir, "two.json"), features(2));
  await Bun.write(join(dir, "four.json"), features(4));
  await Bun.write(join(dir, "a.csv"), "k,v\na,2\nb,1\n");

  expect(
    await run("ayder topics create t && ayder queue create t q && ayder consume t"),
  ).toMatchObject(quiet);
  expect(await run("ayder topics create t --ttl 1d")).toMatchObject(
    said("--ttl is not applied", 1),
  );
  expect(await run("ayder topics create t --partitions 2")).toMatchObject(said("--partitions", 1));
  expect(await run("ayder topics create t --cleanup compact")).toMatchObject(said("policy", 1));
  expect(await run("ayder consume typo")).toMatchObject(said("The topic typo does not exist"));
  expect(await run("ayder queue redrive t --origin typo")).toMatchObject(said("typo does not"));
  expect(await run("ayder export --data data --topic typo")).toMatchObject(said("topic typo"));
  const tail = Bun.spawn([...program, "tail", "typo", "--url", node.url], { stderr: "pipe" });
  const { value: note } = await tail.stderr.getReader().read();
  tail.kill();
  expect(new TextDecoder().decode(note)).toContain("typo does not exist yet");

  expect(await run("ayder import new two.json --dry-run --format ndjson")).toMatchObject({
    code: 0,
  });
  expect(await run("ayder import new four.json --dry-run --format ndjson")).toMatchObject(
    said("limit is 2097152; --items features", 64),
  );
  expect(await run("ayder import t a.csv --dry-run --partition 99")).toMatchObject(
    said("has 8 partitions", 1),
  );
  expect(await run("ayder import t a.csv --dry-run --token wrong")).toMatchObject({ code: 1 });
  expect(await run("ayder import 'a b' a.csv --dry-run")).toMatchObject(said("name of a topic", 1));
  expect(await run("ayder groups delete t q --dry-run")).toMatchObject(quiet);
  expect(linesOf((await run("ayder topics; ayder queue list")).out)).toMatchObject([
    { topic: "t" },
    { topic: "t.dead" },
    { topic: "t", group: "q", ready: 0 },
  ]);

  const { out } = await run(
    "ayder import t two.json --format ndjson; ayder import t two.json --items features",
  );
  expect(linesOf(out)).toMatchObject([{ stored: 1 }, { stored: 2 }]);
  expect(await run("ayder import t a.csv; ayder import t a.csv --text v")).toMatchObject(
    said("imported with other options", 64),
  );
  const keyed = "ayder topics create k --cleanup compact && echo 1 | ayder produce k --key a";
  expect(await run(`${keyed} && ayder topics create k --partitions 9`)).toMatchObject(
    said("--force", 1),
  );
  expect((await run("ayder topics set k --partitions 9")).code).not.toBe(0);
  expect((await run("ayder topics set k --partitions 9 --force")).code).toBe(0);
  const same = "ayder topics create same --ttl 1d --setting max.message.bytes=9000";
  expect(await run(`${same} && ${same} && ayder topics create same --partitions 9`)).toMatchObject(
    quiet,
  );
}, 300_000);
