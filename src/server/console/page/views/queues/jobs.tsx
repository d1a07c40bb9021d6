// The jobs of a queue in one state, of all keys or of one, with their retry, discard and cancelling.

import type { ComponentChildren, VNode } from "preact";
import { useMemo } from "preact/hooks";
import type { Call } from "../../../../../client/mod.ts";
import type { Job, JobPage, QueueInfo } from "../../../../http/schemas/reply-types.ts";
import { type Address, go, href } from "../../address.ts";
import { counted, relative, whole, zonedMoment } from "../../format.ts";
import { useReply } from "../../loading.ts";
import { named } from "../../names.ts";
import { type Fields, path, queryOf, withJson } from "../../node.ts";
import { Action } from "../../parts/action.tsx";
import { Search } from "../../parts/field.tsx";
import { Card, Empty, Shown } from "../../parts/layout.tsx";
import { type Column, Pager, Table } from "../../parts/table.tsx";
import { bytesOf, Preview, textOf, ValueView } from "../../parts/value.tsx";
import { useMay } from "../../rights.ts";
import { groupPath } from "../groups/reset.tsx";
import { Discard, JOBS_MAX, letterCall, useMayTakeDead } from "./admin.tsx";
import { jobsIn } from "./counts.ts";

const PAGE_JOBS = 50;

/** The states of jobs. */
export const STATES = {
  ready: { label: "Ready", tone: "info", title: "Jobs that a worker can get now" },
  leased: { label: "Leased", tone: "good", title: "Jobs that workers have" },
  delayed: { label: "Delayed", tone: "warn", title: "Jobs that wait" },
  dead: { label: "Dead", tone: "bad", title: "Jobs that were given up, newest first" },
} as const;

/** The name of a state. */
export type State = keyof typeof STATES;

const WAITS: Readonly<Record<string, string>> = {
  delay: "Written with a delay",
  backoff: "Last attempt failed",
  key: "Behind a job with its key",
};

function reasonOf({ reason = "", followers }: Job, state: State): string | undefined {
  if (state === "dead")
    return reason === "attempts" ? "No attempt was left" : reason || "No reason given";
  return followers ? `${WAITS[reason] ?? "First"}, with ${whole(followers)} more` : WAITS[reason];
}

const taskOf = ({ headers }: Job): string | undefined => headers?.["task"];

/** The value of Celery's task is an envelope, so its transport puts the arguments into a header. */
const celeryArgsOf = ({ group }: QueueInfo, { headers }: Job): string | undefined =>
  group === "celery" ? headers?.["args"] : undefined;

/** A job can die twice, so one with a letter is known by that. */
const idOf = ({ partition, offset, letter }: Job): string =>
  letter ? `letter/${letter.partition}/${letter.offset}` : `${partition}/${offset}`;

/** How long ago a moment was, or how far ahead it is. */
export const timeOf = (timeMs: number | null | undefined): VNode =>
  typeof timeMs === "number" ? (
    <time title={zonedMoment(timeMs)}>{relative(timeMs)}</time>
  ) : (
    <span class="quiet">–</span>
  );

const redriveOne = (queue: QueueInfo, { letter, partition, offset }: Job): Call =>
  letter === undefined
    ? withJson(`${groupPath(queue)}/redrive`, { partition, offset })
    : letterCall("redrive", queue, letter);

function retried({ redriven, skipped, more }: Fields): string {
  if (redriven === 0 && skipped === 0) return "Nothing was left to retry";
  return [
    `${counted(redriven, "job is", "jobs are")} back in the queue`,
    ...(skipped > 0 ? [`${whole(skipped)} skipped`] : []),
    ...(more ? ["retry again for the rest"] : []),
  ].join("; ");
}

