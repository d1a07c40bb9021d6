// The consumer groups of all topics, with how far each is behind.

import type { VNode } from "preact";
import type { GroupLag, GroupPage } from "../../../../http/schemas/reply-types.ts";
import { type Address, href } from "../../address.ts";
import { counted, duration, whole } from "../../format.ts";
import { groupsCall } from "../../groups.ts";
import { useReply } from "../../loading.ts";
import { named } from "../../names.ts";
import { Badge, Bar, Card, Empty, Page, Shown } from "../../parts/layout.tsx";
import { Pager, Table } from "../../parts/table.tsx";
import { Group, PROTOCOLS } from "./group.tsx";
import { usePace } from "./pace.ts";
import { NewGroup } from "./reset.tsx";

const PAGE_GROUPS = 50;

function GroupTable({ groups }: { readonly groups: readonly GroupLag[] }): VNode {
  const paceOf = usePace();
  const lagMax = Math.max(...groups.map(({ lag }) => lag));
  return (
    <Table<GroupLag>
      label="Groups"
      rows={groups}
      keyOf={({ topic, group }) => `${topic}/${group}`}
      columns={[
        {
          label: "Group",
          kind: "wide",
          cell: ({ topic, group }) => <a href={href(["groups", topic, group])}>{group}</a>,
        },
        {
          label: "Topic",
          cell: ({ topic }) => (
            <a class="key quiet" href={href(["topics", topic])}>
              {topic}
            </a>
          ),
        },
        {
          label: "Members",
          isMinor: true,
          cell: ({ members, protocol }) =>
            members === 0 ? (
              <span class="quiet">none</span>
            ) : (
              <Badge>{`${whole(members)} ${PROTOCOLS[protocol ?? "http"]}`}</Badge>
            ),
        },
        {
          label: "Lag",
          kind: "number",
          cell: ({ lag }) => (
            <>
              {whole(lag)}
              <span class="minor">{lag === 1 ? " record" : " records"}</span>
            </>
          ),
        },
        {
          label: "State",
          cell: (group) => <Badge tone={paceOf(group).tone}>{paceOf(group).word}</Badge>,
        },
        {
          label: "",
          isMinor: true,
          cell: (group) => <Bar share={group.lag / lagMax} tone={paceOf(group).tone} />,
        },
        {
          label: "Oldest unread",
          kind: "number",
          isMinor: true,
          cell: ({ lag, lag_ms: ms }) => (lag === 0 ? <span class="quiet">–</span> : duration(ms)),
        },
      ]}
    />
  );
}

function Groups({ query: { after, topic } }: Address): VNode {
  const call = groupsCall({ queues: 0, limit: PAGE_GROUPS, topic, after });
  const example = { path: `/broker/consume/${topic ?? "orders"}/billing?member=w1` };
  return (
    <Page title="Groups" note="Consumers, and how far they are behind." actions={<NewGroup />}>
      <Card
        title={topic === undefined ? "All groups" : `Groups of ${named(topic)}`}
        call={call}
        isFlush
      >
        <Shown of={useReply<GroupPage>(call)}>
          {({ groups, next_after: next }) =>
            groups.length === 0 ? (
              <Empty title="No groups yet" call={example}>
                A group appears when it reads, gets a member or commits an offset.
              </Empty>
            ) : (
              <>
                <GroupTable groups={groups} />
                <Pager
                  note={counted(groups.length, "group")}
                  links={[
                    ["First", after && href(["groups"], { topic })],
                    ["Next", next === null ? undefined : href(["groups"], { topic, after: next })],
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

/** All groups, or the one that the address names. */
export function GroupsView(address: Address): VNode {
  const [topic = "", group] = address.segments;
  if (group === undefined) return <Groups {...address} />;
  return <Group key={`${topic}/${group}`} topic={topic} group={group} />;
}
