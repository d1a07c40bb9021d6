// The programs of the page "Send logs and events". `.ci/install --nightly` unpacks Debian's; the others come from their registries.

import { existsSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { hasTools, isAvailable } from "../available.ts";
import { fromNpm } from "../packages.ts";
import { freePorts } from "../process/network.ts";
import { waitUntil } from "../process/node.ts";
import { collector } from "./collector.ts";
import { javaScriptSdk, pythonSdk } from "./sdks.ts";
import { field, follow, npmVersion, type Place, printed, run, type Sender } from "./sender.ts";

const DEBIAN = join(import.meta.dir, "../../../.tools/senders");

const hasDebian = isAvailable(".tools/senders", existsSync(join(DEBIAN, "installed")));
const npm = await fromNpm("senders", "winston@3.19.0 pino@10.4.0 pino-http-send@0.4.2");

const SYSLOG_NG = join(DEBIAN, "usr/sbin/syslog-ng");
const SYSLOG_NG_ENV = { LD_LIBRARY_PATH: join(DEBIAN, "usr/lib/syslog-ng") };

export const syslogNg: Sender = {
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
  name: "rsyslog with omkafka",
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
  name: "Alertmanager",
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

/** Writes `app.mjs`, which logs each line of its input with the `logger` that `opening` declares. */
function writeApp({ folder }: Place, opening: string): void {
  symlinkSync(join(npm, "node_modules"), join(folder, "node_modules"));
  const loop = `import { createInterface } from "node:readline";
    for await (const line of createInterface({ input: process.stdin })) logger.info(line);`;
  writeFileSync(join(folder, "app.mjs"), `${opening}\n${loop}`);
}

const hasNpm = npm !== "" && hasTools("node", "npx");

const winston: Sender = {
  name: "winston",
  topic: "logs",
  isInstalled: hasNpm,
  retries: false,
  version: () => npmVersion(npm, "winston"),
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
  version: () => npmVersion(npm, "pino"),
  async start(place) {
    writeApp(place, `import pino from "pino"; const logger = pino();`);
    return run(place, ["sh", "-c", printed("pino", place)], { npm_config_offline: "true" });
  },
  namesOf: field("msg"),
};

/** The programs that the page says were run. */
export const SENDERS = [
  collector,
  pythonSdk,
  javaScriptSdk,
  syslogNg,
  rsyslog,
  alertmanager,
  winston,
  pino,
];
