// One set of tasks: a tab for each state with its filters, and below them its charts and its queues.

import type { VNode } from "preact";
import { useState } from "preact/hooks";
import {
  GROUP,
  PRIORITIES,
  readSet,
  type SetSummary,
  TABS,
  type Tab,
  type TaskFilter,
} from "../../../../../client/board/mod.ts";
import { type Address, go, href } from "../../address.ts";
import { counted, duration, short, whole } from "../../format.ts";
import { useLoaded } from "../../loading.ts";
import { named } from "../../names.ts";
import { ayder } from "../../node.ts";
import { Search } from "../../parts/field.tsx";
import { Badge, Page, Shown, Tabs } from "../../parts/layout.tsx";
import { Words } from "../../parts/words.tsx";
import { Activity } from "../queues/activity.tsx";
import { CauseList } from "./causes.tsx";
import { SetState, titleOf, toneOf } from "./cells.tsx";
import { TaskList, TimerList } from "./lists.tsx";
import { SetVerbs } from "./verbs.tsx";

type Query = Address["query"];

const NAMES = Object.keys(TABS) as Tab[];
const queueHref = (topic: string, query?: Query): string => href(["queues", topic, GROUP], query);

function Filters({ set, query }: { readonly set: string; readonly query: Query }): VNode {
  const change = (more: Query): void => go(["tasks", set], { ...query, ...more });
  return (
    <div class="filters">
      <Search label="Exact name" value={query["name"]} onSearch={(name) => change({ name })} />
      <Search label="Exact id" value={query["id"]} onSearch={(id) => change({ id })} />
      <select
        aria-label="Priority"
        value={query["priority"] ?? ""}
        onChange={({ currentTarget }) => change({ priority: currentTarget.value })}
      >
        <option value="">Priority</option>
        {PRIORITIES.map((one) => (
          <option key={one}>{one}</option>
        ))}
      </select>
      {query["cause"] && <a href={href(["tasks", set], { tab: "dead" })}>Show all causes</a>}
    </div>
  );
}

const Notices = ({ set, blocked, failedHooks }: SetSummary): VNode => (
  <>
    {blocked.map((topic) => (
      <p key={topic} class="notice">
        <Words>{`The queue of ${named(topic)} is blocked.`}</Words>{" "}
        <a href={queueHref(topic)}>Show why</a>
      </p>
    ))}
    {failedHooks > 0 && (
      <p class="notice warn">
        The handler onDead has failed for {counted(failedHooks, "task")}.{" "}
        <a href={queueHref(`${set}.dead`, { state: "dead" })}>Show why</a>
      </p>
    )}
  </>
);

function Lists({ summary, query }: { readonly summary: SetSummary; readonly query: Query }): VNode {
  const { set } = summary;
  // The first tab with tasks is chosen once, so that the page does not jump.
  const [first] = useState(
    NAMES.find((one) => one === "finished" || summary[one] > 0) ?? "waiting",
  );
  const tab = NAMES.find((one) => one === query["tab"]) ?? first;
  const [name, id] = [query["name"] || undefined, query["id"] || undefined];
  const priority = PRIORITIES.find((one) => one === query["priority"]);
  const cause = (tab === "dead" && query["cause"]) || undefined;
  const filter = { name, id, priority, cause } satisfies TaskFilter;
  const tabs = NAMES.map((one) => ({
    id: one,
    href: href(["tasks", set], { tab: one, name, id, priority }),
    label: (
      <>
        {titleOf(one)}{" "}
        {one !== "finished" && (
          <Badge tone={summary[one] > 0 ? toneOf(one) : undefined}>{whole(summary[one])}</Badge>
        )}
      </>
    ),
  }));
  const common = { summary, tab, filter, query };
  return (
    <>
      <Tabs current={tab} tabs={tabs} />
      <Filters set={set} query={{ tab, ...filter }} />
      {tab === "dead" && id === undefined && query["after"] === undefined && (
        <CauseList {...common} />
      )}
      {tab === "scheduled" && summary.timers > 0 && <TimerList {...common} />}
      <TaskList {...common} />
    </>
  );
}

/** The view of one set. */
export function TaskSet({ set, query }: { readonly set: string; readonly query: Query }): VNode {
  const loaded = useLoaded(set, (signal) => readSet(ayder, set, signal));
  const { data } = loaded;
  const note = data && (
    <>
      <SetState {...data} />{" "}
      {data.donePerSecond !== undefined && `${short(data.donePerSecond)} done per second. `}
      {data.oldestMs !== undefined &&
        `The oldest waiting task was sent ${duration(data.oldestMs)} ago.`}
    </>
  );
  const topics = PRIORITIES.map((priority) => `${set}.${priority}`);
  return (
    <Page
      title={set}
      above={[["Tasks", href(["tasks"])]]}
      note={note}
      actions={data && <SetVerbs {...data} />}
    >
      <Shown of={loaded}>
        {(summary) => (
          <>
            <Notices {...summary} />
            <Lists summary={summary} query={query} />
            <Activity topics={topics} group={GROUP} counters={summary.counters} />
            <p class="quiet badges">
              Limits and settings:
              {topics.map((topic) => (
                <a key={topic} href={queueHref(topic, { tab: "settings" })}>
                  {topic}
                </a>
              ))}
            </p>
          </>
        )}
      </Shown>
    </Page>
  );
}
