// Generates the command-line reference from the table of commands, so that the documentation cannot differ from the program.

import { argumentText, explain, optionText } from "./help.ts";
import { allOptionsOf } from "./lookup.ts";
import type { Option } from "./option.ts";
import { COMMAND_LIST } from "./table.ts";

const HEAD = `# Command line

Every command has \`--help\`. Every command except \`serve\` has \`--json\`; for \`serve\`, RF_LOG_FORMAT selects the form of log messages.
Commands report errors on standard error. With \`--json\` they also print \`{"ok":false,"error":"...","message":"..."}\` on standard output, where \`error\` is a fixed name.
The [exit status](exit-statuses.md) is 64 for wrong arguments and 10 for unusable files.
Commands print colours and progress only on a terminal. \`NO_COLOR\` turns colours off.
On a terminal, client commands and error messages show control characters as escapes such as \`\\u001b\`, also with \`--raw\`. Pipes and files get the exact bytes.
Enum values are case-insensitive. A switch may have a value: \`true\`, \`false\`, \`yes\` or \`no\`, as in \`--dry-run=no\`. Words after \`--\` are not options.
Of an option that is given twice, the last one counts, unless it is repeatable. A note on standard error names what has no effect.
The address of a node in \`--url\` may have a path, for a proxy that serves the node there.

\`ayder docs command-line\` generates this page from the table of commands.
`;

/** The options that several commands have with the same meaning: those of a node, and those of its clients. */
const COMMON = [
  ...Object.entries(allOptionsOf("serve")),
  ...Object.entries(allOptionsOf("topics")).filter(([name]) =>
    ["url", "token", "token-file", "ca", "curl", "json"].includes(name),
  ),
].map(rowOf);

function rowOf([name, option]: readonly [string, Option]): string {
  return `- \`${optionText(name, option)}\`: ${explain(option)}`;
}

/** The text of `docs/reference/command-line.md`. */
export function describeCommands(): string {
  const sections = COMMAND_LIST.map(([name, spec]) => {
    const lines = [`## ayder ${name}`, "", spec.summary];
    if (spec.details !== undefined) lines.push(spec.details);
    const rows = spec.arguments.map((word) => `- \`${argumentText(word)}\`: ${explain(word)}`);
    const common: string[] = [];
    for (const entry of Object.entries(allOptionsOf(name))) {
      if (entry[0] === "help") continue;
      const row = rowOf(entry);
      if (COMMON.includes(row)) common.push(`\`--${entry[0]}\``);
      else rows.push(entry[1].isRequired ? `${row} Required.` : row);
    }
    if (common.length > 0) rows.push(`- [Common options](#common-options): ${common.join(", ")}.`);
    lines.push("", ...rows, "", "```sh", ...spec.examples, "```");
    return lines.join("\n");
  });
  const common = ["## Common options", "", ...COMMON].join("\n");
  return `${HEAD}\n${[common, ...sections].join("\n\n")}\n`;
}
