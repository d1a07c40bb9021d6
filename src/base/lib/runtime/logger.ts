// The logger: writes diagnostics as JSON lines to standard error, one line per state change and none per request.

import { LOG_MESSAGES } from "./log-messages.ts";

/** Log events that an operator has to act on or to decide about. `docs/operating/recovery.md` explains each of them. */
export const ASKING_EVENTS: ReadonlySet<string> = new Set([
  "certificate_expired",
  "certificate_not_shown",
  "data_is_old_copy",
  "data_quarantined",
  "disk_full",
  "disk_too_small",
  "fatal",
  "log_damaged",
  "member_address_differs",
  "member_returned_empty",
  "node_list_differs",
  "not_reached_by_peer",
  "other_node_list",
  "peer_lost_data",
  "peer_went_back",
  "rebuild_failed",
  "records_missing",
  "renewal_refused",
  "repair_failed",
  "rewrite_failed",
  "segment_damaged",
  "waiting_for_resync",
]);
const PAGE = { see: "ayder docs recovery" };

/** The severity of a log line. Lines below the configured level are not written. */
export type LogLevel = "debug" | "info" | "warn" | "error";

const RANK: Record<LogLevel, number> = { debug: 0, info: 1, warn: 2, error: 3 };

/** The format of log output. `json`: one JSON object per line. `text`: lines for people. */
export type LogFormat = "json" | "text";

/**
 * Log events that the text format omits: the startup message already mentions the default token, and slow loop iterations
 * matter only for measurements.
 */
const ONLY_FOR_PROGRAMS: readonly unknown[] = ["default_token", "slow_turn"];

/** Converts a JSON log line to the given format. Returns an empty string for events that the text format omits. */
export function inFormat(format: LogFormat, line: string): string {
  if (format === "json") return line;
  const entry = JSON.parse(line) as Readonly<Record<string, unknown>>;
  return ONLY_FOR_PROGRAMS.includes(entry["event"]) ? "" : textOf(entry);
}

/** Formats a log event as text: `13:04:05 Warning: The disk is full, free_bytes 120`. A caller's own message replaces the fields. */
function textOf(entry: Readonly<Record<string, unknown>>): string {
  const { time, level, component: _, event, message, stack, see, ...fields } = entry;
  const label = { warn: "Warning: ", error: "Error: " }[String(level)] ?? "";
  const details = Object.entries(fields).map(([name, value]) => `${name} ${String(value)}`);
  const isStandard = message === LOG_MESSAGES[String(event)];
  const said = isStandard ? [message ?? event, ...details].join(", ") : String(message);
  const more = [stack, see === undefined ? undefined : `To find out what to do: ${see}`];
  return [`${String(time).slice(11, 19)} ${label}${said}`, ...more.filter(Boolean), ""].join("\n");
}

/** A logger. Each call writes one JSON line: `time`, `level`, `component`, a fixed `event` name, a `message` for people, and more fields. */
export interface Logger {
  debug(event: string, fields?: Readonly<Record<string, unknown>>): void;
  info(event: string, fields?: Readonly<Record<string, unknown>>): void;
  warn(event: string, fields?: Readonly<Record<string, unknown>>): void;
  error(event: string, fields?: Readonly<Record<string, unknown>>): void;
  /** A logger with the same settings for another component. */
  component(name: string): Logger;
}

/**
 * Creates a logger.
 * @param options.write Called with each finished line, newline included.
 * @param options.now Milliseconds since the epoch.
 */
export function createLogger(options: {
  readonly level: LogLevel;
  readonly component: string;
  readonly write: (line: string) => void;
  readonly now: () => number;
}): Logger {
  const { level, component, write, now } = options;
  const line = (at: LogLevel, event: string, fields?: Readonly<Record<string, unknown>>): void => {
    if (RANK[at] < RANK[level]) return;
    const page = ASKING_EVENTS.has(event) && PAGE;
    const time = new Date(now()).toISOString();
    const head = { time, level: at, component, event, message: LOG_MESSAGES[event] };
    write(`${JSON.stringify({ ...head, ...fields, ...page })}\n`);
  };
  return {
    debug: (event, fields) => line("debug", event, fields),
    info: (event, fields) => line("info", event, fields),
    warn: (event, fields) => line("warn", event, fields),
    error: (event, fields) => line("error", event, fields),
    component: (name) => createLogger({ ...options, component: name }),
  };
}

/** A logger that writes nothing, for tests. */
export const silentLogger: Logger = createLogger({
  level: "error",
  component: "silent",
  write: () => undefined,
  now: () => 0,
});
