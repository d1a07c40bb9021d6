// Planted bugs around batches that are stored whole.

import { CommandCursor } from "../../../src/base/model/command-codec.ts";
import { GrowingIndex } from "../../../src/engine/log/format/offset-index.ts";
import { OpenedBatches } from "../../../src/engine/log/read/opened-batches.ts";
import { replace, type Stall } from "./replace.ts";

const { addEntry } = GrowingIndex.prototype;

/** The bugs by name. */
export const BATCH_BUGS = {
  /** The records of opened batches stay in the cache after compaction has removed them. */
  opened_batches_kept: {
    plant: () => [replace(OpenedBatches.prototype, { clear: () => undefined })],
  },
  /** An index takes the stored size of a batch for that of its records. */
  index_counts_stored: {
    plant: () => [
      replace(GrowingIndex.prototype, {
        addEntry(...entry) {
          const { prototype } = CommandCursor;
          const sound = Object.getOwnPropertyDescriptor(prototype, "chunkBatchBytes") ?? {};
          Object.defineProperty(prototype, "chunkBatchBytes", { get: () => 0 });
          try {
            addEntry.apply(this, entry);
          } finally {
            Object.defineProperty(prototype, "chunkBatchBytes", sound);
          }
        },
      }),
    ],
  },
} satisfies Record<string, Stall>;
