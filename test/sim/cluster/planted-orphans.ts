// Planted bugs by which a former leader misjudges the writes that it had in flight.

import { Concerns } from "../../../src/engine/replica/entries/waiters.ts";
import { replace, type Stall } from "./replace.ts";

const { lost } = Concerns.prototype;
const REDIRECT = { code: "not_leader", message: "", fields: {} };

const misjudging = (changed) => ({
  plant: () => [
    replace(Concerns.prototype, {
      lost(adopt, proposedIndex, sink) {
        const wrongly = (orphan) =>
          adopt(orphan.index > proposedIndex ? orphan : { ...orphan, ...changed(orphan) });
        lost.call(this, wrongly, proposedIndex, sink);
      },
    }),
  ],
});

/** The bugs by name. */
export const ORPHAN_BUGS = {
  /** Any entry that is committed at a write's index counts as the write's own. */
  orphan_by_index_alone: misjudging(({ stored, refused }) => ({
    refused: (refusal) => (refusal.code === "timeout" ? refused(refusal) : stored()),
  })),
  /** A write that the next leader has committed is sent there again. */
  orphan_sent_again: misjudging(({ refused }) => ({ stored: () => refused(REDIRECT) })),
} satisfies Record<string, Stall>;
