// Loads the application's module, and ends a process that has loaded it.

import { createRequire } from "node:module";
import { resolve } from "node:path";
import { pathToFileURL } from "node:url";
import { inspect } from "node:util";
import { FOR_COMMAND } from "../tasks/elsewhere.ts";
import type { CommandPort } from "../tasks/serving.ts";
import { pause } from "../waiting.ts";

/** How long the module's `shutdown` may take. */
export const SHUTDOWN_MS = 5000;
const POLL_MS = 20;
const TYPESCRIPT_HINT =
  "To run TypeScript, compile it first, or install tsx and set NODE_OPTIONS=--import=tsx";

/** The sets of tasks, and what their modules do at the end. */
export interface Application {
  readonly ports: readonly CommandPort[];
  readonly shutdowns: ReadonlySet<unknown>;
}

/** Writes an error to standard error. */
export function complain(error: unknown): void {
  process.stderr.write(`${typeof error === "string" ? error : inspect(error)}\n`);
}

/** A path from the working directory, or else a package. */
function fileOf(module: string): string {
  const finder = createRequire(resolve("ayder-worker"));
  for (const name of [resolve(module), `${resolve(module)}.mjs`, module])
    try {
      return finder.resolve(name);
    } catch {
      // The next form may exist.
    }
  throw new Error(`Cannot find the module ${module} in ${process.cwd()}`);
}

/** Imports a module, and returns what reads its exports. */
async function importModule(module: string) {
  const file = fileOf(module);
  const exported = await import(pathToFileURL(file).href).catch((error: unknown) => {
    if (/\.[cm]?tsx?$/.test(file) && !process.versions["bun"]) complain(TYPESCRIPT_HINT);
    throw error;
  });
  // Node does not see all the names that a CommonJS module exports.
  return (name: string) => [exported[name], exported.default?.[name]].filter(Boolean);
}

/** Loads and starts the modules. @param targets Each is `MODULE` or `MODULE:NAME`. */
export async function load(
  targets: readonly string[],
  role: "single" | "parent" | "child",
): Promise<Application> {
  // biome-ignore lint/style/noProcessEnv: the module reads it while it loads.
  process.env["AYDER_WORKER_ROLE"] = role;
  const ports: CommandPort[] = [];
  const started = new Set<unknown>();
  const shutdowns = new Set<unknown>();
  for (const target of targets) {
    const [, module = "", name = "tasks"] = /^(.*?)(?::([\w$]+))?$/s.exec(target) ?? [];
    const exportsNamed = await importModule(module);
    const [startup] = exportsNamed("startup");
    if (!started.has(startup)) await (typeof startup === "function" ? startup() : startup);
    started.add(startup);
    const set = (await Promise.all(exportsNamed(name))).find((it) => it?.[FOR_COMMAND]);
    if (set === undefined)
      throw new Error(
        `${module} exports no set of tasks as ${name}, or its client is older than this command. Name the export: MODULE:NAME`,
      );
    ports.push(set[FOR_COMMAND]);
    shutdowns.add(exportsNamed("shutdown")[0]);
  }
  return { ports, shutdowns };
}

/** Replaces the application's handlers of SIGINT and SIGTERM, now and later: they would exit in the middle of a task. */
export function takeSignals(act: (signal: string) => void): void {
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    const own = (): void => act(signal);
    const take = (): void => {
      const listeners = process.listeners(signal);
      if (!listeners.includes(own)) process.on(signal, own);
      for (const listener of listeners) if (listener !== own) process.off(signal, listener);
    };
    take();
    // No signal is delivered before the microtasks have run.
    for (const change of ["newListener", "removeListener"])
      process.on(change, (event: unknown) => event === signal && queueMicrotask(take));
  }
}

/** Exits whatever the application has left open, once its output is written. */
export async function exit(code: number, application?: Application): Promise<never> {
  setTimeout(() => process.exit(code), SHUTDOWN_MS);
  for (const shutdown of application?.shutdowns ?? [])
    try {
      if (typeof shutdown === "function") await shutdown();
    } catch (error) {
      complain(error);
    }
  while (application?.ports.some((port) => port.isWriting())) await pause(POLL_MS);
  for (const stream of [process.stdout, process.stderr])
    await new Promise((done) => stream.write("", done));
  process.exit(code);
}
