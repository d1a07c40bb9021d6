// Leader epochs. The epoch of every partition follows the Raft term. Clients see only committed records, which no later leader
// lacks, so the node needs no history of epochs: each ends at the partition's present end.

import { AT } from "../../base/model/batches/layout.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import { int32At } from "./wire/reader.ts";
import { putInt32 } from "./wire/writer.ts";

/** Stands for an epoch that is not known. */
export const NO_EPOCH = -1;

/** Added to the term, so that the epochs of offsets that were copied from Kafka count as earlier ones. */
const EPOCH_BASE = 1_000_000;

/** The present epoch. A candidate shows none: clients would wait for a leader of its term, which may never have one. */
export function leaderEpochOf(broker: Broker): number {
  const { hasLeader, term } = broker.status();
  return hasLeader ? EPOCH_BASE + term : NO_EPOCH;
}

/** Writes an epoch into record batches, whose checksums do not cover it. */
export function stampEpoch(batches: Uint8Array, epoch: number): void {
  for (let at = 0; at < batches.length; at += AT.leaderEpoch + int32At(batches, at + AT.length))
    putInt32(batches, at + AT.leaderEpoch, epoch);
}
