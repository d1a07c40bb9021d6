// The log's time a while ago, by which producers and ids count as idle. A clock that is set forward would otherwise make busy
// ones idle, and their repeated batches doubles.

import type { Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";

/** A clock that is one to two times `producerGraceMs` behind the log's. */
export class SettledTime {
  readonly #replica: Replica;
  readonly #graceMs: number;
  /** The log's time at two earlier moments, and when the later one was by the monotonic clock. */
  #earlier = { settledMs: 0, logMs: 0, atMs: Number.NEGATIVE_INFINITY };

  constructor(replica: Replica, { producerGraceMs }: BrokerTuning) {
    this.#replica = replica;
    this.#graceMs = producerGraceMs;
  }

  now(): number {
    const { clock, writes } = this.#replica;
    const atMs = clock.monotonicMs();
    if (atMs - this.#earlier.atMs >= this.#graceMs)
      this.#earlier = { settledMs: this.#earlier.logMs, logMs: writes.entryMs, atMs };
    return this.#earlier.settledMs;
  }
}
