// Finds the partition that a reader names, or the reason why it cannot read it here.

import { PinnedTopic } from "../serving/mod.ts";
import { type Call, mayUse } from "./api.ts";
import { CODE } from "./codes.ts";
import { leaderEpochOf, NO_EPOCH } from "./epochs.ts";
import { listedTopic, topicFinder } from "./topics.ts";

/** Longest wait in milliseconds until a majority confirms that the node's state is current. */
const BARRIER_MS = 2000;

/** A partition and its readable range. With an error, it has no topic, and the offsets are -1. */
export interface Located {
  readonly error: number;
  readonly topic: PinnedTopic | undefined;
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

/** A topic that a reader names, as the node's state has it until the next wait. */
export class NamedTopic {
  /** Undefined if the reader may not or cannot read it here. */
  readonly pinned: PinnedTopic | undefined;
  readonly #broker: Call["broker"];
  readonly #error: number;
  readonly #epoch: number;

  constructor(call: Call, nameOrId: string | Uint8Array) {
    const { broker } = call;
    const name = typeof nameOrId === "string" ? nameOrId : topicFinder(broker)(nameOrId)?.name;
    this.#broker = broker;
    this.#epoch = leaderEpochOf(broker);
    this.#error = errorOf(call, name);
    const isOpen = name !== undefined && this.#error === CODE.none;
    const found = isOpen ? listedTopic(broker, name) : undefined;
    this.pinned = found && new PinnedTopic(call.serving, found);
  }

  /** @param epoch The leader epoch that the client knows. A client that sends 0 knows none. */
  locate(partition: number, epoch: number): Located {
    const topic = this.pinned;
    const error = this.#errorOf(partition, epoch);
    if (error !== CODE.none || topic === undefined) return failed(error);
    // No wait lies between the constructor and here, so the handle need not check its topic for each partition.
    const { startOffset, nextOffset, bytes } = this.#broker.records.range(topic.id, partition);
    const writtenOffset = this.#broker.records.writtenOffset(topic.id, partition);
    return { error: CODE.none, topic, startOffset, nextOffset, writtenOffset, bytes };
  }

  /** Whether `locate` would find a partition whose stable end is `offset`, and the client knows no later leader. It is much faster. */
  endsAt(partition: number, epoch: number, offset: number): boolean {
    const topic = this.pinned;
    if (topic === undefined || this.#errorOf(partition, epoch) !== CODE.none) return false;
    const isKnown = epoch <= this.#epoch || this.#epoch === NO_EPOCH;
    return isKnown && this.#broker.records.range(topic.id, partition).nextOffset === offset;
  }

  #errorOf(partition: number, epoch: number): number {
    if (this.#error !== CODE.none) return this.#error;
    if (epoch > 0 && epoch < this.#epoch) return CODE.fencedLeaderEpoch;
    const exists = partition >= 0 && partition < (this.pinned?.partitions ?? 0);
    return exists ? CODE.none : CODE.unknownTopicOrPartition;
  }
}

function errorOf(call: Call, name: string | undefined): number {
  if (name !== undefined && !mayUse(call, "read", name)) return CODE.topicAuthorizationFailed;
  if (call.broker.leaderGate() !== undefined) return CODE.notLeader;
  return name === undefined ? CODE.unknownTopicId : CODE.none;
}

/** Waits until this node has applied all that was committed before the call. Resolves to false if no majority confirms that. */
export const catchUp = async ({ broker }: Call): Promise<boolean> =>
  broker.status().hasLeader && (await broker.readBarrier(BARRIER_MS)).ok;

/** Resolves to whether this node leads, and a majority has confirmed that since the call. */
export const confirmLead = async (call: Call): Promise<boolean> =>
  call.broker.leaderGate() === undefined &&
  (await catchUp(call)) &&
  call.broker.leaderGate() === undefined;
