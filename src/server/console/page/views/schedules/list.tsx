// The schedules and timers of one topic or of all, page by page: when each fires next and has fired last, with buttons to run, pause and delete it.

import type { VNode } from "preact";
import { type Address, go, href } from "../../address.ts";
import { counted, inWords, moment, relative } from "../../format.ts";
import { useReply } from "../../loading.ts";
import { named, withNames } from "../../names.ts";
import { isAddressable, path, type Query, queryOf, withJson } from "../../node.ts";
import { Action } from "../../parts/action.tsx";
import { Search } from "../../parts/field.tsx";
import { Badge, Card, Empty, Shown } from "../../parts/layout.tsx";
import { type Column, Pager, Table } from "../../parts/table.tsx";
import { Words } from "../../parts/words.tsx";
import type { Schedule, SchedulePage } from "../../replies.ts";
import { NewSchedule, schedulePath } from "./create.tsx";
import "./schedules.css";

const PAGE_SCHEDULES = 50;

function whenOf(row: Schedule): string {
  const { cron, time_zone: zone = "UTC", every_ms: everyMs, until_ms: untilMs } = row;
  const end = untilMs === undefined ? "" : ` until ${moment(untilMs)}`;
  if (cron !== undefined) return `${cron} (${zone})${end}`;
  return everyMs === undefined ? "once" : `every ${inWords(everyMs)}${end}`;
}

const Time = ({ all }: { readonly all: readonly number[] }): VNode =>
  all[0] === undefined ? (
    <span class="quiet">never</span>
  ) : (
    <span title={all.map(moment).join("\n")}>{relative(all[0])}</span>
  );

function nextOf({ next_ms: next, refused, paused }: Schedule): VNode {
  if (paused) return <Badge tone="warn">paused</Badge>;
  return refused === undefined ? <Time all={next} /> : <Badge tone="bad">refused</Badge>;
}

const refusalOf = ({ topic, refused, refused_message: why }: Schedule): VNode | undefined =>
  refused === undefined ? undefined : <Words>{withNames(`${why} (${refused})`, [topic])}</Words>;

/** A timer that has fired keeps no record that could be written again. */
function Buttons({ topic, name, next_ms: [next], at_ms: atMs, paused }: Schedule): VNode {
  const [target, words] = [schedulePath(topic, name), `schedule ${named(name)}`];
  const right = { needs: "write", on: { name: topic } } as const;
  return (
    <>
      {next !== undefined && (
        <Action
          label="Run now"
          {...right}
          call={() => ({ method: "POST", path: `${target}/run` })}
          done={({ partition, offset }) => `Wrote offset ${offset} of partition ${partition}`}
        />
      )}
      {next !== undefined && (
        <Action
          label={paused ? "Resume" : "Pause"}
          {...right}
          call={() => ({ method: "POST", path: `${target}/${paused ? "resume" : "pause"}` })}
          {...(paused &&
            next <= Date.now() && {
              warning: `The ${words} became due during its pause, and fires at once.`,
            })}
          done={(reply) => `${reply.paused ? "Paused" : "Resumed"} the ${words}`}
        />
      )}
      {paused && atMs === undefined && next !== undefined && next <= Date.now() && (
        <Action
          label="Skip missed"
          {...right}
          call={() => withJson(`${target}/resume`, { skip_missed: true })}
          warning={`The ${words} resumes, and fires none of the due times that have passed.`}
          done={() => `Resumed the ${words}`}
        />
      )}
      <Action
        label="Delete"
        {...right}
        call={() => ({ method: "DELETE", path: target })}
        warning={`The ${words} writes no more records to ${named(topic)}. Those that it has written stay.`}
        done={() => `Deleted the ${words}`}
      />
    </>
  );
}

const TOPIC: Column<Schedule> = {
  label: "Topic",
  cell: ({ topic }) => (
    <a class="key quiet" href={href(["topics", topic], { tab: "schedules" })}>
      {topic}
    </a>
  ),
};

const columnsOf = (hasTopics: boolean): readonly Column<Schedule>[] => [
  { label: "Name", kind: "wide", cell: ({ name }) => <span title={name}>{name}</span> },
  ...(hasTopics ? [TOPIC] : []),
  { label: "When", isMinor: true, cell: whenOf },
  { label: "Next", cell: nextOf },
  {
    label: "Last",
    isMinor: hasTopics,
    cell: ({ last_ms: last }) => <Time all={last === null ? [] : [last]} />,
  },
  {
    label: "Actions",
    kind: "actions",
    cell: (row) => [row.topic, row.name].every(isAddressable) && <Buttons {...row} />,
  },
];

/** The list. @param topic Without one, the schedules of all topics. */
export function Schedules({
  topic,
  query: { prefix, after },
}: {
  readonly topic?: string;
  readonly query: Address["query"];
}): VNode {
  const isAll = topic === undefined;
  const list = isAll ? "/broker/schedules" : path`/broker/topics/${topic}/schedules`;
  const call = { path: list + queryOf({ prefix, after, limit: PAGE_SCHEDULES }) };
  const [place, tab] = isAll ? [["schedules"]] : [["topics", topic], "schedules"];
  const link = (query?: Query): string => href(place, { tab, prefix, ...query });
  const nightly = { cron: "0 2 * * *", value: "run" };
  const example = withJson(schedulePath(topic ?? "orders", "nightly"), nightly, "PUT");
  const actions = (
    <>
      <Search
        label="Name begins with"
        value={prefix}
        onSearch={(text) => go(place, { tab, prefix: text })}
      />
      {!isAll && <NewSchedule topic={topic} />}
    </>
  );
  return (
    <Card title={isAll ? "All schedules" : "Schedules"} call={call} actions={actions} isFlush>
      <Shown of={useReply<SchedulePage>(call)}>
        {({ schedules, next_after: next, total }) =>
          schedules.length === 0 && after === undefined ? (
            <Empty
              title={prefix ? "No schedule has such a name" : "No schedules"}
              call={prefix ? undefined : example}
            >
              A schedule writes a record to its topic at set times.
            </Empty>
          ) : (
            <div class="schedules">
              <Table
                label="Schedules"
                rows={schedules}
                keyOf={(one) => `${one.topic}/${one.name}`}
                columns={columnsOf(isAll)}
                detail={refusalOf}
              />
              <Pager
                note={`${counted(total, "schedule")} in ${isAll ? "all" : "this topic"}`}
                links={[
                  ["First", after && link()],
                  ["Next", next === null ? undefined : link({ after: next })],
                ]}
              />
            </div>
          )
        }
      </Shown>
    </Card>
  );
}
