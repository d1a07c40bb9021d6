// The problems of readers that retention has passed, and of idle groups that use up the limit of all groups.

import type { Problem } from "../../base/model/vitals.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import type { LostReader } from "../serving/mod.ts";
import { counted, problem, shortened } from "./problems.ts";

/** The most problems of each kind in a node's report. */
const PROBLEMS_MAX = 20;
/** The part of the limit of groups from which idle ones matter. Also in `alerts.yml`. */
const CROWDED_PART = 0.8;

/** The problems of the readers that a node has refused. */
export const problemsOfLostReaders = (node: string, readers: readonly LostReader[]): Problem[] =>
  readers.slice(0, PROBLEMS_MAX).map(({ topic, group, partition, offset }) => {
    const loss = `records from offset ${offset} in partition ${partition} of ${topic} to retention, and node ${node} has refused its read`;
    if (group === undefined)
      return problem("reader_lost_records", { node, topic }, `A reader has lost ${loss}.`);
    const message = `Group ${shortened(group)} has lost ${loss}. Reset it to earliest in that partition, or delete it.`;
    return problem("reader_lost_records", { node, topic, group }, message);
  });

/** Only the leader finds idle groups. */
export function problemsOfIdleGroups({ groupRounds, replica, shares }: Broker): Problem[] {
  const { state } = replica;
  const max = [...shares.limits()].find(({ table }) => table.name === "groups")?.max ?? Infinity;
  const topics = [...groupRounds.kept]
    // One topic may have only as many as are still free.
    .filter(([id]) => state.groups.size + state.groups.sizeOf(id) >= CROWDED_PART * max)
    .sort(([, one], [, other]) => other.count - one.count);
  return topics.slice(0, PROBLEMS_MAX).flatMap(([id, { count, names }]) => {
    const topic = state.byId(id)?.name;
    if (topic === undefined) return [];
    const listed = `${names.map(shortened).join(", ")}${count > names.length ? " and others" : ""}`;
    const message = `Groups are near their limit, and ${topic} has ${counted(count, "idle group")}: ${listed}. Delete those that nobody needs, or set RF_GROUP_IDLE_MS.`;
    return problem("idle_groups", { topic }, message);
  });
}
