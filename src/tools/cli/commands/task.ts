// `ayder task`: shows and administers sets of tasks, by the same functions as the console.

import { FatalError } from "../../../base/lib/fatal.ts";
import {
  type Causes,
  cancelTask,
  type Found,
  GROUP,
  isBusy,
  listSets,
  type Priority,
  type Progress,
  planEmptying,
  type Retried,
  readSet,
  readTask,
  refIn,
  refText,
  retriedText,
  retryCauses,
  retryTask,
  searchCauses,
  searchPath,
  searchTasks,
  searchTimers,
  setsPath,
  type Tab,
  type TaskFilter,
  type TaskRef,
} from "../../../client/board/mod.ts";
import type { Given } from "../parse.ts";
import { groupPath } from "./lookups.ts";
import {
  type NodeRequest,
  needed,
  type Plan,
  printOutcome,
  type Session,
  sendForJson,
} from "./plan.ts";
import { printCauses, printDetail, printSets, printTasks, printTimers } from "./task-output.ts";
import { send } from "./task-send.ts";

type Values = Given<"task">["values"];
/** What a command does with a set that exists. */
type Step = readonly [
  Omit<NodeRequest, "act">,
  (session: Session, filter: TaskFilter) => Promise<void>,
];

const LISTED_DEFAULT = 100;
const TABLE_ROWS_MAX = 1000;
const CHOOSERS = ["name", "id", "cause", "priority", "state", "dead", "causes", "limit"] as const;

const usage = (message: string): FatalError => new FatalError("invalid_arguments", message);
const tasksText = (count: number): string => `${count} ${count === 1 ? "task" : "tasks"}`;

/** Builds the request of `ayder task`, and the function that runs the command. */
export function task(given: Given<"task">): Plan {
  const [{ values }, [action = "", word, text, extra]] = [given, given.words];
  if (action === "list") return list(word);
  // A handle begins with its set.
  const [set = ""] = needed("task", "<set>", word).split("/");
  if (!/^[\w.-]{1,200}$/.test(set)) throw usage(`${word} is no name of a set of tasks`);
  if (action === "send") return send(given, word ?? "");
  const named = word === set ? text : word;
  const unexpected = ["show", "retry", "cancel"].includes(action)
    ? word === set
      ? extra
      : text
    : named;
  if (unexpected !== undefined) throw usage(`Unexpected argument ${unexpected}`);
  const ref = named === undefined ? undefined : refIn(set, named);
  if (named !== undefined && ref === undefined)
    throw usage(`${named} is no address of a task, like normal:17. For a name, use --name`);
  const empty = CHOOSERS.find((name) => values[name] === "");
  if (empty !== undefined) throw usage(`--${empty} is empty`);
  const [request, run] = stepOf(action, set, ref, values);
  const act = `${action === "jobs" ? "list" : action} the tasks of ${set}`;
  const whole = async (session: Session): Promise<void> => {
    await reach(session, act);
    const details = await readSet(session.connection.ayder, set);
    await run(session, { ...filterOf(values), isGentle: isBusy(details) });
  };
  const isForEachQueue =
    ref === undefined && ["pause", "resume", "empty", "cancel"].includes(action);
  const pathAt = (priority: string): string =>
    request.path.replace(queuePath(set), queuePath(set, priority));
  return {
    request: { act, ...request },
    morePaths: isForEachQueue ? ["high", "low"].map(pathAt) : [],
    run: (session) => session.connection.during(act, whole(session)),
  };
}

/** Fails at once if no node answers. The library would wait for one. */
const reach = (session: Session, act: string): Promise<unknown> =>
  sendForJson(session, { act, path: "/auth/token" });

const filterOf = ({ name, id, cause, priority }: Values): TaskFilter => ({
  name,
  id,
  cause,
  priority: priority as Priority | undefined,
});

