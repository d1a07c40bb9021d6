// What leaders have promised the members of a simulated group, and which of them must honour it.

import type { Broker } from "../../../src/engine/broker/mod.ts";

/** The requests for a change that leaders have got, and the answer to the last one. */
export class Course<Promised> {
  #changes = 0;
  #term = 0;
  #promised: Promised | undefined;

  /** Notes a request. Returns the function that takes its answer, which counts only if no other request or leader came between. */
  change({ replica }: Broker): (promised: Promised) => void {
    const change = ++this.#changes;
    const { term } = replica.raft;
    const isNewest = term >= this.#term;
    this.#term = Math.max(term, this.#term);
    this.#promised = undefined;
    return (promised) => {
      if (isNewest && change === this.#changes) this.#promised = promised;
    };
  }

  /** What this leader must honour, and whether an earlier one has promised it. */
  at({ replica }: Broker): [Promised | undefined, boolean] {
    const { term } = replica.raft;
    return [term >= this.#term ? this.#promised : undefined, term > this.#term];
  }
}
