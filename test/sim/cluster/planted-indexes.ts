// Planted bugs in the use of derived files.

import { Replica } from "../../../src/engine/replica/mod.ts";
import { trustIndexes } from "../derived-damage.ts";
import { replace, type Stall } from "./replace.ts";

const { tick } = Replica.prototype;
const trusting = new WeakSet<Replica>();

/** The bugs by name. */
export const INDEX_BUGS = {
  /** Files are deleted on the word of an index that was verified only when it was opened. */
  index_trusted: {
    plant: () => [
      replace(Replica.prototype, {
        tick() {
          if (!trusting.has(this)) trustIndexes(this);
          trusting.add(this);
          tick.call(this);
        },
      }),
    ],
  },
} satisfies Record<string, Stall>;