function stepOf(action: string, set: string, ref: TaskRef | undefined, values: Values): Step {
  /** An option that is ignored would make an action take more than was meant. */
  const allow = (...names: readonly string[]): void => {
    const other = CHOOSERS.find((name) => values[name] && !names.includes(name));
    if (other) throw usage(`--${other} does not go with ${ref ? "the address of a task" : action}`);
  };
  if (action === "jobs") return jobs(set, values);
  if (action === "retry" && ref === undefined) {
    allow("name", "id", "cause", "priority", "dead");
    return retryMany(set, values);
  }
  if (action === "cancel" && ref === undefined) {
    allow("name", "id");
    return cancelId(set, values);
  }
  allow();
  if (ref !== undefined) return action === "show" ? show(set, ref) : changeOne(action, set, ref);
  if (action === "show") return [{ path: setsPath(set) }, list(set).run];
  return action === "empty"
    ? emptySet(set, values)
    : pause(action === "pause" ? action : "resume", set);
}

function list(only: string | undefined): Plan {
  const act = "list the tasks";
  return {
    request: { act, path: setsPath(only) },
    run: async (session) => {
      const { connection } = session;
      await reach(session, act);
      printSets(session, await connection.during(act, listSets(connection.ayder, only)));
    },
  };
}

const queuePath = (set: string, priority = "normal"): string =>
  groupPath(`${set}.${priority}`, GROUP);

const tell = ({ output }: Session, { searched, left, after }: Progress): void =>
  output.progress(after === undefined ? "" : `Searched ${searched} of ${searched + left} records`);

const show = (set: string, ref: TaskRef): Step => [
  { path: `${queuePath(set, ref.priority)}/jobs/${ref.partition}/${ref.offset}` },
  async (session) => printDetail(session, await readTask(session.connection.ayder, set, ref)),
];

async function causesOf(session: Session, set: string, filter: TaskFilter): Promise<Causes> {
  let last: Causes | undefined;
  for await (last of searchCauses(session.connection.ayder, set, filter)) tell(session, last);
  return last as Causes;
}

/** Prints what a search finds, in as few tables as its memory allows. */
async function printAll<T>(
  session: Session,
  search: AsyncIterable<Found<T>>,
  print: (items: readonly T[]) => void,
): Promise<void> {
  const rows: T[] = [];
  let last: Found<T> | undefined;
  const flush = (): void => {
    session.output.progress("");
    print(rows.splice(0));
  };
  for await (last of search) {
    if (rows.length >= TABLE_ROWS_MAX) flush();
    rows.push(...last.items);
    tell(session, last);
  }
  flush();
  if (last?.after !== undefined)
    session.output.complain(
      `Stopped after ${last.searched} records. There may be more: raise --limit`,
    );
}

function jobs(set: string, values: Values): Step {
  const {
    dead,
    causes,
    cause,
    state = cause ? "dead" : "waiting",
    limit = LISTED_DEFAULT,
  } = values;
  const tab = (dead || causes ? "dead" : state) as Tab;
  const run: Step[1] = async (session, filter) => {
    const { ayder } = session.connection;
    if (causes) {
      const { items, all } = await causesOf(session, set, { ...filter, id: undefined });
      const others = items.slice(0, limit).reduce((left, one) => left - one.count, all.count);
      printCauses(session, items.slice(0, limit));
      if (others > 0)
        session.output.complain(
          `${tasksText(others)} died of other causes: raise --limit, or use --name`,
        );
      return;
    }
    await printAll(session, searchTasks(ayder, set, tab, filter, limit), (rows) =>
      printTasks(session, rows),
    );
    if (tab === "scheduled")
      await printAll(
        session,
        searchTimers(ayder, set, filter, limit),
        (rows) => rows.length > 0 && printTimers(session, rows),
      );
  };
  return [
    { path: searchPath(set, tab, filterOf(values), causes ? { by_cause: 1 } : { limit }) },
    run,
  ];
}

function printRetried(session: Session, retried: Retried): void {
  session.output.progress("");
  printOutcome(session, { ok: true, ...retried }, retriedText(retried));
}

