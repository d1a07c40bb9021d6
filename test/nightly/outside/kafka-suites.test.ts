// The tests of franz-go and kafka-python that need a broker, from their published packages.
// aiokafka's packages have no tests, so a program of ours stands in.

import { expect, test } from "bun:test";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { hasTools, isAvailable } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, kafkaPort } from "../../support/kafka.ts";
import { fromPip, python } from "../../support/packages.ts";
import { startNode } from "../../support/process/node.ts";

/** A test that does not pass: its outcome, the reason, and for a failure the text that shows this reason. */
type Difference = readonly ["SKIP", string] | readonly ["FAIL", string, string];

const NO_SHARE_GROUPS: Difference = ["SKIP", "there are no share groups"];
const FRANZ_GO: Record<string, Difference> = {
  TestConsumeRegex: ["FAIL", "there are no internal topics", "is missing __consumer_offsets"],
  Test848RegexBrokerResolves: [
    "FAIL",
    "there are no internal topics",
    "__consumer_offsets is not assigned",
  ],
  TestConsumeMaxDecompressBatchBytes: [
    "FAIL",
    "a batch that shrinks below 1/64 is served in batches of 1 MiB",
    "want offset 0 through 3",
  ],
  TestConsumeRegexShareSkipsInternal: NO_SHARE_GROUPS,
  TestShareGroup: NO_SHARE_GROUPS,
  TestShareGroupAckOnClose: NO_SHARE_GROUPS,
  TestShareGroupETL: NO_SHARE_GROUPS,
  TestShareGroupOffsetsAdmin: NO_SHARE_GROUPS,
  TestOAuthAuth: ["SKIP", "it needs a broker that accepts unsigned tokens"],
  TestIssueProduceBrokerTooOldFailsRecords: [
    "SKIP",
    "Produce is listed from version 0, as in Kafka",
  ],
};
const KAFKA_PYTHON: Record<string, Difference> = {
  test_create_describe_delete_acls: ["FAIL", "there are no ACLs", "SecurityDisabledError"],
  test_describe_configs_broker_resource_returns_configs: [
    "FAIL",
    "a node shows only some of a broker's settings",
    "KeyError: 'advertised.listeners'",
  ],
  test_kafka_version_infer: [
    "FAIL",
    "the client takes a broker without ListOffsets 10 for Kafka 3.9",
    "but was (3, 9)",
  ],
  test_kafka_consumer_offsets_for_time_old: ["SKIP", "it is for Kafka before 0.10.1"],
};

const KAFKA_PYTHON_VERSION = "3.0.13";
const PINS = `aiokafka==0.15.0 pytest==9.2.0 pytest-mock==3.17.0 pytest-timeout==2.4.0 cramjam==2.15.1
  crc32c==2.9.post0 lz4==4.4.5 python-snappy==0.7.3 xxhash==4.1.0 zstandard==0.26.0`;
/** Its `go.mod` and `go.sum` pin franz-go. */
const GO_MODULE = join(import.meta.dir, "../../../bench/kafka/client");
const KGO = "github.com/twmb/franz-go/pkg/kgo";
const SUPPORT = join(import.meta.dir, "../../support/kafka-suites");
const SECRET = "the-secret-of-the-client-suites-0123";
const SUITE_MS_MAX = 900_000;

const packages = await fromPip("kafka-suites", PINS);
const hasFranzGo =
  hasTools("go") &&
  isAvailable(
    "the module of franz-go",
    (await $`go mod download`.cwd(GO_MODULE).nothrow()).exitCode === 0,
  );

async function startBroker() {
  const env = {
    ...KAFKA_ENV,
    // Kafka's default, on which the tests of codecs rely.
    RF_KAFKA_COMPRESSION: "producer",
    RF_KAFKA_PARTITIONS: "4",
    RF_GROUP_INITIAL_DELAY_MS: "0",
    RF_BEARER_TOKENS: "dev",
    RF_USERS: JSON.stringify({ suite: { secret: SECRET, admin: "*" } }),
  };
  const node = await startNode({ dataDir: testDirectory(), env });
  return { ...node, address: `127.0.0.1:${await kafkaPort(node)}` };
}

/** What is wrong with a suite's output. A listed test that passes is wrong too, so the list stays true. */
function faultsOf(
  output: string,
  passes: number,
  differences: Record<string, Difference>,
): string[] {
  const lines = output.matchAll(/^--- (PASS|FAIL|SKIP): (\S+)/gm);
  const outcomes = new Map(lines.map(([, outcome, name = ""]) => [name, outcome]));
  const faults = [...new Set([...outcomes.keys(), ...Object.keys(differences)])].flatMap((name) => {
    const [expected, , text = ""] = differences[name] ?? ["PASS"];
    const outcome = outcomes.get(name) ?? "not run";
    if (outcome !== expected) return [`${name}: ${outcome}`];
    return output.includes(text) ? [] : [`${name}: another cause`];
  });
  const passed = [...outcomes.values()].filter((it) => it === "PASS").length;
  return passed === passes ? faults : [...faults, `${passed} of ${passes} passed`];
}

