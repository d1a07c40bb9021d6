// The actions of `ayder queue` on chosen jobs: lists them, sends dead ones back, and discards or cancels them.

import { FatalError } from "../../../base/lib/fatal.ts";
import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import { typedWord } from "../escape.ts";
import { NodeUnavailable } from "../node-client.ts";
import type { Given } from "../parse.ts";
import { groupPath, noteMissingTopic } from "./lookups.ts";
import {
  type NodeRequest,
  type Plan,
  printOutcome,
  printRows,
  queryOf,
  type Session,
  sendForJson,
} from "./plan.ts";

/** A queue: its name in messages, and its path. */
interface Queue {
  readonly what: string;
  readonly path: string;
}

/** The most jobs of one change, and of one page. */
const CHANGED_MAX = 10_000;
const PAGE_MAX = 1000;
const LISTED_DEFAULT = 100;
const VALUE_CHARS_MAX = 60;

/** The status of a queue, to explain an outcome; undefined if the node does not give it. */
async function statusOf(session: Session, path: string): Promise<Wire.QueueInfo | undefined> {
  try {
    const status = await sendForJson<Wire.GroupOrQueue>(session, { act: "show the queue", path });
    return status.mode === "queue" ? status : undefined;
  } catch (error) {
    if (error instanceof NodeUnavailable) return undefined;
    throw error;
  }
}

/** An option without effect usually gets only a note. But without one of these, a command would take other jobs than were meant. */
function refuseOptions(
  { values }: Given<"queue">,
  what: string,
  names: readonly (keyof typeof values)[],
): void {
  const name = names.find((one) => values[one] !== undefined && values[one] !== false);
  if (name !== undefined)
    throw new FatalError("invalid_arguments", `--${name} does not go with ${what}`);
}

function placeOf(flag: string, text: string | undefined): { partition?: number; offset?: number } {
  if (text === undefined) return {};
  const [, partition, offset] = /^(\d+):(\d+)$/.exec(text) ?? [];
  if (offset !== undefined) return { partition: Number(partition), offset: Number(offset) };
  throw new FatalError("invalid_arguments", `${flag} ${text}: must be PARTITION:OFFSET`);
}

/** The plan of `jobs`. */
export function listJobs(given: Given<"queue">, queue: Queue): Plan {
  const { job, key, dead, limit = LISTED_DEFAULT } = given.values;
  if (job !== undefined) return showJob(given, queue);
  const state = dead ? "dead" : (given.values.state ?? "ready");
  const order = state === "dead" ? "newest" : undefined;
  const pageOf = (left: number, after?: string): NodeRequest => ({
    act: `list the jobs of ${queue.what}`,
    path: `${queue.path}/jobs${queryOf({ state, order, key, limit: Math.min(left, PAGE_MAX), after })}`,
  });
  return {
    request: pageOf(limit),
    run: async (session) => {
      let left = limit;
      let after: string | undefined;
      do {
        const page = await sendForJson<Wire.JobPage>(session, pageOf(left, after));
        const jobs = page.jobs.map((one) => ({ state, ...one }));
        if (jobs.length > 0 || after === undefined) printJobs(session, jobs);
        left -= jobs.length;
        after = page.next_after ?? undefined;
      } while (after !== undefined && left > 0);
      if (after !== undefined) session.output.complain("There may be more jobs: raise --limit");
    },
  };
}

function showJob(given: Given<"queue">, queue: Queue): Plan {
  refuseOptions(given, "--job", ["key", "dead", "state"]);
  const { partition, offset } = placeOf("--job", given.values.job);
  const request = {
    act: `show the job ${partition}:${offset} of ${queue.what}`,
    path: `${queue.path}/jobs/${partition}/${offset}`,
  };
  return {
    request,
    run: async (session) => {
      // In JSON, the place comes first.
      const job = Object.assign(
        { partition, offset },
        await sendForJson<Wire.JobStatus>(session, request),
      );
      printJobs(session, [job]);
      const reason = job.reason ?? "";
      for (const text of [reason.includes("\n") && reason, job.stack_trace])
        if (!session.isJson && text)
          for (const line of `\n${text}`.split(/\r?\n/))
            session.output.print(line.replaceAll("\t", "    "));
    },
  };
}

/** The key or the value of a job as a table shows it. */
function contentOf(job: Wire.Job, name: "key" | "value"): unknown {
  const base64 = job[`${name}_b64`];
  return typeof base64 === "string" ? `(base64) ${base64}` : job[name];
}

/** A table has the first line of each reason, and a column of tasks if a job has one. */
function printJobs(
  session: Session,
  jobs: readonly (Wire.Job & { readonly state: string })[],
): void {
  const start = (text: unknown): string => String(text ?? "-").slice(0, VALUE_CHARS_MAX);
  const taskOf = (job: Wire.Job): unknown => job.headers?.["task"];
  const task = jobs.some(taskOf) ? ["TASK"] : [];
  printRows(
    session,
    jobs,
    ["JOB", "STATE", "ATTEMPTS", ...task, "KEY", "VALUE", "REASON"],
    (job) => [
      `${job.partition}:${job.offset}`,
      job.state,
      job.attempts ?? "-",
      ...task.map(() => start(taskOf(job))),
      start(contentOf(job, "key")),
      start(contentOf(job, "value")),
      (job.reason || "-").replace(/\r?\n.*/s, " …"),
    ],
  );
}

