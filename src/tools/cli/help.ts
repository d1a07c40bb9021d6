// Generates the help texts from the table of CLI commands.

import { listOf } from "../../base/lib/text/words.ts";
import { allOptionsOf } from "./lookup.ts";
import type { Argument, CommandSpec, Option } from "./option.ts";
import { COMMAND_GROUPS, COMMANDS, type CommandName } from "./table.ts";
import type { Style } from "./terminal.ts";

/** The width of a help text. */
const LINE_CHARS_MAX = 100;

/** The usage line, with optional options in brackets: `Usage: ayder backup <from> <file> [--token TOKEN] [--json]`. */
export const usageOf = (name: CommandName): string => usagePartsOf(name).join(" ");

function usagePartsOf(name: CommandName): readonly string[] {
  const { arguments: words }: CommandSpec = COMMANDS[name];
  const parts = words.map(argumentText);
  for (const [option, spec] of Object.entries(allOptionsOf(name))) {
    if (option === "help") continue;
    const text = optionText(option, spec);
    parts.push(spec.isRequired ? text : `[${text}]`);
  }
  const shown = name === "serve" ? "[serve]" : name;
  return ["Usage: ayder", shown, ...parts];
}

/** The summary of an option or argument, after the actions that it is for. */
export const summaryOf = ({ summary, actions }: Pick<Option, "summary" | "actions">): string =>
  actions === undefined
    ? summary
    : `For ${listOf(actions, "and")}: ${summary.charAt(0).toLowerCase()}${summary.slice(1)}`;

/** The summary of an option or argument, with its choices, range and default. */
function explain(of: Option): string {
  const { choices, range, fallback, variable, repeats } = of;
  const summary = summaryOf(of);
  const details: string[] = [];
  if (choices !== undefined) details.push(listOf(choices));
  if (range !== undefined) details.push(`${range[0]} to ${range[1]}`);
  const first = variable === undefined ? "" : `${variable}, or `;
  if (fallback !== undefined && fallback !== "") details.push(`default ${first}${fallback}`);
  if (repeats !== undefined) details.push("repeatable");
  return details.length === 0 ? summary : `${summary} (${details.join("; ")})`;
}

/** Formats a command-line option for the help text, as the user types it. */
const optionText = (name: string, { value }: Option): string =>
  value === undefined ? `--${name}` : `--${name} ${value}`;

/** Formats a positional argument as the usage line shows it. */
export const argumentText = (argument: Argument): string => {
  const { name, isOptional, isList, completes, choices } = argument;
  // The words of a command often begin with a dash, and the names of files and pages do not.
  const dashes = completes === "file" || choices !== undefined ? "" : "-- ";
  const text = isList ? `${dashes}<${name}>...` : `<${name}>`;
  return isOptional ? `[${text}]` : text;
};

/** Returns the help text of one CLI command. */
export function helpOf(name: CommandName, style: Style): string {
  const { summary, details, arguments: words, examples }: CommandSpec = COMMANDS[name];
  const title = `ayder ${name}`;
  const lines = [wrapped(`${title}: ${summary}`.split(" ")).replace(title, style.bold(title))];
  for (const paragraph of details?.split("\n\n") ?? [])
    lines.push("", wrapped(paragraph.split(" ")));
  lines.push("", wrapped(usagePartsOf(name), "Usage: ".length));
  if (words.length > 0)
    lines.push(
      "",
      style.bold("Arguments"),
      ...inColumns(words.map((word) => [argumentText(word), explain(word)])),
    );
  const options = Object.entries(allOptionsOf(name));
  lines.push("", style.bold("Options"));
  lines.push(
    ...inColumns(options.map(([option, spec]) => [optionText(option, spec), explain(spec)])),
  );
  lines.push("", style.bold("Examples"), ...examples.map((line) => `  ${line}`));
  return lines.join("\n");
}

/** Returns the overview in the CLI's help, which lists all commands in their groups. */
export function overview(style: Style): string {
  const width = Math.max(...Object.keys(COMMANDS).map(({ length }) => length));
  return [
    "Ayder: an HTTP-native durable event log",
    "",
    "Usage: ayder [command] [options]",
    "",
    ...Object.entries(COMMAND_GROUPS).flatMap(([title, names]) => [
      style.bold(title),
      ...inColumns(names.map((name) => [name.padEnd(width), COMMANDS[name].summary])),
      "",
    ]),
    "For options and examples of a command: ayder help <command>",
  ].join("\n");
}

function inColumns(rows: readonly (readonly [string, string])[]): readonly string[] {
  const width = Math.max(...rows.map(([left]) => left.length));
  return rows.map(([left, right]) =>
    wrapped([`  ${left.padEnd(width)} `, ...right.split(" ")], width + 4),
  );
}

/** Joins words to lines. All lines but the first begin with `indent` spaces. */
function wrapped([first = "", ...words]: readonly string[], indent = 0): string {
  let [done, line] = ["", first];
  for (const word of words) {
    if (line.length + word.length < LINE_CHARS_MAX) line += ` ${word}`;
    else [done, line] = [`${done}${line}\n`, " ".repeat(indent) + word];
  }
  return done + line;
}
