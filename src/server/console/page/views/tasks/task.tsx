// One task: its state, arguments, progress, and result or stack trace.

import type { ComponentChildren, VNode } from "preact";
import { useMemo, useRef } from "preact/hooks";
import {
  type Progress,
  readTask,
  refText,
  sendText,
  type TaskDetail,
  type TaskRef,
} from "../../../../../client/board/mod.ts";
import { href } from "../../address.ts";
import { indented, isJson } from "../../exact-json.ts";
import { relative, zonedMoment } from "../../format.ts";
import { ayder, codeOf, withJson } from "../../node.ts";
import { KEY_HEADER } from "../../once.ts";
import { FormButton, type Values } from "../../parts/action.tsx";
import { Field } from "../../parts/field.tsx";
import { Card, Page, Shown } from "../../parts/layout.tsx";
import { ValueView } from "../../parts/value.tsx";
import { ENDED, encoded, nameOf, TaskState, taskHref, WAITS } from "./cells.tsx";
import { reachOf, useSearch } from "./searching.ts";
import { Discard, TaskActions } from "./verbs.tsx";

interface Props {
  readonly set: string;
  readonly task: TaskDetail;
}

/** Indenting longer arguments could take them over the limit of a record. */
const INDENTED_CHARS_MAX = 20_000;
const FINISHED = ["done", "failed", "cancelled", "ended"];

function Copy({ set, task }: Props): VNode {
  const { args, priority } = task;
  const shown = args.length < INDENTED_CHARS_MAX && isJson(args) ? indented(args) : args;
  const copyOf = ({ args: typed = "", id }: Values) =>
    sendText(set, { ...task, args: typed === shown ? args : typed, id: id || undefined });
  return (
    <FormButton
      opener={FINISHED.includes(task.state) ? "Run again" : "Send a copy"}
      label="Send copy"
      needs="produce"
      on={{ name: `${set}.${priority}` }}
      call={(values) => {
        const { path, body } = copyOf(values).call;
        return withJson(path, body);
      }}
      send={({ headers }, values) => copyOf(values).send(ayder, headers?.[KEY_HEADER])}
      done={(sent: TaskRef) => {
        location.hash = taskHref(set, sent);
        return "The copy is sent";
      }}
    >
      <Field label="Arguments" name="args" type="area" value={shown} />
      <Field
        label="Id"
        name="id"
        value={task.id}
        hint="Sends with one id run in order, and those that wait together run once. Clear it to pass a delayed one."
      />
    </FormButton>
  );
}

function Json({ title, text }: { readonly title: string; readonly text: string }): VNode {
  const bytes = useMemo(() => encoded(text), [text]);
  return (
    <Card title={title}>
      <ValueView bytes={bytes} />
    </Card>
  );
}

function Details({ set, task }: Props): VNode {
  const { name, id, cause, priority, partition, offset, later, state } = task;
  const when = (timeMs: number | undefined) =>
    timeMs && `${zonedMoment(timeMs)}, ${relative(timeMs)}`;
  const details: [string, ComponentChildren][] = Object.entries({
    Id: id,
    Priority: priority,
    Attempts: task.attempts?.toString() ?? (
      <span class="quiet">kept only with a stored outcome</span>
    ),
    Sent: when(task.sentMs),
    Started: when(task.startedMs),
    Ended: state !== "dead" && when(task.endedMs),
    Died: state === "dead" && when(task.timeMs),
    Waits: state === "scheduled" && WAITS[task.reason ?? ""],
    Due: when(task.dueMs),
    Cause: cause && <a href={href(["tasks", set], { tab: "dead", name, cause })}>{cause}</a>,
    "Later send": later && (
      <>
        <a href={taskHref(set, later)}>{refText(later)}</a> may have taken its place
      </>
    ),
    "Trace id": task.traceId && <code>{task.traceId}</code>,
    Headers: Object.entries(task.headers)
      .map((pair) => pair.join(": "))
      .join("\n"),
    Record: (
      <a href={href(["topics", `${set}.${priority}`], { partition, offset })}>{refText(task)}</a>
    ),
  });
  return (
    <Card title="Facts">
      <div class="job">
        <dl>
          {details.flatMap(([label, fact]) =>
            fact ? [<dt key={label}>{label}</dt>, <dd key={`${label} is`}>{fact}</dd>] : [],
          )}
        </dl>
      </div>
    </Card>
  );
}

function errorTitleOf({ state }: TaskDetail): string {
  if (state === "dead" || state === "failed") return "Stack trace";
  return FINISHED.includes(state) ? "Outcome" : "Last error";
}

function noteOf({ state, isPartial }: TaskDetail): string | false {
  if (isPartial) return "This token may not read the set's results or dead tasks.";
  if (state === "cancelling") return "Its worker learns it when it next extends the lease.";
  return state === "ended" && `No outcome is stored. ${ENDED}`;
}

/** The view of one task. */
export function Task({ set, at }: { readonly set: string; readonly at: TaskRef }): VNode {
  const loaded = useSearch<TaskDetail | Progress>(refText(at), (signal, onSearch) =>
    readTask(ayder, set, at, { signal, onSearch, isGentle: true }),
  );
  // A slow refresh must not close an open form.
  const last = useRef<TaskDetail>(undefined);
  if (loaded.data && "state" in loaded.data) last.current = loaded.data;
  const task = codeOf(loaded.error) === "not_found" ? undefined : last.current;
  return (
    <Page
      title={task ? nameOf(task) : refText(at)}
      above={[
        ["Tasks", href(["tasks"])],
        [set, href(["tasks", set])],
      ]}
      note={
        task && (
          <>
            <TaskState state={task.state} /> {noteOf(task)}
          </>
        )
      }
      actions={
        task && (
          <>
            <TaskActions set={set} task={task} />
            {task.letter && (
              <Discard set={set} tasks={task.letter} priority={task.priority} label="Discard" />
            )}
            {task.name && <Copy set={set} task={task} />}
          </>
        )
      }
    >
      <Shown of={loaded}>
        {(data) =>
          task === undefined ? (
            <p class="loading">Searching the dead tasks: {reachOf(data as Progress)}…</p>
          ) : (
            <>
              {task.error && (
                <Card title={errorTitleOf(task)}>
                  <div class="value">
                    <pre class="wrapped">{task.error}</pre>
                  </div>
                </Card>
              )}
              <div class="columns">
                {Object.entries({
                  Arguments: task.args,
                  Result: task.result,
                  Progress: task.progress,
                }).map(
                  ([title, text]) =>
                    text !== undefined && <Json key={title} title={title} text={text} />,
                )}
                <Details set={set} task={task} />
              </div>
            </>
          )
        }
      </Shown>
    </Page>
  );
}
