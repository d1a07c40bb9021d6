// Runs every example of the documentation: each `sh` block of a page runs unchanged beside a node, in order, and must print the
// `json` block after it. Ten random tasks of "How do I …?" also run
// alone; `TASKS=100` tries all of them, and `SEED=n` repeats a choice.

import { describe, expect, test } from "bun:test";
import { hasTools } from "../../support/available.ts";
import { Prng } from "../../support/prng.ts";
import {
  type Block,
  blocksOf,
  runSamples,
  type Sample,
  samplesOf,
} from "../../support/process/samples.ts";
import { SEED } from "../../support/seeded.ts";
import { shuffled } from "../../support/shuffled.ts";

const WITH_SETUP = "test/middle/contract/samples-with-setup.test.ts runs it";
/** Documentation code blocks that are not run: their page, their beginning, and the reason. No beginning means the whole page. */
const NOT_RUN: readonly (readonly [page: string, beginning: string, reason: string])[] = [
  ["STYLE.md", "assert(", "it is a line of the source code"],
  ["CONTRIBUTING.md", "npm test", "it runs all tests"],
  ["CONTRIBUTING.md", "npm run build", "it runs the tests of the Python client"],
  ["docs/integrations/senders.md", "", "test/nightly/outside/senders.test.ts runs them"],
  ["RELEASING.md", "", "the commands build and publish a release"],
  ["README.md", "import { Ayder }", "test/middle/client/readme.test.ts runs it"],
  ["docs/integrations/javascript.md", "", "test/nightly/client/package.test.ts runs the program"],
  ["docs/integrations/celery.md", "", "clients/python/tests/test_celery.py has these settings"],
  ["docs/guides/workers.md", "", "the tests of workers in test/nightly/client run such commands"],
  ["docs/integrations/python.md", "", "clients/python/tests/test_manual.py runs the program"],
  ["docs/guides/tasks.md", "", "the tests of packages and tasks in test/nightly/client run it"],
  ["docs/guides/streams.md", "const ", "test/middle/client/stream-examples.test.ts runs it"],
  ["docs/guides/streams.md", "await ", "test/middle/client/stream-examples.test.ts runs it"],
  ["docs/guides/testing.md", "", "test/nightly/packaging/testing.test.ts runs the tests"],
  ["docs/integrations/engines.md", "", "the tests in test/kafka/java run the blocks"],
  ["docs/integrations/kafka.md", "clusters=", "test/nightly/kafka/java/moving.test.ts runs it"],
  ["docs/integrations/kafka.md", "", "test/nightly/kafka/clients.test.ts runs the commands"],
  [
    "docs/operating/backup.md",
    "export AWS_",
    "the tests in the folders bucket run such commands with MinIO",
  ],
  [
    "docs/operating/backup.md",
    "ayder restore s3:",
    "the tests in the folders bucket run such commands",
  ],
  ["docs/guides/import.md", "ayder export", "the tests of the export run such commands"],
  ["docs/start/comparison.md", "", "the benchmarks take minutes"],
  ["docs/guides/webhooks.md", "[hooks.payments]", "test/nightly/client/package.test.ts uses it"],
  [
    "docs/guides/webhooks.md",
    "import { Ayder",
    "test/nightly/client/package.test.ts runs the example",
  ],
  ["docs/guides/webhooks.md", "ayder schedules run", "test/nightly/client/package.test.ts runs it"],
  ["docs/integrations/outbox.md", "from contextlib", "outbox-packages.test.ts runs it"],
  ["docs/integrations/outbox.md", "CREATE TABLE", "outbox-packages.test.ts runs it"],
  ["docs/integrations/outbox.md", "import { Ayder }", "test/nightly/queues/outbox.test.ts runs it"],
  ["docs/integrations/outbox.md", "with psycopg", "test/nightly/queues/outbox.test.ts runs it"],
  [
    "docs/reference/http.md",
    "import createClient",
    "test/middle/contract/generated-client.test.ts runs it",
  ],
  ["docs/reference/http.md", "new EventSource", WITH_SETUP],
  ["docs/reference/http.md", "curl -X POST localhost:1109/ha/", WITH_SETUP],
  ["docs/reference/http.md", "curl --location-trusted", WITH_SETUP],
  [
    "docs/reference/command-line.md",
    "ayder import",
    "test/nightly/cli/import.test.ts has such files",
  ],
  ["docs/reference/command-line.md", "ayder reload", "reload.test.ts has such files"],
  ["docs/reference/metrics.md", "scrape_configs", WITH_SETUP],
  ["docs/start/tutorial.md", "", "test/nightly/cluster/example.test.ts runs it"],
  ["docs/operating/cluster.md", "", "test/nightly/cluster/example.test.ts runs the steps"],
  [
    "docs/operating/deploy.md",
    "curl -fsSL BASE",
    "test/middle/unit/build/install.test.ts runs the script",
  ],
  [
    "docs/operating/deploy.md",
    "apt install",
    "test/nightly/packaging/debian-package.test.ts installs the package",
  ],
  ["docs/operating/deploy.md", "docker", "the commands need Docker"],
  [
    "docs/operating/recovery.md",
    "export AYDER_URL",
    "the commands need root and an installed node",
  ],
  ["docs/operating/recovery.md", "RF_HTTP_ADDR", "the commands need root and an installed node"],
  ["docs/operating/kubernetes.md", "", "the commands need Kubernetes"],
  [
    "docs/operating/recovery.md",
    "ayder backup /var/lib/ayder before",
    "test/nightly/fault/bad-entry.test.ts runs the commands",
  ],
  [
    "docs/operating/security.md",
    "oidc_issuer",
    "test/middle/unit/serving/oidc.test.ts loads the file",
  ],
  [
    "docs/operating/security.md",
    "[users.billing]",
    "test/middle/unit/serving/oidc.test.ts loads it",
  ],
  ["docs/operating/tls.md", "openssl", "test/support/certificates/authority.ts runs the commands"],
  [
    "docs/operating/tls.md",
    "",
    "certificates.test.ts and example.test.ts of the clusters run them",
  ],
];
/** Matches a line that starts with a shell command. The documentation's plain text blocks must not contain one. */
const COMMAND =
  /^(?:\w+=\S+ )*(?:\.\/|test\/)?(?:ayder|apt|bash|bun|curl|docker|kill|kubectl|npm|npx|sh|smoke\.sh|systemctl)\b/m;
