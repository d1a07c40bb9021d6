// Collects settings as text from flags, environment variables and a TOML file, and refuses names that are not understood.

import { nearestOf } from "../lib/text/nearest.ts";
import { bareValue, UNICODE } from "../lib/text/user-text.ts";
import { parseAddress } from "./fields.ts";
import type { ConfigNotice, ConfigProblem, Findings } from "./findings.ts";
import { isOfService, settingNear } from "./near-names.ts";
import { ConfigSchema, VARIABLES, type Variable } from "./schema.ts";
import { meantValue, strayNotices } from "./stray-text.ts";
import { TABLE_VARIABLES } from "./tables.ts";
import { parseToml } from "./toml.ts";

/** The configuration variable that each command-line flag sets. */
const FLAGS: Readonly<Record<string, Variable>> = {
  "--port": "RF_HTTP_PORT",
  "-p": "RF_HTTP_PORT",
  "--http": "RF_HTTP_ADDR",
  "--kafka": "RF_KAFKA_ADDR",
  "--data": "RF_DATA_DIR",
  "--log-level": "RF_LOG_LEVEL",
};

/** Flags that are accepted for compatibility and have no effect: one process serves, and the log is always synced. */
const IGNORED_FLAGS: Readonly<Record<string, string>> = {
  "--workers": "One thread serves all connections",
  "--aof": "The log is always written and synced before a reply",
};

/** Refused, because ignoring it would change what a repeated `Idempotency-Key` stores. */
const COMPAT_REMOVED: ConfigProblem = {
  variable: "RF_COMPAT",
  value: "",
  range:
    "removed, because it no longer exists. First make your programs send a new Idempotency-Key header with each write, or none, and accept CRLF at the end of CSV lines",
};

/** A TOML table as a text. A node that was started with a table as `data_dir` may have its data in a directory of this name. */
const TABLE_TEXT = "[object Object]";

/** The inputs from which the configuration is loaded: flags, environment variables, files and facts about the machine. */
export interface ConfigInput {
  /** The command-line flags, without the program's name and the command. */
  readonly argv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  /** Reads a file as text; undefined when the file cannot be read. */
  readonly readFile: (path: string) => string | undefined;
  /** Whether a path names a file or a directory. Undefined: none does. */
  readonly exists?: (path: string) => boolean;
  /** Memory of the machine, or the memory limit of the container. Undefined: not known, and 4 GiB are assumed. */
  readonly memoryBytes?: number;
  /**
   * The memory that the runtime reports, which can miss a limit. If it is more than `memoryBytes`, the limits of the key-value
   * store follow it: stored keys may have been accepted under those limits, and must still fit.
   */
  readonly reportedMemoryBytes?: number;
  /** Whether the machine can listen on IPv6. Undefined counts as true. */
  readonly hasIpv6?: () => boolean;
  /** Whether log messages go to a terminal. Undefined counts as false. */
  readonly isTerminal?: boolean;
  /** Number of processors that this process may use. Undefined: not known, and one is assumed. */
  readonly processors?: number;
  /**
   * Unix time at which certificates must be valid. Undefined: a node may start with an expired certificate and wait for a
   * new one.
   */
  readonly nowMs?: number;
}

/** The unparsed values of settings, by the name of their environment variable. */
type Values = Partial<Record<string, string>>;

/** The merged settings from flags, environment and configuration file. */
export interface Sources extends Findings {
  readonly values: Record<string, string>;
  /** Path of the configuration file that `--config` names. */
  filePath?: string;
}

/** Reads the settings from all sources. Environment variables override the configuration file, and flags override both. */
export function readSources(input: ConfigInput): Sources {
  const found: Sources = { values: {}, notices: [], problems: [] };
  const flags = readFlags(input.argv, found);
  const { exists = () => false } = input;
  const meant = (source: Values): [string, string][] =>
    Object.entries(source).map(([name, text = ""]) => [
      name,
      meantValue(name as Variable, text, exists),
    ]);
  const given = flags["--config"];
  if (given !== undefined) {
    const path = exists(given) ? given : bareValue(given);
    found.filePath = path;
    overrule(found, Object.fromEntries(meant(readToml(path, input, found))));
  }
  // Ignore empty environment variables: shells and compose files use them for "not set".
  const variables = meant(readEnvironment(input.env, found)).filter(([, text]) => text !== "");
  overrule(found, Object.fromEntries(variables));
  const flagged: Values = {};
  for (const [flag, variable] of Object.entries(FLAGS))
    if (flags[flag] !== undefined) flagged[variable] = flags[flag];
  overrule(found, Object.fromEntries(meant(flagged)));
  found.notices.push(...strayNotices(found.values));
  return found;
}

/** Merges the settings of a higher-ranking source. Three variables can set the port: a source that sets one of them overrides all three. */
function overrule({ values }: Sources, source: Values): void {
  const address = parseAddress(source["RF_HTTP_ADDR"] ?? "");
  if ((source["RF_HTTP_PORT"] ?? source["PORT"] ?? address?.port) !== undefined) {
    delete values["RF_HTTP_PORT"];
    delete values["PORT"];
  }
  Object.assign(values, source);
}

