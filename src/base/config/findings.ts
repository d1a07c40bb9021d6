// The results of checking the configuration: problems, which keep a node from starting, and notices, which are only logged.

/** An error in the configuration, which keeps the node from starting. */
export interface ConfigProblem {
  readonly variable: string;
  /** The invalid value of the setting, as the operator gave it. Never contains a secret. */
  readonly value: string;
  /** The accepted values of the setting, in words. */
  readonly range: string;
}

/** A notice about the configuration for the operator, in the form of a log event. */
export interface ConfigNotice {
  readonly level: "info" | "warn";
  readonly event: string;
  readonly fields: Readonly<Record<string, string>>;
}

/** The problems and notices that the checks of the configuration found. */
export interface Findings {
  readonly problems: ConfigProblem[];
  readonly notices: ConfigNotice[];
}
