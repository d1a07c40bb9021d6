// What applications get of the console's lists and actions, through `Tasks`.

import { unless } from "../errors.ts";
import { optionCheck } from "../options.ts";
import { Handle } from "../tasks/handle.ts";
import {
  idOf,
  PRIORITIES,
  type Priority,
  roundingIn,
  stemOf,
  type TaskId,
} from "../tasks/record.ts";
import type { Shared } from "../tasks/set-state.ts";
import { type Counted, searchCauses } from "./causes.ts";
import { discardDead, type RetryOptions, retryCauses, retryTask, WHY_SKIPPED } from "./dead.ts";
import { readTask, type TaskDetail } from "./detail.ts";
import { type Letter, type ListedTask, refIn, refText } from "./listed.ts";
import { searchTasks, stepsOf, TABS, type Tab, type TaskFilter } from "./search.ts";

/** A task's address, like `normal:17`, its handle, or the string of that. */
export type TaskAddress = string | { toJSON(): string };

/** Some tasks of a set. What is left out matches all. */
export interface TaskChoice {
  readonly name?: string | undefined;
  /** Needs `name`. */
  readonly id?: TaskId | undefined;
  readonly priority?: Priority | undefined;
  /** Only for dead tasks. */
  readonly cause?: string | undefined;
}

/** Which dead tasks run again. */
export type TaskRetryOptions = TaskChoice & Pick<RetryOptions, "includeSuperseded">;

/** Which page of tasks to list. */
export interface TaskListOptions extends TaskChoice {
  /** Default: 100. */
  readonly limit?: number | undefined;
  /** That of the page before. */
  readonly after?: string | undefined;
}

/** A task as a list shows it. */
export interface TaskSummary
  extends Pick<
    ListedTask,
    "name" | "id" | "priority" | "state" | "attempts" | "cause" | "dueMs" | "timeMs"
  > {
  readonly address: string;
  /** The string of its handle. */
  readonly handle: string;
  /** Undefined if they are no JSON, or in a list longer than 1,024 bytes. */
  readonly args: unknown;
  /** Why it is dead, or why its last attempt has failed. */
  readonly error: string | undefined;
}

/** All that is known of a task. */
export interface TaskInfo
  extends TaskSummary,
    Pick<TaskDetail, "sentMs" | "startedMs" | "endedMs" | "headers"> {
  readonly progress: unknown;
  readonly result: unknown;
}

/** A page of tasks. `after` is undefined on the last. */
export interface TaskPage {
  readonly tasks: readonly TaskSummary[];
  readonly after: string | undefined;
}

/** What a retry has done. */
export interface TasksRetried {
  readonly retried: number;
  /** Tasks that stay dead, because their id has a later send, or may have had one. */
  readonly superseded: number;
}

const checkChoice = optionCheck<TaskChoice>("A choice of tasks", {
  name: 1,
  id: 1,
  priority: 1,
  cause: 1,
});

/** A wrong or empty part must not make an action take more than was meant. */
function filterOf(state: Tab, choice: TaskChoice): TaskFilter {
  checkChoice(choice);
  const filter = { ...choice, id: idOf<undefined>(choice.id) };
  if (!Object.hasOwn(TABS, state))
    throw new TypeError(`The state must be one of ${Object.keys(TABS).join(", ")}`);
  for (const [name, value] of Object.entries(filter))
    if (value !== undefined && (typeof value !== "string" || value === ""))
      throw new TypeError(`${name} must be a string that is not empty`);
  if (!PRIORITIES.includes(filter.priority ?? "normal"))
    throw new TypeError(`priority must be one of ${PRIORITIES.join(", ")}`);
  if (filter.id !== undefined && filter.name === undefined) throw new TypeError("id needs name");
  return filter;
}

/** Undefined if the text is cut off, or has an integer that a number would round. */
function parsed(json = ""): unknown {
  try {
    return roundingIn(json) === undefined ? JSON.parse(json) : undefined;
  } catch {
    return undefined;
  }
}

function summaryOf(set: string, task: ListedTask): TaskSummary {
  const { name, id, priority, state, attempts, cause, dueMs, timeMs } = task;
  return {
    address: refText(task),
    handle: `${set}/${stemOf(task)}${task.offset}`,
    name,
    id,
    priority,
    state,
    attempts,
    cause,
    dueMs,
    timeMs,
    args: parsed(task.args || "{}"),
    error: task.error ?? (state === "dead" ? task.reason : undefined),
  };
}

/** Only a plain object, of any realm. A promise or a set has no fields either, and would choose all tasks. */
const isChoice = (which: TaskAddress | TaskChoice): which is TaskChoice =>
  typeof which === "object" &&
  which !== null &&
  Object.getPrototypeOf(Object.getPrototypeOf(which) ?? which) === null;

