// How a group keeps up, in one word and one colour.

import type { Tone } from "../../parts/layout.tsx";
import { useProblems } from "../../problems.ts";
import type { GroupLag, Problem } from "../../replies.ts";

/** The node lists no problem for a group that has been abandoned, or that it has only begun to watch. The age of its lag still tells. */
const OLD_MS = 300_000;

/** The state of a group, and the problem that explains it. */
export interface Pace {
  readonly word: string;
  readonly tone: Tone;
  readonly problem?: Problem;
}

/** Returns a function that judges a group. Only a group without lag is green. */
export function usePace(): (group: GroupLag) => Pace {
  const problems = useProblems();
  return ({ topic, group, lag, lag_ms: ageMs }) => {
    if (lag === 0) return { word: "caught up", tone: "good" };
    const problem = problems.find((one) => one.topic === topic && one.group === group);
    if (problem?.code === "consumer_stopped") return { word: "stalled", tone: "bad", problem };
    if (problem?.code === "lag_growing") return { word: "falling behind", tone: "warn", problem };
    return ageMs >= OLD_MS
      ? { word: "far behind", tone: "warn" }
      : { word: "behind", tone: "info" };
  };
}
