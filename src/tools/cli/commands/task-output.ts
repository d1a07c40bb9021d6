// Prints sets, tasks and causes: as tables on a terminal, and otherwise as JSON lines in the spelling of the HTTP API.

import {
  type Cause,
  type ListedTask,
  type ListedTimer,
  refText,
  type SetSummary,
  type TaskDetail,
} from "../../../client/board/mod.ts";
import { ageText, type Cell, tableOf } from "../terminal.ts";
import type { Session } from "./plan.ts";

const CELL_CHARS_MAX = 60;

/** `isCut` becomes `cut`, and `dueMs` becomes `due_ms`. */
function lineOf(fields: object): string {
  const spelt = (name: string): string =>
    name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`).replace(/^is_/, "");
  return JSON.stringify(
    Object.fromEntries(Object.entries(fields).map(([name, value]) => [spelt(name), value])),
  );
}

function print<Row extends object>(
  { output, isJson }: Session,
  rows: readonly Row[],
  columns: Readonly<Record<string, (row: Row) => Cell | undefined>>,
): void {
  const cellsOf = (row: Row): Cell[] => Object.values(columns).map((cell) => cell(row) ?? "-");
  const lines = isJson
    ? rows.map(lineOf)
    : tableOf(Object.keys(columns), rows.map(cellsOf), output.style);
  for (const line of lines) output.print(line);
}

const start = (text: string | undefined): string | undefined =>
  text && text.length > CELL_CHARS_MAX ? `${text.slice(0, CELL_CHARS_MAX).toWellFormed()}…` : text;

function whenOf(timeMs: number | undefined): string | undefined {
  if (timeMs === undefined) return undefined;
  const ms = timeMs - Date.now();
  return ms > 0 ? `in ${ageText(ms)}` : `${ageText(-ms)} ago`;
}

/** One row for each set. */
export const printSets = (session: Session, sets: readonly SetSummary[]): void =>
  print(session, sets, {
    SET: (one) => one.set,
    WAITING: (one) => one.waiting,
    RUNNING: (one) => one.running,
    SCHEDULED: (one) => one.scheduled,
    DEAD: (one) => one.dead,
    OLDEST: ({ oldestMs }) => (oldestMs === undefined ? undefined : ageText(oldestMs)),
    "DONE/S": (one) => one.donePerSecond,
    WORKERS: (one) => (one.hasWorker ? "yes" : "none"),
    PAUSED: ({ paused }) => (paused.length === 3 ? "yes" : paused.join() || undefined),
  });

/** One row for each task. */
export const printTasks = (session: Session, tasks: readonly ListedTask[]): void =>
  print(
    session,
    tasks.map((one) => ({ task: refText(one), ...one })),
    {
      TASK: (one) => one.task,
      NAME: (one) => start(one.name),
      ID: (one) => start(one.id),
      STATE: (one) => one.state,
      ATTEMPTS: (one) => one.attempts,
      TIME: (one) => whenOf(one.dueMs ?? one.timeMs),
      ARGUMENTS: (one) => start(one.args),
      REASON: (one) => (one.error ?? one.reason)?.replace(/\r?\n.*/s, " …"),
    },
  );

/** One row for each debounce and schedule. */
export const printTimers = (session: Session, timers: readonly ListedTimer[]): void =>
  print(session, timers, {
    NAME: (one) => start(one.name),
    ID: (one) => start(one.id),
    PRIORITY: (one) => one.priority,
    FIRES: ({ cron, everyMs }) => cron ?? (everyMs ? `every ${everyMs / 1000} s` : "once"),
    NEXT: (one) => (one.isPaused ? "paused" : whenOf(one.dueMs)),
    ARGUMENTS: (one) => start(one.args),
  });

/** One row for each cause. */
export function printCauses(session: Session, causes: readonly Cause[]): void {
  const rows = causes.map(({ name, cause, count, newest }) => ({
    name,
    cause,
    count,
    newest: refText(newest),
    timeMs: newest.timeMs,
  }));
  print(session, rows, {
    DEAD: (one) => one.count,
    NAME: (one) => one.name,
    NEWEST: (one) => one.newest,
    DIED: (one) => whenOf(one.timeMs),
    CAUSE: (one) => one.cause,
  });
}

/** All that is known of a task. */
export function printDetail({ output, isJson }: Session, task: TaskDetail): void {
  const later = task.later && refText(task.later);
  if (task.isPartial) output.complain("This token may not read the set's results or dead tasks");
  if (isJson) return void output.print(lineOf({ task: refText(task), ...task, later }));
  const details = {
    Task: `${task.name} (${refText(task)})`,
    Id: task.id,
    State: task.state === "ended" ? "ended, and no outcome is known" : task.state,
    "Later send": later,
    Attempts: task.attempts,
    Sent: whenOf(task.sentMs),
    Started: whenOf(task.startedMs),
    Ended: whenOf(task.endedMs),
    Due: whenOf(task.dueMs),
    "Trace id": task.traceId,
    Arguments: task.args,
    Progress: task.progress,
    Result: task.result,
    Cause: task.cause,
  };
  for (const [name, fact] of Object.entries(details))
    if (fact !== undefined) output.print(`${output.style.dim(name.padEnd(11))}${fact}`);
  for (const line of task.error ? `\n${task.error}`.split(/\r?\n/) : [])
    output.print(line.replaceAll("\t", "    "));
}
