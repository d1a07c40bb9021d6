// The problems of topics whose writes keep being refused.

import type { Problem } from "../../base/model/vitals.ts";
import type { Trouble } from "../serving/mod.ts";
import { counted, problem } from "./problems.ts";

/** The most topics that a node's report names. */
const TOPICS_MAX = 20;

/** The problems of a node's refused writes and left-out events. */
export const problemsOfRefusals = (node: string, troubles: readonly Trouble[]): Problem[] =>
  troubles.slice(0, TOPICS_MAX).map(({ topic, writes, events, reason, eventReason }) => {
    const what = [
      ...(writes > 0 ? [`refused ${counted(writes, "write")} (${reason})`] : []),
      ...(events > 0 ? [`left out ${counted(events, "event")} (${eventReason})`] : []),
    ].join(" and ");
    const message = `For topic ${topic}, node ${node} has ${what}.`;
    return problem("writes_refused", { node, topic }, message);
  });
