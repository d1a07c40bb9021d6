// Generates the configuration reference from the schema, so that the documentation cannot differ from the program.

import { defaultOf, descriptionOf, specOf, VARIABLES } from "./schema.ts";

const HEAD = `# Configuration

Flags override environment variables, which override a TOML file (\`--config PATH\`), which overrides the defaults.
In the file, write a name in lower case, with or without \`rf_\`: \`data_dir = "/var/lib/ayder"\`.
Numbers are whole. Sizes may have a unit: KiB, MiB and GiB (steps of 1024), or kB, MB and GB (steps of 1000). So may durations: \`500ms\`, \`10s\`, \`1h30m\`, \`7d\`. In the file, both then need quotes.
For 0 and 1, a switch also takes no and yes, false and true, or off and on.
Words such as \`yes\` or \`debug\` take any letter case. The file and PEM files must be in UTF-8, or in UTF-16 with a byte order mark, and may have any line ends.
The node drops quotes, spaces and line ends around a value. It keeps them, and warns, in \`RF_HA_SECRET\` and in the path of a directory or file that exists under exactly that name. A token in quotes is valid with and without them.
The node checks all settings at start and reports all problems at once.
For an unknown \`RF_\` variable it logs a warning with the most similar known name.
\`--workers N\` and \`--aof MODE\` are accepted for compatibility and have no effect.

\`bun run docs\` generates this page from the schema.
`;

/** The metadata of one setting, as the configuration reference shows it. */
export interface SettingInfo {
  readonly variable: string;
  readonly description: string;
  readonly range: string;
  readonly fallback: string | undefined;
  readonly flag: string | undefined;
}

/** The metadata of every setting, in the order of the configuration schema. */
export const describeSettings = (): readonly SettingInfo[] =>
  VARIABLES.map((variable) => {
    const { range, flag } = specOf(variable);
    const description = descriptionOf(variable);
    return { variable, description, range, fallback: defaultOf(variable), flag };
  });

/** A range without the spellings of units and switches, which the head of the page gives once. */
const shortRange = (range: string): string =>
  range
    .replace(/^a whole number from /, "")
    .replace(/, or such a size .*/, " bytes")
    .replace(/, or such a duration .*/, " ms")
    .replace(/^0 or 1, also .*/, "0 or 1");

/** The text of \`docs/reference/configuration.md\`. */
export function describeConfig(): string {
  const sections = describeSettings().map(({ variable, description, range, fallback, flag }) => {
    const details = [`Range: ${shortRange(range)}.`];
    if (fallback !== undefined) details.push(`Default: \`${fallback}\`.`);
    if (flag !== undefined) details.push(`Flag: \`${flag}\`.`);
    return [`## ${variable}`, description, details.join(" ")].join("\n\n");
  });
  return `${HEAD}\n${sections.join("\n\n")}\n`;
}

/** A command-line flag that sets a configuration variable, as help and shell completion show it. */
export interface SettingFlag {
  /** The name of the command-line flag without its leading dashes. */
  readonly name: string;
  readonly summary: string;
  readonly fallback: string | undefined;
}

/** The flags of `ayder serve`, and of every command that accepts the same settings. */
export function describeFlags(): readonly SettingFlag[] {
  const config = {
    name: "config",
    summary: "A TOML file with settings.",
    fallback: undefined,
  };
  const others = describeSettings().flatMap(({ flag, description, fallback }) =>
    flag === undefined ? [] : [{ name: flag.slice("--".length), summary: description, fallback }],
  );
  return [config, ...others];
}
