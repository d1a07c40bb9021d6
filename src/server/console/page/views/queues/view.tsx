// The work queues of all topics, with their counts.

import type { VNode } from "preact";
import { GROUP, setOfQueue, setsIn, TABS } from "../../../../../client/board/mod.ts";
import type { QueueInfo, QueuePage } from "../../../../http/schemas/reply-types.ts";
import { type Address, href } from "../../address.ts";
import { counted, whole } from "../../format.ts";
import { useLoaded } from "../../loading.ts";
import { named } from "../../names.ts";
import { ask, queryOf, withJson } from "../../node.ts";
import { Icon } from "../../parts/icon.tsx";
import { Badge, Card, Empty, Page, Shown } from "../../parts/layout.tsx";
import { type Column, Pager, Table } from "../../parts/table.tsx";
import { STATES, type State } from "./jobs.tsx";
import { Queue } from "./queue.tsx";
import { NewQueue } from "./settings.tsx";
import { stateOf, useStuck } from "./state.tsx";

const PAGE_QUEUES = 50;

/** A queue, or with `set` the sum of the queues of a set of tasks. */
type Row = QueueInfo & { readonly set?: string };

function linkTo({ topic, group, set }: Row, state?: string): string {
  if (set === undefined) return href(["queues", topic, group], { state });
  return href(["tasks", set], { tab: Object.entries(TABS).find(([, its]) => its === state)?.[0] });
}

/** Gives each set one row, in the place of its normal priority. @param all The queues of all sets, which a page may split. */
function folded(page: readonly QueueInfo[], all: readonly QueueInfo[]): Row[] {
  const sets = new Map(setsIn(all).map((summary) => [summary.set, summary]));
  return page.flatMap((queue): Row[] => {
    const summary = sets.get(setOfQueue(queue) ?? "");
    if (summary === undefined) return [queue];
    const { set, waiting: ready, running: leased, scheduled: delayed, dead } = summary;
    if (queue.topic !== `${set}.normal`) return [];
    const own = all.filter((one) => setOfQueue(one) === set);
    const trouble = own.find((one) => one.trouble !== null)?.trouble ?? null;
    const agoMs = Math.min(...own.map((one) => one.done_ago_ms ?? Infinity));
    const state = { trouble, paused: summary.paused.length > 0, done_ago_ms: agoMs };
    return [{ ...queue, ...state, set, ready, leased, delayed, dead }];
  });
}

async function rowsOf(path: string, isFolded: boolean, signal: AbortSignal) {
  const page: QueuePage = await ask({ path, signal, attemptsMax: 3 });
  if (!isFolded || !page.queues.some(setOfQueue)) return page;
  const all: QueuePage = await ask({ path: `/broker/queues?group=${GROUP}&limit=1000`, signal });
  return { ...page, queues: folded(page.queues, all.queues) };
}

const countColumn = (state: State, isMinor = false): Column<Row> => ({
  label: STATES[state].label,
  kind: "number",
  isMinor,
  cell: (queue) => {
    if (queue[state] === 0) return <span class="quiet">0</span>;
    const count = whole(queue[state]);
    return (
      <a href={linkTo(queue, state)}>
        {state === "dead" ? <Badge tone="bad">{count}</Badge> : count}
      </a>
    );
  },
});

const columnsOf = (stuckOf: ReturnType<typeof useStuck>): readonly Column<Row>[] => [
  {
    label: "Topic",
    kind: "wide",
    cell: (row) => (
      <a href={linkTo(row)}>
        {(row.trouble ?? stuckOf(row)) && <Icon name="alert" />}{" "}
        {row.set ? `${row.set}.*` : row.topic}
      </a>
    ),
  },
  {
    label: "Queue",
    cell: (row) => (
      <a class="key quiet" href={linkTo(row)}>
        {row.set ? "set of tasks" : row.group}
      </a>
    ),
  },
  { label: "State", isMinor: true, cell: (queue) => stateOf(queue, stuckOf(queue)) },
  countColumn("ready"),
  countColumn("leased", true),
  countColumn("delayed", true),
  countColumn("dead"),
];

function Queues({ query: { after, topic } }: Address): VNode {
  const call = { path: `/broker/queues${queryOf({ limit: PAGE_QUEUES, topic, after })}` };
  const columns = columnsOf(useStuck());
  const example = withJson(`/broker/groups/${topic ?? "jobs"}/mailer`, { mode: "queue" }, "PUT");
  return (
    <Page title="Queues" note="Jobs that workers take one by one." actions={<NewQueue />}>
      <Card
        title={topic === undefined ? "All queues" : `Queues of ${named(topic)}`}
        call={call}
        isFlush
      >
        <Shown
          of={useLoaded(call.path, (signal) => rowsOf(call.path, topic === undefined, signal))}
        >
          {({ queues, next_after: next }) =>
            queues.length === 0 ? (
              <Empty title="No queues yet" call={example}>
                A queue hands out the messages of an existing topic, and retries those that fail.
              </Empty>
            ) : (
              <>
                <Table
                  label="Queues"
                  rows={queues}
                  keyOf={(one) => linkTo(one)}
                  columns={columns}
                />
                <Pager
                  note={counted(queues.length, "queue")}
                  links={[
                    ["First", after && href(["queues"], { topic })],
                    ["Next", next === null ? undefined : href(["queues"], { topic, after: next })],
                  ]}
                />
              </>
            )
          }
        </Shown>
      </Card>
    </Page>
  );
}

/** All queues, or the one that the address names. */
export function QueuesView(address: Address): VNode {
  const [topic = "", group] = address.segments;
  if (group === undefined) return <Queues {...address} />;
  return <Queue key={`${topic}/${group}`} name={{ topic, group }} query={address.query} />;
}
