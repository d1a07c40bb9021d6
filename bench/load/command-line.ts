// What the benchmarks of reads share on their command lines and in their tables.

import { join } from "node:path";

const ROOT = join(import.meta.dir, "../..");

/** Ends the program for a wrong option. */
export function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

/** The value of an option that must be a positive number. */
export function positive(option: string, text: string): number {
  return Number(text) > 0 ? Number(text) : refuse(`--${option} must be a positive number`);
}

/** The names of a list with commas, or all known ones for `all`. */
export function chosen<Name extends string>(
  option: string,
  list: string,
  known: readonly Name[],
): readonly Name[] {
  if (list === "all") return known;
  const unknown = (): never => refuse(`--${option} chooses among ${known.join(", ")}, or all`);
  return list.split(",").map((name) => known.find((one) => one === name) ?? unknown());
}

/** Builds the sources. @returns the path of the binary. */
export async function buildBinary(): Promise<string> {
  await Bun.$`${process.execPath} build.ts`.cwd(ROOT);
  return join(ROOT, `dist/ayder-linux-${process.arch}`);
}

/** A figure with three significant digits. */
export const shown = (figure: number): string =>
  figure.toLocaleString("en-US", { maximumSignificantDigits: 3 });
