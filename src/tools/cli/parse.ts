// Parses the command line according to the table of commands.

import { parseArgs } from "node:util";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { nearestOf } from "../../base/lib/text/nearest.ts";
import { bareValue } from "../../base/lib/text/user-text.ts";
import { flagIn, listOf, wordIn } from "../../base/lib/text/words.ts";
import { usageOf } from "./help.ts";
import { commandOf, flagsOf, unknownCommand } from "./lookup.ts";
import type { CommandSpec, Option, Source, Values } from "./option.ts";
import { COMMANDS, type CommandName } from "./table.ts";

/** The CLI command to run, and its arguments. */
export interface Command {
  readonly name: CommandName;
  readonly argv: readonly string[];
  /** Whether to print the help of the command instead of running it. */
  readonly isHelp: boolean;
}

/** Finds the command that a command line names. Returns an error message on failure. */
export function parseCommand(argv: readonly string[]): Result<Command, string> {
  const [first = "serve", ...rest] = argv;
  const isHelp = hasSwitch(argv, "--help") || hasSwitch(argv, "-h");
  if (first.startsWith("-")) {
    if (first === "--version" || first === "-v")
      return succeed({ name: "version", argv: rest, isHelp });
    const isOverview = first === "--help" || first === "-h";
    return succeed({ name: isOverview ? "help" : "serve", argv, isHelp });
  }
  const name = commandOf(first);
  if (name === undefined) return fail(unknownCommand(first));
  return succeed({ name, argv: rest, isHelp });
}

/** Whether a command line turns on a switch. The words after `--` are not options. */
export function hasSwitch(argv: readonly string[], flag: string): boolean {
  const end = argv.indexOf("--");
  return argv
    .slice(0, end < 0 ? undefined : end)
    .some(
      (word) =>
        word === flag || (word.startsWith(`${flag}=`) && flagIn(word.slice(flag.length + 1))),
    );
}

/** The parsed options and positional arguments of a CLI command. */
export interface Given<Name extends CommandName> {
  readonly values: Values<(typeof COMMANDS)[Name]>;
  /** The positional arguments of the command line. The parser has checked that all required arguments are present. */
  readonly words: readonly string[];
  /** The options that the command line or the environment sets. */
  readonly named: ReadonlySet<string>;
  /** The parts of the command line that have no effect, each as a sentence for the user. */
  readonly notes: readonly string[];
}

/**
 * Parses the arguments of a CLI command. A failure lists all problems, one per line.
 * @param env Environment variables, which set the defaults of some options.
 */
export function parseArguments<Name extends CommandName>(
  name: Name,
  argv: readonly string[],
  env: Readonly<Record<string, string | undefined>> = {},
): Result<Given<Name>, string> {
  const spec: CommandSpec = COMMANDS[name];
  const read = readTokens(name, spec, argv);
  const problems = [...read.problems];
  const values: Record<string, boolean | number | string | readonly string[] | undefined> = {};
  const named = new Set<string>();
  for (const [option, of] of Object.entries(spec.options)) {
    const isOverruled = read.values.has(of.variableYieldsTo ?? "");
    const set = isOverruled ? "" : bareValue(env[of.variable ?? ""] ?? "");
    const all = read.values.get(option) ?? [];
    if (all.length > 0 || set !== "") named.add(option);
    const last = of.repeats === "commas" && all.length > 0 ? [...new Set(all)].join() : all.at(-1);
    const typed = last ?? (set === "" ? of.fallback : set);
    const text = typed && chosen(of, typed);
    if (of.repeats === "list") {
      values[option] = all;
    } else if (of.value === undefined) {
      values[option] = flagIn(last ?? "") === true;
    } else if (text === undefined) {
      if (of.isRequired) problems.push(`--${option} ${of.value} is missing`);
      values[option] = undefined;
    } else {
      const wrong = wrongOf(of, text);
      if (wrong !== undefined) problems.push(`--${option} ${text}: must be ${wrong}`);
      values[option] = of.range === undefined ? text : Number(text);
    }
  }
  const words = read.words.map((word, i) =>
    spec.arguments[i]?.isUrl ? addressOf(word) : chosen(spec.arguments[i], word),
  );
  problems.push(...wrongWords(spec, words));
  if (problems.length > 0) return fail([...problems, usageOf(name)].join("\n"));
  const notes = unusedIn(spec, read.values, values, words);
  return succeed({ values: values as Values<(typeof COMMANDS)[Name]>, words, named, notes });
}

