// Bugs in the accounting of disk space, which the simulator must find.

import { Compressor } from "../../../src/engine/log/compression/compressor.ts";
import { DiskSpace } from "../../../src/engine/log/maintenance/space.ts";
import { DiskBytes, diskBytesOf, PlainFiles } from "../../../src/engine/log/mod.ts";
import { LiveSizes } from "../../../src/engine/log/reclaim/live-size.ts";
import { FileSender } from "../../../src/engine/replica/peer-repair/file-transfer.ts";
import { replace, type Stall } from "../cluster/replace.ts";
import { only } from "../features.ts";
import type { Findable } from "../search.ts";
import { DISK_FEATURES, type DiskFeature, SEGMENT_BYTES } from "./plan.ts";

const { allows, grant } = DiskSpace.prototype;
const { offer } = FileSender.prototype;
const { of } = LiveSizes.prototype;

export const DISK_PLANTED = {
  // Entries do not wait for compression, which wants a free segment beside its result.
  catching_up_starves_compression: {
    violation: /does not become a voter on an equal disk, by entries/,
    hint: 6,
    features: only(DISK_FEATURES, ["zstd", "peers"]),
    plant: () => [
      replace(Compressor.prototype, { gain: () => DiskBytes.NONE }),
      replace(DiskSpace.prototype, {
        allows(needs, frees, taken) {
          return (
            this.has(needs.plus(new DiskBytes(SEGMENT_BYTES))) &&
            allows.call(this, needs, frees, taken)
          );
        },
      }),
    ],
  },
  files_travel_plain: {
    violation: /does not become a voter on an equal disk, by files/,
    hint: 7,
    features: only(DISK_FEATURES, ["zstd", "peers", "compaction"]),
    plant: () => [
      replace(FileSender.prototype, {
        offer(...asked) {
          const undo = replace(PlainFiles.prototype, { compressedBytes: () => undefined });
          try {
            return offer.apply(this, asked);
          } finally {
            undo();
          }
        },
      }),
    ],
  },
  // A compressed file is rewritten only if its live plain bytes are at most half of its size on the disk.
  live_bytes_compared_with_disk: {
    violation: /stays full after the deletion/,
    hint: 1,
    features: only(DISK_FEATURES, ["zstd"]),
    plant: () => [
      replace(LiveSizes.prototype, {
        of(file) {
          const share = of.call(this, file);
          const isKept = file.isCompressed && 2 * share.keptBytes > diskBytesOf(file).count;
          return isKept ? { ...share, keptBytes: file.position } : share;
        },
      }),
    ],
  },
  dead_letters_wait_for_space: {
    violation: /Dead jobs keep a disk full/,
    hint: 2,
    features: only(DISK_FEATURES, ["dying"]),
    plant: () => [replace(DiskSpace.prototype, { roomBytes: 0 })],
  },
  rewrites_without_budget: {
    violation: /is full by background work/,
    hint: 51,
    features: only(DISK_FEATURES, ["bucket", "keys"]),
    plant: () => [
      replace(DiskSpace.prototype, {
        allows(needs) {
          return this.has(needs);
        },
        grant(frees) {
          return { ...grant.call(this, frees), take: () => undefined, use: () => undefined };
        },
      }),
    ],
  },
} satisfies Record<string, Findable<DiskFeature> & Stall>;

export type DiskBug = keyof typeof DISK_PLANTED;
