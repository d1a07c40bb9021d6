// Remembers how far the holes reach that a connection was told of by empty batches. kafka-go does not move past such a batch, and
// sarama may move by one offset. Their next fetch goes on where the last has ended, so it passes a long hole, and waits at the end.

import { LRUCache } from "lru-cache";
import type { Call } from "./api.ts";
import { BatchWriter } from "./batches/batch-writer.ts";
import { buffers } from "./buffers.ts";
import { CODE } from "./codes.ts";
import { leaderEpochOf, stampEpoch } from "./epochs.ts";
import type { PartitionReply } from "./fetch-page.ts";
import type { Wanted } from "./fetch-wait.ts";

/** The holes of one connection. If it has more, the one that it has asked for least recently is scanned again. */
const HOLES_MAX = 64;

/** Offsets from `from` up to `to` that have no records, and never will. */
interface Hole {
  readonly from: number;
  readonly to: number;
}

const known = new WeakMap<AbortSignal, LRUCache<string, Hole>>();

const nameOf = (topicId: number, partition: number): string => `${topicId} ${partition}`;

/** The first offset from `offset` on that may have a record, as far as the connection's earlier fetches have found. */
export function afterKnownHole(
  connection: AbortSignal,
  topicId: number,
  partition: number,
  offset: number,
): number {
  const hole = known.get(connection)?.peek(nameOf(topicId, partition));
  return hole !== undefined && hole.from <= offset ? Math.max(offset, hole.to) : offset;
}

/** Notes the hole that a reply has passed. If no record follows it, the reply gets the batches for all that is known of it. */
export function withKnownHole(call: Call, wanted: Wanted, reply: PartitionReply): PartitionReply {
  const { topic, index, askedOffset: from, offset, holeForm } = wanted;
  const to = reply.holeEnd ?? offset;
  if (holeForm === "marker" || topic === undefined || reply.error !== CODE.none || to === from)
    return reply;
  const { signal: connection, broker } = call;
  const holes = known.get(connection) ?? new LRUCache<string, Hole>({ max: HOLES_MAX });
  known.set(connection, holes);
  holes.set(nameOf(topic.id, index), { from, to });
  if (reply.holeEnd === undefined && reply.records?.length) return reply;
  if (reply.records) buffers.giveBack(reply.records);
  const writer = new BatchWriter(false, 0);
  // kafka-python before 2.0.3 fails on a reply whose batches have no record at all. It skips one before its offset.
  if (holeForm === "empty") writer.addMarker(from - 1, Infinity);
  writer.passHole(from, to, holeForm, Infinity);
  const records = writer.finish();
  stampEpoch(records, leaderEpochOf(broker));
  return { ...reply, records };
}
