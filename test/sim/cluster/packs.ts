// The plan, the check and the planted bug that concern the writing of packs. That their records are readable is checked with all others.

import { crc32 } from "../../../src/base/lib/codecs/checksum.ts";
import { packFolder, parsePackKey } from "../../../src/engine/bucket/layout.ts";
import { parseHead } from "../../../src/engine/bucket/packs/format.ts";
import { partitionKey } from "../../../src/engine/log/mod.ts";
import type { Replica } from "../../../src/engine/replica/mod.ts";
import type { Prng } from "../../support/prng.ts";
import type { SimBucket } from "../../support/sim/bucket.ts";
import { claim } from "../shadow.ts";
import type { ClusterPlan } from "./plan.ts";

/** Most plans write too little for a single pack. This gives two in three of them many records, small segments and time. */
export function withHistory(plan: ClusterPlan, prng: Prng): ClusterPlan {
  if (prng.below(3) === 0) return plan;
  const segmentBytes = 16 << 10;
  return {
    ...plan,
    durationMs: Math.max(plan.durationMs, 8000),
    eventsMax: 8000,
    clients: Math.max(plan.clients, 8),
    thinkMsMax: Math.min(plan.thinkMsMax, 30),
    valueBytesMax: 2500,
    controlShare: Math.min(plan.controlShare, 0.1),
    isWasteful: false,
    limits: {
      ...plan.limits,
      segmentBytes,
      reserveBytes: 2 * segmentBytes,
      slabBytes: Math.min(plan.limits.slabBytes, segmentBytes / 2),
      startSegmentBytes: segmentBytes,
      segmentsKept: prng.below(2),
    },
  };
}

/** Checks that no pack ever gets two contents. */
export function watchPacks(store: SimBucket): void {
  const checksums = new Map<string, number>();
  const { onChange } = store;
  store.onChange = (key, bytes) => {
    onChange(key, bytes);
    if (bytes !== undefined && parsePackKey(key) !== undefined) {
      const checksum = checksums.get(key) ?? crc32(bytes);
      checksums.set(key, checksum);
      claim(checksum === crc32(bytes), `Pack ${key} is replaced by other bytes`);
    }
  };
}

/** Planted bug: a node reclaims records as soon as they are uploaded, although the log has not recorded their pack. */
export function evictEarly(store: SimBucket, { log, self }: Replica): void {
  const reclaim = log.reclaim.bind(log);
  const seen = new Set<string>();
  const ends = new Map<number, number>();
  log.reclaim = (nowMs, { floorOf, version }, allowed) => {
    for (const [key, bytes] of store.objects) {
      if (seen.has(key) || !key.startsWith(packFolder(self.clusterId))) continue;
      seen.add(key);
      const name = parsePackKey(key);
      const head = name && parseHead(bytes, name);
      for (const [partition, { nextOffset }] of head?.rows.entries() ?? [])
        ends.set(partitionKey(head?.topicId ?? 0, partition), nextOffset);
    }
    reclaim(
      nowMs,
      {
        floorOf: (key) => Math.max(floorOf(key), ends.get(key) ?? 0),
        version: version + seen.size,
      },
      allowed,
    );
  };
}
