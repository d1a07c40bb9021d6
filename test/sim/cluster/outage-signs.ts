// Tells whether a leader may have seen an outage, after which a lease counts beyond its end. It judges only by the entries and
// by when the nodes apply them, so an idle log looks like an outage too.

import { BROKER_TUNING, type BrokerTuning } from "../../../src/engine/broker/tuning.ts";
import type { EntryHeader } from "../../../src/engine/log/mod.ts";
import type { Replica } from "../../../src/engine/replica/mod.ts";

/** Watches the applied entries of all nodes. */
export class OutageSigns {
  /** The newest committed entry at the last sign of an outage. */
  lastIndex = 0;
  #signMs = 0;
  /** The last entry that was written before the newest stall of commits ended. */
  #stalledIndex = 0;
  readonly #outageMs: number;
  readonly #now: () => number;
  readonly #replicas: () => readonly (Replica | undefined)[];
  #newest = { index: 0, term: 0, timestampMs: 0 };
  /** When each entry was first applied. */
  readonly #committedMs: number[] = [];

  constructor(
    tuning: Partial<BrokerTuning>,
    now: () => number,
    replicas: () => readonly (Replica | undefined)[],
  ) {
    this.#replicas = replicas;
    this.#outageMs = tuning.queueOutageMs ?? BROKER_TUNING.queueOutageMs;
    this.#now = now;
  }

  applied({ index, term, timestampMs }: EntryHeader): void {
    const nowMs = this.#now();
    const before = this.#newest;
    if (index > before.index) {
      this.#newest = { index, term, timestampMs };
      this.#committedMs[index] = nowMs;
    }
    const waitedMs = nowMs - (this.#committedMs[index - 1] ?? nowMs);
    const gapMs = Math.max(waitedMs, timestampMs - before.timestampMs);
    // The log's clock may run twice as fast, and the leader may have waited for two writes.
    const isSign = term > before.term || gapMs >= this.#outageMs / 4;
    // A leader goes on writing while its commit stalls, so the outage includes the entries of that time.
    if (isSign && index > before.index) {
      const leader = this.#replicas().find(
        (one) => one?.raft.role === "leader" && one.raft.term >= term,
      );
      this.#stalledIndex = leader?.writes.openIndex ?? index;
    }
    if (isSign || this.#newest.index <= this.#stalledIndex) this.#signMs = this.#newest.timestampMs;
    // Entries of the same moment were written before the leader knew that the outage had ended.
    if (this.#newest.timestampMs <= this.#signMs + 10) this.lastIndex = this.#newest.index;
  }
}
