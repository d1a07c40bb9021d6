// The types of the table of CLI commands: options, arguments and commands, and the types of their parsed values.

/** The definition of a command-line option. An option without `value` is a boolean switch. */
export interface Option {
  /** What the command-line option does, in one sentence for the help text. */
  readonly summary: string;
  /** The placeholder for the option's value in help texts. */
  readonly value?: string;
  /** The default value of the command-line option. */
  readonly fallback?: string;
  /** An environment variable that sets the default of the command-line option. */
  readonly variable?: string;
  /** Another option that, on the command line, switches `variable` off. */
  readonly variableYieldsTo?: string;
  readonly isRequired?: true;
  /** The only values that the command-line option accepts. */
  readonly choices?: readonly string[];
  /** Restricts the option's value to a whole number from a minimum to a maximum. */
  readonly range?: readonly [number, number];
  readonly completes?: Completes;
  /** What a repeated option gives: a list of its values, or one text with commas. Default: its last value, with a note. */
  readonly repeats?: "list" | "commas";
  /** The only actions of the command that use the option. */
  readonly actions?: readonly string[];
  /** The only values of `--mode` that use the option. */
  readonly modes?: readonly string[];
  /** The only kind of first argument that uses the option. */
  readonly source?: Source;
  /** Other options that have no effect with this one. */
  readonly overrules?: readonly string[];
  /** Another option without which this one has no effect. */
  readonly needs?: string;
  /** Another option with which this one has no effect. */
  readonly yieldsTo?: string;
}

/** What a command reads: a node by its address, a bucket, or a file or directory. */
export type Source = "node" | "bucket" | "file";

/** What shell completion suggests as the option's value. */
export type Completes = "file" | "directory";

/** The definition of a positional command-line argument. */
export interface Argument {
  readonly name: string;
  readonly summary: string;
  readonly isOptional?: true;
  readonly choices?: readonly string[];
  /** Set if other words than the `choices` are allowed too. */
  readonly isOpen?: true;
  /** Set if the argument takes all remaining words of the command line. Words that begin with a dash must come after `--`. */
  readonly isList?: true;
  /** Set if the command-line argument is the URL of a node. */
  readonly isUrl?: true;
  /** The only actions of the command that use the argument. */
  readonly actions?: readonly string[];
  readonly completes?: Completes;
}

/** The definition of a CLI command: its help text, arguments and options. */
export interface CommandSpec {
  /** What the CLI command does, in one sentence for the help text. */
  readonly summary: string;
  /** A longer description for the help text of the CLI command. Empty lines separate its paragraphs. */
  readonly details?: string;
  readonly arguments: readonly Argument[];
  readonly options: Readonly<Record<string, Option>>;
  /** Set if the CLI command also accepts the settings of a node, with the same flags as `ayder serve`. */
  readonly takesSettings?: true;
  /** Example command lines for the help text. */
  readonly examples: readonly string[];
}

/** The type of a command-line option's parsed value. */
export type ValueOf<Of extends Option> = Of extends { readonly repeats: "list" }
  ? readonly string[]
  : Of extends { readonly value: string }
    ? (
        Of extends { readonly range: readonly [number, number] }
          ? number
          : string
      ) extends infer Read
      ? Of extends { readonly fallback: string } | { readonly isRequired: true }
        ? Read
        : Read | undefined
      : never
    : boolean;

/** The types of the parsed options of a CLI command. */
export type Values<Spec extends CommandSpec> = {
  readonly [Name in keyof Spec["options"]]: ValueOf<Spec["options"][Name]>;
};
