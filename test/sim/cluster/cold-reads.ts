// What simulated readers do about a bucket: which failures they accept, and the search for offsets by time.

import { ColdFailure } from "../../../src/base/model/cold-reads.ts";
import { parsePackKey } from "../../../src/engine/bucket/layout.ts";
import { claim } from "../shadow.ts";
import type { LedgerTopic } from "./ledger.ts";
import type { ClusterNode } from "./node.ts";
import { isAborted } from "./readable.ts";
import type { ClusterWorld } from "./world.ts";

/** Whether an error is a failure of a cold read that the faults of the simulation explain. No live record may ever be missing. */
export function isColdFault(
  { bucket, ledger }: ClusterWorld,
  error: unknown,
): error is ColdFailure {
  if (!(error instanceof ColdFailure) || bucket === undefined) return false;
  if (error.isRepairing) return true;
  const { code, fields: { key, partition } = {} } = error.refusal;
  // Both attempts may get a flipped bit.
  if (code === "records_damaged") return bucket.store.counts.flipped > 1;
  // A node that lags behind still names packs that were deleted.
  const topic = ledger.topics.get(parsePackKey(String(key))?.topicId ?? 0);
  const floor = topic?.partitions[Number(partition)]?.floor ?? 0;
  return topic?.isAlive === false || (error.nextOffset ?? Infinity) <= floor;
}

/** Asks a node for the offsets at the time of one record, and checks them. Resolves with whether the search has ended. */
export async function searchByTime(
  node: ClusterNode,
  topic: LedgerTopic,
  timeMs: number,
): Promise<boolean> {
  const { broker } = node;
  const view = broker?.topic(topic.name);
  if (broker === undefined || view?.id !== topic.id) return false;
  const partitions = Array.from({ length: view.partitions }, (_, partition) => partition);
  const ends = partitions.map((partition) => broker.records.range(topic.id, partition).nextOffset);
  const hadRot = node.hasRot;
  const isGone = (): boolean => node.broker !== broker || broker.topic(topic.name)?.id !== topic.id;
  const search = broker.findTime(topic.id, partitions, timeMs);
  while (!search.isDone && !isGone()) await search.step();
  if (isGone()) return false;
  for (const [partition, found] of search.offsets.entries()) {
    const records = topic.partitions[partition]?.records ?? [];
    const first = records.findLastIndex((record) => record.timeMs < timeMs) + 1;
    // Any offset of an aborted range leads to the same record.
    let shown = first;
    while (isAborted(records[shown])) shown += 1;
    const { startOffset } = broker.records.range(topic.id, partition);
    // The answer may be too low where the disk is damaged, or where records were deleted during the search.
    const isLowAllowed = hadRot || node.hasRot || found < startOffset;
    claim(
      found <= Math.max(shown, startOffset) &&
        (isLowAllowed || found >= Math.min(first, ends[partition] ?? 0)),
      `${node.id} finds ${found} for the time ${timeMs} in ${topic.id}/${partition}, which begins at ${startOffset}, and not ${first}`,
    );
  }
  return true;
}
