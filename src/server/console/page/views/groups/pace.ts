// How a group keeps up, in one word and one colour. The overview and the views of groups judge by the same rules.

import { REDRIVE_GROUP } from "../../../../../base/model/queue.ts";
import type { GroupLag, Problem } from "../../../../http/schemas/reply-types.ts";
import { counted, duration } from "../../format.ts";
import type { Tone } from "../../parts/layout.tsx";
import { useProblems } from "../../problems.ts";

/** The node lists no problem for a group that has been abandoned, or that it has only begun to watch. The age of its lag still tells. */
const OLD_MS = 300_000;

/** The state of a group, and the problem that explains it. */
export interface Pace {
  readonly word: string;
  readonly tone: Tone;
  readonly problem?: Problem;
}

/** The states by the codes of problems. */
const TROUBLES: Readonly<Record<string, Pace>> = {
  consumer_stopped: { word: "stalled", tone: "bad" },
  reader_lost_records: { word: "lost records", tone: "bad" },
  lag_growing: { word: "falling behind", tone: "warn" },
  far_behind: { word: "far behind", tone: "warn" },
};

/** The problem of a group: the one that the node has found, or else that its lag is old. */
export function problemOf(
  { topic, group, lag, lag_ms: ageMs }: GroupLag,
  found: readonly Problem[],
): Problem | undefined {
  const known = found.find((one) => one.topic === topic && one.group === group);
  if (known !== undefined || ageMs < OLD_MS || group === REDRIVE_GROUP) return known;
  const waiting = counted(lag, "record waits", "records wait");
  return {
    code: "far_behind",
    severity: "warning",
    message: `Group ${group} has fallen far behind: ${waiting} in ${topic}, the oldest for ${duration(ageMs)}.`,
    docs: "/docs/operating/monitoring#consumer-lag-stopped-and-slow-consumers",
    topic,
    group,
  };
}

/** Returns a function that judges a group. Only a group without lag is green. */
export function usePace(): (group: GroupLag) => Pace {
  const problems = useProblems();
  return (group) => {
    const problem = problemOf(group, problems);
    if (problem !== undefined)
      return { word: "in trouble", tone: "warn", ...TROUBLES[problem.code], problem };
    // Its lag is the dead jobs of a queue, which the overview counts as such.
    if (group.group === REDRIVE_GROUP) return { word: "marks retries", tone: "info" };
    return group.lag === 0 ? { word: "caught up", tone: "good" } : { word: "behind", tone: "info" };
  };
}
