// The tasks of a set in one state, and its timers.

import type { VNode } from "preact";
import {
  type Found,
  isBusy,
  type ListedTask,
  type ListedTimer,
  refText,
  type SetSummary,
  searchPath,
  searchTasks,
  searchTimers,
  type Tab,
  type TaskFilter,
} from "../../../../../client/board/mod.ts";
import { type Address, href } from "../../address.ts";
import { counted, inWords } from "../../format.ts";
import { named } from "../../names.ts";
import { ayder, isAddressable, path } from "../../node.ts";
import { Action } from "../../parts/action.tsx";
import { Card, Empty, Shown } from "../../parts/layout.tsx";
import { type Column, Pager, Table } from "../../parts/table.tsx";
import { Preview } from "../../parts/value.tsx";
import { timeOf } from "../queues/jobs.tsx";
import { ENDED, encoded, nameOf, TaskState, taskHref, WAITS } from "./cells.tsx";
import { joined, reachOf, useSearch } from "./searching.ts";
import { TaskActions } from "./verbs.tsx";

/** What the lists of a tab get. */
export interface ListProps {
  readonly summary: SetSummary;
  readonly tab: Tab;
  readonly filter: Pick<TaskFilter, "name" | "id" | "priority" | "cause">;
  readonly query: Address["query"];
}

const PAGE_TASKS = 50;
const PAGE_TIMERS = 10;
const TITLES: Readonly<Record<Tab, string>> = {
  waiting: "Waiting for a worker, oldest first",
  running: "With a worker",
  scheduled: "Delayed tasks",
  dead: "Dead tasks, newest first",
  finished: "Finished tasks, last sent first",
};

interface PagedProps<T> extends ListProps {
  /** What a row is, and the parameter of the address that names the page. */
  readonly noun: string;
  readonly mark: string;
  readonly limit: number;
  readonly search: (filter: TaskFilter, limit: number) => AsyncIterable<Found<T>>;
  readonly columns: readonly Column<T>[];
  readonly keyOf: (row: T) => string;
}

function Paged<T>({
  summary,
  tab,
  filter,
  query,
  noun,
  mark,
  limit,
  search,
  ...table
}: PagedProps<T>): VNode {
  const [after, isGentle] = [query[mark], isBusy(summary)];
  const loaded = useSearch<Found<T>>(JSON.stringify([tab, filter, after]), (signal, show) =>
    joined(search({ ...filter, after, isGentle, signal }, limit), show),
  );
  const to = (next?: string): string =>
    href(["tasks", summary.set], { tab, ...filter, [mark]: next });
  const none = `No ${after ? "further " : ""}${noun}s${Object.values(filter).some(Boolean) ? " match" : ""}`;
  return (
    <Shown of={loaded}>
      {(found) => {
        const { items, after: next } = found;
        const isShort = next !== undefined && items.length < limit;
        const reach = loaded.isBusy
          ? `so far. Searching: ${reachOf(found)}…`
          : `so far. The search has stopped after ${reachOf(found)}.`;
        return (
          <>
            {items.length > 0 && (
              <div class="sends">
                <Table label={`${noun}s`} rows={items} {...table} />
              </div>
            )}
            {items.length === 0 && !isShort && <Empty title={none} />}
            {(items.length > 0 || isShort || after) && (
              <Pager
                note={`${counted(items.length, noun)} ${isShort ? reach : ""}`}
                links={[
                  ["First", after && to()],
                  [
                    isShort ? "Search further" : "Next",
                    loaded.isBusy ? undefined : next && to(next),
                  ],
                ]}
              />
            )}
          </>
        );
      }}
    </Shown>
  );
}

const cut = (text: string | undefined): VNode => (
  <span class="key" title={text}>
    {text}
  </span>
);

/** Below the arguments, so that both have the width of the table. */
function Why({ task: { state, error, reason = "" } }: { readonly task: ListedTask }): VNode | null {
  const text = state === "dead" ? reason : (error?.split("\n")[0] ?? WAITS[reason]);
  return text ? (
    <div class="why quiet" title={text}>
      {text.slice(0, 300)}
    </div>
  ) : null;
}