/** Names what a valid command line has in vain. It is not refused, because scripts may rely on that. No note shows a value, which may be a secret. */
function unusedIn(
  spec: CommandSpec,
  typed: Read["values"],
  values: Readonly<Record<string, unknown>>,
  words: readonly string[],
): readonly string[] {
  const notes: string[] = [];
  // An action that may be left out is `list`.
  const [action = "list"] = words;
  const checkAction = (name: string, actions: Option["actions"]): void => {
    if (actions?.includes(action) === false)
      notes.push(`${name} is ignored: it is only for ${listOf(actions, "and")}`);
  };
  const isOn = (option: string): boolean => typed.has(option) && values[option] !== false;
  const options = Object.entries(spec.options);
  for (const [option, { repeats, actions, modes, source, needs, yieldsTo }] of options) {
    if (repeats === undefined && new Set(typed.get(option)).size > 1)
      notes.push(`--${option} is given more than once: only the last one counts`);
    if (!isOn(option)) continue;
    const [stronger] =
      options.find(
        ([other, { overrules }]) =>
          isOn(other) && (other === yieldsTo || overrules?.includes(option)),
      ) ?? [];
    if (source !== undefined && source !== sourceOf(words[0] ?? ""))
      notes.push(`--${option} is ignored: it is only for ${SOURCES[source]}`);
    else if (stronger !== undefined) notes.push(`--${option} is ignored, because of --${stronger}`);
    else if (needs !== undefined && !isOn(needs))
      notes.push(`--${option} is ignored without --${needs}`);
    else if (modes?.includes(String(values["mode"])) === false)
      notes.push(`--${option} is ignored: it is only for --mode ${listOf(modes)}`);
    else checkAction(`--${option}`, actions);
  }
  for (const { name, actions } of spec.arguments.slice(0, words.length))
    checkAction(`<${name}>`, actions);
  return notes;
}

const SOURCES: Readonly<Record<Source, string>> = {
  node: "the address of a node",
  bucket: "a backup in a bucket",
  file: "a backup in a file",
};