/** The plan of `discard` and of `cancel`. */
export function discard(given: Given<"queue">, queue: Queue): Plan {
  const { key, job, all, dead, leased } = given.values;
  const [action = ""] = given.words;
  const isCancel = action === "cancel";
  const cancels = isCancel || leased;
  refuseOptions(given, action, ["state", "limit"]);
  if (cancels) refuseOptions(given, isCancel ? action : "--leased", ["dead"]);
  if (all) refuseOptions(given, "--all", ["key", "job", "letter", "origin"]);
  else if ((key ?? job) === undefined)
    throw new FatalError("invalid_arguments", "--key or --job is missing, or --all for all jobs");
  const waiting = leased ? "unsettled" : "waiting";
  const state = isCancel ? "leased" : dead ? "dead" : waiting;
  const request = {
    act: `${action} jobs of ${queue.what}`,
    method: "POST",
    path: `${queue.path}/discard`,
    body: { state, key, ...placeOf("--job", job), ...(all && { all }), limit: CHANGED_MAX },
  } as const;
  return {
    request,
    run: async (session) => {
      const replies = await untilNoMore<Wire.Discarded>(session, request);
      const [discarded, cancelled] = [sumOf(replies, "discarded"), sumOf(replies, "cancelled")];
      const left = sumOf(replies.slice(-1), "leased");
      const words = [
        ...(isCancel ? [] : [`${discarded} jobs discarded`]),
        ...(cancels ? [`${cancelled} jobs cancelled`] : []),
        ...(left > 0 ? [`${left} left with their workers`] : []),
      ];
      const sum = { ok: true, discarded, leased: left, ...(cancels && { cancelled }) };
      printOutcome(session, sum, words.join(", "));
    },
  };
}

async function untilNoMore<Reply extends Wire.Discarded | Wire.Redriven>(
  session: Session,
  request: Plan["request"],
  jobsMax = Infinity,
): Promise<Reply[]> {
  const replies: Reply[] = [];
  do replies.push(await sendForJson<Reply>(session, request));
  while (replies.at(-1)?.more === true && replies.length * CHANGED_MAX < jobsMax);
  return replies;
}

const sumOf = <Reply>(replies: readonly Reply[], name: keyof Reply): number =>
  replies.reduce((sum, reply) => sum + Number(reply[name] ?? 0), 0);

/** Returns how many jobs are back. */
async function sendBack(session: Session, request: NodeRequest, jobsMax?: number): Promise<number> {
  const replies = await untilNoMore<Wire.Redriven>(session, request, jobsMax);
  const [redriven, copied] = [sumOf(replies, "redriven"), sumOf(replies, "copied")];
  const sum = { ok: true, redriven, copied, skipped: sumOf(replies, "skipped") };
  const skipped = sum.skipped > 0 ? `, ${sum.skipped} skipped` : "";
  printOutcome(session, sum, `${redriven} messages sent back${skipped}`);
  return redriven;
}

/** The plan of `retry`, which starts from a queue. */
export function retry(given: Given<"queue">, queue: Queue): Plan {
  refuseOptions(given, "retry", ["letter", "origin", "state", "leased", "limit"]);
  const { key, job } = given.values;
  const request = {
    act: `retry the dead jobs of ${queue.what}`,
    method: "POST",
    path: `${queue.path}/redrive`,
    body: { key, ...placeOf("--job", job), limit: CHANGED_MAX },
  } as const;
  return {
    request,
    run: async (session) => {
      // Jobs that die again meanwhile must not keep the command going.
      const status = await statusOf(session, queue.path);
      await sendBack(session, request, status?.dead ?? Infinity);
    },
  };
}

/** The plan of `redrive`, which starts from a dead-letter topic. */
export function redrive(given: Given<"queue">): Plan {
  refuseOptions(given, "redrive", ["state", "leased", "limit"]);
  const [, topic = "", group] = given.words;
  const { origin, key, letter } = given.values;
  const place = placeOf("--letter", letter);
  const request = {
    act: `send the messages of ${topic} back`,
    method: "POST",
    path: "/broker/redrive",
    body: { from: topic, limit: CHANGED_MAX, topic: origin, group, key, ...place },
  } as const;
  return {
    request,
    run: async (session) => {
      if ((await sendBack(session, request)) > 0) return;
      if (origin !== undefined) await noteMissingTopic(session, origin);
      if (group === undefined) return;
      const status = await statusOf(session, groupPath(topic, group));
      if (status !== undefined && status.dead > 0)
        session.output.complain(
          `redrive takes a dead-letter topic. For the dead jobs of this queue: ayder queue retry ${typedWord(topic)} ${typedWord(group)}`,
        );
    },
  };
}