/** A whole job, read from its record or its letter. */
function Detail({
  queue,
  state,
  job,
}: {
  readonly queue: QueueInfo;
  readonly state: State;
  readonly job: Job;
}): VNode {
  const topic = job.letter === undefined ? queue.topic : (queue.dead_letter ?? "");
  const { partition, offset } = job.letter ?? job;
  const query = queryOf({ offset, limit: 1, encoding: "b64", strict: 0 });
  const loaded = useReply(path`/broker/consume/${topic}/console/${partition}` + query, Infinity);
  // If the record is deleted, the node returns a later one.
  const record = loaded.data?.messages.find((one: Pick<Job, "offset">) => one.offset === offset);
  const value = useMemo(() => bytesOf(record?.value_b64 ?? null), [record]);
  const link = (name: string, place: Pick<Job, "partition" | "offset">): VNode => (
    <a href={href(["topics", name], { partition: place.partition, offset: place.offset })}>
      {name}, partition {place.partition}, offset {place.offset}
    </a>
  );
  const keyBytes = bytesOf(job.key_b64 ?? null);
  const key = keyBytes?.length === job.key_bytes ? textOf(keyBytes as Uint8Array) : undefined;
  const reason = reasonOf(job, state);
  const isLong = reason?.includes("\n") === true;
  const details: Readonly<Record<string, ComponentChildren>> = {
    Task: taskOf(job),
    Arguments: celeryArgsOf(queue, job),
    Reason: !isLong && reason,
    Key: key ? (
      <a href={href(["queues", queue.topic, queue.group], { state, key })}>{key}</a>
    ) : (
      keyBytes && <Preview bytes={keyBytes} />
    ),
    Attempts: `${job.attempts} of ${queue.max_attempts}`,
    [state === "dead" ? "Died" : "Written"]:
      job.timestamp_ms !== null && zonedMoment(job.timestamp_ms),
    [job.reason ? "Due" : "Lease ends"]: job.until_ms !== undefined && zonedMoment(job.until_ms),
    Message: link(queue.topic, job),
    "Dead letter": job.letter && link(topic, job.letter),
  };
  return (
    <div class="job">
      <dl>
        {Object.entries(details).flatMap(([name, fact]) =>
          fact ? [<dt key={name}>{name}</dt>, <dd key={`${name} is`}>{fact}</dd>] : [],
        )}
      </dl>
      <div>
        <Shown of={loaded}>{() => record && <ValueView bytes={value} />}</Shown>
      </div>
      {Object.entries({ Reason: isLong && reason, "Stack trace": job.stack_trace }).map(
        ([name, text]) =>
          text && (
            <div key={name} class="area value">
              <span class="quiet">{name}</span>
              <pre class="wrapped">{text}</pre>
            </div>
          ),
      )}
      <div class="area">
        <Discard
          queue={queue}
          state={state}
          which={{ partition: job.partition, offset: job.offset, letter: job.letter }}
        />
      </div>
    </div>
  );
}

function columnsOf(
  queue: QueueInfo,
  state: State,
  jobs: readonly Job[],
  link: (job: Job) => VNode,
): Column<Job>[] {
  const isDead = state === "dead";
  const hasReason = isDead || state === "delayed";
  const hasTasks = jobs.some(taskOf);
  const columns: (Column<Job> | false)[] = [
    { label: "Job", cell: link },
    hasTasks && {
      label: "Task",
      cell: (job) => (
        <span class="key" title={taskOf(job)}>
          {taskOf(job)}
        </span>
      ),
    },
    {
      label: "Key",
      isMinor: hasTasks,
      cell: ({ key_b64: key }) => (
        <span class="key">
          <Preview bytes={bytesOf(key ?? null)} />
        </span>
      ),
    },
    {
      label: queue.group === "celery" && hasTasks ? "Arguments" : "Value",
      kind: "wide",
      isMinor: isDead,
      cell: (job) =>
        job.timestamp_ms === null ? (
          <i class="quiet">cannot be read</i>
        ) : celeryArgsOf(queue, job) !== undefined ? (
          <code>{celeryArgsOf(queue, job)}</code>
        ) : (
          <Preview bytes={bytesOf(job.value_b64 ?? null)} />
        ),
    },
    hasReason && {
      label: "Reason",
      isMinor: !isDead,
      cell: (job) => (
        <span class="key reason" title={reasonOf(job, state)}>
          {reasonOf(job, state)?.trim().split("\n", 1)[0]}
        </span>
      ),
    },
    { label: "Attempts", kind: "number", isMinor: true, cell: ({ attempts }) => attempts },
    state !== "delayed" && {
      label: isDead ? "Died" : "Written",
      kind: "number",
      isMinor: state !== "ready",
      cell: (job) => timeOf(job.timestamp_ms),
    },
    (state === "leased" || state === "delayed") && {
      label: hasReason ? "Due" : "Lease ends",
      kind: "number",
      cell: (job) => timeOf(job.until_ms),
    },
    isDead && {
      label: "Actions",
      kind: "actions",
      cell: (job) => <Retry queue={queue} label="Retry" call={() => redriveOne(queue, job)} />,
    },
  ];
  return columns.filter((column) => column !== false);
}

