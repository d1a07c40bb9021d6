// The work queues of all topics, with their counts.

import type { VNode } from "preact";
import { type Address, href } from "../../address.ts";
import { counted, whole } from "../../format.ts";
import { useReply } from "../../loading.ts";
import { named } from "../../names.ts";
import { queryOf, withJson } from "../../node.ts";
import { Icon } from "../../parts/icon.tsx";
import { Badge, Card, Empty, Page, Shown } from "../../parts/layout.tsx";
import { type Column, Pager, Table } from "../../parts/table.tsx";
import type { QueueFacts, QueuePage } from "../../replies.ts";
import { STATES, type State } from "./jobs.tsx";
import { Queue } from "./queue.tsx";
import { NewQueue } from "./settings.tsx";
import { stateOf, useStuck } from "./state.tsx";

const PAGE_QUEUES = 50;

const linkTo = ({ topic, group }: QueueFacts, state?: string): string =>
  href(["queues", topic, group], { state });

const countColumn = (state: State, isMinor = false): Column<QueueFacts> => ({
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

const columnsOf = (stuckOf: ReturnType<typeof useStuck>): readonly Column<QueueFacts>[] => [
  {
    label: "Queue",
    kind: "wide",
    cell: (queue) => (
      <a href={linkTo(queue)}>
        {(queue.trouble ?? stuckOf(queue)) && <Icon name="alert" />} {queue.group}
      </a>
    ),
  },
  {
    label: "Topic",
    cell: ({ topic }) => (
      <a class="key quiet" href={href(["topics", topic])}>
        {topic}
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
  const settings = { mode: "queue", dead_letter: `${topic ?? "jobs"}.dead` };
  const example = withJson(`/broker/groups/${topic ?? "jobs"}/mailer`, settings, "PUT");
  return (
    <Page title="Queues" note="Jobs that workers take one by one." actions={<NewQueue />}>
      <Card
        title={topic === undefined ? "All queues" : `Queues of ${named(topic)}`}
        call={call}
        isFlush
      >
        <Shown of={useReply<QueuePage>(call)}>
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
