// Ends the backoff of a task whose schedule fires again. Firings share a key, so all later ones would wait behind that retry, and
// its pause grows with each failure. Once it is due, the next lease merges it into the new firing, which continues its attempts.

import type { PackedHeaders } from "../../../base/model/packed-headers.ts";
import { HELD, MESSAGE_HELD_BYTES } from "../../../base/model/queue-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import type { LeaseGrace } from "./lease-grace.ts";
import { fitsHeader } from "./merging.ts";
import type { QueueChanges } from "./queue-changes.ts";
import { keyHashOf } from "./unread-record.ts";

/** Makes retries due when their schedules fire. */
export class FiringRetries {
  readonly #replica: Replica;
  readonly #changes: QueueChanges;
  readonly #grace: LeaseGrace;

  constructor(replica: Replica, changes: QueueChanges, grace: LeaseGrace) {
    this.#replica = replica;
    this.#changes = changes;
    this.#grace = grace;
  }

  /** The most bytes that `hasten` adds to an entry. */
  bytesFor(topicId: number): number {
    return [...this.#replica.state.queues.ofTopic(topicId)].length * MESSAGE_HELD_BYTES;
  }

  /** Must be called within the entry of a firing whose key is its schedule's name, so that no node has one without the other. */
  hasten(topicId: number, partition: number, key: Uint8Array, headers: PackedHeaders): void {
    const [{ state, writes }, changes] = [this.#replica, this.#changes];
    for (const queue of state.queues.ofTopic(topicId)) {
      if (queue.settings.coalesceHeader === undefined || !fitsHeader(queue, headers, key)) continue;
      const [job] = queue.tracked.ofKey(partition, keyHashOf(queue, key), 1);
      const nowMs = writes.entryMs;
      if (job === undefined || job.attempts === 0 || job.readyMs <= nowMs) continue;
      const isRunning = this.#grace.withGrace(queue, job).leasedUntilMs > nowMs;
      if (isRunning || job.isCancelled || changes.isBusy(queue, job)) continue;
      changes.track(queue, { ...job, readyMs: nowMs }, HELD.again);
      changes.frees(queue);
    }
  }
}