async function pytest(
  folder: string,
  env: Record<string, string>,
  files: string[],
): Promise<string> {
  const options =
    "-p outcomes -p no:cacheprovider -q --tb=short --show-capture=no --timeout=120 --timeout-method=signal";
  return await $`${python} -B -m pytest ${options.split(" ")} ${files} 2>&1`
    .cwd(folder)
    .env({ ...env, PATH: process.env["PATH"], PYTHONPATH: `${packages}:${SUPPORT}` })
    .nothrow()
    .text();
}

test.each([
  ["PASS: a,FAIL: b known", []],
  ["PASS: a,FAIL: b known,FAIL: c,SKIP: d", ["c: FAIL", "d: SKIP"]],
  ["PASS: a,FAIL: b other", ["b: another cause"]],
  ["PASS: a,PASS: b", ["b: PASS", "2 of 1 passed"]],
  ["", ["b: not run", "0 of 1 passed"]],
])("the judge of suites reads %p", (lines, faults) => {
  const output = `--- ${lines.replaceAll(",", "\n--- ")}`;
  expect(faultsOf(output, 1, { b: ["FAIL", "a reason", "known"] })).toEqual(faults);
});

test.if(hasFranzGo)(
  "franz-go's tests pass, except for the listed differences",
  async () => {
    const program = join(testDirectory(), "kgo.test");
    await $`go test -c -vet=off -o ${program} ${KGO}`.cwd(GO_MODULE);
    const cwd = (await $`go list -f ${"{{.Dir}}"} ${KGO}`.cwd(GO_MODULE).text()).trim();
    // The other tests use no broker, and some of them dial fixed ports.
    const names = [...new Bun.Glob("*_test.go").scanSync({ cwd, absolute: true })]
      .flatMap((file) => readFileSync(file, "utf8").split(/^func /m))
      .filter((body) => /newTestClient|tmpTopic|adm\(\)|scramSeeds|oauthSeeds/.test(body))
      .flatMap((body) => body.match(/^Test\w+/) ?? []);
    await using node = await startBroker();

    const output =
      await $`${program} -test.v -test.parallel=6 -test.timeout=10m -test.run=${`^(${names.join("|")})$`} 2>&1`
        .env({
          KGO_SEEDS: node.address,
          KGO_TEST_SCRAM_SEEDS: node.address,
          KGO_TEST_SCRAM: `suite:${SECRET}`,
          KGO_TEST_RF: "1",
          KGO_TEST_RECORDS: "50000",
          KGO_LOG_LEVEL: "none",
        })
        .nothrow()
        .text();

    expect(faultsOf(output, 29, FRANZ_GO), output).toEqual([]);
    // A skipped subtest leaves its parent passing.
    expect(output).not.toContain("  --- SKIP");
  },
  SUITE_MS_MAX,
);

test.if(packages !== "")(
  "kafka-python's tests pass, except for the listed differences",
  async () => {
    const folder = testDirectory();
    const archive = join(packages, `kafka_python-${KAFKA_PYTHON_VERSION}.tar.gz`);
    if (!existsSync(archive))
      await $`${python} -m pip download -q --no-deps --no-binary kafka-python -d ${packages} kafka-python==${KAFKA_PYTHON_VERSION}`.quiet();
    await $`tar xf ${archive} --strip-components=1`.cwd(folder);
    // The package lacks these two files. The second only starts and watches brokers.
    writeFileSync(join(folder, "test/__init__.py"), "");
    writeFileSync(
      join(folder, "test/service.py"),
      "ExternalService = SpawnedService = lambda *_: None",
    );
    // The files about SASL and TLS cannot use an outside broker.
    const files = ["admin", "consumer", "producer"].map(
      (it) => `test/integration/test_${it}_integration.py`,
    );
    await using node = await startBroker();

    const env = {
      KAFKA_URI: `kafka://${node.address}`,
      KAFKA_VERSION: "4.3.0",
      KAFKA_ROOT: folder,
    };
    const output = await pytest(folder, env, files);

    expect(faultsOf(output, 52, KAFKA_PYTHON), output).toEqual([]);
  },
  SUITE_MS_MAX,
);

test.if(packages !== "")(
  "aiokafka writes with each codec, rebalances, and ends transactions",
  async () => {
    await using node = await startBroker();

    const output = await pytest(SUPPORT, { BROKER: node.address }, ["aiokafka_cases.py"]);

    expect(faultsOf(output, 7, {}), output).toEqual([]);
  },
  SUITE_MS_MAX,
);
