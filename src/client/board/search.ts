// Searches the tasks of a set in one state, in steps that tell how far they have got.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { groupPathOf, queryOf } from "../paths.ts";
import { type Client, GROUP, type Priority } from "../tasks/record.ts";
import { pause } from "../waiting.ts";
import { type ListedTask, listedOf, withErrors, withOutcomes } from "./listed.ts";

/** The lists of a set, with the state of their jobs. */
export const TABS = {
  waiting: "ready",
  running: "leased",
  scheduled: "delayed",
  dead: "dead",
  finished: "settled",
} as const;
/** The name of a list. */
export type Tab = keyof typeof TABS;

/** Which tasks to search, and how. */
export interface TaskFilter {
  readonly name?: string | undefined;
  readonly id?: string | undefined;
  readonly priority?: Priority | undefined;
  readonly cause?: string | undefined;
  /** The `after` of an earlier step. */
  readonly after?: string | undefined;
  /** Whether a long search rests between its steps, so that workers keep their rate. */
  readonly isGentle?: boolean | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** How many records a search has passed, and how many are left. `after` is undefined at its end. */
export interface Progress {
  readonly searched: number;
  readonly left: number;
  readonly after: string | undefined;
}

/** The items of one step. */
export interface Found<T> extends Progress {
  readonly items: readonly T[];
  /** The time up to which it has searched, if that is known. */
  readonly reachedMs?: number | undefined;
}

type Query = Parameters<typeof queryOf>[0];

/** A gentle search works for this long without a rest, and then rests so many times as long as it works. */
const BURST_MS = 500;
const REST_FACTOR = 4;
const PAGE_MAX = 1000;

/** The request of a search. */
export function searchPath(set: string, tab: Tab, filter: TaskFilter, more: Query = {}): string {
  const { name, id, priority, cause, after } = filter;
  const [first = "", ...others] = (priority ? [priority] : ["normal", "high", "low"]).map(
    (one) => `${set}.${one}`,
  );
  const query = queryOf({
    also: others.join() || undefined,
    state: TABS[tab],
    header: "task",
    header_value: name,
    key_suffix: id && `${name ?? ""}/${id}`,
    cause,
    after,
    ...more,
  });
  return `${groupPathOf(first, GROUP)}/search${query}`;
}

/** Yields the node's pages. @param more Further parameters of the next request. @internal */
export async function* stepsOf<Item = Wire.FoundJob>(
  { cluster }: Client,
  set: string,
  tab: Tab,
  filter: TaskFilter,
  more: () => Query,
): AsyncGenerator<Found<Item>, void> {
  const { signal = new AbortController().signal } = filter;
  const beganMs = performance.now();
  for (let [after, searched] = [filter.after, 0]; ; ) {
    const [path, askedMs] = [searchPath(set, tab, { ...filter, after }, more()), performance.now()];
    const page = await cluster.json<Wire.JobSearch>({
      path,
      signal,
    });
    const tookMs = Math.min(BURST_MS, performance.now() - askedMs);
    [after, searched] = [page.next_after ?? undefined, searched + page.searched];
    yield {
      // The request decides which of the two lists the node sends.
      items: (page.jobs ?? page.causes ?? []) as readonly Item[],
      searched,
      left: page.left,
      after,
      reachedMs: page.searched_to_ms,
    };
    if (after === undefined) return;
    if (filter.isGentle && performance.now() - beganMs > BURST_MS)
      await pause(REST_FACTOR * tookMs, signal);
  }
}

/** Yields up to `limit` tasks: dead and finished ones newest first, the others oldest first. */
export async function* searchTasks(
  ayder: Client,
  set: string,
  tab: Tab,
  filter: TaskFilter,
  limit: number,
): AsyncGenerator<Found<ListedTask>, void> {
  let room = limit;
  for await (const step of stepsOf(ayder, set, tab, filter, () => ({
    limit: Math.min(room, PAGE_MAX),
  }))) {
    // An id can have slashes, so another can end like it.
    const tasks = step.items
      .map((job) => listedOf(TABS[tab], job))
      .filter(({ id }) => (filter.id ?? id) === id);
    const complete = tab === "finished" ? withOutcomes : withErrors;
    const items = await complete(ayder, set, tasks, filter.signal);
    yield { ...step, items };
    room -= items.length;
    if (room === 0) return;
  }
}
