// What the checks of the configuration report: problems, with which a node does not start, and notices.

/** One problem in the configuration. */
export interface ConfigProblem {
  readonly variable: string;
  /** The invalid value of the setting, as the operator gave it. Never contains a secret. */
  readonly value: string;
  /** The accepted values of the setting, in words. */
  readonly range: string;
}

/** A notice for the operator, in the form of a log event. */
export interface ConfigNotice {
  readonly level: "info" | "warn";
  readonly event: string;
  readonly fields: Readonly<Record<string, string>>;
}

/** The problems and notices that the checks found. */
export interface Findings {
  readonly problems: ConfigProblem[];
  readonly notices: ConfigNotice[];
}
