// The short way of a wide Fetch whose partitions are all read to their ends, as those of an idle consumer are. It compares offsets,
// waits once, and creates only the reply. Whatever else it meets is left to the full way, which creates objects for each partition.

import type { PinnedTopic } from "../serving/mod.ts";
import type { ConnectionCall } from "./api.ts";
import { CODE } from "./codes.ts";
import type { PartitionReply } from "./fetch-page.ts";
import { mayWait, type Wait, waitOnce, watchOfTopics } from "./fetch-wait.ts";
import type { NamedTopic } from "./locate.ts";

/** The partitions that a request names of one topic. */
type Asked = readonly Readonly<Record<"index" | "leaderEpoch" | "offset", number>>[];

/**
 * Waits while no partition has a record or an error, and resolves to the empty replies. Undefined: the full way must go on.
 * @param find Finds the request's topics anew; undefined for one that was replaced during the request.
 */
export async function quietReplies(
  call: ConnectionCall,
  topics: readonly { readonly partitions: Asked }[],
  find: () => readonly (NamedTopic | undefined)[],
  wait: Wait,
): Promise<PartitionReply[] | undefined> {
  const isQuiet = (found: readonly (NamedTopic | undefined)[]): found is readonly NamedTopic[] =>
    topics.every(({ partitions }, i) => isAtEnds(found[i], partitions));
  let found = find();
  if (!isQuiet(found)) return undefined;
  if (mayWait(call, wait)) {
    const watched = topics.map(({ partitions }, i) => ({
      topic: found[i]?.pinned as PinnedTopic,
      partitions,
    }));
    const hadRoom = await waitOnce(call, watchOfTopics(call, watched), wait);
    found = find();
    if (!isQuiet(found) || (hadRoom && mayWait(call, wait))) return undefined;
  }
  const replies: PartitionReply[] = [];
  for (const [i, named] of found.entries())
    for (const { index, leaderEpoch } of topics[i]?.partitions ?? []) {
      const { startOffset, nextOffset, writtenOffset } = named.locate(index, leaderEpoch);
      replies.push({
        index,
        error: CODE.none,
        startOffset,
        endOffset: writtenOffset,
        stableOffset: nextOffset,
      });
    }
  return replies;
}

function isAtEnds(named: NamedTopic | undefined, partitions: Asked): boolean {
  if (named?.pinned === undefined) return false;
  for (const { index, leaderEpoch, offset } of partitions)
    if (!named.endsAt(index, leaderEpoch, offset)) return false;
  return true;
}
