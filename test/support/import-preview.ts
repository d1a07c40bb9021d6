// Runs `ayder import --dry-run` on a text, in this process.

import { join } from "node:path";
import { runPlan } from "../../src/tools/cli/commands/plan.ts";
import { importFiles } from "../../src/tools/cli/import/command.ts";
import { parseArguments } from "../../src/tools/cli/parse.ts";
import { openOutput } from "../../src/tools/cli/terminal.ts";
import { testDirectory } from "./disk/test-directory.ts";

/** The first records of a file, and the notes about it. */
export async function preview(content: string | Uint8Array, ...options: string[]) {
  const file = join(testDirectory(), "input");
  await Bun.write(file, content);
  const given = parseArguments("import", ["t", file, "--dry-run", "--json", ...options]);
  if (!given.ok) throw new Error(given.error);
  const [out, notes]: [string[], string[]] = [[], []];
  await runPlan(importFiles(given.value), given.value, {
    ...openOutput({}),
    print: (line) => out.push(line),
    complain: (line) => notes.push(line),
    progress: () => undefined,
  });
  const lines = out.slice(0, -1);
  const count: number = JSON.parse(out.at(-1) ?? "{}").rows;
  return {
    lines,
    count,
    rows: lines.map((line) => JSON.parse(line).value),
    notes: notes.join("\n"),
  };
}

/** The message with which a file is refused. */
export const refusalOf = (content: string | Uint8Array, ...options: string[]): Promise<string> =>
  preview(content, ...options).then(
    () => "no refusal",
    (error: Error) => error.message,
  );
