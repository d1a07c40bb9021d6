// The lag of every consumer group. There can be half a million, so it is rendered part by part, as the scraper reads.

import { setImmediate as nextTurn } from "node:timers/promises";
import { Registry } from "prom-client";
import type { GroupLag } from "../../engine/broker/mod.ts";
import { gauges, type Sample } from "./series.ts";

const NAME = "ayder_group_lag_records";
const HELP = "Records that a group has not committed yet.";
/** The partitions of one step, which takes a few milliseconds. */
const STEP_PARTITIONS = 2000;
const HEAD_LINES = /^#.*\n/gm;

const inSum = ({ topic, group, lag }: GroupLag): Sample => ({
  value: lag,
  labels: { topic, group, partition: "*" },
});

const inDetail = ({ topic, group, partitions }: GroupLag): Sample[] =>
  partitions.map(({ partition, lag }) => ({ value: lag, labels: { topic, group, partition } }));

function textOf(samples: readonly Sample[]): Promise<string> {
  const registry = new Registry();
  registry.registerMetric(gauges(NAME, HELP, () => samples));
  return registry.metrics();
}

const linesOf = async (samples: readonly Sample[]): Promise<string> =>
  (await textOf(samples)).replace(HEAD_LINES, "");

/** Keeps the groups with the most lag that have at most so many partitions together, and returns the others. */
function removeLesser(groups: GroupLag[], partitionsMax: number): GroupLag[] {
  groups.sort((one, other) => other.lag - one.lag);
  let partitions = 0;
  const end = groups.findIndex((group) => {
    partitions += group.partitions.length;
    return partitions > partitionsMax;
  });
  return end < 0 ? [] : groups.splice(end);
}

/** Renders the metric. @param partitionsMax How many series may name a partition. Each other group has its sum. */
export async function* groupLagParts(
  groups: Iterable<GroupLag>,
  partitionsMax: number,
): AsyncIterable<string> {
  yield `\n${await textOf([])}`;
  const leading: GroupLag[] = [];
  let partitions = 0;
  for (const group of groups) {
    leading.push(group);
    partitions += group.partitions.length + 1;
    if (partitions < STEP_PARTITIONS) continue;
    partitions = 0;
    yield await linesOf(removeLesser(leading, partitionsMax).map(inSum));
    await nextTurn();
  }
  const lesser = removeLesser(leading, partitionsMax).map(inSum);
  const details = leading.flatMap((group) =>
    group.partitions.length > 0 ? inDetail(group) : inSum(group),
  );
  yield await linesOf([...details, ...lesser]);
}
