// The schedules and timers of one topic or of all, page by page: when each fires next and has fired last, with buttons to run, pause and delete it.

import type { VNode } from "preact";
import type { Schedule, SchedulePage } from "../../../../http/schemas/reply-types.ts";
import { type Address, go, href } from "../../address.ts";
import { counted, inWords, relative, zonedMoment } from "../../format.ts";
import { useReply } from "../../loading.ts";
import { named, withNames } from "../../names.ts";
import { isAddressable, path, type Query, queryOf, withJson } from "../../node.ts";
import { Action } from "../../parts/action.tsx";
import { Search } from "../../parts/field.tsx";
import { Badge, Card, Empty, Shown } from "../../parts/layout.tsx";
import { type Column, Pager, Table } from "../../parts/table.tsx";
import { Words } from "../../parts/words.tsx";
import { NewSchedule, schedulePath } from "./create.tsx";
import { Detail } from "./detail.tsx";
import { idOf, RunNote, type Runs, useRuns } from "./runs.tsx";
import "../queues/queues.css";
import "./schedules.css";

const PAGE_SCHEDULES = 50;

function whenOf(row: Schedule): string {
  const { cron, time_zone: zone = "UTC", every_ms: everyMs, until_ms: untilMs } = row;
  const end = untilMs === undefined ? "" : ` until ${zonedMoment(untilMs)}`;
  if (cron !== undefined) return `${cron} (${zone})${end}`;
  return everyMs === undefined ? "once" : `every ${inWords(everyMs)}${end}`;
}

const Time = ({ all }: { readonly all: readonly number[] }): VNode =>
  all[0] === undefined ? (
    <span class="quiet">never</span>
  ) : (
    <span title={all.map(zonedMoment).join("\n")}>{relative(all[0])}</span>
  );

function nextOf({ next_ms: next, refused, paused }: Schedule): VNode {
  if (paused) return <Badge tone="warn">paused</Badge>;
  if (refused !== undefined) return <Badge tone="bad">refused</Badge>;
  return (
    <>
      <Time all={next} />
      {next[0] !== undefined && <small class="quiet">{zonedMoment(next[0])}</small>}
    </>
  );
}

/** The node knows when the last firing was due, and not when it happened. */
const lastDueOf = ({ last_ms: lastMs }: Schedule): VNode => (
  <Time all={lastMs === null ? [] : [lastMs]} />
);

const isReachable = ({ topic, name }: Schedule): boolean => [topic, name].every(isAddressable);

/** What stands below a row. */
function belowOf(row: Schedule, runs: Runs, isOpen: boolean): VNode | undefined {
  const { topic, refused, refused_message: why } = row;
  const run = runs.of(row);
  if (refused === undefined && run === undefined && !isOpen) return undefined;
  return (
    <>
      {refused !== undefined && (
        <p>
          <Words>{withNames(`${why} (${refused})`, [topic])}</Words>
        </p>
      )}
      {run && <RunNote topic={topic} {...run} />}
      {isOpen && isReachable(row) && <Detail {...row} />}
    </>
  );
}

/** A timer that has fired keeps no record that could be written again. */
function Buttons({ row, runs }: { readonly row: Schedule; readonly runs: Runs }): VNode {
  const {
    topic,
    name,
    next_ms: [next],
    at_ms: atMs,
    paused,
  } = row;
  const [target, words] = [schedulePath(topic, name), `schedule ${named(name)}`];
  const right = { needs: "write", on: { name: topic } } as const;
  return (
    <>
      {next !== undefined && (
        <Action
          label="Run now"
          {...right}
          call={() => ({ method: "POST", path: `${target}/run` })}
          done={(record) => {
            runs.add(row, record);
            return `Wrote offset ${record.offset} of partition ${record.partition}`;
          }}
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

const columnsOf = (
  hasTopics: boolean,
  runs: Runs,
  opener: (row: Schedule) => VNode,
): readonly Column<Schedule>[] => [
  { label: "Name", kind: "wide", cell: opener },
  ...(hasTopics ? [TOPIC] : []),
  { label: "When", kind: "line", cell: whenOf },
  { label: "Next", cell: nextOf },
  { label: "Last due", isMinor: hasTopics, cell: lastDueOf },
  {
    label: "Actions",
    kind: "actions",
    cell: (row) => isReachable(row) && <Buttons row={row} runs={runs} />,
  },
];

/** The list. @param topic Without one, the schedules of all topics. */
export function Schedules({
  topic,
  query: { prefix, after, schedule: opened },
}: {
  readonly topic?: string;
  readonly query: Address["query"];
}): VNode {
  const isAll = topic === undefined;
  const list = isAll ? "/broker/schedules" : path`/broker/topics/${topic}/schedules`;
  const call = { path: list + queryOf({ prefix, after, limit: PAGE_SCHEDULES }) };
  const loaded = useReply<SchedulePage>(call);
  const runs = useRuns(loaded.data?.schedules);
  const [place, tab] = isAll ? [["schedules"]] : [["topics", topic], "schedules"];
  const link = (query?: Query): string => href(place, { tab, prefix, ...query });
  const opener = (row: Schedule): VNode => (
    <a
      href={link({ after, schedule: idOf(row) === opened ? undefined : idOf(row) })}
      title={row.name}
      aria-expanded={idOf(row) === opened}
    >
      {row.name}
    </a>
  );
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
      <Shown of={loaded}>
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
                keyOf={idOf}
                columns={columnsOf(isAll, runs, opener)}
                detail={(row) => belowOf(row, runs, idOf(row) === opened)}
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
