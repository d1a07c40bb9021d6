// Describes the settings from their schema, for help, shell completion and the reference.

import { defaultOf, descriptionOf, specOf, VARIABLES } from "./schema.ts";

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
