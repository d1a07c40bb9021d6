// Runs a program of the page "Send logs and events" with the configuration that it prints or links to. Only the address, the
// token and the paths of files are replaced.

import { appendFileSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** The text of the manual's page. */
export const PAGE = await Bun.file(
  join(import.meta.dir, "../../../docs/integrations/senders.md"),
).text();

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
  /** Its name in the page's table. */
  readonly name: string;
  readonly topic: string;
  readonly isInstalled: boolean;
  readonly retries: boolean;
  readonly needsKafka?: boolean;
  /** Text whose first version number is the program's. */
  readonly version: () => Promise<string>;
  readonly start: (place: Place) => Promise<Running>;
  /** The names of the events in these records. A record that is not as the page describes it throws, or gives no name. */
  readonly namesOf: (values: readonly Buffer[]) => unknown[];
}

/** The text of the example file that the page links to under this name, whatever its ending. */
function linked(label: string): string | undefined {
  const path = new RegExp(`\\.\\./(examples/senders/${label}\\.\\w+)`).exec(PAGE)?.[1];
  return path && readFileSync(join(import.meta.dir, "../../../docs", path), "utf8");
}

/** The page's block or example file with this label, for a place. */
export function printed(label: string, { folder, url, kafka }: Place): string {
  const block =
    new RegExp(`^\`\`\`\\w+ ${label}\n([^]*?)^\`\`\`$`, "m").exec(PAGE)?.[1] ?? linked(label);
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
export function run({ folder }: Place, command: readonly string[], env: object = {}): Running {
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
export function follow(
  label: string,
  place: Place,
  command: readonly string[],
  env?: object,
): Running {
  const log = join(place.folder, "app.log");
  writeFileSync(log, "");
  writeFileSync(join(place.folder, "config"), printed(label, place));
  return { ...run(place, command, env), send: (names) => appendFileSync(log, linesOf(names)) };
}

/** The version of a package in a folder of `fromNpm`. */
export const npmVersion = async (folder: string, name: string): Promise<string> =>
  (await Bun.file(join(folder, "node_modules", name, "package.json")).json()).version;

/** For records that are one JSON object each, with the event's name at this path. */
export const field =
  (...path: readonly string[]): Sender["namesOf"] =>
  (values) =>
    values.map((value) => path.reduce((it, key) => it?.[key], JSON.parse(`${value}`)));
