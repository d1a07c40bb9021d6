// Generates the index of commands from the table of commands, so that the documentation cannot differ from the program.

import { explain, optionText } from "./help.ts";
import { allOptionsOf } from "./lookup.ts";
import type { Option } from "./option.ts";
import { COMMAND_LIST } from "./table.ts";

const HEAD = `# Command line

This page lists the commands, with examples. \`ayder COMMAND --help\` explains a command with all its arguments and options.

Every command except \`serve\` has \`--json\`; for \`serve\`, RF_LOG_FORMAT selects the form of log messages.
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
    const examples = ["```sh", ...spec.examples, "```"].join("\n");
    return [`## ayder ${name}`, spec.summary, examples].join("\n\n");
  });
  const common = ["## Common options", "", ...COMMON].join("\n");
  return `${HEAD}\n${[...sections, common].join("\n\n")}\n`;
}
