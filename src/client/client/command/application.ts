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
const LOOK_MS = 20;

/** A set of tasks, and what its module does at the end. */
export interface Application extends CommandPort {
  readonly shutdown: unknown;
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

/** @param target `MODULE` or `MODULE:NAME`. */
export async function load(target: string): Promise<Application> {
  const [, module = "", name = "tasks"] = /^(.*?)(?::([\w$]+))?$/s.exec(target) ?? [];
  const exported = await import(pathToFileURL(fileOf(module)).href);
  // Node does not see all the names that a CommonJS module exports.
  const port: CommandPort | undefined =
    exported[name]?.[FOR_COMMAND] ?? exported.default?.[name]?.[FOR_COMMAND];
  if (port === undefined)
    throw new Error(
      `${module} exports no set of tasks as ${name}, or its client is older than this command. Name the export: MODULE:NAME`,
    );
  return { ...port, shutdown: exported.shutdown ?? exported.default?.shutdown };
}

/** Replaces the application's handlers of SIGINT and SIGTERM, which would exit in the middle of a task. */
export function takeSignals(act: (signal: string) => void): void {
  for (const signal of ["SIGINT", "SIGTERM"] as const) {
    const others = process.listeners(signal);
    process.on(signal, () => act(signal));
    for (const listener of others) process.off(signal, listener);
  }
}

/** Exits whatever the application has left open, once its output is written. */
export async function exit(code: number, application?: Application): Promise<never> {
  setTimeout(() => process.exit(code), SHUTDOWN_MS);
  try {
    if (typeof application?.shutdown === "function") await application.shutdown();
    while (application?.isWriting()) await pause(LOOK_MS);
  } catch (error) {
    complain(error);
  }
  for (const stream of [process.stdout, process.stderr])
    await new Promise((done) => stream.write("", done));
  process.exit(code);
}
