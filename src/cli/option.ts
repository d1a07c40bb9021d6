// The types of the table of commands: options, arguments and commands, and the types of their parsed values.

/** An option. Without `value` it is a switch. */
export interface Option {
  /** What the option does, in one sentence. */
  readonly summary: string;
  /** The placeholder for the value in help texts. */
  readonly value?: string;
  /** The value of the option when it is not given. */
  readonly fallback?: string;
  /** An environment variable that sets the option's default. */
  readonly variable?: string;
  readonly isRequired?: true;
  /** The only values that the option accepts. */
  readonly choices?: readonly string[];
  /** Restricts the option's value to a whole number from a minimum to a maximum. */
  readonly range?: readonly [number, number];
  readonly completes?: Completes;
}

/** What shell completion suggests as the option's value. */
export type Completes = "file" | "directory";

/** A positional argument. */
export interface Argument {
  readonly name: string;
  readonly summary: string;
  readonly isOptional?: true;
  readonly choices?: readonly string[];
  /** The argument takes all remaining words. Words that begin with a dash must come after `--`. */
  readonly isList?: true;
  /** Set if the argument is the URL of a node. */
  readonly isUrl?: true;
  readonly completes?: Completes;
}

/** The definition of a command: its help text, arguments and options. */
export interface CommandFacts {
  /** What the command does, in one sentence. */
  readonly summary: string;
  /** More sentences for the help of the command. */
  readonly details?: string;
  readonly arguments: readonly Argument[];
  readonly options: Readonly<Record<string, Option>>;
  /** The command also accepts the settings of a node, as the same flags as `serve`. */
  readonly takesSettings?: true;
  /** Command lines for the help text. */
  readonly examples: readonly string[];
}

/** The type of an option's parsed value. */
export type ValueOf<Of extends Option> = Of extends { readonly value: string }
  ? (Of extends { readonly range: readonly [number, number] } ? number : string) extends infer Read
    ? Of extends { readonly fallback: string } | { readonly isRequired: true }
      ? Read
      : Read | undefined
    : never
  : boolean;

/** The types of the parsed options of a command. */
export type Values<Facts extends CommandFacts> = {
  readonly [Name in keyof Facts["options"]]: ValueOf<Facts["options"][Name]>;
};
