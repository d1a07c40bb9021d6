// The sets of tasks, with their counts.

import type { VNode } from "preact";
import { listSets, refIn, type SetSummary, setsPath } from "../../../../../client/board/mod.ts";
import { type Address, href } from "../../address.ts";
import { duration, short, whole } from "../../format.ts";
import { useLoaded } from "../../loading.ts";
import { ayder } from "../../node.ts";
import { Badge, Card, Empty, Page, Shown } from "../../parts/layout.tsx";
import { type Column, Table } from "../../parts/table.tsx";
import { ROOT } from "../../root.ts";
import { SetState, titleOf } from "./cells.tsx";
import { TaskSet } from "./set.tsx";
import { Task } from "./task.tsx";
import "./tasks.css";
import { Questions } from "./verbs.tsx";

const countColumn = (tab: "waiting" | "running" | "scheduled" | "dead"): Column<SetSummary> => ({
  label: titleOf(tab),
  kind: "number",
  isMinor: tab === "scheduled",
  cell: ({ set, [tab]: count }) =>
    count === 0 ? (
      <span class="quiet">0</span>
    ) : (
      <a href={href(["tasks", set], { tab })} aria-label={`${whole(count)} ${tab}`}>
        {tab === "dead" ? <Badge tone="bad">{whole(count)}</Badge> : whole(count)}
      </a>
    ),
});

const figure = (value: number | undefined, format: (value: number) => string): VNode | string =>
  value === undefined ? <span class="quiet">–</span> : format(value);

const COLUMNS: readonly Column<SetSummary>[] = [
  {
    label: "Set",
    kind: "wide",
    cell: (summary) => (
      <span class="badges">
        <a href={href(["tasks", summary.set])}>{summary.set}</a> <SetState {...summary} />
      </span>
    ),
  },
  ...(["waiting", "running", "scheduled", "dead"] as const).map(countColumn),
  {
    label: "Oldest waiting",
    kind: "number",
    isMinor: true,
    cell: (one) => figure(one.oldestMs, duration),
  },
  {
    label: "Done/s",
    kind: "number",
    isMinor: true,
    cell: (one) => figure(one.donePerSecond, short),
  },
];

const Sets = (): VNode => (
  <Page title="Tasks" note="Named functions that workers run, with retries and results.">
    <Card title="All sets" call={{ path: setsPath() }} isFlush>
      <Shown of={useLoaded("sets", (signal) => listSets(ayder, undefined, signal))}>
        {(sets) =>
          sets.length === 0 ? (
            <Empty title="No tasks yet" call={`ayder task send mail welcome '{"user":17}'`}>
              A set appears with its first <a href={`${ROOT}/docs/guides/tasks`}>task or worker</a>.
              Celery's tasks are under <a href={href(["queues"])}>Queues</a>.
            </Empty>
          ) : (
            <Table label="Sets" rows={sets} keyOf={({ set }) => set} columns={COLUMNS} />
          )
        }
      </Shown>
    </Card>
  </Page>
);

function Chosen({ segments, query }: Address): VNode {
  const [set, ...rest] = segments;
  if (set === undefined) return <Sets />;
  if (rest.length === 0) return <TaskSet key={set} set={set} query={query} />;
  const ref = refIn(set, (rest.length > 1 ? segments : rest).join("/"));
  return ref ? (
    <Task key={segments.join()} set={set} at={ref} />
  ) : (
    <Empty title="This is no address of a task" />
  );
}

/** All sets, or the set or the task that the address names. */
export const TasksView = (address: Address): VNode => (
  <div class="queue tasks">
    <Chosen {...address} />
    <Questions />
  </div>
);
