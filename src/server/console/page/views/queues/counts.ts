// Counts the jobs that a question is about.

import type { JobPage, QueueInfo } from "../../../../http/schemas/reply-types.ts";
import { counted, whole } from "../../format.ts";
import { ask, queryOf } from "../../node.ts";
import { type GroupName, groupPath } from "../groups/reset.tsx";

type State = "ready" | "leased" | "delayed" | "dead";

/** A person waits for the count. */
const PAGES_MAX = 10;

interface Count {
  readonly state: State;
  readonly jobs: number;
  readonly isWhole: boolean;
}

async function countKey(queue: GroupName, state: State, key: string): Promise<Count> {
  let jobs = 0;
  let after: string | undefined;
  for (let pages = 0; pages < PAGES_MAX; pages++) {
    const query = queryOf({ state, key, after, limit: 1000 });
    const page: JobPage = await ask({ path: `${groupPath(queue)}/jobs${query}` });
    jobs += page.jobs.reduce((sum, { followers = 0 }) => sum + 1 + followers, 0);
    if (page.next_after === null) return { state, jobs, isWhole: true };
    after = page.next_after;
  }
  return { state, jobs, isWhole: false };
}

async function countAll(name: GroupName, states: readonly State[]): Promise<Count[]> {
  const queue: QueueInfo = await ask({ path: groupPath(name) });
  return states.map((state) => ({ state, jobs: queue[state], isWhole: true }));
}

/** How many jobs a queue has now in some states, with one key or with any: "4 jobs (1 ready, 3 delayed)". */
export async function jobsIn(
  queue: GroupName,
  states: readonly State[],
  key?: string,
): Promise<string> {
  const counts = await (key === undefined
    ? countAll(queue, states)
    : Promise.all(states.map((state) => countKey(queue, state, key))));
  const sum = counts.reduce((all, { jobs }) => all + jobs, 0);
  const parts = counts.map(({ state, jobs }) => `${whole(jobs)} ${state}`);
  const total = `${counts.every(({ isWhole }) => isWhole) ? "" : "at least "}${counted(sum, "job")}`;
  return parts.length > 1 ? `${total} (${parts.join(", ")})` : total;
}
