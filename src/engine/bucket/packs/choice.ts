// Chooses the topics of a round. Each topic gets a pack of its own, and each pack costs requests. So quiet topics wait, and a
// round takes only as many topics as fit into memory with all their oldest records, the largest first.

import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import type { LiveSegment } from "../../log/mod.ts";
import type { Topic } from "../../topics/mod.ts";
import type { BucketDependencies } from "../dependencies.ts";
import { isPackable } from "./gathered.ts";

/** Bytes of records that may move to packs, by topic. */
export type Movable = Map<Topic, number>;

/** Adds the records of a file. */
export function addMovable(
  { replica }: BucketDependencies,
  file: LiveSegment,
  movable: Movable,
): void {
  for (const { key, firstOffset, nextOffset, stored } of file.index.ranges()) {
    const topic = replica.state.byId(Math.floor(key / PARTITIONS_PER_TOPIC_MAX));
    if (topic === undefined || !isPackable(topic)) continue;
    const at = key % PARTITIONS_PER_TOPIC_MAX;
    const from = Math.max(firstOffset, topic.startOffset[at] ?? 0, topic.packedEnd[at] ?? 0);
    const count = Math.min(nextOffset, topic.nextOffset[at] ?? 0) - from;
    if (count <= 0) continue;
    movable.set(
      topic,
      (movable.get(topic) ?? 0) + (stored.count * count) / (nextOffset - firstOffset),
    );
  }
}

/** The smallest topics below `bytesEach` that have at most `bytesMax` together. */
export function quietOf(movable: Movable, bytesEach: number, bytesMax: number): readonly Topic[] {
  let sum = 0;
  return [...movable]
    .sort(([, one], [, other]) => one - other)
    .filter(([, bytes]) => {
      sum += bytes;
      return bytes < bytesEach && sum <= bytesMax;
    })
    .map(([topic]) => topic);
}

/** The topics below `bytesEach` that expire within `lifeMs`. Most will be gone before their pack could pay for its requests. */
export const fleetingOf = (movable: Movable, bytesEach: number, lifeMs: number): readonly Topic[] =>
  [...movable.keys()].filter((topic) => {
    const { expireAfterMs } = topic.settings;
    return expireAfterMs > 0 && expireAfterMs <= lifeMs && (movable.get(topic) ?? 0) < bytesEach;
  });

/** The largest topic, and the next ones while all have at most `bytesMax` together. */
export function largestOf(movable: Movable, bytesMax: number): readonly Topic[] {
  let sum = 0;
  return [...movable]
    .sort(([, one], [, other]) => other - one)
    .filter(([, bytes], rank) => {
      sum += bytes;
      return rank === 0 || sum <= bytesMax;
    })
    .map(([topic]) => topic);
}
