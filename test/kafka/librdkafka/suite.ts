// Runs librdkafka's own integration tests against a node of the binary on loopback. The suite is built once, from the sources
// in Confluent's npm package.
//
//   bun test/kafka/librdkafka/suite.ts [--jobs 12] [--slowness 3] [--protocol consumer] [TEST | SET | SET/TEST]…
//
// Without arguments it runs all of `tests.txt`. It never passes -Q, with which several tests succeed without fetching a record.

import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { $ } from "bun";
import { freePorts } from "../../support/process/network.ts";
import { startNode } from "../../support/process/node.ts";

const PACKAGE = "@confluentinc/kafka-javascript@1.11.1";
const { XDG_CACHE_HOME = join(homedir(), ".cache"), PATH = "" } = process.env;
const BUILD = join(XDG_CACHE_HOME, "ayder/librdkafka-2.16.0");
const RUNNER = join(BUILD, "tests/test-runner");
const HOST = "127.0.0.1";
const TEST_MS_MAX = 900_000;

interface Test {
  readonly set: string;
  readonly name: string;
}

function listed(): readonly Test[] {
  const text = readFileSync(join(import.meta.dir, "tests.txt"), "utf8");
  const classicOnly = [...text.matchAll(/^- (.*)$/gm)].flatMap(([, names = ""]) =>
    names.split(" "),
  );
  return [...text.matchAll(/^(\w+): (.*)$/gm)]
    .flatMap(([, set = "", names = ""]) => names.split(" ").map((name) => ({ set, name })))
    .filter(
      ({ set, name }) => values.protocol === "classic" || !classicOnly.includes(`${set}/${name}`),
    );
}

/** The tests that an argument stands for. A test need not be in the list. */
function chosenBy(argument: string): readonly Test[] {
  const found = listed().filter(
    ({ set, name }) =>
      [set, name, `${set}/${name}`].includes(argument) || name.startsWith(`${argument}:`),
  );
  if (found.length > 0) return found;
  const [, set = "other", name] = /^(?:(\w+)\/)?(\d{4}(?::.+)?)$/.exec(argument) ?? [];
  if (name === undefined) throw new Error(`${argument} is neither a test nor a set of tests.txt`);
  return [{ set, name }];
}

async function build(): Promise<void> {
  console.log(`Building the suite in ${BUILD}, which takes some minutes`);
  mkdirSync(BUILD, { recursive: true });
  const shell = new $.Shell().cwd(BUILD);
  const archive = (await shell`npm pack --silent ${PACKAGE}`.text()).trim();
  await shell`tar xzf ${archive} --strip-components=3 package/deps/librdkafka`;
  const without = ["curl", "gssapi", "lz4-ext", "debug-symbols", "optimization"].map(
    (part) => `--disable-${part}`,
  );
  await shell`./configure --no-download ${without}`.quiet();
  await shell`make -j2 libs`.quiet();
  await shell`make -j2 -C tests test-runner`.quiet();
}

