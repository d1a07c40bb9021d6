// Looks up commands and options in the table of commands, and the settings of a node.

import { describeFlags } from "../../base/config/mod.ts";
import { nearOf } from "../../base/lib/text/nearest.ts";
import type { CommandSpec, Option } from "./option.ts";
import { COMMANDS, type CommandName } from "./table.ts";

const isCommand = (name: string): name is CommandName => Object.hasOwn(COMMANDS, name);

/** The commands that are named after things, in the other of singular and plural. */
const OTHER_NUMBER: ReadonlyMap<string, CommandName> = new Map([
  ["topic", "topics"],
  ["group", "groups"],
  ["tasks", "task"],
  ["queues", "queue"],
  ["schedule", "schedules"],
  ["transaction", "transactions"],
  ["cert", "certs"],
  ["doc", "docs"],
  ["completions", "completion"],
]);

/** All words that name a CLI command. */
export const spellingsOf = (name: CommandName): readonly string[] => [
  name,
  ...OTHER_NUMBER.keys().filter((word) => OTHER_NUMBER.get(word) === name),
];

/** The CLI command that a word names, if any. */
export const commandOf = (word: string): CommandName | undefined =>
  isCommand(word) ? word : OTHER_NUMBER.get(word);

/** CLI commands that are never suggested for a typo, because they start or kill nodes. */
const NEVER_SUGGESTED: readonly string[] = ["serve", "prove", "sandbox"];

/** The error message for an unknown CLI command. Suggests a known command only if its name is very similar. */
export function unknownCommand(name: string): string {
  const candidates = Object.keys(COMMANDS).filter((known) => !NEVER_SUGGESTED.includes(known));
  const nearest = nearOf(name, candidates);
  const suggestion = nearest === undefined ? "" : `: did you mean ${nearest}?`;
  return `Unknown command ${name}${suggestion || "."} Try: ayder help`;
}

/** The names of all options of a CLI command, with their leading dashes. */
export const flagsOf = (name: CommandName): readonly string[] =>
  Object.keys(allOptionsOf(name)).map((option) => `--${option}`);

/** The options of a CLI command, including those that all commands have. Commands such as `serve` also have a flag per setting. */
export function allOptionsOf(name: CommandName): Readonly<Record<string, Option>> {
  const { options, takesSettings }: CommandSpec = COMMANDS[name];
  const settings = (takesSettings === undefined ? [] : describeFlags()).map(
    ({ name: flag, summary, fallback }) =>
      [
        flag,
        {
          summary: summary.replaceAll("`", ""),
          value: flag === "config" ? "FILE" : flag === "data" ? "DIR" : "VALUE",
          ...(flag === "config" && { completes: "file" as const }),
          ...(flag === "data" && { completes: "directory" as const }),
          ...(fallback !== undefined && { fallback }),
        },
      ] as const,
  );
  return { ...Object.fromEntries(settings), ...options, help: { summary: "Print this help." } };
}
