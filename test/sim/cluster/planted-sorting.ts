// Planted bugs in sorting, in sorted entries and in reads of sets.

import { ArchiveLayout } from "../../../src/engine/log/format/archive-layout.ts";
import { LogHolds } from "../../../src/engine/log/holds.ts";
import { SegmentReader } from "../../../src/engine/log/read/segment-reader.ts";
import { Rewriter } from "../../../src/engine/log/reclaim/rewriter.ts";
import { replace, type Stall } from "./replace.ts";

const { add, put } = ArchiveLayout.prototype;
const { readSet } = SegmentReader.prototype;
const { replace: replaceFiles } = Rewriter.prototype;

type Chunk = Parameters<typeof add>[0];

/** The bugs by name. */
export const SORTING_BUGS = {
  /** Sorting waits for an absent member only as long as reclaiming does. */
  sort_ignores_absent: {
    plant: () => [replace(LogHolds.prototype, { lackedIndex: () => Infinity })],
  },
  /** Every sort counts as one that has dropped records. */
  sort_counts_as_reclaiming: {
    plant: () => [
      replace(Rewriter.prototype, {
        replace(olds, archive, then, options) {
          replaceFiles.call(this, olds, archive, then, { ...options, isDropping: true });
        },
      }),
    ],
  },
  /** A run keeps the times of its chunks only to a tenth of a second. */
  run_rounds_times: {
    plant: () => {
      const rounded = (chunk: Chunk): Chunk => ({
        ...chunk,
        timestampMs: chunk.timestampMs - (chunk.timestampMs % 100),
      });
      return [
        replace(ArchiveLayout.prototype, {
          add(chunk, ...place) {
            add.call(this, rounded(chunk), ...place);
          },
          put(chunk, ...data) {
            put.call(this, rounded(chunk), ...data);
          },
        }),
      ];
    },
  },
  /** A watch skips an entry that it takes for one without changes of keys. */
  watch_skips_keys: {
    plant: () => [replace(Rewriter.prototype, { afterKeyless: (index) => index + 1 })],
  },
  /** A read of a set loses the first chunk of each partition but the first. */
  set_skips_chunk: {
    plant: () => [
      replace(SegmentReader.prototype, {
        readSet(...request) {
          const set = readSet.apply(this, request);
          const spoil = (sound: Awaited<typeof set>): Awaited<typeof set> => ({
            ...sound,
            found: sound.found.map((own, i) =>
              i > 0 && Array.isArray(own) && own.length > 1 ? own.slice(1) : own,
            ),
          });
          return set instanceof Promise ? set.then(spoil) : spoil(set);
        },
      }),
    ],
  },
} satisfies Record<string, Stall>;
