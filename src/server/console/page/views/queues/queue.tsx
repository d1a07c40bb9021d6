// One work queue: a tab for the jobs of each state and for its settings, and below them its controls and its charts.

import type { VNode } from "preact";
import { useEffect } from "preact/hooks";
import { setOfQueue } from "../../../../../client/board/mod.ts";
import type { QueueInfo } from "../../../../http/schemas/reply-types.ts";
import { type Address, go, href } from "../../address.ts";
import { counted, size, whole, zonedMoment } from "../../format.ts";
import { useReply } from "../../loading.ts";
import { named } from "../../names.ts";
import { Action } from "../../parts/action.tsx";
import { Badge, Page, Shown, Tabs } from "../../parts/layout.tsx";
import { Words } from "../../parts/words.tsx";
import { ROOT } from "../../root.ts";
import { type GroupName, groupPath } from "../groups/reset.tsx";
import { Activity } from "./activity.tsx";
import { Jobs, STATES, type State } from "./jobs.tsx";
import "./queues.css";
import { QueueAdmin } from "./admin.tsx";
import { jobsIn } from "./counts.ts";
import { Settings, setServedBy } from "./settings.tsx";
import { stateOf, troubleOf, useStuck } from "./state.tsx";

async function deletionOf(queue: QueueInfo): Promise<string> {
  const set = setServedBy(queue);
  const jobs = await jobsIn(queue, Object.keys(STATES) as State[]);
  return [
    `The queue ${named(queue.group)} forgets which jobs are done, and its dead jobs can no longer be retried.`,
    `It has ${jobs}.`,
    ...(set === undefined ? [] : [`The tasks ${named(set)} leave the page Tasks.`]),
    `The topic ${named(queue.topic)} keeps its messages.`,
  ].join(" ");
}

const DeleteQueue = (queue: QueueInfo): VNode => (
  <Action
    label="Delete queue"
    needs="admin"
    warning={() => deletionOf(queue)}
    call={() => ({ method: "DELETE", path: groupPath(queue) })}
    done={() => {
      go(["queues"]);
      return "The queue is deleted";
    }}
  />
);

function tabsOf(queue: QueueInfo): Parameters<typeof Tabs>[0]["tabs"] {
  const here = ["queues", queue.topic, queue.group];
  const states = Object.entries(STATES).map(([state, { label, tone }]) => ({
    id: state,
    href: href(here, { state }),
    label: (
      <>
        {label}{" "}
        <Badge tone={queue[state as State] > 0 ? tone : undefined}>
          {whole(queue[state as State])}
        </Badge>
      </>
    ),
  }));
  return [...states, { id: "settings", label: "Settings", href: href(here, { tab: "settings" }) }];
}

/** The view of one queue. */
export function Queue({
  name,
  query,
}: {
  readonly name: GroupName;
  readonly query: Address["query"];
}): VNode {
  const { topic, group } = name;
  const loaded = useReply<QueueInfo>(groupPath(name));
  const { data } = loaded;
  const stuck = useStuck()(name);
  const isGroup = data !== undefined && data.mode !== "queue";
  useEffect(() => void (isGroup && location.replace(href(["groups", topic, group]))), [isGroup]);
  const state = Object.hasOwn(STATES, query["state"] ?? "") ? (query["state"] as State) : "ready";
  const tab = query["tab"] === "settings" ? "settings" : state;
  const set = setOfQueue(name);
  const note = (
    <>
      {data?.paused && "Paused. "}
      Hands out the messages of <a href={href(["topics", topic])}>{topic}</a>.{" "}
      {set && (
        <>
          It belongs to the <a href={href(["tasks", set])}>tasks {set}</a>.{" "}
        </>
      )}
      {data !== undefined &&
        data.waiting_workers > 0 &&
        `${counted(data.waiting_workers, "worker waits", "workers wait")} for a job.`}
    </>
  );
  return (
    <Page
      title={group}
      above={[
        ["Queues", href(["queues"])],
        [topic, href(["queues"], { topic })],
      ]}
      note={note}
      actions={data && !isGroup && <DeleteQueue {...data} />}
    >
      <Shown of={isGroup ? {} : loaded}>
        {(queue) => (
          <div class="queue">
            {queue.trouble !== null && (
              <p class="notice">
                <Words>{troubleOf(queue)}</Words>
              </p>
            )}
            {stuck !== undefined && (
              <p class="notice warn">
                <Words>{stuck}</Words>{" "}
                <a href={`${ROOT}/docs/operating/monitoring#stuck-jobs`}>What to do</a>
              </p>
            )}
            {queue.lost > 0 && (
              <p class="notice warn">
                {counted(queue.lost, "job was", "jobs were")} deleted from the topic before a worker
                had finished.{" "}
                <a href={`${ROOT}/docs/guides/queues#retention-delete-finished-jobs`}>
                  Retention and queues
                </a>
              </p>
            )}
            <Retained queue={queue} />
            <Tabs current={tab} tabs={tabsOf(queue)} />
            {tab === "settings" ? (
              <Settings queue={queue} />
            ) : (
              <Jobs queue={queue} state={state} query={query} />
            )}
            <QueueAdmin queue={queue} state={stateOf(queue, stuck)} />
            <Activity topics={[topic]} group={group} counters={queue} />
          </div>
        )}
      </Shown>
    </Page>
  );
}

function Retained({ queue }: { readonly queue: QueueInfo }): VNode | null {
  const { retaining_job: job, retained_bytes: bytes } = queue;
  if (job === undefined) return null;
  return (
    <p class="notice warn">
      This queue keeps about {size(bytes)} on the disk beyond the retention, {size(job.bytes)} of it
      behind job {job.partition}:{job.offset}, which is {job.state}
      {job.until_ms !== undefined && ` until ${zonedMoment(job.until_ms)}`}.{" "}
      <a href={`${ROOT}/docs/guides/queues#retention-delete-finished-jobs`}>What to do</a>
    </p>
  );
}