function sourceOf(word: string): Source {
  if (/^s3:\/\//i.test(word)) return "bucket";
  return nodesIn(word) === undefined ? "file" : "node";
}

/** The choice that a word means in any letter case; otherwise the word itself. */
const chosen = (of: Pick<Option, "choices"> | undefined, word: string): string =>
  wordIn(of?.choices ?? [], word) ?? word;

/** Turns a node's address, as a user types it, into a URL: `localhost:1109` means plain HTTP. */
export const addressOf = (text: string): string =>
  /^[^/]+:\d+$/.test(text) ? `http://${text}` : text;

/** The nodes of a list of addresses with commas. Undefined unless all are HTTP or HTTPS addresses. */
export function nodesIn(text: string): readonly [URL, ...URL[]] | undefined {
  const parts = text.split(",").filter((part) => part.trim() !== "");
  const [first, ...others] = parts.map((part) => URL.parse(addressOf(part.trim())));
  const isNode = (url: URL | null | undefined): url is URL => /^https?:$/.test(url?.protocol ?? "");
  return isNode(first) && others.every(isNode) ? [first, ...others] : undefined;
}

/**
 * Splits the arguments of a command that also accepts the settings of a node: `own` has the command's own options, and
 * `settings` has the rest, which the configuration parses.
 */
export function partArguments(
  name: CommandName,
  argv: readonly string[],
): { readonly own: readonly string[]; readonly settings: readonly string[] } {
  const { options }: CommandSpec = COMMANDS[name];
  const own: string[] = [];
  const settings: string[] = [];
  for (let i = 0; i < argv.length; i++) {
    const word = argv[i] ?? "";
    const [flag = ""] = word.split("=");
    const option = Object.entries(options).find(([known]) => flag === `--${known}`)?.[1];
    (option === undefined ? settings : own).push(word);
    const isValueNext = option?.value !== undefined && word === flag && i + 1 < argv.length;
    if (isValueNext) own.push(argv[++i] ?? "");
  }
  return { own, settings };
}

interface Read {
  /** The values of each given option, in their order. The value of a boolean switch is `true` unless one is given. */
  readonly values: Map<string, string[]>;
  readonly words: string[];
  readonly problems: string[];
}

/** An argument that begins with a comment of SQL: the name of an option has no space or line break. */
const SQL_COMMENT = /^--(?:\s|[^=]*\n)/;

function readTokens(name: CommandName, spec: CommandSpec, argv: readonly string[]): Read {
  const options = Object.fromEntries(
    Object.entries(spec.options).map(
      ([option, { value }]) =>
        [option, { type: value === undefined ? "boolean" : "string" }] as const,
    ),
  );
  const { tokens } = parseArgs({
    args: [...argv],
    options,
    strict: false,
    allowPositionals: true,
    tokens: true,
  });
  const read: Read = { values: new Map(), words: [], problems: [] };
  // The word after an unknown option may be that option's value and a secret, so no error message repeats the word.
  let isValueOfUnknown = false;
  for (const token of tokens) {
    const word = argv[token.index] ?? "";
    if (token.kind === "option" && SQL_COMMENT.test(word)) {
      read.words.push(word);
      continue;
    }
    if (token.kind === "positional" && !isValueOfUnknown) read.words.push(token.value);
    isValueOfUnknown =
      token.kind === "option" && !(token.name in spec.options) && token.value === undefined;
    if (token.kind !== "option") continue;
    const option = spec.options[token.name];
    const takesValue = option?.value !== undefined;
    if (option === undefined || !token.rawName.startsWith("--"))
      read.problems.push(unknownOption(name, token.rawName));
    else if (!takesValue && flagIn(token.value ?? "true") === undefined)
      read.problems.push(`${token.rawName} takes no value, or true, false, yes or no`);
    // A word that begins with a dash is accepted as a value only after `=`, as in `--option=-value`.
    else if (
      takesValue &&
      (token.value === undefined || (!token.inlineValue && token.value.startsWith("-")))
    )
      read.problems.push(`${token.rawName} needs a value: ${option.value}`);
    else read.values.getOrInsert(token.name, []).push(token.value ?? "true");
  }
  return read;
}

const unknownOption = (name: CommandName, option: string): string =>
  `Unknown option ${option}: the nearest is ${nearestOf(option, flagsOf(name))}`;

function wrongOf({ choices, range }: Option, text: string): string | undefined {
  if (choices !== undefined && !choices.includes(text)) return listOf(choices);
  if (range === undefined) return undefined;
  const [minimum, maximum] = range;
  const number = Number(text);
  const isRight = /^\d+$/.test(text) && number >= minimum && number <= maximum;
  return isRight ? undefined : `a whole number from ${minimum} to ${maximum}`;
}

function wrongWords(spec: CommandSpec, words: readonly string[]): readonly string[] {
  const problems: string[] = [];
  for (const [i, { name, isOptional, isOpen, choices, isUrl }] of spec.arguments.entries()) {
    const word = words[i];
    if (word === undefined) {
      if (!isOptional) problems.push(`<${name}> is missing`);
    } else if (choices !== undefined && !isOpen && !choices.includes(word)) {
      problems.push(`<${name}> ${word}: must be ${listOf(choices)}`);
    } else if (isUrl && !/^https?:$/.test(URL.parse(word)?.protocol ?? "")) {
      problems.push(`<${name}> ${word}: must be an http or https address`);
    }
  }
  if (spec.arguments.at(-1)?.isList) return problems;
  for (const word of words.slice(spec.arguments.length))
    problems.push(`Unexpected argument ${word}`);
  return problems;
}