const sendColumns = (isDead: boolean): Column<ListedTask | ListedTimer>[] => [
  { label: "Id", isMinor: isDead, cell: ({ id }) => cut(id) },
  {
    label: isDead ? "Arguments and error" : "Arguments",
    kind: "wide",
    cell: (task) => (
      <>
        <Preview bytes={encoded(task.args)} />
        {"state" in task && <Why task={task} />}
      </>
    ),
  },
  { label: "Priority", isMinor: true, cell: ({ priority }) => priority },
];

function columnsOf(set: string, tab: Tab): Column<ListedTask>[] {
  const [isDead, isDelayed] = [tab === "dead", tab === "scheduled"];
  const columns: (Column<ListedTask> | false)[] = [
    {
      label: "Task",
      cell: (task) => (
        <a class="key task" title={task.name} href={taskHref(set, task)}>
          {nameOf(task)}
        </a>
      ),
    },
    ...sendColumns(isDead),
    tab !== "finished" &&
      !isDead && {
        label: "Attempts",
        kind: "number",
        isMinor: true,
        cell: (task) => task.attempts,
      },
    {
      label: isDead ? "Died" : isDelayed ? "Due" : "Sent",
      kind: "number",
      isMinor: !isDelayed,
      cell: (task) => timeOf(isDelayed ? task.dueMs : task.timeMs),
    },
    tab === "finished"
      ? { label: "Outcome", cell: (task) => <TaskState state={task.state} /> }
      : {
          label: "Actions",
          kind: "actions",
          cell: (task) =>
            task.state === "cancelling" ? (
              <TaskState state={task.state} />
            ) : (
              <TaskActions set={set} task={task} />
            ),
        },
  ];
  return columns.filter((column) => column !== false);
}

/** A page of tasks. */
export function TaskList(props: ListProps): VNode {
  const [{ tab, filter }, { set }] = [props, props.summary];
  return (
    <Card title={TITLES[tab]} call={{ path: searchPath(set, tab, filter) }} isFlush>
      {tab === "finished" && <p class="quiet outcomes">{ENDED}</p>}
      <Paged<ListedTask>
        {...props}
        noun={`${tab === "scheduled" ? "delayed" : tab} task`}
        mark="after"
        limit={PAGE_TASKS}
        search={(more, limit) => searchTasks(ayder, set, tab, more, limit)}
        columns={columnsOf(set, tab)}
        keyOf={(task) => `${refText(task)} ${task.letter?.offset}`}
      />
    </Card>
  );
}

/** A page of debounces and recurring schedules. */
export function TimerList(props: ListProps): VNode {
  const { set } = props.summary;
  const topicOf = ({ priority }: ListedTimer): string => `${set}.${priority}`;
  const remove = (timer: ListedTimer): VNode => (
    <Action
      label="Delete"
      needs="write"
      on={{ name: topicOf(timer) }}
      warning={`This deletes 1 timer, ${named(timer.schedule)}. It sends no further task.`}
      call={() => ({
        method: "DELETE",
        path: path`/broker/topics/${topicOf(timer)}/schedules/${timer.schedule}`,
      })}
      done={({ deleted, fired }) =>
        deleted && (!fired || timer.cron || timer.everyMs)
          ? "The timer is deleted"
          : "The timer had ended already"
      }
    />
  );
  const columns: Column<ListedTimer>[] = [
    {
      label: "Task",
      cell: (timer) => (
        <a class="key task" href={href(["topics", topicOf(timer)], { tab: "schedules" })}>
          {nameOf(timer)}
        </a>
      ),
    },
    ...sendColumns(false),
    {
      label: "Fires",
      kind: "line",
      cell: ({ cron, timeZone, everyMs }) =>
        cron ? (
          <>
            <code>{cron}</code> ({timeZone})
          </>
        ) : everyMs ? (
          `every ${inWords(everyMs)}`
        ) : (
          "once"
        ),
    },
    {
      label: "Next",
      kind: "number",
      cell: (timer) => (timer.isPaused ? "paused" : timeOf(timer.dueMs)),
    },
    {
      label: "Actions",
      kind: "actions",
      cell: (timer) => isAddressable(timer.schedule) && remove(timer),
    },
  ];
  return (
    <Card title="Timers and cron" isFlush>
      <Paged<ListedTimer>
        {...props}
        noun="timer"
        mark="timers_after"
        limit={PAGE_TIMERS}
        search={(more, limit) => searchTimers(ayder, set, more, limit)}
        columns={columns}
        keyOf={(timer) => `${timer.priority} ${timer.schedule}`}
      />
    </Card>
  );
}
