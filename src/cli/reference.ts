// Generates the command-line reference from the table of commands, so that the documentation cannot differ from the program.

import { argumentText, explain, optionText, usageOf } from "./help.ts";
import { allOptionsOf } from "./lookup.ts";
import { COMMAND_LIST } from "./table.ts";

const HEAD = `# Command line

Every command has \`--help\`. Every command except \`serve\` has \`--json\`; for \`serve\`, RF_LOG_FORMAT selects the form of log messages.
Commands report errors on standard error. With \`--json\` they also print \`{"ok":false,"error":"...","message":"..."}\` on standard output, where \`error\` is a fixed name.
The exit status is 64 for wrong arguments and 10 for unusable files. The message for an unknown option suggests the most similar known option.
Commands print colours and progress only on a terminal. \`NO_COLOR\` turns colours off.
On a terminal, client commands and error messages show control characters as escapes such as \`\\u001b\`, also with \`--raw\`. Pipes and files get the exact bytes.
Words of a fixed list may have any letter case. A switch may have a value: \`true\`, \`false\`, \`yes\` or \`no\`, as in \`--dry-run=no\`. Words after \`--\` are not options.
The address of a node in \`--url\` may have a path, for a proxy that serves the node there.
[Exit statuses](exit-statuses.md) lists all of them.

\`ayder docs command-line\` generates this page from the table of commands.
`;

/** The text of `docs/reference/command-line.md`. */
export function describeCommands(): string {
  const sections = COMMAND_LIST.map(([name, facts]) => {
    const lines = [`## ayder ${name}`, "", facts.summary];
    if (facts.details !== undefined) lines.push(facts.details);
    lines.push("", "```text", usageOf(name), "```", "", "| argument | meaning |", "| --- | --- |");
    for (const word of facts.arguments)
      lines.push(`| \`${argumentText(word)}\` | ${explain(word)} |`);
    for (const [option, of] of Object.entries(allOptionsOf(name)))
      lines.push(`| \`${optionText(option, of)}\` | ${explain(of)} |`);
    lines.push("", "```sh", ...facts.examples, "```");
    return lines.join("\n");
  });
  return `${HEAD}\n${sections.join("\n\n")}\n`;
}
