// Generates shell completion scripts from the table of CLI commands. This file has no code for any specific command.

import { summaryOf } from "./help.ts";
import { allOptionsOf, flagsOf, spellingsOf } from "./lookup.ts";
import type { Argument, CommandSpec, Option } from "./option.ts";
import { COMMAND_LIST, type CommandName, SHELLS } from "./table.ts";

/** A shell for which a completion script can be generated. */
export type Shell = (typeof SHELLS)[number];

/** Whether a completion script exists for the shell with this name. */
export const isShell = (name: string): name is Shell => SHELLS.some((shell) => shell === name);

/** Generates the completion script for a shell. */
export function completionOf(shell: Shell): string {
  if (shell === "bash") return bashScript();
  return shell === "zsh" ? zshScript() : fishScript();
}

const NAMES = COMMAND_LIST.map(([name]) => name);
const valueOptionsOf = (name: CommandName): [string, Option][] =>
  Object.entries(allOptionsOf(name)).filter(([, { value }]) => value !== undefined);
/** The values that shell completion suggests for an argument. Command names are supplied here, because the table of commands cannot refer to itself. */
const choicesOf = ({ name, choices }: Argument): readonly string[] | undefined =>
  name === "command" ? NAMES : choices;

/** The bash code that completes an option's value or a positional argument; undefined when there is nothing to suggest. */
function bashReply({
  choices,
  completes,
}: Pick<Option, "choices" | "completes">): string | undefined {
  if (choices !== undefined) return `COMPREPLY=($(compgen -W "${choices.join(" ")}" -- "$word"))`;
  if (completes === undefined) return undefined;
  const kind = completes === "file" ? "-f" : "-d";
  return `compopt -o filenames 2>/dev/null; COMPREPLY=($(compgen ${kind} -- "$word"))`;
}

function bashScript(): string {
  const words: string[] = [];
  const values: string[] = [];
  const takers: string[] = [];
  const flags: string[] = [];
  const spellings: string[] = [];
  for (const [name, spec] of COMMAND_LIST) {
    for (const other of spellingsOf(name).slice(1)) spellings.push(`${other}) command=${name} ;;`);
    flags.push(`    ${name}) flags="${flagsOf(name).join(" ")}" ;;`);
    for (const [option, of] of valueOptionsOf(name)) {
      takers.push(`"${name} --${option}"`);
      values.push(`    "${name} --${option}") ${bashReply(of) ?? ":"}; return ;;`);
    }
    for (const [i, argument] of spec.arguments.entries()) {
      const reply = bashReply({ ...argument, ...listed(choicesOf(argument)) });
      if (reply !== undefined) words.push(`    "${name} ${i}") ${reply}; return ;;`);
    }
  }
  return `# bash completion of ayder: source <(ayder completion bash)
_ayder() {
  local word=\${COMP_WORDS[COMP_CWORD]} before=\${COMP_WORDS[COMP_CWORD-1]}
  local command="" place=0 i flags taken=""
  COMPREPLY=()
  # Bash splits "--mode=x" into three words.
  if [[ $word == = ]]; then word=""; elif [[ $before == = ]]; then before=\${COMP_WORDS[COMP_CWORD-2]}; fi
  for ((i = 1; i < COMP_CWORD; i++)); do
    if [[ -n $taken ]]; then [[ \${COMP_WORDS[i]} == = ]] || taken=""; continue; fi
    if [[ \${COMP_WORDS[i]} == -* ]]; then
      case "\${command:-serve} \${COMP_WORDS[i]}" in ${takers.join("|")}) taken=1 ;; esac
    elif [[ -z $command ]]; then
      command=\${COMP_WORDS[i]}
      case $command in ${spellings.join(" ")} esac
    else place=$((place + 1)); fi
  done
  case "\${command:-serve} $before" in
${values.join("\n")}
  esac
  if [[ -z $command && $word != -* ]]; then
    COMPREPLY=($(compgen -W "${NAMES.join(" ")}" -- "$word"))
    return
  fi
  if [[ $word != -* ]]; then
    case "$command $place" in
${words.join("\n")}
    esac
  fi
  case "\${command:-serve}" in
${flags.join("\n")}
  esac
  COMPREPLY=($(compgen -W "$flags" -- "$word"))
}
complete -F _ayder ayder`;
}