const HOW_TO = "docs/start/how-to.md";
/** JSON reply fields whose values change with each run. The test checks only their type. */
const VOLATILE = new Set([
  "timestamp_ms",
  "batch_id",
  "message",
  "docs",
  "applied_index",
  "taken_at",
  "ttl_ms",
  "token",
  "expires_ms",
  "advertise_addr",
  "http_addr",
  "backup_bytes",
  "earlier_bytes",
  "state_hash",
  "cluster_id",
  "last_event_id",
  "source_id",
  "load_ms",
  "run_ms",
]);

/** In a JSON reply, replaces values that differ from run to run by their type. */
function steady(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(steady);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [
      key,
      VOLATILE.has(key) ? typeof item : steady(item),
    ]),
  );
}

/** Parses a text that has one JSON value per line. */
const valuesOf = (text: string): unknown[] =>
  text
    .split("\n")
    .filter((line) => line.trim() !== "")
    .map((line) => steady(JSON.parse(line)));

/** Masks the numbers and string values in a command's output, so that two runs of the command give the same lines. */
const shapeOf = (text: string): string[] =>
  text
    .trim()
    .split("\n")
    .map((line) => line.replaceAll(/"[^"]*"(?!:)|\d+/g, "_"));

/** Runs the documentation's code samples on a new node, and checks what they print. */
async function check(samples: readonly Sample[]): Promise<readonly string[]> {
  const outputs = await runSamples(samples);
  expect(outputs).toHaveLength(samples.length);
  for (const [i, { script, json, text }] of samples.entries()) {
    const { status = 1, printed = "", followed = "" } = outputs[i] ?? {};
    if (json !== undefined)
      expect({ script, replies: valuesOf(printed) }).toEqual({ script, replies: valuesOf(json) });
    // A documentation page may show on purpose how a command fails.
    if (!json?.includes('"ok":false')) {
      expect(status, `${script}\n${printed}`).toBe(0);
      expect(printed).not.toContain('"ok":false');
    }
    if (text !== undefined && followed !== "") {
      const shown = shapeOf(text);
      expect(shapeOf(followed).slice(0, shown.length)).toEqual(shown);
    }
  }
  return outputs.map(({ printed, followed }) => printed + followed);
}

const pages = new Map<string, readonly Block[]>();
for (const path of ["*.md", "docs/**/*.md"].flatMap((glob) => [...new Bun.Glob(glob).scanSync()])) {
  const blocks = blocksOf(await Bun.file(path).text());
  if (blocks.length > 0) pages.set(path, blocks);
}
/** Finds the reason in `NOT_RUN` why a code block of the documentation is not run. */
const reasonOf = (page: string, body: string) =>
  NOT_RUN.find(([path, beginning]) => path === page && body.startsWith(beginning));

const canRun = hasTools("bash", "curl", "jq");

describe("documents", () => {
  test("every code block is run, is the output of one, or is listed with a reason", () => {
    const unknown: string[] = [];
    const used = new Set<unknown>();
    for (const [page, blocks] of pages)
      for (const [i, block] of blocks.entries()) {
        const reason = reasonOf(page, block.body);
        const { kind, body } = block;
        const isOutput = kind === "json" && block.isOutput && blocks[i - 1]?.kind === "sh";
        const isText = (kind === "text" || kind === "") && !COMMAND.test(body);
        if (isOutput || isText || (kind === "sh" && reason === undefined)) continue;
        if (reason === undefined) unknown.push(`${page}: ${body}`);
        used.add(reason);
      }
    expect(unknown).toEqual([]);
    expect(NOT_RUN.filter((entry) => !used.has(entry))).toEqual([]);
  });

  for (const [page, blocks] of pages) {
    const samples = samplesOf(blocks).filter(({ script }) => reasonOf(page, script) === undefined);
    if (samples.length === 0 || page === HOW_TO) continue;
    test.if(canRun)(
      `every example of ${page} works and prints the documented output`,
      async () => {
        await check(samples);
      },
      300_000,
    );
  }
});

/** Number of tasks from docs/start/how-to.md that a test run tries. */
const TASKS = Number(process.env["TASKS"] ?? 10);

describe(`tasks (SEED=${SEED})`, async () => {
  const [beginning = "", ...sections] = (await Bun.file(HOW_TO).text()).split(/^#{2,3} /m);
  const needed = samplesOf(blocksOf(beginning));
  const tasks = sections
    .map((section) => ({ title: section.split("\n")[0], samples: samplesOf(blocksOf(section)) }))
    .filter(({ samples }) => samples.length > 0);
  for (const { title, samples } of shuffled(new Prng(SEED), tasks).slice(0, TASKS))
    test.if(canRun)(
      `${title}: works on a new node`,
      async () => {
        const printed = await check([...needed, ...samples]);
        // Every command must print something, unless its output is redirected to a file.
        if (!samples.at(-1)?.script.includes(" > ")) expect(printed.at(-1)).not.toBe("");
      },
      300_000,
    );
});
