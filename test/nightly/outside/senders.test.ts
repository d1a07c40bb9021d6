// Real log shippers and loggers, configured as docs/integrations/senders.md prints it, send to one follower of three default nodes
// while the leadership is transferred, and then while the leader is killed.

import { expect, test } from "bun:test";
import { appendFileSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { freePorts } from "../../support/process/network.ts";
import { runCommand, startNode, waitUntil } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";
import { blocksOf, runSamples, samplesOf } from "../../support/process/samples.ts";
import { collector, startCollector } from "../../support/shippers/collector.ts";
import { SENDERS, syslogNg } from "../../support/shippers/programs.ts";
import { javaScriptSdk, pythonSdk } from "../../support/shippers/sdks.ts";
import { PAGE, printed, type Sender } from "../../support/shippers/sender.ts";

/** The load: so many events after each pause. */
const [BURST, PAUSE_MS] = [5, 25];
/** Events before and after each fault. They last longer than a sender holds a batch back, so requests meet the fault. */
const MARGIN = 250;
/** Few requests are under way at any moment, so one transfer could miss them all. */
const TRANSFERS = 4;
const ARRIVAL_MS_MAX = 60_000;
/** The lines that wait in the Collector's file before each fault. */
const BACKLOG = 100_000;
const SERVICES = ["cart", "checkout", "search"];
const LEVELS = ["info", "debug", "error", "info", "warn", "info", "fatal"];

/** The versions in the page's table, by the program's name. */
const VERSIONS = new Map(
  PAGE.matchAll(/^\| \[(.*)\]\(#.*?\)(.*?) \| (\d+\.\d+)/gm).map(([, name, more, it]) => [
    `${name}${more}`,
    it,
  ]),
);

/** The names of the events in a sender's topic, as a node has them. */
async function stored(node: ClusterNode, { topic, namesOf }: Sender): Promise<unknown[]> {
  const reply = await node.ask(`/broker/tail/${topic}?until=end&encoding=b64`);
  const text = await reply.text();
  if (reply.status === 404 || reply.status === 503) return [];
  expect(reply.status, text).toBe(200);
  const lines = text.split("\n").filter((line) => line !== "");
  return namesOf(lines.map((line) => Buffer.from(JSON.parse(line).value_b64, "base64")));
}

/** The rows of a statement; undefined while the node cannot answer it. */
async function rowsOf(url: string, sql: string): Promise<unknown[][] | undefined> {
  const reply = await call(url, "/broker/sql", { method: "POST", body: sql });
  const text = await reply.text();
  if (reply.status === 503) return undefined;
  expect(reply.status, text).toBe(200);
  return JSON.parse(text).rows;
}

/** How many records the topic `logs` has. */
async function countOf(url: string): Promise<number> {
  const { partition_details = [] } = await (await call(url, "/broker/topics/logs")).json();
  return partition_details.reduce((sum, { next_offset }) => sum + next_offset, 0);
}

/** The values of a topic, which are JSON. */
async function recordsOf(url: string, topic: string) {
  const text = await (await call(url, `/broker/tail/${topic}?until=end`)).text();
  return text
    .split("\n")
    .slice(0, -1)
    .map((line) => JSON.parse(JSON.parse(line).value));
}

/** Runs a block of the page in a shell, where `ayder` is the program under test. */
async function runPrinted(script: string, url: string): Promise<string> {
  const wrapper = [
    "sh",
    "-c",
    `ayder() { "$program" $first "$@"; }; program=$1 first=$2; ${script}`,
    "sh",
  ];
  const { code, out, output } = await runCommand([], { wrapper, env: { AYDER_URL: url } });
  expect(code, output).toBe(0);
  return out;
}

test("the page gives a version for exactly the programs that run here", () => {
  expect([...VERSIONS.keys()]).toEqual(SENDERS.map(({ name }) => name));
});

test.if(hasTools("bash", "curl"))(
  "the page's commands for a node work",
  async () => {
    // The statement needs the Collector's records, so the tests of its backlog run it.
    const samples = samplesOf(blocksOf(PAGE)).filter(({ script }) =>
      /^(ayder topics|curl) /.test(script),
    );
    const outputs = await runSamples(samples);
    expect(outputs.map(({ status }) => status)).toEqual([0, 0]);
    expect(outputs.map(({ printed }) => printed).join()).not.toContain('"ok":false');
  },
  60_000,
);

for (const sender of SENDERS)
  test.if(sender.isInstalled)(
    `${sender.name} loses no event in a transfer, and ${sender.retries ? "none in" : "goes on after"} a kill`,
    async () => {
      expect(/\d+\.\d+/.exec(await sender.version())?.[0]).toBe(VERSIONS.get(sender.name));
      const kafka: string[] = [];
      await using cluster = await startCluster({
        hasFullSegments: true,
        envOf(number, url) {
          if (!sender.needsKafka) return {};
          const { hostname } = new URL(url);
          kafka[number] = `${hostname}:${freePorts(hostname, 1)[0]}`;
          return { RF_KAFKA_ADDR: kafka[number] };
        },
      });
      const follower = await cluster.follower();
      const folder = testDirectory();
      const output = () => readFileSync(join(folder, "output"), "utf8");
      await using program = await sender.start({
        folder,
        url: follower.url,
        kafka: kafka[follower.number] ?? "",
      });
      const sent: string[] = [];

      async function burst(): Promise<void> {
        const names = Array.from({ length: BURST }, (_, i) => `event-${sent.length + i}`);
        sent.push(...names);
        await program.send(names);
        await Bun.sleep(PAUSE_MS);
      }

      /** Sends events before, during and after a fault. Returns those that followed it. */
      async function sendAround(fault: () => Promise<void>): Promise<string[]> {
        for (let i = 0; i < MARGIN; i += BURST) await burst();
        const ended = fault().then(() => true);
        while (!(await Promise.race([ended, burst()])));
        for (let i = 0; i < MARGIN; i += BURST) await burst();
        return sent.slice(-MARGIN);
      }

      /** Waits for these events, and checks that each record is one of the events that were sent. */
      async function expectStored(phase: string, wanted: readonly string[]): Promise<Set<unknown>> {
        const deadline = performance.now() + ARRIVAL_MS_MAX;
        for (;;) {
          const names = await stored(follower, sender);
          const distinct = new Set(names);
          expect([...distinct.difference(new Set(sent))]).toEqual([]);
          const missing = wanted.filter((name) => !distinct.has(name));
          if (missing.length === 0 || performance.now() > deadline) {
            const counts = `${distinct.size} of ${sent.length}, ${names.length - distinct.size} repeated`;
            console.log(`${sender.name} after ${phase}: ${counts}`);
            expect(missing, output().slice(-4000)).toEqual([]);
            return distinct;
          }
          await Bun.sleep(500);
        }
      }

      await burst();
      await expectStored("its start", sent);

      await sendAround(async () => {
        for (let i = 0; i < TRANSFERS; i++) {
          await cluster.transfer((await cluster.followers()).find((node) => node !== follower));
          await Bun.sleep(300);
        }
      });
      await expectStored("the transfers", sent);

      const leader = await cluster.leader();
      expect(leader).not.toBe(follower);
      const later = await sendAround(async () => {
        await leader.kill();
        await cluster.leader();
        await cluster.ready();
      });
      const found = await expectStored("the kill", sender.retries ? sent : later);
      // The page promises that a sender without retries tells of its loss.
      if (found.size < sent.length) expect(output()).toContain("Logs were lost");
    },
    600_000,
  );

for (const hasDefaults of [true, false])
  test.if(collector.isInstalled)(
    `the Collector ${hasDefaults ? "with its defaults" : "of the page"} stores its backlogs through a transfer and a kill, and SQL counts their errors`,
    async () => {
      await using cluster = await startCluster({ hasFullSegments: true });
      const follower = await cluster.follower();
      const place = { folder: testDirectory(), url: follower.url, kafka: "" };
      const output = () => readFileSync(join(place.folder, "output"), "utf8");
      await runPrinted(printed("otelcol-topic", place), follower.url);
      const lines = Array.from({ length: 2 * BACKLOG }, (_, n) => ({
        n,
        level: LEVELS[n % LEVELS.length],
        service: SERVICES[n % SERVICES.length],
        message: `Request ${n} from Köln has ended`,
      }));
      const write = (from: number) =>
        appendFileSync(
          join(place.folder, "app.log"),
          lines
            .slice(from, from + BACKLOG)
            .map((line) => `${JSON.stringify(line)}\n`)
            .join(""),
        );
      const count = () => countOf(follower.url);
      /** Causes a fault once the first lines of a backlog are stored, and waits for the rest. */
      async function interrupt(before: number, total: number, fault: () => Promise<unknown>) {
        await waitUntil("the first lines are stored", async () => (await count()) > before);
        await fault();
        console.log(`${(await count()) - before} of ${BACKLOG} lines are stored after the fault`);
        await waitUntil("all lines are stored", async () => {
          expect(output()).not.toMatch(/Dropping data|Rejecting data|Partial success/);
          if ((await count()) < before + BACKLOG) return false;
          const rows = await rowsOf(follower.url, "select count(distinct attributes.n) from logs");
          return rows?.[0]?.[0] === total;
        });
      }

      const next = (await cluster.followers()).find((node) => node !== follower) as ClusterNode;
      write(0);
      const config = printed("otelcol", place);
      await using program = startCollector(
        place,
        hasDefaults ? config.replaceAll(/^ *(retry_on_failure|sending_queue):.*\n/gm, "") : config,
      );
      await interrupt(0, BACKLOG, () => cluster.transfer(next));
      expect(await cluster.leader()).toBe(next);
      const before = await count();
      write(BACKLOG);
      await interrupt(before, 2 * BACKLOG, () => next.kill());

      // A retry may repeat lines, so the records are the measure for the statement that counts them.
      await program[Symbol.asyncDispose]();
      await cluster.leader();
      const records = await recordsOf(follower.url, "logs");
      console.log(`${records.length - lines.length} lines are repeated`);
      expect(new Set(records.map(({ attributes }) => attributes.n)).size).toBe(lines.length);
      const wrong = records.find(
        ({ attributes: { n }, body }) => body !== JSON.stringify(lines[n]),
      );
      expect(wrong).toBeUndefined();
      const isError = (n: number) => /error|fatal/.test(`${lines[n]?.level}`);
      expect(
        await rowsOf(
          follower.url,
          "select service, count(distinct attributes.n) from logs where severity_number >= 17 group by all order by all",
        ),
      ).toEqual(
        SERVICES.map((name) => [
          name,
          lines.filter(({ n, service }) => service === name && isError(n)).length,
        ]),
      );
      const groups = Map.groupBy(
        records.filter(({ attributes }) => isError(attributes.n)),
        ({ time, attributes }) =>
          `${time.slice(0, 16).replace("T", " ")}:00 ${lines[attributes.n]?.service}`,
      );
      const answer = await runPrinted(printed("otelcol-answer", place), follower.url);
      const rows = answer
        .trim()
        .split("\n")
        .map((line) => JSON.parse(line));
      expect(rows.map(({ minute, service, errors }) => `${minute} ${service} ${errors}`)).toEqual(
        [...groups].map(([group, { length }]) => `${group} ${length}`).sort(),
      );
    },
    600_000,
  );

test.if(collector.isInstalled)(
  "the Collector of the page drops nothing when an outage fills its queue",
  async () => {
    const [port = 0] = freePorts("127.0.0.1", 1);
    const place = { folder: testDirectory(), url: `http://127.0.0.1:${port}`, kafka: "" };
    const output = () => readFileSync(join(place.folder, "output"), "utf8");
    const count = 30_000;
    appendFileSync(
      join(place.folder, "app.log"),
      '{"level":"info","service":"shop"}\n'.repeat(count),
    );
    const small = "exporters: { otlp_http: { sending_queue: { queue_size: 1 } } }";
    await using _ = startCollector(place, printed("otelcol", place), small);
    await waitUntil("the Collector retries", () => output().split("Will retry").length > 2);

    await using node = await startNode({ dataDir: testDirectory(), port });

    await waitUntil("all lines are stored", async () => {
      expect(output()).not.toContain("queue is full");
      return (await countOf(node.url)) === count;
    });
  },
  300_000,
);

for (const [sdk, form, env] of [
  [pythonSdk, "Protobuf", {}],
  [javaScriptSdk, "Protobuf", {}],
  [javaScriptSdk, "JSON", { OTEL_EXPORTER_OTLP_PROTOCOL: "http/json" }],
  [javaScriptSdk, "Protobuf with gzip", { OTEL_EXPORTER_OTLP_COMPRESSION: "gzip" }],
  [
    javaScriptSdk,
    "JSON with gzip",
    { OTEL_EXPORTER_OTLP_PROTOCOL: "http/json", OTEL_EXPORTER_OTLP_COMPRESSION: "gzip" },
  ],
] as const)
  test.if(sdk.isInstalled)(
    `${sdk.name} sends all three signals in ${form}, given the endpoint and the token`,
    async () => {
      await using node = await startNode({ dataDir: testDirectory() });
      const place = { folder: testDirectory(), url: node.url, kafka: "" };

      expect(await sdk.sendOnce(place, "Köln", env)).toBe("");

      const records = await recordsOf(node.url, "telemetry");
      const only = (signal: string, name?: string) => {
        const found = records.filter((it) => it.signal === signal && it.name === name);
        expect(found).toHaveLength(1);
        return found[0];
      };
      const all = { service: "shop", attributes: { city: "Köln" } };
      const span = only("traces", "Köln");
      expect(span).toMatchObject({ ...all, kind: "internal", scope: { name: "app" } });
      expect(Math.abs(Date.parse(span.time) - Date.now())).toBeLessThan(ARRIVAL_MS_MAX);
      const ids = { trace_id: span.trace_id, span_id: span.span_id };
      expect(`${ids.trace_id} ${ids.span_id}`).toMatch(/^[\da-f]{32} [\da-f]{16}$/);
      expect(only("logs")).toMatchObject({ ...all, ...ids, body: "Köln", severity_number: 17 });
      expect(only("metrics", "orders")).toMatchObject({
        ...all,
        type: "sum",
        number: 3,
        is_monotonic: true,
      });
      const latency = only("metrics", "latency");
      expect(latency).toMatchObject({ ...all, type: "histogram", count: 1, sum: 7.5 });
      // JavaScript's SDK exports no exemplars.
      if (sdk === pythonSdk) expect(latency.exemplars).toMatchObject([{ ...ids, number: 7.5 }]);
    },
    120_000,
  );

test.if(syslogNg.isInstalled)(
  "syslog-ng drops a batch after 422, and sends the next",
  async () => {
    await using node = await startNode({ dataDir: testDirectory() });
    await runPrinted("ayder topics create logs --setting cleanup.policy=compact", node.url);
    const folder = testDirectory();
    const output = () => readFileSync(join(folder, "output"), "utf8");
    await using program = await syslogNg.start({ folder, url: node.url, kafka: "" });

    await program.send(["without a key"]);
    await waitUntil(
      "syslog-ng is refused",
      () => output().includes("status_code='422'"),
      ARRIVAL_MS_MAX,
    );
    // The new topic would take the first batch too, if syslog-ng still had it.
    expect((await call(node.url, "/broker/topics/logs", { method: "DELETE" })).status).toBe(200);
    await runPrinted("ayder topics create logs", node.url);
    await program.send(["later"]);

    const records = await waitUntil(
      "a record is stored",
      async () => {
        const found = await recordsOf(node.url, "logs");
        return found.length > 0 ? found : undefined;
      },
      ARRIVAL_MS_MAX,
    );
    expect(
      records.map(({ message }) => message),
      output(),
    ).toEqual(["later"]);
    expect(output().match(/status_code='422'/g), output()).toHaveLength(1);
  },
  180_000,
);
