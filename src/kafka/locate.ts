// Finds the partition that a reader names, or the reason why it cannot read it here.

import { HeldTopic } from "../serving/mod.ts";
import { type Call, mayUse } from "./api.ts";
import { CODE } from "./codes.ts";
import { isFenced } from "./epochs.ts";
import { topicFinder, topicWith } from "./topics.ts";

/** Longest wait in milliseconds until a majority confirms that the node's state is current. */
const BARRIER_MS = 2000;

/** A partition and its readable range. With an error, it has no topic, and the offsets are -1. */
export interface Located {
  readonly error: number;
  readonly topic: HeldTopic | undefined;
  readonly startOffset: number;
  /** The stable end, and the end of the records of open transactions. */
  readonly nextOffset: number;
  readonly writtenOffset: number;
  /** Stored bytes of the range. */
  readonly bytes: number;
}

/** A partition that cannot be read. */
export const failed = (error: number): Located => ({
  error,
  topic: undefined,
  startOffset: -1,
  nextOffset: -1,
  writtenOffset: -1,
  bytes: 0,
});

/**
 * Finds a partition that the client may read, on the leader.
 * @param nameOrId The topic. @param epoch The leader epoch that the client knows.
 */
export function locate(
  call: Call,
  nameOrId: string | Uint8Array,
  partition: number,
  epoch: number,
): Located {
  const { broker } = call;
  const name = typeof nameOrId === "string" ? nameOrId : topicFinder(broker)(nameOrId)?.name;
  if (name !== undefined && !mayUse(call, "read", name))
    return failed(CODE.topicAuthorizationFailed);
  if (broker.leaderGate() !== undefined) return failed(CODE.notLeader);
  if (name === undefined) return failed(CODE.unknownTopicId);
  if (isFenced(broker, epoch)) return failed(CODE.fencedLeaderEpoch);
  const found = topicWith(broker, name, partition);
  if (found === undefined) return failed(CODE.unknownTopicOrPartition);
  const topic = new HeldTopic(call.serving, found);
  const { startOffset, nextOffset, bytes } = topic.partition(partition);
  const writtenOffset = topic.writtenOffset(partition);
  return { error: CODE.none, topic, startOffset, nextOffset, writtenOffset, bytes };
}

/** Waits until this node has applied all that was committed before the call. Resolves to false if no majority confirms that. */
export const catchUp = async ({ broker }: Call): Promise<boolean> =>
  broker.status().hasLeader && (await broker.readBarrier(BARRIER_MS)).ok;

/** Resolves to whether this node leads, and a majority has confirmed that since the call. */
export const confirmLead = async (call: Call): Promise<boolean> =>
  call.broker.leaderGate() === undefined &&
  (await catchUp(call)) &&
  call.broker.leaderGate() === undefined;
