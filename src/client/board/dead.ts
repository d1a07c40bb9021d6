// Runs dead tasks again, or discards them. Each action takes only what was shown: one letter, or those up to the last one counted.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { type Client, GROUP } from "../tasks/record.ts";
import type { Counted } from "./causes.ts";
import { DeadSends } from "./dead-sends.ts";
import type { Letter } from "./listed.ts";

/** The most letters of one request. */
const STEP = 1000;

/** Why a retry skips tasks. */
export const WHY_SKIPPED = `because this user's rights exclude their topic or the group ${GROUP}, or because they are damaged or cancelled`;

/** Gets the number of tasks that an action has taken so far. */
export type OnCount = (count: number) => void;

/** What retries have done. */
export interface Retried {
  redriven: number;
  /** Tasks that have a new address, because their records were deleted. */
  copied: number;
  /** Letters that are damaged, or whose queue the token may not change. */
  skipped: number;
  /** Tasks that stay dead, because their id has a later send, or may have had one. */
  superseded: number;
  /** False after a lost reply, whose tasks were taken too but are not counted. */
  exact: boolean;
}

/** What discards have done. */
export interface Discarded extends Pick<Retried, "skipped" | "exact"> {
  discarded: number;
}

/** How many tasks are run again. */
export interface RetryOptions {
  /** Also runs tasks whose id has a later send, and so may undo its work. */
  readonly includeSuperseded?: boolean | undefined;
  readonly onCount?: OnCount;
}

/** Some letters in a row. */
interface Range {
  readonly partition: number;
  readonly first: number;
  readonly last: number;
}

const noRetries = (): Retried => ({
  redriven: 0,
  copied: 0,
  skipped: 0,
  superseded: 0,
  exact: true,
});

/** Takes some letters. `onRepeat` is called if the reply may lack those that an earlier attempt has taken. */
function take<Reply>(
  { cluster }: Client,
  verb: "redrive" | "discard-dead",
  set: string,
  which: object,
  onRepeat: () => void,
): Promise<Reply> {
  const call = {
    path: `/broker/${verb}`,
    body: { from: `${set}.dead`, group: GROUP, limit: STEP, ...which },
    headers: { "ayder-forward": "1" },
    isRepeatable: true,
  };
  // Even a refusal can follow some of the work, if the leader has changed in its middle.
  return cluster.json<Reply>({ ...call, attemptsMax: 1 }).catch(() => {
    onRepeat();
    return cluster.json<Reply>(call);
  });
}

function* rangesOf({ letters }: Counted): Generator<Range> {
  for (const [partition, [oldest, newest]] of letters)
    for (let first = oldest; first <= newest; first += STEP)
      yield { partition, first, last: Math.min(newest, first + STEP - 1) };
}

/** The fields of a request that choose the counted tasks within a range. */
function chosenIn(set: string, counted: Counted, { partition, first, last }: Range): object {
  const { name, id, cause, priority, letters } = counted;
  return {
    ...(name !== undefined && { header: "task", header_value: name }),
    key: id && `${name}/${id}`,
    cause,
    topic: priority && `${set}.${priority}`,
    partition,
    // The first request begins at the oldest letter, so that the node can free its marks of earlier redrives.
    offset: first === letters.get(partition)?.[0] ? undefined : first,
    last_offset: last,
  };
}

/** Adds one redrive to `sum`. */
async function redrive(ayder: Client, set: string, which: object, sum: Retried): Promise<Retried> {
  const reply = await take<Wire.Redriven>(ayder, "redrive", set, which, () => {
    sum.exact = false;
  });
  for (const name of ["redriven", "copied", "skipped"] as const) sum[name] += reply[name];
  return sum;
}

const tasksText = (count: number, exact: boolean): string =>
  `${exact ? "" : "A request was repeated, so at least "}${count.toLocaleString("en-US")} ${count === 1 ? "task is" : "tasks are"}`;

/** What a person is told of discards. */
export const discardedText = ({ discarded, exact }: Discarded): string =>
  `${tasksText(discarded, exact)} discarded`;

/** What a person is told of retries. */
export function retriedText({ redriven, copied, skipped, superseded, exact }: Retried): string {
  if (exact && redriven + skipped + superseded === 0) return "Nothing was left to run again";
  return [
    `${tasksText(redriven, exact)} back in the queue`,
    ...(copied > 0 ? [`${copied} under a new address`] : []),
    ...(skipped > 0 ? [`${skipped} skipped, ${WHY_SKIPPED}`] : []),
    ...(superseded > 0
      ? [`${superseded} left dead, because a later send of the same id may have replaced them`]
      : []),
  ].join("; ");
}

/** Runs the task of one letter again. */
export const retryTask = (ayder: Client, set: string, letter: Letter): Promise<Retried> =>
  redrive(ayder, set, letter, noRetries());

/** Runs the tasks again that a search has counted. One that dies again has a later letter, and stays dead. */
export async function retryCauses(
  ayder: Client,
  set: string,
  counted: Counted,
  { includeSuperseded, onCount }: RetryOptions = {},
): Promise<Retried> {
  const sum = noRetries();
  const sends = includeSuperseded === true ? undefined : await DeadSends.read(ayder, set, counted);
  for (const { partition, first, last } of rangesOf(counted)) {
    const isLeft = (offset: number): boolean => sends?.isSuperseded({ partition, offset }) === true;
    for (let next = first; next <= last; ) {
      await sends?.catchUp();
      for (; next <= last && isLeft(next); next++) sum.superseded += 1;
      const from = next;
      while (next <= last && !isLeft(next)) next++;
      if (next === from) break;
      await redrive(
        ayder,
        set,
        chosenIn(set, counted, { partition, first: from, last: next - 1 }),
        sum,
      );
      onCount?.(sum.redriven);
    }
  }
  return sum;
}

/** Discards one dead task, or those that a search has counted. */
export async function discardDead(
  ayder: Client,
  set: string,
  tasks: Letter | Counted,
  onCount?: OnCount,
): Promise<Discarded> {
  const requests =
    "letters" in tasks
      ? Array.from(rangesOf(tasks), (range) => chosenIn(set, tasks, range))
      : [tasks];
  const sum: Discarded = { discarded: 0, skipped: 0, exact: true };
  for (const which of requests) {
    const reply = await take<Wire.DeadDiscarded>(ayder, "discard-dead", set, which, () => {
      sum.exact = false;
    });
    sum.discarded += reply.discarded;
    sum.skipped += reply.skipped;
    onCount?.(sum.discarded);
  }
  return sum;
}