function readFlags(argv: readonly string[], found: Sources): Record<string, string> {
  const flags: Record<string, string> = {};
  const known = ["--config", ...Object.keys(FLAGS)];
  for (let i = 0; i < argv.length; i++) {
    const word = argv[i] ?? "";
    const equals = word.indexOf("=");
    const name = equals < 0 ? word : word.slice(0, equals);
    const isKnown = name === "--config" || name in FLAGS || name in IGNORED_FLAGS;
    if (!isKnown) {
      const isFlag = name.startsWith("-");
      found.problems.push({
        variable: isFlag ? name : `argument ${i + 1}`,
        // Hide the value of an unknown flag, which may be a secret: users easily assume that a flag like `--tokens=…` exists.
        value: "(not shown)",
        range: `a flag: ${known.join(", ")}${isFlag ? `; the nearest is ${nearestOf(name, known)}` : ""}`,
      });
      if (isFlag && equals < 0 && argv[i + 1]?.startsWith("-") === false) i += 1;
      continue;
    }
    const value = equals < 0 ? argv[++i] : word.slice(equals + 1);
    if (value === undefined) {
      found.problems.push({ variable: name, value: "", range: "followed by a value" });
      continue;
    }
    const isReplaced = (flags[name] ?? value) !== value;
    const reason = isReplaced
      ? "It is given again, and only the last one counts"
      : IGNORED_FLAGS[name];
    if (!(name in IGNORED_FLAGS)) flags[name] = value;
    if (reason !== undefined)
      found.notices.push({ level: "info", event: "flag_ignored", fields: { flag: name, reason } });
  }
  return flags;
}

function readToml(path: string, { readFile, exists }: ConfigInput, found: Sources): Values {
  const content = readFile(path);
  const values: Values = {};
  if (content === undefined) {
    found.problems.push({
      variable: "--config",
      value: path,
      range: `a path to a readable TOML file in ${UNICODE}`,
    });
    return values;
  }
  const table = parseToml(content);
  if (!table.ok) {
    const range = `a TOML file (${table.error})`;
    found.problems.push({ variable: "--config", value: path, range });
    return values;
  }
  for (const [key, value] of Object.entries(table.value)) {
    const upper = key.toUpperCase();
    const variable = upper === "PORT" || upper.startsWith("RF_") ? upper : `RF_${upper}`;
    const isTable = [value].flat().some((one) => String(one) === TABLE_TEXT);
    if (variable === COMPAT_REMOVED.variable) {
      found.problems.push(COMPAT_REMOVED);
      continue;
    }
    if (!isVariable(variable)) {
      found.problems.push(unknownInFile(key, variable, path, isTable));
      continue;
    }
    if (variable in values)
      found.notices.push(misread(`${path} sets ${variable} twice, and ${key} counts`));
    if (TABLE_VARIABLES.has(variable) && typeof value !== "string") {
      values[variable] = JSON.stringify(value);
      continue;
    }
    if (isTable) {
      const range = `a value, as in ${key} = "…", but ${path} has a table of that name`;
      if (variable !== "RF_DATA_DIR" || !exists?.(TABLE_TEXT)) {
        found.problems.push({ variable, value: "", range });
        continue;
      }
      found.notices.push(misread(`${variable} needs ${range}. The data is in ${TABLE_TEXT}`));
    }
    values[variable] = String(value);
  }
  return values;
}

function readEnvironment(env: ConfigInput["env"], found: Sources): Values {
  const values: Values = {};
  for (const [name, value] of Object.entries(env)) {
    if (value === undefined || isOfService(name, value)) continue;
    if (isVariable(name)) values[name] = value;
    else if (bareValue(value) !== "") judgeUnknown(name, found);
  }
  return values;
}

/** A misspelt name is refused and not obeyed: that could move a node to another data directory. */
function judgeUnknown(name: string, { problems, notices }: Sources): void {
  const bare = name.replace(/^\W*(export\s+)?/, "").trim();
  const upper = bare.toUpperCase();
  const near = upper.startsWith("RF_") ? settingNear(upper) : undefined;
  if (name === COMPAT_REMOVED.variable) problems.push(COMPAT_REMOVED);
  else if (isVariable(bare)) {
    const range = "written without a byte order mark, a space or other characters around its name";
    problems.push({ variable: bare, value: "", range });
  } else if (near !== undefined) {
    const range = `corrected or removed: no setting has this name, and the nearest is ${near}`;
    problems.push({ variable: bare, value: "", range });
  } else if (name.startsWith("RF_")) {
    const message = `The node ignores the variable ${name}, which is none of its settings`;
    notices.push({ level: "warn", event: "unknown_variable", fields: { variable: name, message } });
  }
}

const isVariable = (name: string): boolean => Object.hasOwn(ConfigSchema.entries, name);

const misread = (message: string): ConfigNotice => ({
  level: "warn",
  event: "doubtful_setting",
  fields: { message },
});

function unknownInFile(
  key: string,
  variable: string,
  path: string,
  isTable: boolean,
): ConfigProblem {
  const near = settingNear(variable);
  const nearest = (near ?? nearestOf(variable, VARIABLES)).replace(/^RF_/, "").toLowerCase();
  const hint =
    isTable && !TABLE_VARIABLES.has(near ?? "")
      ? "settings stand at the top of the file, outside sections"
      : `no setting has this name, and the nearest is ${nearest}`;
  const range = `corrected or removed in ${path}: ${hint}`;
  return { variable: isTable ? `[${key}]` : key, value: "", range };
}
