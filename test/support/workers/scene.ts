// One set of tasks with its application and its workers, for the tests of `ayder-worker` in both languages.

import {
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  realpathSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { Ayder } from "../../../src/client/mod.ts";
import { hasTools } from "../available.ts";
import { PYTHON } from "../clients/drivers.ts";
import { waitUntil, within } from "../process/node.ts";
import { type Installation, ON_NODE, onPython } from "./clients.ts";

const WAIT_MS = 60_000;
const { AYDER_PYTHON = "", PATH = "" } = process.env;

/** Each language, with the reason of a task that exhausts its heap. */
export const LANGUAGES = [
  {
    title: "JavaScript",
    isThere: hasTools("node"),
    install: ON_NODE,
    heapReason: "Its process was killed by SIGABRT",
  },
  {
    title: "Python",
    isThere: PYTHON.every(({ isAvailable }) => isAvailable),
    install: onPython(AYDER_PYTHON),
    heapReason: "MemoryError",
  },
];

/** A line of the application's file `notes`. */
export interface Note {
  readonly event: "begun" | "dead" | "notice" | "startup" | "shutdown";
  readonly pid: number;
  readonly tag: string;
  readonly attempt: number;
  readonly reason?: string;
  /** The process that the task has started. */
  readonly program?: number;
  /** What the hooks around the handler have seen, the outermost first. */
  readonly hooks?: readonly string[];
}

/** A worker that a scene has started. */
export interface WorkerProcess {
  readonly pid: number;
  readonly printed: Readonly<Record<"stdout" | "stderr", string>>;
  signal(signal: NodeJS.Signals): void;
  ready(): Promise<unknown>;
  /** Waits for its exit code, and for all of its output. */
  exited(): Promise<number>;
  /** Sends a signal, by default SIGTERM, and waits as `exited` does. */
  stop(signal?: NodeJS.Signals): Promise<number>;
}

/** Disposing kills every process that the scene has started. */
export class Scene implements AsyncDisposable {
  readonly ayder: Ayder;
  readonly tasks: ReturnType<Ayder["tasks"]>;
  readonly set: string;
  readonly #installation: Installation;
  readonly #folder: string;
  readonly #env: Record<string, string>;
  readonly #workers: Bun.Subprocess[] = [];
  #output = "";

  /** @param env For the workers. `SET` joins the set of another scene. */
  constructor(installation: Installation, nodes: string[], env: Record<string, string> = {}) {
    this.#installation = installation;
    this.#folder = realpathSync(mkdtempSync(join(installation.folder, "app-")));
    this.set = env["SET"] ?? `set-${this.#folder.slice(-6)}`;
    this.#env = { PATH, NODES: nodes.join(), SET: this.set, ...installation.env, ...env };
    this.ayder = new Ayder({ nodes, token: "dev", timeoutMs: WAIT_MS });
    this.tasks = this.ayder.tasks(this.set);
    for (const file of ["app.mjs", "app.py"])
      copyFileSync(join(import.meta.dir, file), join(this.#folder, file));
    this.touch("notes");
  }

  /** Starts a worker. @param options Separated by spaces. */
  start(options = "", more: Record<string, string> = {}): WorkerProcess {
    const env = { ...this.#env, ...more };
    const command = [...this.#installation.command, ...options.split(" ").filter(Boolean)];
    const child = Bun.spawn(command, { cwd: this.#folder, env, stderr: "pipe" });
    this.#workers.push(child);
    const printed = { stdout: "", stderr: "" };
    const reads = (["stdout", "stderr"] as const).map(async (name) => {
      for await (const piece of child[name]) {
        printed[name] += Buffer.from(piece);
        this.#output += Buffer.from(piece);
      }
    });
    const ended = Promise.all(reads).then(() => child.exited);
    const exited = () => this.#explained(within(WAIT_MS, "the worker exits", ended));
    return {
      pid: child.pid,
      printed,
      exited,
      signal: (signal: NodeJS.Signals) => child.kill(signal),
      ready: () => this.until("the worker is ready", () => printed.stdout.includes(" ready ")),
      stop(signal: NodeJS.Signals = "SIGTERM") {
        child.kill(signal);
        return exited();
      },
    };
  }

  /** Creates a file that the application looks for: `broken`, or `open-TAG`, which ends a task `hold`. */
  touch(name: string): void {
    writeFileSync(join(this.#folder, name), "");
  }

  /** The notes so far, of one tag or of all. */
  notes(event: Note["event"], tag?: string): Note[] {
    const lines = readFileSync(join(this.#folder, "notes"), "utf8").split("\n").slice(0, -1);
    return lines
      .map((line): Note => JSON.parse(line))
      .filter((note) => note.event === event && (tag === undefined || note.tag === tag));
  }

  /** Waits for the first such note, or for the one at `index`. */
  noted(event: Note["event"], tag: string, index = 0): Promise<Note> {
    return this.until(`${tag} is ${event}`, () => this.notes(event, tag)[index]);
  }

  /** The attempt of each run of a tag. */
  attempts(tag: string): number[] {
    return this.notes("begun", tag).map(({ attempt }) => attempt);
  }

  /** How many transactions of a tag are stored. */
  async count(tag: string): Promise<number> {
    return (await this.ayder.keys.get(`${this.set}/${tag}`))?.json<number>() ?? 0;
  }

  /** Waits until exactly so many transactions of a tag are stored. */
  async stored(tag: string, count = 1): Promise<void> {
    await this.until(
      `${tag} is stored ${count} times`,
      async () => (await this.count(tag)) === count,
    );
  }

  /** Sends so many tasks `quick`. */
  async sendQuick(tag: string, count = 1): Promise<void> {
    await Promise.all(Array.from({ length: count }, () => this.tasks.send("quick", { tag })));
  }

  /** Sends a task, and waits for its result. Its tag is its name. */
  async call(name: string, args: object = {}): Promise<unknown> {
    const handle = await this.tasks.send(name, { tag: name, ...args });
    return this.#explained(handle.result({ timeoutMs: WAIT_MS }));
  }

  /** The living workers and their descendants, even orphans: all have the scene's folder as their working directory. */
  processes(): number[] {
    const isOurs = (pid: number): boolean => {
      try {
        return readlinkSync(`/proc/${pid}/cwd`) === this.#folder;
      } catch {
        return false; // It has ended, or is another user's.
      }
    };
    return readdirSync("/proc").map(Number).filter(Boolean).filter(isOurs);
  }

  /** Waits for the end of a task's process and its program, or without a note, of all processes. */
  async gone(note?: Note): Promise<void> {
    const isMeant = (pid: number) => !note || pid === note.pid || pid === note.program;
    await this.until("the processes are gone", () => !this.processes().some(isMeant));
  }

  /** `waitUntil`, which prints the workers' output if it fails. */
  until<T>(what: string, ask: () => T | undefined | Promise<T | undefined>): Promise<T> {
    return this.#explained(waitUntil(what, ask, WAIT_MS));
  }

  #explained<T>(promise: Promise<T>): Promise<T> {
    return promise.catch((error) => {
      console.error(this.#output.slice(-2000));
      throw error;
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const worker of this.#workers) worker.kill("SIGKILL");
    await Promise.all(this.#workers.map(({ exited }) => exited));
    for (const pid of this.processes()) signalIfAlive(pid, "SIGKILL");
  }
}

/** Signals a process that may have just ended. */
export function signalIfAlive(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "ESRCH") throw error;
  }
}