const listed = (
  choices: readonly string[] | undefined,
): { readonly choices?: readonly string[] } => (choices === undefined ? {} : { choices });

/** Quotes a text with single quotes, for zsh and fish. */
const quoted = (text: string): string => `'${text.replaceAll("'", "'\\''")}'`;

/** Escapes brackets and colons, which have a meaning in zsh descriptions. */
const plain = (text: string): string => text.replaceAll(/[[\]:]/g, (mark) => `\\${mark}`);

function zshScript(): string {
  const action = ({ choices, completes }: Pick<Option, "choices" | "completes">): string => {
    if (choices !== undefined) return `(${choices.join(" ")})`;
    if (completes === undefined) return " ";
    return completes === "file" ? "_files" : "_files -/";
  };
  const cases = COMMAND_LIST.map(([name, spec]) => {
    const options = Object.entries(allOptionsOf(name)).map(([option, of]) =>
      quoted(
        `${of.repeats === undefined ? "" : "*"}--${option}[${plain(summaryOf(of))}]${of.value === undefined ? "" : `:${of.value}:${action(of)}`}`,
      ),
    );
    const words = spec.arguments.map((argument, i) =>
      quoted(
        `${i + 1}:${argument.name}:${action({ ...argument, ...listed(choicesOf(argument)) })}`,
      ),
    );
    return `    ${spellingsOf(name).join("|")}) _arguments ${[...options, ...words].join(" ")} ;;`;
  });
  const names = COMMAND_LIST.map(([name, { summary }]) => quoted(`${name}:${plain(summary)}`));
  return `#compdef ayder
# zsh completion of ayder: ayder completion zsh > a file _ayder in a directory of $fpath
_ayder() {
  local -a commands
  commands=(${names.join(" ")})
  if (( CURRENT == 2 )) && [[ $words[2] != -* ]]; then _describe command commands; return; fi
  local name=serve
  if [[ $words[2] != -* ]]; then name=$words[2]; shift words; (( CURRENT-- )); fi
  case $name in
${cases.join("\n")}
  esac
}
if [[ $funcstack[1] == _ayder ]]; then _ayder "$@"; else compdef _ayder ayder; fi`;
}

function fishScript(): string {
  const lines = [
    "# fish completion of ayder: ayder completion fish > ~/.config/fish/completions/ayder.fish",
    "complete -c ayder -f",
  ];
  const extra = ({ choices, completes }: Pick<Option, "choices" | "completes">): string => {
    if (choices !== undefined) return ` -a ${quoted(choices.join(" "))}`;
    if (completes === undefined) return "";
    return completes === "file" ? " -F" : " -a '(__fish_complete_directories)'";
  };
  for (const [name, { summary, arguments: words }] of COMMAND_LIST as readonly [
    CommandName,
    CommandSpec,
  ][]) {
    lines.push(`complete -c ayder -n __fish_use_subcommand -a ${name} -d ${quoted(summary)}`);
    const isThis =
      name === "serve"
        ? `'__fish_use_subcommand; or __fish_seen_subcommand_from serve'`
        : `'__fish_seen_subcommand_from ${spellingsOf(name).join(" ")}'`;
    for (const [option, of] of Object.entries(allOptionsOf(name))) {
      // In fish, `-x` completes only the suggested values; `-r` completes file names, too.
      const kind = of.completes === "file" ? "-r" : "-x";
      const takes = of.value === undefined ? "" : ` ${kind}${extra(of)}`;
      lines.push(`complete -c ayder -n ${isThis} -l ${option}${takes} -d ${quoted(summaryOf(of))}`);
    }
    for (const argument of words) {
      const offered = extra({ ...argument, ...listed(choicesOf(argument)) });
      if (offered !== "") lines.push(`complete -c ayder -n ${isThis}${offered}`);
    }
  }
  return lines.join("\n");
}
