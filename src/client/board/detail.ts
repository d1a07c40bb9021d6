// Reads all that is known of one task: its job, its whole record, its dead letter, its progress and its outcome.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { AyderError, unless } from "../errors.ts";
import { groupPathOf, segmentOf } from "../paths.ts";
import { type Client, GROUP, keyOf, type Outcome, stateOf } from "../tasks/record.ts";
import { Results } from "../tasks/results.ts";
import {
  type Letter,
  type ListedTask,
  listedOf,
  mayHaveOutcome,
  refText,
  type TaskRef,
  withErrors,
} from "./listed.ts";
import { type Progress, stepsOf, type TaskFilter } from "./search.ts";

/** A task with its whole arguments. */
export interface TaskDetail extends ListedTask {
  readonly sentMs: number | undefined;
  /** Of its last attempt, while its outcome is stored. */
  readonly startedMs: number | undefined;
  readonly endedMs: number | undefined;
  /** Those that its sender has added. */
  readonly headers: Readonly<Record<string, string>>;
  readonly traceId: string | undefined;
  /** As JSON text, which keeps large numbers exact. */
  readonly progress: string | undefined;
  readonly result: string | undefined;
  /** Its stack trace, or why it has no result. */
  readonly error: string | undefined;
  /** Of an ended task: a later send with its id, which may have taken its place. */
  readonly later: TaskRef | undefined;
  /** Whether the token may not read its outcome or its letter. */
  readonly isPartial: boolean;
}

/** A job at its own address. */
type OwnJob = Wire.JobStatus & { readonly topic: string };

/** These belong to one send, and not to a copy of it. */
const OF_SEND =
  /^(?:task|delay-ms|not-before-ms|traceparent|tracestate|redriven_\w+|ayder-schedule(?:-.*)?)$/;
const OF_LETTER =
  /^(?:attempts|reason|origin_(?:topic|partition|offset|group|record|stack_trace))$/;

/** The job of a task. @internal */
export async function jobOf(
  { cluster }: Client,
  set: string,
  ref: TaskRef,
  signal?: AbortSignal,
): Promise<OwnJob> {
  const topic = `${set}.${ref.priority}`;
  const path = `${groupPathOf(topic, GROUP)}/jobs/${ref.partition}/${ref.offset}`;
  return { ...(await cluster.json<Wire.JobStatus>({ path, signal })), topic };
}

async function recordAt(
  { cluster }: Client,
  topic: string,
  { partition, offset }: Letter,
): Promise<Wire.Message | undefined> {
  const path = `/broker/topics/${segmentOf(topic)}/messages/${partition}/${offset}`;
  return (await cluster.json<Wire.MessageReply>({ path }).catch(unless("not_found")))?.message;
}

/** The record that a letter is a copy of. */
function originalOf(letter: Wire.Message): Wire.Message {
  const { headers = {} } = letter;
  const own = Object.entries(headers)
    .filter(([name]) => !OF_LETTER.test(name))
    .map(([name, value]) => [name.replace(/^origin_header_/, ""), value]);
  const sentMs = Number(headers["origin_record"]?.split("/")[2]);
  return { ...letter, timestamp_ms: sentMs, headers: Object.fromEntries(own) };
}

interface Options extends Pick<TaskFilter, "signal" | "isGentle"> {
  /** Gets the progress of the search for its letter. */
  readonly onSearch?: (progress: Progress) => void;
}

/** Nothing leads from a job to its letter, so those since its send are searched. */
async function deadJobOf(
  ayder: Client,
  set: string,
  ref: TaskRef,
  sentMs: number,
  options: Options,
): Promise<Wire.FoundJob | undefined> {
  const query = { header: "origin_offset", header_value: ref.offset, limit: 1 };
  const filter = { ...options, priority: ref.priority };
  for await (const step of stepsOf(ayder, set, "dead", filter, () => query)) {
    if (step.items[0]?.partition === ref.partition) return step.items[0];
    if ((step.reachedMs ?? Infinity) < sentMs) break;
    if (step.after !== undefined) options.onSearch?.(step);
  }
  return undefined;
}

/** Rejects with `not_found` if the task has neither a record nor a letter. */
export async function readTask(
  ayder: Client,
  set: string,
  ref: TaskRef,
  options: Options = {},
): Promise<TaskDetail> {
  let isPartial = false;
  const unlessHidden = (error: unknown): undefined => {
    unless("forbidden")(error);
    isPartial = true;
  };
  const job = await jobOf(ayder, set, ref, options.signal);
  const isSettled = job.state === "settled";
  const dead = isSettled
    ? await deadJobOf(ayder, set, ref, job.timestamp_ms ?? 0, options).catch(unlessHidden)
    : undefined;
  const letter = dead?.letter && (await recordAt(ayder, `${set}.dead`, dead.letter));
  const record = letter ? originalOf(letter) : await recordAt(ayder, job.topic, ref);
  if (record === undefined)
    throw new AyderError(
      "not_found",
      `The record of the task ${refText(ref)} is deleted. If it was run again, it has a new address`,
      {
        status: 404,
      },
    );
  const { key = null, value = null, headers = {} } = record;
  const whole = { key, value, value_bytes: 0, header_value: headers["task"] ?? "" };
  const task = listedOf(dead ? "dead" : job.state, { ...(dead ?? job), ...whole });
  const stored = async (kind: "r" | "p"): Promise<string | undefined> => {
    if (!mayHaveOutcome(task)) return undefined;
    return (
      await ayder.keys.get(`${set}.results/${keyOf(kind, task)}`).catch(unlessHidden)
    )?.text();
  };
  const [progress, text, [retrying]] = await Promise.all([
    stored("p"),
    isSettled ? stored("r") : undefined,
    withErrors(ayder, set, [task], options.signal),
  ]);
  const outcome = text === undefined ? undefined : (JSON.parse(text) as Outcome);
  const state = outcome && !dead ? stateOf(outcome) : task.state;
  const later =
    state === "ended" ? await laterOf(ayder, set, task, job).catch(unlessHidden) : undefined;
  return {
    ...task,
    state,
    attempts: task.attempts ?? outcome?.attempts,
    startedMs: outcome?.started_ms,
    endedMs: outcome?.ended_ms,
    sentMs: record.timestamp_ms || undefined,
    headers: Object.fromEntries(Object.entries(headers).filter(([name]) => !OF_SEND.test(name))),
    traceId: /^\w\w-(\w{32})-/.exec(headers["traceparent"] ?? "")?.[1],
    progress,
    result: /^\{(?:"\w+":\d+,)*"result": ?(.*)\}$/s.exec(text ?? "")?.[1],
    error: dead ? (dead.stack_trace ?? dead.reason) : (outcome?.error?.message ?? retrying?.error),
    later,
    isPartial,
  };
}

async function laterOf(
  ayder: Client,
  set: string,
  task: ListedTask,
  job: OwnJob,
): Promise<TaskRef | undefined> {
  if (task.id === undefined || !mayHaveOutcome(task)) return undefined;
  const found = await new Results(ayder, set).read<Outcome>("r", task);
  // The cancellation of an id is stored at the topic's end, which may be another task's record.
  const isOfSend = found && found.value.error?.code !== "cancelled";
  const { offset } = (isOfSend ? found : job.successor) ?? {};
  return offset === undefined
    ? undefined
    : { priority: task.priority, partition: task.partition, offset };
}
