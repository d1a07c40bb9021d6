// One consumer group: its lag by partition, and its members with their partitions.

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import type { GroupLag, MemberList } from "../../../../http/schemas/reply-types.ts";
import { go, href } from "../../address.ts";
import { duration, recordsIn, whole } from "../../format.ts";
import { useReply } from "../../loading.ts";
import { named, sentenceOf } from "../../names.ts";
import { path } from "../../node.ts";
import { Action } from "../../parts/action.tsx";
import {
  Badge,
  Bar,
  Card,
  Empty,
  Figure,
  Figures,
  Page,
  Shown,
  type Tone,
} from "../../parts/layout.tsx";
import { Table } from "../../parts/table.tsx";
import { Words } from "../../parts/words.tsx";
import { ROOT } from "../../root.ts";
import "./groups.css";
import { usePace } from "./pace.ts";
import { effectOf, type GroupName, groupPath, ResetGroup } from "./reset.tsx";

/** The names of the protocols that members use. */
export const PROTOCOLS: Readonly<Record<string, string>> = { http: "HTTP", kafka: "Kafka" };

const NOTHING = <span class="quiet">–</span>;

/** Ascending numbers, with runs of three or more as ranges: 0–3, 7. */
const ranges = (numbers: readonly number[]): string =>
  numbers
    .toSorted((left, right) => left - right)
    .map((one, i, all) => (all[i - 1] === one - 1 && all[i + 1] === one + 1 ? "–" : one))
    .join(", ")
    .replace(/(, –)+, /g, "–");

/** Where a member runs. Over HTTP only its name tells, which the client library forms as `HOST:PID:RANDOM`. */
function clientOf({ member, kafka }: MemberList["members"][number]): string | undefined {
  if (kafka) return `${kafka.instance_id ?? kafka.client_id} at ${kafka.host}`;
  const [, host, pid] = /^([\w.-]+):(\d+):[\w-]{16,}$/.exec(member) ?? [];
  return host && `process ${pid} at ${host}`;
}

const Members = ({ members }: { readonly members: MemberList["members"] }): VNode => (
  <Table
    label="Members"
    rows={members}
    keyOf={({ member }) => member}
    columns={[
      { label: "Member", kind: "wide", cell: ({ member }) => <span title={member}>{member}</span> },
      {
        label: "Client",
        isMinor: true,
        cell: (row) => <span class="key">{clientOf(row) ?? NOTHING}</span>,
      },
      {
        label: "Protocol",
        cell: ({ kafka }) => <Badge tone="info">{kafka ? "Kafka" : "HTTP"}</Badge>,
      },
      {
        label: "Partitions",
        cell: ({ partitions }) => (partitions.length === 0 ? NOTHING : ranges(partitions)),
      },
      {
        label: "Session ends in",
        kind: "number",
        isMinor: true,
        cell: ({ expires_in_ms: ms }) => duration(1000 * Math.ceil(ms / 1000)),
      },
    ]}
  />
);

function Partitions({
  shown: { topic, partitions },
  members,
  tone,
}: {
  readonly shown: GroupLag;
  readonly members: MemberList["members"];
  readonly tone: Tone;
}): VNode {
  const lagMax = Math.max(...partitions.map(({ lag }) => lag));
  const owners = new Map<number, string>(
    members.flatMap(({ member, partitions: held }) => held.map((one) => [one, member] as const)),
  );
  const oldest = ({
    partition,
    next_offset: end,
    lag,
    lag_ms: ms,
  }: GroupLag["partitions"][number]): VNode => (
    <a href={href(["topics", topic], { partition, offset: end - lag })}>{duration(ms)}</a>
  );
  return (
    <Table
      label="Partitions"
      rows={partitions}
      keyOf={({ partition }) => partition}
      columns={[
        { label: "Partition", cell: ({ partition }) => partition },
        { label: "Lag", kind: "number", cell: ({ lag }) => whole(lag) },
        {
          label: "",
          kind: "wide",
          cell: ({ lag }) => (
            <span class="lag">
              <Bar share={lag / lagMax} tone={tone} />
            </span>
          ),
        },
        {
          label: "Oldest unread",
          kind: "number",
          cell: (row) => (row.lag === 0 ? NOTHING : oldest(row)),
        },
        {
          // As in Kafka's tools: the offset after the last committed one, so that the end less this is the lag.
          label: "Current offset",
          kind: "number",
          isMinor: true,
          cell: ({ committed_offset: offset }) => (offset === null ? NOTHING : whole(offset + 1)),
        },
        {
          label: "End offset",
          kind: "number",
          isMinor: true,
          cell: ({ next_offset: end }) => whole(end),
        },
        {
          label: "Member",
          isMinor: true,
          cell: ({ partition }) => (
            <span class="key owner">{owners.get(partition) ?? NOTHING}</span>
          ),
        },
      ]}
    />
  );
}

