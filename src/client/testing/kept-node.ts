// A node's process under a keeper: a shell that makes the data directory, runs the node, and deletes the directory.
// However this process ends, the kernel closes the pipe to the node's standard input, and RF_STOP_WITH_STDIN=1 stops the node.

import { type ChildProcess, spawn } from "node:child_process";
import type { Socket } from "node:net";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";

const START_MS_MAX = 30_000;
/** How many lines of the log may explain a failure. */
const CAUSES_MAX = 10;

/** Its arguments are the `ayder` command and the folder for temporary files. The trap defers signals until the node has ended. */
const KEEPER = `trap : HUP INT PIPE TERM
directory=$(mktemp -d "$2/ayder-test-XXXXXXXX") || exit
RF_DATA_DIR=\${RF_DATA_DIR-$directory/data} sh "$1"
status=$?
rm -rf "$directory"
exit $status`;

/** The settings on which this file relies. */
const FIXED = { RF_STOP_WITH_STDIN: "1", RF_LOG_FORMAT: "json", RF_LOG_LEVEL: "info" };

/** Where a node listens. */
interface Addresses {
  readonly url: string;
  readonly kafka: string;
}

/** One node, from its start to the deletion of its data. */
export class KeptNode {
  readonly #keeper: ChildProcess;
  readonly #causes: string[] = [];
  /** Resolves when the data is deleted: with undefined after a clean stop, else with how the keeper ended. */
  readonly #ended: Promise<string | undefined>;

  /** @throws TypeError if `settings` has one that is fixed. */
  constructor(command: string, settings: Readonly<Record<string, string>>) {
    for (const name of Object.keys(FIXED))
      if (name in settings) throw new TypeError(`A test node does not take the setting ${name}`);
    this.#keeper = spawn("sh", ["-c", KEEPER, "ayder-test", command, tmpdir()], {
      // biome-ignore lint/style/noProcessEnv: the shell needs PATH, and the node gets nothing else of the environment
      env: { PATH: process.env["PATH"], ...settings, ...FIXED },
      stdio: ["pipe", "ignore", "pipe"],
      // In a process group of its own, the keeper survives a SIGKILL to the group of the test run.
      detached: true,
    });
    this.#ended = new Promise((resolve) => {
      this.#keeper.on("error", (error) => resolve(error.message));
      this.#keeper.on("close", (status, signal) =>
        resolve(status === 0 ? undefined : (signal ?? `exit status ${status}`)),
      );
    });
  }

  /** Waits until the node listens. From then on, it does not keep this process alive. */
  async started(): Promise<Addresses> {
    let timer: ReturnType<typeof setTimeout> | undefined;
    try {
      return await new Promise<Addresses>((resolve, reject) => {
        const fail = (how: string): void => reject(this.#failure("cannot start", how));
        void this.#ended.then((how = "stopped") => fail(how));
        timer = setTimeout(fail, START_MS_MAX, `not ready within ${START_MS_MAX} ms`);
        this.#readLog(resolve, fail);
      });
    } catch (error) {
      this.#keeper.stdin?.destroy();
      throw error;
    } finally {
      clearTimeout(timer);
      this.#hold("unref");
    }
  }

  /** Resolves when the node has stopped and its data is deleted. Rejects if it has failed. */
  async stop(): Promise<void> {
    this.#hold("ref");
    this.#keeper.stdin?.destroy();
    const how = await this.#ended;
    if (how !== undefined) throw this.#failure("has failed", how);
  }

  #readLog(started: (addresses: Addresses) => void, fail: (how: string) => void): void {
    const { stderr } = this.#keeper;
    // A process that could not be spawned may have no pipes.
    if (!stderr) return;
    let kafka = "";
    createInterface({ input: stderr }).on("line", (line) => {
      const { event, level = "error", url = "", advertised = "" } = fieldsOf(line);
      if (event === "kafka_listening") kafka ||= advertised;
      else if (event === "started") started({ url, kafka });
      // The node only warns of a name that is far from its settings, and nobody reads its log.
      else if (event === "unknown_variable") fail(line);
      else if (level === "error" && this.#causes.push(line) > CAUSES_MAX) this.#causes.shift();
    });
  }

  #hold(method: "ref" | "unref"): void {
    const { stdin, stderr } = this.#keeper;
    // The pipes are sockets on Node. Those of Bun may lack the methods.
    for (const handle of [this.#keeper, stdin, stderr] as (Partial<Socket> | null)[])
      handle?.[method]?.();
  }

  #failure(what: string, how: string): Error {
    return new Error([`The test node ${what}: ${how}`, ...this.#causes].join("\n"));
  }
}

/** The fields of a line of the node's log. The shell and the `ayder` command write their errors as plain text. */
function fieldsOf(line: string): Readonly<Record<string, string | undefined>> {
  try {
    return { ...JSON.parse(line) };
  } catch {
    return {};
  }
}
