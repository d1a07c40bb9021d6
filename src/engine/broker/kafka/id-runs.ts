// The runs of a transactional id: each is a producer id with an epoch.

import { EPOCH_MAX } from "../../../base/model/producer-codec.ts";
import { type IdState, NOBODY, type ProducerEpoch } from "../../../base/model/transactional-id.ts";

/** Stands in for an id whose state is gone. */
export const LOST_ID: IdState = {
  producerId: 0,
  epoch: 0,
  timeMs: 0,
  timeoutMs: 0,
  phase: "none",
  replaced: NOBODY,
  committed: NOBODY,
  scope: "",
  transaction: 0,
  isStrict: true,
  isFirst: false,
};

/** The next run of an id. No producer gets the highest epoch, so that there is always one left to fence it. */
export const runAfter = ({ producerId, epoch }: ProducerEpoch, freshId: number): ProducerEpoch =>
  epoch >= EPOCH_MAX - 1 ? { producerId: freshId, epoch: 0 } : { producerId, epoch: epoch + 1 };

/** Whether no request has ended a transaction in an id's epoch. */
export const isUnused = ({ phase, replaced }: IdState): boolean =>
  phase === "none" || replaced.producerId >= 0;