const DeleteGroup = (name: GroupName): VNode => (
  <Action
    label="Delete group"
    needs="admin"
    warning={async () => {
      const { again } = await effectOf(name, { to: "earliest" });
      return `The offsets of ${named(name.group)} in ${named(name.topic)} are deleted. If the group comes back, it starts at the first record and reads ${recordsIn(again)} again.`;
    }}
    call={() => ({ method: "DELETE", path: groupPath(name) })}
    done={() => {
      go(["groups"]);
      return "The group is deleted";
    }}
  />
);

/** The view of one group. */
export function Group(name: GroupName): VNode {
  const { topic, group } = name;
  const call = { path: `${groupPath(name)}?members=1` };
  const membersCall = { path: `${groupPath(name)}/members` };
  const loaded = useReply<GroupLag & { mode?: "queue" }>(call);
  const paceOf = usePace();
  const pace = loaded.data && paceOf(loaded.data);
  const isQueue = loaded.data?.mode === "queue";
  const members = useReply<MemberList>(loaded.data && membersCall);
  useEffect(() => void (isQueue && location.replace(href(["queues", topic, group]))), [isQueue]);
  const actions = loaded.data?.members === 0 && (
    <>
      <ResetGroup {...name} />
      <DeleteGroup {...name} />
    </>
  );
  const note = (
    <>
      Reads <a href={href(["topics", topic])}>{topic}</a>.{" "}
      {group === "redrive" &&
        "In a dead-letter topic, this group marks the jobs that were retried. Without it, they count as dead again. "}
      {(loaded.data?.members ?? 0) > 0 &&
        "It can be reset or deleted once its members have stopped."}
    </>
  );
  return (
    <Page title={group} above={[["Groups", href(["groups"])]]} note={note} actions={actions}>
      <Shown of={isQueue ? {} : loaded}>
        {(shown) => (
          <>
            {pace?.problem && (
              <p class="notice warn">
                <Words>{sentenceOf(pace.problem)}</Words>{" "}
                <a
                  href={`${ROOT}/docs/operating/monitoring#consumer-lag-stopped-and-slow-consumers`}
                >
                  What to do
                </a>
              </p>
            )}
            <Figures>
              <Figure label="Lag" note="records not committed">
                {whole(shown.lag)}
              </Figure>
              <Figure label="Oldest unread" note="age of that record">
                {shown.lag === 0 ? "–" : duration(shown.lag_ms)}
              </Figure>
              <Figure label="Members" note={shown.protocol && `over ${PROTOCOLS[shown.protocol]}`}>
                {whole(shown.members)}
              </Figure>
              <Figure label="Partitions behind" note={`of ${shown.partitions.length}`}>
                {shown.partitions.filter(({ lag }) => lag > 0).length}
              </Figure>
            </Figures>
            <Card
              title={
                <>
                  Lag by partition <Badge tone={pace?.tone}>{pace?.word}</Badge>
                </>
              }
              call={call}
              isFlush
            >
              <Partitions
                shown={shown}
                members={members.data?.members ?? []}
                tone={paceOf(shown).tone}
              />
            </Card>
            <Card title="Members" call={membersCall} isFlush>
              <Shown of={members}>
                {({ members: all }) =>
                  all.length > 0 ? (
                    <Members members={all} />
                  ) : (
                    <Empty
                      title="No members"
                      call={{ path: path`/broker/consume/${topic}/${group}?member=w1` }}
                    >
                      Consumers that choose their partitions themselves are not members.
                    </Empty>
                  )
                }
              </Shown>
            </Card>
          </>
        )}
      </Shown>
    </Page>
  );
}
