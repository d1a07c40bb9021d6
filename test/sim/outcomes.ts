// Checks the replies to produce requests: the offsets of the records, that an idempotency key creates only one record, and
// that errors describe the committed state.

import type { Refusal } from "../../src/base/model/errors.ts";
import { claim, type Shadow, type Write } from "./shadow.ts";

/** A node's success reply to a produce request. */
export interface Produced {
  readonly firstOffset: number;
  readonly count: number;
  readonly partition: number;
  readonly raftIndex: number;
  readonly synced: number;
  readonly duplicate: number;
}

/** Checks the acknowledgement of a produce request, and adds the write to the simulation's model. */
export function acknowledged(
  shadow: Shadow,
  write: Write,
  outcome: Produced,
  at: { readonly startNumber: number; readonly now: number },
): void {
  const { firstOffset, count, partition, raftIndex, synced, duplicate } = outcome;
  claim(write.fate === "pending", `Write ${write.id} was answered twice, or by a dead node`);
  if (duplicate > 0) {
    write.fate = "answered";
    const owners = [...shadow.owners(write), ...write.ownersBefore];
    const owner = owners.find(
      (other) => other.partition === partition && other.firstOffset === firstOffset,
    );
    claim(
      owner !== undefined,
      `Write ${write.id} got ${partition}/${firstOffset}, where nothing has its key`,
    );
    claim(
      (duplicate === 1) === (owner.fingerprint === write.fingerprint),
      `Write ${write.id} has duplicate ${duplicate} of ${owner.id}`,
    );
    claim(
      owners.every(
        (other) =>
          other.keyedOrdinal >= owner.keyedOrdinal ||
          shadow.mayHaveExpired(other, at.startNumber, at.now),
      ),
      `Write ${write.id} is called a duplicate of ${owner.id}, which is not the first`,
    );
    claim(
      count === owner.values.length,
      `Write ${owner.id} has ${owner.values.length}, not ${count}`,
    );
    claim(raftIndex === 0 && synced === -1, `The duplicate ${write.id} claims an entry of its own`);
    return;
  }
  claim(
    count === write.values.length,
    `Write ${write.id} has ${write.values.length}, not ${count}`,
  );
  const owners = shadow.owners(write);
  claim(
    (write.idempotencyKey === undefined ? -1 : 0) === duplicate,
    `Write ${write.id} has duplicate ${duplicate}`,
  );
  claim(
    owners.every((owner) => shadow.mayHaveExpired(owner, at.startNumber, at.now)),
    `Key ${write.idempotencyKey} of write ${write.id} yields a second record at ${partition}/${firstOffset}: write ${owners[0]?.id} had it`,
  );
  claim(write.asked < 0 || write.asked === partition, `Write ${write.id} went to ${partition}`);
  claim(
    write.expectedOffset < 0 || write.expectedOffset === firstOffset,
    `Write ${write.id} expected ${write.expectedOffset} and got ${firstOffset}`,
  );
  claim(synced === 1, `Write ${write.id} is acknowledged with synced ${synced}`);
  claim(
    raftIndex > 0 && raftIndex >= shadow.acknowledgedIndex,
    `Entry ${raftIndex} comes after ${shadow.acknowledgedIndex}`,
  );
  shadow.acknowledgedIndex = raftIndex;
  shadow.store(write, partition, firstOffset);
}

/** The state of the simulation that is needed to decide whether an error reply to a produce request is justified. */
export interface RefusalContext {
  readonly startNumber: number;
  readonly now: number;
  readonly isReady: boolean;
  readonly mayBeFull: boolean;
  /** Committed end offset of the requested partition when the write was sent. */
  readonly nextOffsetBefore: number;
}

/** Checks that a node's error reply to a produce request is justified. */
export function refused(
  shadow: Shadow,
  write: Write,
  refusal: Refusal,
  context: RefusalContext,
): void {
  claim(write.fate === "pending", `Write ${write.id} was answered twice, or by a dead node`);
  write.fate = "answered";
  const topic = shadow.topics.get(write.topicId);
  const isDuplicate = shadow.owners(write).some(
    (owner) =>
      // Count only earlier requests: this reply may arrive after a later request has used the same idempotency key.
      owner.id < write.id && !shadow.mayHaveExpired(owner, context.startNumber, context.now),
  );
  switch (refusal.code) {
    case "offset_mismatch": {
      const { next_offset: nextOffset } = refusal.fields ?? {};
      const present = shadow.partition(write.topicId, write.asked).records.length;
      claim(!isDuplicate, `The duplicate ${write.id} is refused by its expected offset`);
      claim(
        typeof nextOffset === "number" &&
          nextOffset !== write.expectedOffset &&
          nextOffset <= present &&
          nextOffset >= context.nextOffsetBefore,
        `Write ${write.id} expected ${write.expectedOffset} and is told ${nextOffset}; the committed end is ${present}, was ${context.nextOffsetBefore}`,
      );
      return;
    }
    case "topic_not_found":
      claim(
        topic === undefined || !topic.isAlive || topic.isBeingDeleted,
        `Write ${write.id} does not find topic ${write.topicId}, which exists`,
      );
      return;
    case "disk_full":
      claim(context.mayBeFull, `Write ${write.id} is refused by a full disk that has room`);
      claim(!isDuplicate, `The duplicate ${write.id} is refused by a full disk`);
      return;
    case "not_ready":
      claim(!context.isReady, `Write ${write.id} is refused by a node that is ready`);
      return;
    default:
      claim(false, `Write ${write.id} is refused with ${refusal.code}: ${refusal.message}`);
  }
}
