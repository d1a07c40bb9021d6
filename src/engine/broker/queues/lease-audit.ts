// The invariants of new leases that cost a search for each job. Only simulated nodes check them.

import { assert } from "../../../base/lib/assert.ts";
import type { LeasedMessage } from "../../../base/model/queue.ts";
import type { Queue } from "../../topics/mod.ts";
import type { ScanDependencies } from "./unread-scan.ts";

/** Checks the leases that the entry being built has just got. */
export function auditLeases(
  { replica, changes }: ScanDependencies,
  queue: Queue,
  leases: readonly LeasedMessage[],
): void {
  const nowMs = replica.time.now();
  for (const { partition, offset } of leases) {
    const before = queue.tracked.find(partition, offset);
    if (before === undefined) continue;
    assert(before.leasedUntilMs <= nowMs, "Job %s is leased, and another worker has it", offset);
    if (before.keyHash === 0) continue;
    for (const other of queue.tracked.ofKey(partition, before.keyHash, Infinity)) {
      const isRunning = (changes.latest(queue, other)?.leasedUntilMs ?? 0) > nowMs;
      assert(
        other.offset === offset || !isRunning,
        "Job %s is leased beside %s, which has the same key",
        offset,
        other.offset,
      );
    }
  }
}
