// What a seed with small disks draws before it starts. Sizes and times have the proportions of production: a KiB stands for
// a MiB, and 50 ms for a second. The headers of files keep their real size.

import { reserveFor } from "../../../src/engine/log/maintenance/space.ts";
import { LOG_TUNING } from "../../../src/engine/log/tuning.ts";
import type { Prng } from "../../support/prng.ts";
import { COMPRESSION } from "../compression.ts";
import { type Chances, drawFeatures, type Overrides } from "../features.ts";
import { drawSorting, SORTING } from "../sorting.ts";

export const DISK_FEATURES = {
  ...COMPRESSION,
  ...SORTING,
  off: 0.3,
  peers: 0.4,
  bucket: 0.4,
  tiering: 0.4,
  keys: 0.6,
  compaction: 0.3,
  partitions: 0.3,
  kills: 0.4,
  batches: 0.4,
  dying: 0.4,
} satisfies Chances<string>;

export type DiskFeature = keyof typeof DISK_FEATURES;
export type DiskPlan = ReturnType<typeof drawDiskPlan>;

const KIB = 1024;
export const SEGMENT_BYTES = 64 * KIB;
/** What stands for a second of production. */
export const SECOND_MS = 50;

export const pick = <T>(prng: Prng, choices: readonly T[]): T =>
  choices[prng.below(choices.length)] as T;

const rateOf = (bytesPerSecond: number): number => (bytesPerSecond / KIB) * (1000 / SECOND_MS);

/** Draws the features, the options of the cluster, and those of its bucket. */
export function drawDiskPlan(seed: Prng, overrides: Overrides<DiskFeature> = {}) {
  const demanded = {
    bucket: overrides.tiering || undefined,
    ...(overrides.dying && { tiering: false }),
    ...overrides,
  };
  const features = { ...drawFeatures(seed, DISK_FEATURES, demanded) };
  if (features.zstd === 0) features.off = 0;
  if (features.bucket === 0) features.tiering = 0;
  if (features.tiering > 0) features.dying = 0;
  const prng = seed.fork("plan");
  // The smallest reserve, an eighth of the disk, and the largest reserve.
  const diskBytes = pick(prng, [9, 9, 9, 12, 12, 12, 18, 24]) * SEGMENT_BYTES;
  const localBytes = pick(prng, [1, diskBytes / 2, 100 * diskBytes]);
  return {
    features,
    voters: features.peers ? 3 : 1,
    freeBytesLimit: diskBytes,
    catchUpBytes: pick(prng, [SEGMENT_BYTES, 2 ** 30, 2 ** 30]),
    limits: {
      segmentBytes: SEGMENT_BYTES,
      // A first segment without a record would be reclaimed, and no member could return by entries.
      startSegmentBytes: 24 * KIB,
      reserveBytes: reserveFor(SEGMENT_BYTES * KIB, diskBytes * KIB) / KIB,
      slabBytes: 16 * KIB,
      tailBytes: 32 * KIB,
      segmentsKept: pick(prng, [0, 2, 2]),
      holdBytesMax: LOG_TUNING.holdBytesMax / KIB,
      mergeBytesMin: KIB,
      pointSpacingBytes: KIB,
      readPieceBytes: 16 * KIB,
      entryPieceBytes: 32 * KIB,
      reclaimBytesPerSecond: rateOf(LOG_TUNING.reclaimBytesPerSecond),
      reclaimPieceBytes: 16 * KIB,
      reclaimAgainMs: 5 * SECOND_MS,
      compresses: features.zstd > 0,
      compressAgeMs: pick(prng, [0, 30 * SECOND_MS]),
      compressCheckMs: SECOND_MS / 2,
      compressBytesPerSecond: rateOf(LOG_TUNING.compressBytesPerSecond),
      compressBlockBytes: 8 * KIB,
      compressPieceBytes: 32 * KIB,
      ...drawSorting(seed, features),
      keyMapBytes: 16 * KIB,
      keyCheckMs: SECOND_MS / 4,
      keyPrepareMs: 60 * SECOND_MS,
    },
    nodeTuning: {
      replica: {
        maintenanceIntervalMs: 20,
        freeSpaceIntervalMs: SECOND_MS,
        appendBytes: 8 * KIB,
        caughtUpEntriesMax: 5,
        fullMs: 5 * SECOND_MS,
        offerAgainMs: 6 * SECOND_MS,
        filesGiveUpMs: 60 * SECOND_MS,
        filesAgainMs: 30 * SECOND_MS,
        filesCheckMs: SECOND_MS / 2,
      },
    },
    settings: {
      intervalMs: 10 * SECOND_MS,
      // The erasure runs three times in a window.
      keepMs: pick(prng, [4500, 9000]),
      localBytes: features.tiering ? localBytes : 0,
    },
    tuning: {
      backoffMsMin: 20,
      backoffMsMax: 100,
      checkIntervalMs: 60 * SECOND_MS,
      logObjectBytes: 16 * KIB,
      purgeWaitMsMin: 5 * SECOND_MS,
      packBytesMin: 4 * KIB,
      roundIdleMs: 5 * SECOND_MS,
    },
  };
}
