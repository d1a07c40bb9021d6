// Keeps a wrong guess from staying in a topic: asks before rows are stored, or says afterwards how to take them back.

import { createInterface } from "node:readline";
import { FatalError } from "../../../base/lib/fatal.ts";
import { typedWord } from "../escape.ts";
import type { Given } from "../parse.ts";
import type { Topic } from "./destination.ts";

const ANSWER_SECONDS = 30;

/** Whether someone can answer. A job in the background would be stopped for reading its terminal. */
async function canAsk(): Promise<boolean> {
  if (!(process.stderr.isTTY && process.stdin.isTTY) || process.stdin.readableEnded) return false;
  const stat = await Bun.file("/proc/self/stat")
    .text()
    .catch(() => "");
  const [, , group, , , foreground] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return group === foreground;
}

/** Asks on a terminal whether to store the rows. Returns false without an answer, and throws `FatalError` for a no. */
export async function confirmGuesses(): Promise<boolean> {
  if (!(await canAsk())) return false;
  process.stderr.write(`Store the rows as guessed? (yes in ${ANSWER_SECONDS} s) [Y/n] `);
  const signal = AbortSignal.timeout(ANSWER_SECONDS * 1000);
  const lines = createInterface({ input: process.stdin, signal });
  for await (const line of lines) {
    lines.close();
    if (!/^\s*n(?:o|ope|ah|ein|on)?\W*$/i.test(line)) return /^\s*(y|yes)?\s*$/i.test(line);
    throw new FatalError(
      "check_failed",
      "Nothing was stored: --dry-run shows what an option changes",
    );
  }
  process.stderr.write("\n");
  return false;
}

/** Says how to import with other options, and have each row once. @param rows How many records are from the command's files. */
export function wayBack(
  { partition_details: partitions }: Topic,
  rows: number,
  { words: [name = ""], values, named }: Given<"import">,
): string {
  const start = `These ${rows} rows stay in ${name} as they are. To apply other options,`;
  if (partitions.reduce((sum, one) => sum + one.next_offset, 0) !== rows)
    return `${start} import into a new topic: this one has other records too`;
  // Without its address, the command would delete a topic of another node.
  const access = (["url", "ca", "token-file"] as const).map((one) =>
    named.has(one) ? ` --${one} ${typedWord(values[one] ?? "")}` : "",
  );
  const token = named.has("token") ? " (add a --token with full access)" : "";
  return `${start} delete the topic with its settings, and import again. It has no other records${token}:\n  ayder topics delete${access.join("")} ${name.startsWith("-") ? "-- " : ""}${typedWord(name)}`;
}
