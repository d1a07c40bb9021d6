// The dead tasks of a set, with one line for each name and cause.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { type Cause, type Causes, isBusy, searchCauses } from "../../../../../client/board/mod.ts";
import { href } from "../../address.ts";
import { counted, whole } from "../../format.ts";
import { ayder, codeOf } from "../../node.ts";
import { Badge, Card, Shown } from "../../parts/layout.tsx";
import { type Column, Pager, Table } from "../../parts/table.tsx";
import { timeOf } from "../queues/jobs.tsx";
import { nameOf, taskHref } from "./cells.tsx";
import type { ListProps } from "./lists.tsx";
import { reachOf, useSearch } from "./searching.ts";
import { Discard, RetryMany } from "./verbs.tsx";

const FIRST_ROWS = 8;

const columnsOf = (set: string): Column<Cause>[] => [
  {
    label: "Dead",
    kind: "number",
    cell: ({ name, cause, priority, count }) => (
      <a href={href(["tasks", set], { tab: "dead", name, cause, priority })} title="List them">
        <Badge tone="bad">{whole(count)}</Badge>
      </a>
    ),
  },
  {
    label: "Task and error",
    kind: "wide",
    cell: (one) => (
      <span class="cause">
        <bdi>{nameOf(one)}</bdi>{" "}
        <a href={taskHref(set, one.newest)} title={`The newest: ${one.newest.reason}`}>
          {one.cause}
        </a>
      </span>
    ),
  },
  { label: "Last", kind: "number", isMinor: true, cell: ({ newest }) => timeOf(newest.timeMs) },
  {
    label: "Actions",
    kind: "actions",
    cell: (one) => (
      <span class="verbs">
        <RetryMany set={set} tasks={one} label="Run again" />
        <Discard set={set} tasks={one} priority={one.priority} label="Discard" />
      </span>
    ),
  },
];

/** The card; nothing without dead tasks. */
export function CauseList({ summary, filter }: ListProps): VNode | null {
  const { set } = summary;
  const [rows, setRows] = useState(FIRST_ROWS);
  const loaded = useSearch<Causes>(JSON.stringify(filter), async (signal, show) => {
    let last: Causes | undefined;
    for await (last of searchCauses(ayder, set, {
      ...filter,
      isGentle: isBusy(summary),
      signal,
    }))
      show(last);
    return last as Causes;
  });
  const { data, error } = loaded;
  const isWhole = data !== undefined && data.after === undefined;
  if ((isWhole && data.all.count === 0) || codeOf(error) === "forbidden") return null;
  const actions = (
    <>
      {(data?.items.length ?? 0) > rows && (
        <button type="button" onClick={() => setRows(4 * rows)}>
          Show more
        </button>
      )}
      {isWhole && data.items.length > 1 && (
        <>
          <RetryMany set={set} tasks={data.all} label="Run all again" />
          <Discard set={set} tasks={data.all} priority={data.all.priority} label="Discard all" />
        </>
      )}
    </>
  );
  return (
    <Card title="By name and error" actions={actions} isFlush>
      <Shown of={loaded}>
        {(causes) => {
          const shown = causes.items.slice(0, rows);
          const others = shown.reduce((left, { count }) => left - count, causes.all.count);
          const note = isWhole
            ? others > 0 && `${counted(others, "task")} died of other causes.`
            : `Counting: ${reachOf(causes)}…`;
          // While the counts still grow, a retry would take only some tasks of its cause.
          const columns = columnsOf(set).slice(0, isWhole ? undefined : -1);
          return (
            <>
              <Table
                label="Causes"
                rows={shown}
                keyOf={(one) => `${one.cause}\n${one.name}`}
                columns={columns}
              />
              {note && <Pager note={note} links={[]} />}
            </>
          );
        }}
      </Shown>
    </Card>
  );
}