function retryMany(set: string, values: Values): Step {
  const run: Step[1] = async (session, filter) => {
    const [{ ayder }, { output }] = [session.connection, session];
    const { all } = await causesOf(session, set, filter);
    const retried = await retryCauses(ayder, set, all, {
      includeSuperseded: values["include-superseded"],
      onCount: (count) => output.progress(`${count} of ${all.count} sent back`),
    });
    printRetried(session, retried);
    if (retried.superseded > 0)
      output.complain(
        `To run the ${tasksText(retried.superseded)} left dead too, add --include-superseded`,
      );
  };
  const { name, id, cause, priority } = values;
  if (id !== undefined && name === undefined) throw usage("--id needs --name");
  const which = { topic: priority && `${set}.${priority}`, key: id && `${name}/${id}`, cause };
  const body = {
    from: `${set}.dead`,
    group: GROUP,
    header: name && "task",
    header_value: name,
    ...which,
  };
  return [{ method: "POST", path: "/broker/redrive", body }, run];
}

const printCancelled = (session: Session, cancelled: boolean): void =>
  printOutcome(
    session,
    { ok: true, cancelled },
    cancelled ? "Cancelled" : "Nothing was left to cancel",
  );

function changeOne(action: string, set: string, ref: TaskRef): Step {
  const { priority, ...place } = ref;
  const [verb, body] =
    action === "retry" ? ["redrive", place] : ["discard", { state: "unsettled", ...place }];
  const run: Step[1] = async (session) => {
    const { ayder } = session.connection;
    const found = await readTask(ayder, set, ref);
    if (action === "cancel") return printCancelled(session, await cancelTask(ayder, set, found));
    if (found.letter === undefined)
      throw new FatalError(
        "check_failed",
        found.isPartial
          ? `This token sees no dead task ${refText(ref)}: give it write on ${set}.*`
          : `The task ${refText(ref)} is not dead: its state is ${found.state}`,
      );
    printRetried(session, await retryTask(ayder, set, found.letter));
  };
  return [{ method: "POST", path: `${queuePath(set, priority)}/${verb}`, body }, run];
}

function cancelId(set: string, { name, id }: Values): Step {
  if (name === undefined || id === undefined)
    throw usage("cancel needs the address of a task, like normal:17, or --name and --id");
  return [
    {
      method: "POST",
      path: `${queuePath(set)}/discard`,
      body: { state: "unsettled", key: `${name}/${id}` },
    },
    async (session) => {
      const cancelled = await session.connection.ayder
        .tasks(set)
        .cancel(name, id)
        .catch((error: unknown) => {
          throw error instanceof TypeError ? usage(error.message) : error;
        });
      printCancelled(session, cancelled);
    },
  ];
}

const pause = (verb: "pause" | "resume", set: string): Step => [
  { method: "POST", path: `${queuePath(set)}/${verb}`, body: {} },
  async (session) => {
    await session.connection.ayder.tasks(set)[verb]();
    const paused = verb === "pause";
    printOutcome(session, { ok: true, paused }, paused ? "Paused. Running tasks go on" : "Resumed");
  },
];

const emptySet = (set: string, { yes }: Values): Step => [
  { method: "POST", path: `${queuePath(set)}/discard`, body: { all: true } },
  async (session) => {
    const { count, run } = await planEmptying(session.connection.ayder, set);
    const asks = !yes && count > 0 && process.stdin.isTTY && session.output.isTerminal;
    if (
      asks &&
      !confirm(
        `Drop ${tasksText(count)} of ${set} for good, and any earlier one that waits again by then?`,
      )
    )
      throw new FatalError("check_failed", "Nothing was dropped");
    const discarded = await run((done) => session.output.progress(`${done} of ${count} dropped`));
    session.output.progress("");
    printOutcome(session, { ok: true, discarded }, `${tasksText(discarded)} dropped`);
  },
];