/** Starts a node with the files and settings through which the suite finds it. */
async function startBroker(
  directory: string,
  kind: "default" | "noautocreate" | "alone",
  slowness: string,
) {
  const scenario = kind === "alone" ? "default" : kind;
  const home = join(directory, kind);
  mkdirSync(join(home, "bin"), { recursive: true });
  const address = `${HOST}:${freePorts(HOST, 1)[0]}`;
  const dataDir = join(home, "data");
  const env = {
    RF_KAFKA_PARTITIONS: "4",
    RF_AUTO_CREATE_TOPICS: scenario === "default" ? "1" : "0",
    // Heartbeats come every third of this. At 3 s they would fall on the moment at which u_multiple destroys its consumers.
    ...(kind === "alone" && { RF_KAFKA_CONSUMER_SESSION_MS: "8400" }),
  };
  const node = await startNode({ dataDir, args: ["--kafka", address], env });
  writeFileSync(
    join(home, "test.conf"),
    `bootstrap.servers=${address}\ntest.timeout.multiplier=${slowness}\n`,
  );
  const tool = [process.execPath, join(import.meta.dir, "kafka-topics.ts")]
    .map((word) => $.escape(word))
    .join(" ");
  writeFileSync(join(home, "bin/kafka-topics.sh"), `#!/bin/sh\nexec ${tool} "$@"\n`, {
    mode: 0o755,
  });
  return {
    env: {
      PATH,
      LD_LIBRARY_PATH: `${BUILD}/src:${BUILD}/src-cpp`,
      RDKAFKA_TEST_CONF: join(home, "test.conf"),
      KAFKA_PATH: home,
      BROKERS: address,
      TEST_KAFKA_VERSION: "4.0.0",
      TEST_SCENARIO: scenario,
      TEST_CONSUMER_GROUP_PROTOCOL: values.protocol,
    },
    async [Symbol.asyncDispose]() {
      if (!node.isAlive())
        console.log(`The ${kind} node has ended: ${JSON.stringify(node.lines.at(-1))}`);
      await node[Symbol.asyncDispose]();
      writeFileSync(
        join(home, "node.log"),
        node.lines.map((line) => JSON.stringify(line)).join("\n"),
      );
      rmSync(dataDir, { recursive: true });
    },
  };
}

/** Whether a test passes. One that skips itself, or has no sub-test of that name, does not. */
async function passes(
  { set, name }: Test,
  env: Record<string, string>,
  directory: string,
): Promise<boolean> {
  const [number, part] = [name.slice(0, 4), name.slice(5)];
  const path = join(directory, `${set}-${name.replaceAll(":", "-")}.log`);
  const log = openSync(path, "w");
  const beganMs = performance.now();
  // -L leaves out the tests that need no broker, some of which connect to fixed ports.
  const code = await Bun.spawn(["sh", "-c", 'ulimit -c 0; exec "$0" -p1 -L', RUNNER], {
    cwd: join(BUILD, "tests"),
    env: { ...env, TESTS: number, ...(part !== "" && { SUBTESTS: part }) },
    stdio: ["ignore", log, log],
    timeout: TEST_MS_MAX,
    killSignal: "SIGKILL",
  }).exited;
  closeSync(log);
  const output = readFileSync(path, "latin1");
  const hasRun = new RegExp(`^\\|[^|]* ${number}_[^|]*\\|[^|]*PASSED`, "m").test(output);
  const hasPart =
    part === "" ||
    output.split("\n").some((line) => line.includes(part) && line.includes(": PASS"));
  const verdict = code !== 0 ? "FAILED" : hasRun && hasPart ? "passed" : "SKIPPED";
  console.log(`${verdict} ${set}/${name} in ${Math.round((performance.now() - beganMs) / 1000)} s`);
  return verdict === "passed";
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    protocol: { type: "string", default: "classic" },
    jobs: { type: "string", default: "12" },
    slowness: { type: "string", default: "3" },
  },
});
const tests = positionals.length === 0 ? listed() : positionals.flatMap(chosenBy);
if (!existsSync(RUNNER)) await build();
const directory = mkdtempSync(join(BUILD, "run."));
console.log(`Logs: ${directory}`);
let passed = 0;
{
  await using usual = await startBroker(directory, "default", values.slowness);
  await using strict = await startBroker(directory, "noautocreate", values.slowness);
  await using quiet = await startBroker(directory, "alone", values.slowness);
  const nodeOf = ({ set }: Test) =>
    set === "noautocreate" ? strict : set === "alone" ? quiet : usual;
  const work = async (queue: Test[]): Promise<void> => {
    for (let test = queue.shift(); test !== undefined; test = queue.shift())
      if (await passes(test, nodeOf(test).env, directory)) passed += 1;
  };
  const together = tests.filter(({ set }) => set !== "alone");
  await Promise.all(Array.from({ length: Number(values.jobs) }, () => work(together)));
  await work(tests.filter(({ set }) => set === "alone"));
}
console.log(`${passed} passed, ${tests.length - passed} failed`);
process.exit(passed === tests.length ? 0 : 1);
