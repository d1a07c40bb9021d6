// Sorting in a simulated cluster. It frees nothing, so it must take no entry that a member, the bucket or a watch may want.
// Nodes die inside and between its jobs.

import { parseCheckpointKey, parseLogKey } from "../../../src/engine/bucket/layout.ts";
import type { Replica } from "../../../src/engine/replica/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import { watchSorts } from "../sorting.ts";
import type { ClusterNode } from "./node.ts";
import type { ClusterPlan } from "./plan.ts";
import type { ClusterWorld } from "./world.ts";

/** The chance that a node dies in a step of a sort or soon after it, and the most file operations until then. */
const DEATH_CHANCE = 0.02;
const DEATH_PRIMITIVES_MAX = 12;

/** Topics with dozens of partitions, and small records in segments that they still fill. */
export function withWideTopics(plan: ClusterPlan, prng: Prng): ClusterPlan {
  const segmentBytes = 12 << 10;
  const { slabBytes, startSegmentBytes = segmentBytes } = plan.limits;
  return {
    ...plan,
    // In proportion to the few requests that a simulated node makes of its bucket at once.
    tuning: { ...plan.tuning, broker: { packedSearchesMax: 3, ...plan.tuning.broker } },
    partitionsMax: prng.chance(0.5) ? 24 : 48,
    valueBytesMax: prng.chance(0.3) ? 200 : 800,
    features: { ...plan.features, records: plan.features.records + 12 },
    calmShare: 0.3,
    limits: {
      ...plan.limits,
      segmentBytes,
      reserveBytes: 2 * segmentBytes,
      slabBytes: Math.min(slabBytes, segmentBytes / 2),
      startSegmentBytes: Math.min(startSegmentBytes, segmentBytes),
    },
  };
}

/** Judges the sorts of one simulation, and injects their faults. */
export class Sorts {
  readonly counts = { sorted: 0, deaths: 0 };
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  /** The last entry that the bucket has got, in a log object or as part of a checkpoint. */
  #uploadedIndex: number | undefined;
  /** Without a complete checkpoint each leader begins the backup anew, and needs no earlier entry. */
  #hasCheckpoint = false;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    const store = world.bucket?.store;
    if (store === undefined) return;
    const { onChange } = store;
    store.onChange = (key, bytes) => {
      onChange(key, bytes);
      this.#hasCheckpoint ||= parseCheckpointKey(key) !== undefined && key.endsWith("done");
      const index = parseLogKey(key)?.last ?? parseCheckpointKey(key)?.index;
      if (index !== undefined) this.#uploadedIndex = Math.max(this.#uploadedIndex ?? 0, index);
    };
  }

  /** The leader has reported a gap in the backup. A new checkpoint closes it, so the bucket wants none of its entries. */
  noteGap(lastIndex: number): void {
    this.#uploadedIndex = Math.max(this.#uploadedIndex ?? 0, lastIndex);
  }

  /** Watches a node that has opened its log. */
  watch(node: ClusterNode, replica: Replica): void {
    const world = this.#world;
    watchSorts(replica, {
      limits: world.plan.limits,
      begins: (lastIndex) => this.#begins(node, replica, lastIndex),
      steps: () => {
        if (world.isHealed || !world.plan.faults.primitive || !this.#prng.chance(DEATH_CHANCE))
          return;
        this.counts.deaths += 1;
        node.disk.crashAfterPrimitives(1 + this.#prng.below(DEATH_PRIMITIVES_MAX));
      },
      ends: () => {
        this.counts.sorted += 1;
      },
    });
  }

  #begins(node: ClusterNode, replica: Replica, lastIndex: number): void {
    const world = this.#world;
    const goneIndex = replica.log.segments.compacted.index;
    world.trace.about(node, "sort", `up to ${lastIndex}, gone up to ${goneIndex}`);
    const takes = `${node.id} sorts away the entries ${goneIndex + 1} to ${lastIndex}`;
    /** Who ends below `goneIndex` needs a copy anyway. */
    const isLeftBehind = (index = Infinity): boolean => goneIndex <= index && index < lastIndex;
    for (const { nodeId } of replica.membership.members) {
      const index = world.nodeOf(nodeId).durableEnd()?.index;
      claim(!isLeftBehind(index), `${takes}, and member ${nodeId} ends at ${index}`);
    }
    claim(
      !this.#hasCheckpoint || !isLeftBehind(this.#uploadedIndex),
      `${takes}, and the bucket ends at ${this.#uploadedIndex}`,
    );
    const youngMs = replica.time.now() - (world.plan.limits.sortKeysAgeMs ?? 0);
    const young = world.watches.changes.find(
      ({ index }) =>
        goneIndex < index &&
        index <= lastIndex &&
        (world.ledger.at(index)?.timestampMs ?? 0) > youngMs,
    );
    claim(young === undefined, `${takes}, and ${young?.index} has a young change of a key`);
  }
}
