// Starts the programs of the page "Send logs and events" with the configurations that it prints. Only the address, the token
// and the paths of files are replaced. `.ci/install --nightly` unpacks Debian's programs; the others come from npm and pip.

import { appendFileSync, existsSync, openSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { hasTools, isAvailable } from "../available.ts";
import { fromNpm, fromPip, python } from "../packages.ts";
import { freePorts } from "../process/network.ts";
import { waitUntil } from "../process/node.ts";

const ROOT = join(import.meta.dir, "../../..");
const DEBIAN = join(ROOT, ".tools/senders");

/** The text of the manual's page. */
export const PAGE = await Bun.file(join(ROOT, "docs/concepts/senders.md")).text();

/** Where a sender runs, and the one node that it is given. */
export interface Place {
  /** An empty directory. The program's output goes to the file `output` in it. */
  readonly folder: string;
  readonly url: string;
  /** The `host:port` of the node's Kafka listener, for a sender that needs it. */
  readonly kafka: string;
}

/** A sender's running program. */
interface Running extends AsyncDisposable {
  /** Gives the program one event for each name. */
  readonly send: (names: readonly string[]) => unknown;
}

/** A program of the page. */
export interface Sender {
  /** The label of its code block, which is also the anchor of its section. */
  readonly name: string;
  readonly topic: string;
  readonly isInstalled: boolean;
  readonly retries: boolean;
  readonly needsKafka?: boolean;
  /** Text whose first version number is the program's. */
  readonly version: () => Promise<string>;
  readonly start: (place: Place) => Promise<Running>;
  /** The names of the events in these records. A record that is not as the page describes it throws, or gives no name. */
  readonly namesOf: (values: readonly Buffer[]) => Promise<unknown[]>;
}

/** The page's block with this label, for a place. */
function printed(label: string, { folder, url, kafka }: Place): string {
  const block = new RegExp(`^\`\`\`\\w+ ${label}\n([^]*?)^\`\`\`$`, "m").exec(PAGE)?.[1];
  if (block === undefined) throw new Error(`The page has no block ${label}`);
  const { host, hostname, port } = new URL(url);
  return block
    .replaceAll("ayder:1109", host)
    .replaceAll("ayder:9092", kafka)
    .replace(/host: "ayder",(\s+)port: 1109/, `host: "${hostname}",$1port: ${port}`)
    .replaceAll("TOKEN", "dev")
    .replaceAll(/\/var\/log|\/var\/spool\/rsyslog/g, folder);
}

/** Runs a command in a process group of its own, so that a whole pipeline can be ended. `send` writes lines to its input. */
function run({ folder }: Place, command: readonly string[], env: object = {}): Running {
  const output = openSync(join(folder, "output"), "a");
  const child = Bun.spawn([...command], {
    cwd: folder,
    env: { PATH: process.env["PATH"], HOME: folder, ...env },
    detached: true,
    stdin: "pipe",
    stdout: output,
    stderr: output,
  });
  const isAlive = () => child.exitCode === null && child.signalCode === null;
  return {
    send(names) {
      if (!isAlive()) throw new Error(`${command[0]} has ended`);
      child.stdin.write(linesOf(names));
      return child.stdin.flush();
    },
    async [Symbol.asyncDispose]() {
      if (isAlive()) process.kill(-child.pid, "SIGKILL");
      await child.exited;
    },
  };
}

const linesOf = (names: readonly string[]): string => names.map((name) => `${name}\n`).join("");

/** Runs a syslog daemon, which reads the file `config` and follows `app.log`. */
function follow(label: string, place: Place, command: readonly string[], env?: object): Running {
  const log = join(place.folder, "app.log");
  writeFileSync(log, "");
  writeFileSync(join(place.folder, "config"), printed(label, place));
  return { ...run(place, command, env), send: (names) => appendFileSync(log, linesOf(names)) };
}

/** For records that are one JSON object each, with the event's name at this path. */
const field =
  (...path: readonly string[]): Sender["namesOf"] =>
  async (values) =>
    values.map((value) => path.reduce((it, key) => it?.[key], JSON.parse(`${value}`)));

const hasDebian = isAvailable(".tools/senders", existsSync(join(DEBIAN, "installed")));
const [npm, pip] = await Promise.all([
  fromNpm("senders", "winston@3.19.0 pino@10.4.0 pino-http-send@0.4.2"),
  fromPip("senders", "opentelemetry-sdk==1.45.2 opentelemetry-exporter-otlp-proto-http==1.45.2"),
]);

const SYSLOG_NG = join(DEBIAN, "usr/sbin/syslog-ng");
const SYSLOG_NG_ENV = { LD_LIBRARY_PATH: join(DEBIAN, "usr/lib/syslog-ng") };

const syslogNg: Sender = {
  name: "syslog-ng",
  topic: "logs",
  isInstalled: hasDebian,
  retries: true,
  version: () => $`${SYSLOG_NG} --version`.env(SYSLOG_NG_ENV).text(),
  async start(place) {
    const files = ["cfgfile=config", "persist-file=state", "pidfile=pid", "control=control"];
    const command = [
      SYSLOG_NG,
      ...["--foreground", "--stderr", "--no-caps"],
      `--module-path=${SYSLOG_NG_ENV.LD_LIBRARY_PATH}/3.38`,
      ...files.map((file) => `--${file.replace("=", `=${place.folder}/`)}`),
    ];
    return follow("syslog-ng", place, command, SYSLOG_NG_ENV);
  },
  namesOf: field("message"),
};

const RSYSLOG = join(DEBIAN, "usr/sbin/rsyslogd");

const rsyslog: Sender = {
  name: "rsyslog",
  topic: "logs",
  isInstalled: hasDebian,
  retries: true,
  needsKafka: true,
  version: () => $`${RSYSLOG} -v`.text(),
  async start(place) {
    const modules = (await $`echo ${DEBIAN}/usr/lib/*/rsyslog`.text()).trim();
    const command = [RSYSLOG, "-n", "-iNONE", `-M${modules}`, `-f${place.folder}/config`];
    // Its own messages would otherwise go to the system's log.
    return follow("rsyslog", place, command, { RSYSLOG_DFLT_LOG_INTERNAL: "1" });
  },
  namesOf: field("message"),
};

const ALERTMANAGER = join(DEBIAN, "usr/bin/prometheus-alertmanager");

const alertmanager: Sender = {
  name: "alertmanager",
  topic: "alerts",
  isInstalled: hasDebian,
  retries: true,
  version: () => $`${ALERTMANAGER} --version 2>&1`.text(),
  async start(place) {
    writeFileSync(join(place.folder, "config"), printed("alertmanager", place));
    const address = `127.0.0.1:${freePorts("127.0.0.1", 1)[0]}`;
    await using stack = new AsyncDisposableStack();
    const options = ["--config.file=config", "--storage.path=state", "--cluster.listen-address="];
    stack.use(run(place, [ALERTMANAGER, ...options, `--web.listen-address=${address}`]));
    await waitUntil("Alertmanager is ready", async () => {
      const output = await Bun.file(join(place.folder, "output")).text();
      if (output.includes("level=error")) throw new Error(output);
      return (await fetch(`http://${address}/-/ready`).catch(() => undefined))?.ok;
    });
    const running = stack.move();
    return {
      async send(names) {
        const reply = await fetch(`http://${address}/api/v2/alerts`, {
          method: "POST",
          headers: { "content-type": "application/json" },
          body: JSON.stringify(names.map((alertname) => ({ labels: { alertname } }))),
        });
        if (!reply.ok) throw new Error(`Alertmanager refuses alerts: ${await reply.text()}`);
      },
      [Symbol.asyncDispose]: () => running.disposeAsync(),
    };
  },
  namesOf: field("labels", "alertname"),
};

const TRACED_APP = `
import sys
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor
provider = TracerProvider()
provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
tracer = provider.get_tracer("app")
for line in sys.stdin:
    tracer.start_span(line.strip()).end()`;

const SPAN_READER = `
import sys
from opentelemetry.proto.collector.trace.v1.trace_service_pb2 import ExportTraceServiceRequest
for line in sys.stdin:
    for resource in ExportTraceServiceRequest.FromString(bytes.fromhex(line)).resource_spans:
        for scope in resource.scope_spans:
            for span in scope.spans:
                print(span.name)`;

const openTelemetry: Sender = {
  name: "opentelemetry",
  topic: "traces",
  isInstalled: pip !== "",
  retries: true,
  version: () => $`cat ${pip}/opentelemetry/sdk/version/__init__.py | grep __version__`.text(),
  async start(place) {
    const lines = printed("opentelemetry", place).matchAll(/^(\w+)=(.*)$/gm);
    const env = Object.fromEntries(lines.map(([, name, value]) => [name, value]));
    return run(place, [python, "-c", TRACED_APP], { ...env, PYTHONPATH: pip });
  },
  async namesOf(values) {
    const input = new Response(linesOf(values.map((value) => value.toString("hex"))));
    const names = await $`${python} -c ${SPAN_READER} < ${input}`.env({ PYTHONPATH: pip }).text();
    return names.split("\n").slice(0, -1);
  },
};

/** Writes `app.mjs`, which logs each line of its input with the `logger` that `opening` declares. */
function writeApp({ folder }: Place, opening: string): void {
  symlinkSync(join(npm, "node_modules"), join(folder, "node_modules"));
  const loop = `import { createInterface } from "node:readline";
    for await (const line of createInterface({ input: process.stdin })) logger.info(line);`;
  writeFileSync(join(folder, "app.mjs"), `${opening}\n${loop}`);
}

const hasNpm = npm !== "" && hasTools("node", "npx");
const npmVersion = async (name: string): Promise<string> =>
  (await Bun.file(join(npm, "node_modules", name, "package.json")).json()).version;

const winston: Sender = {
  name: "winston",
  topic: "logs",
  isInstalled: hasNpm,
  retries: false,
  version: () => npmVersion("winston"),
  async start(place) {
    writeApp(place, printed("winston", place));
    return run(place, ["node", "app.mjs"]);
  },
  namesOf: field("message"),
};

const pino: Sender = {
  name: "pino",
  topic: "logs",
  isInstalled: hasNpm,
  retries: true,
  version: () => npmVersion("pino"),
  async start(place) {
    writeApp(place, `import pino from "pino"; const logger = pino();`);
    return run(place, ["sh", "-c", printed("pino", place)], { npm_config_offline: "true" });
  },
  namesOf: field("msg"),
};

/** The programs that the page says were run. */
export const SENDERS = [syslogNg, rsyslog, openTelemetry, alertmanager, winston, pino];
