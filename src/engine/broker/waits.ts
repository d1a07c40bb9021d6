// Registers readers that wait for records, a topic or a change of keys, and wakes readers when a topic is created, closed or deleted.

import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { hash32 } from "../../base/lib/codecs/checksum.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../base/model/record.ts";
import { removedNamespacesIn } from "../../base/model/removed-namespaces.ts";
import { partitionKey } from "../log/mod.ts";
import { namespaceWaitKey, type Replica, topicRecordsKey } from "../replica/mod.ts";

/**
 * The key in `WaitingReaders` for readers that wait for a topic with this name to be created. It is lower than all keys
 * for readers that wait for records. If two names have the same hash, the readers of both are woken and check again
 * whether their topic exists.
 */
const topicWaitKey = (name: string): number => -(2 ** 32) - hash32(encodeText(name));

/** Adds a reader that waits for a position under a key of `WaitingReaders`. With `isThere`, the next turn wakes it. */
export function waitFor(
  replica: Replica,
  key: number,
  position: number,
  isThere: boolean,
  wake: () => void,
): () => void {
  const cancel = replica.readers.add(key, isThere ? -1 : position, wake);
  if (isThere) {
    replica.readers.grant(key, 0);
    replica.consensus.wantTurn();
  }
  return cancel;
}

/** Implements `Broker.onKeyChange`. */
export function waitForKeys(
  replica: Replica,
  namespace: string,
  from: number,
  wake: () => void,
): () => void {
  const known = replica.kv.namespace(namespace);
  const isThere = (known?.changedIndex ?? removedNamespacesIn(replica.state.keyed).index) >= from;
  return waitFor(replica, namespaceWaitKey(known?.id), from, isThere, wake);
}

/** Implements `Broker.onTopic`. */
export function waitForTopic(replica: Replica, name: string, wake: () => void): () => void {
  const key = topicWaitKey(name);
  const cancel = replica.readers.add(key, 0, wake);
  if (replica.state.byName(name) !== undefined) {
    replica.readers.grant(key, Number.MAX_SAFE_INTEGER);
    replica.consensus.wantTurn();
  }
  return cancel;
}

/** Wakes readers that wait for a topic to be created, and readers that wait for records of a closed or deleted one. */
export function wakeReaders(replica: Replica, topicId: number): void {
  const { state, readers } = replica;
  const topic = state.byId(topicId);
  if (readers.size === 0) return;
  if (topic !== undefined) readers.grant(topicWaitKey(topic.name), Number.MAX_SAFE_INTEGER);
  if (topic !== undefined && topic.end?.isClosed !== true) return;
  const partitions = topic?.partitions ?? PARTITIONS_PER_TOPIC_MAX;
  for (let partition = 0; partition < partitions; partition++) {
    readers.grant(partitionKey(topicId, partition), Number.MAX_SAFE_INTEGER);
  }
  readers.grant(topicRecordsKey(topicId), 1);
  replica.consensus.wantTurn();
}