function NoJobs({ queue, state }: { readonly queue: QueueInfo; readonly state: State }): VNode {
  const { topic, group, dead, dead_letter: letters } = queue;
  const produce = (query: string): Call => ({
    path: path`/broker/topics/${topic}/produce` + query,
    body: "a job",
  });
  const calls = {
    ready: produce(""),
    leased: withJson("/broker/lease", { topic, group }),
    delayed: produce("?delay_ms=60000"),
    dead: undefined,
  };
  return (
    <Empty title={`No ${state} jobs`} call={calls[state]}>
      {state === "dead" &&
        (dead === 0
          ? `A job is given up when a worker rejects it, or after ${counted(queue.max_attempts, "attempt")}.`
          : letters === null
            ? "The count includes jobs that the queue does not keep, such as those whose records are gone."
            : `The count includes jobs whose letters are not in ${named(letters)}, or no longer.`)}
    </Empty>
  );
}

/** A redrive needs `write` on the queue and on its dead letters. */
function Retry({
  queue,
  ...props
}: { readonly queue: QueueInfo } & Omit<
  Parameters<typeof Action>[0],
  "needs" | "done"
>): VNode | null {
  return useMayTakeDead(queue) ? <Action {...props} needs="write" done={retried} /> : null;
}

const RetryAll = ({
  queue,
  only,
}: {
  readonly queue: QueueInfo;
  readonly only: string | undefined;
}): VNode => (
  <Retry
    queue={queue}
    label={only === undefined ? "Retry all" : "Retry key"}
    isPrimary
    warning={async () =>
      `Workers get the dead jobs of ${only === undefined ? named(queue.group) : `the key ${named(only)}`} again, up to ${whole(JOBS_MAX)} at a time. That is now ${await jobsIn(queue, ["dead"], only)}. Each starts at its first attempt.`
    }
    call={() => withJson(`${groupPath(queue)}/redrive`, { key: only, limit: JOBS_MAX })}
  />
);

/** A page of the jobs in one state. The address names the key, the page and the open job. */
export function Jobs({
  queue,
  state,
  query: { after, job: opened, key },
}: {
  readonly queue: QueueInfo;
  readonly state: State;
  readonly query: Address["query"];
}): VNode {
  const { topic, group, dead_letter: letters } = queue;
  const mayRead = useMay("read", { name: letters ?? topic });
  const isHidden = state === "dead" && letters !== null && !mayRead;
  const order = state === "dead" ? "newest" : undefined;
  const query = queryOf({ state, order, key, limit: PAGE_JOBS, after, encoding: "b64" });
  const call = { path: `${groupPath(queue)}/jobs${query}` };
  const loaded = useReply<JobPage>(isHidden ? undefined : call);
  if (isHidden)
    return (
      <Card isFlush>
        <Empty title={`This token does not cover the dead-letter topic ${named(letters)}`} />
      </Card>
    );
  const to = (more: Address["query"]): string =>
    href(["queues", topic, group], { state, key, ...more });
  const link = (job: Job): VNode => (
    <a
      href={to({ after, job: idOf(job) === opened ? undefined : idOf(job) })}
      aria-expanded={idOf(job) === opened}
    >
      {job.partition}:{job.offset}
    </a>
  );
  const hasJobs = (loaded.data?.jobs.length ?? 0) > 0;
  const actions = (
    <>
      <Search
        label="Jobs with the key"
        value={key}
        onSearch={(text) => go(["queues", topic, group], { state, key: text })}
      />
      {hasJobs && key && <Discard queue={queue} state={state} which={{ key }} />}
      {hasJobs && state === "dead" && <RetryAll queue={queue} only={key || undefined} />}
    </>
  );
  return (
    <Card title={STATES[state].title} call={call} actions={actions} isFlush>
      <Shown of={loaded}>
        {({ jobs, next_after: next }) =>
          jobs.length === 0 && next === null && after === undefined ? (
            key ? (
              <Empty title={`No ${state} jobs with the key ${named(key)}`} />
            ) : (
              <NoJobs queue={queue} state={state} />
            )
          ) : (
            <>
              <Table<Job>
                label="Jobs"
                rows={jobs}
                keyOf={idOf}
                columns={columnsOf(queue, state, jobs, link)}
                detail={(job) =>
                  idOf(job) === opened && <Detail queue={queue} state={state} job={job} />
                }
              />
              <Pager
                note={
                  key
                    ? `${counted(jobs.length, "job")} with this key`
                    : `${whole(jobs.length)} of ${counted(Math.max(jobs.length, queue[state]), "job")}`
                }
                links={[
                  ["First", after && to({})],
                  ["Next", next === null ? undefined : to({ after: next })],
                ]}
              />
            </>
          )
        }
      </Shown>
    </Card>
  );
}