async function detailOf(
  { ayder, set }: Shared,
  address: TaskAddress,
): Promise<TaskDetail | undefined> {
  const text = String(address);
  const ref = Array.isArray(address) ? undefined : refIn(set, text);
  if (ref === undefined) throw new TypeError(`${text} is no handle or address of a task of ${set}`);
  const task = await readTask(ayder, set, ref).catch(unless("not_found"));
  // In a topic that was created again, another task has the place of a handle.
  return task && text.includes("/") && !text.startsWith(`${set}/${stemOf(task)}`)
    ? undefined
    : task;
}

/** A send with an id may have been merged into a later one, or cancelled with it. Its handle knows. */
async function sharedOutcome(shared: Shared, task: TaskDetail): Promise<Partial<TaskInfo>> {
  const { state, outcome } =
    (await new Handle(shared, task).status().catch(unless("forbidden"))) ?? {};
  return {
    state: state ?? task.state,
    result: outcome?.error ? undefined : outcome?.result,
    error: outcome?.error?.message,
    attempts: outcome?.attempts,
    startedMs: outcome?.started_ms,
    endedMs: outcome?.ended_ms,
  };
}

/** For `tasks.get`. */
export async function get(shared: Shared, address: TaskAddress): Promise<TaskInfo | undefined> {
  const task = await detailOf(shared, address);
  if (task === undefined) return undefined;
  const { sentMs, startedMs, endedMs, headers } = task;
  return {
    ...summaryOf(shared.set, task),
    sentMs,
    startedMs,
    endedMs,
    headers,
    progress: parsed(task.progress),
    result: parsed(task.result),
    ...(task.state === "ended" && task.id !== undefined && (await sharedOutcome(shared, task))),
  };
}

/** For `tasks.list`. */
export async function list(
  { ayder, set }: Shared,
  state: Tab,
  options: TaskListOptions,
): Promise<TaskPage> {
  const { limit = 100, after: from, ...choice } = options;
  if (!(limit >= 1)) throw new TypeError("limit must be at least 1");
  const tasks: TaskSummary[] = [];
  let after: string | undefined;
  for await (const step of searchTasks(
    ayder,
    set,
    state,
    { ...filterOf(state, choice), after: from },
    limit,
  )) {
    tasks.push(...step.items.map((task) => summaryOf(set, task)));
    after = step.after;
  }
  return { tasks, after };
}

/** For `tasks.count`. */
export async function count(
  { ayder, set }: Shared,
  state: Tab,
  choice: TaskChoice,
): Promise<number> {
  const filter = filterOf(state, choice);
  let total = 0;
  for await (const { items } of stepsOf(ayder, set, state, filter, () => ({ limit: 1000 })))
    total += items.filter(
      (job) => filter.id === undefined || job.key === `${filter.name}/${filter.id}`,
    ).length;
  return total;
}

async function deadOf({ ayder, set }: Shared, choice: TaskChoice): Promise<Counted> {
  const filter = filterOf("dead", choice);
  for (const [name, value] of Object.entries(choice))
    if (value === undefined)
      throw new TypeError(`${name} is undefined: leave it out to choose all`);
  let counted: Counted = { count: 0, letters: new Map() };
  for await (const { all } of searchCauses(ayder, set, filter)) counted = all;
  return counted;
}

/** The dead tasks that a handle, an address or a choice means now. */
const chosenBy = async (
  shared: Shared,
  which: TaskAddress | TaskChoice,
): Promise<Letter | Counted | undefined> =>
  isChoice(which) ? deadOf(shared, which) : (await detailOf(shared, which))?.letter;

/** How many tasks were chosen a moment ago. After a lost reply, an action has taken those that it has not left out. */
const countOf = (tasks: Letter | Counted): number => ("letters" in tasks ? tasks.count : 1);

/** For `tasks.retry`. */
export async function retry(
  shared: Shared,
  which: TaskAddress | TaskRetryOptions,
): Promise<TasksRetried> {
  const { ayder, set } = shared;
  const { includeSuperseded, ...choice } = (isChoice(which) ? which : {}) as TaskRetryOptions;
  const tasks = await chosenBy(shared, isChoice(which) ? choice : which);
  if (tasks === undefined) return { retried: 0, superseded: 0 };
  const { redriven, superseded, skipped, exact } = await ("letters" in tasks
    ? retryCauses(ayder, set, tasks, { includeSuperseded })
    : retryTask(ayder, set, tasks));
  if (skipped > 0) ayder.cluster.warn(`Dead tasks of ${set} were left out, ${WHY_SKIPPED}`);
  const retried = exact ? redriven : Math.max(redriven, countOf(tasks) - superseded - skipped);
  return { retried, superseded };
}

/** For `tasks.discardDead`. */
export async function discard(shared: Shared, which: TaskAddress | TaskChoice): Promise<number> {
  const tasks = await chosenBy(shared, which);
  if (tasks === undefined) return 0;
  const { discarded, skipped, exact } = await discardDead(shared.ayder, shared.set, tasks);
  return exact ? discarded : Math.max(discarded, countOf(tasks) - skipped);
}
