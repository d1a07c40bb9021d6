// The features of a simulated cluster: the chance of each, what it needs, and how a run shows that it was used.

import type { Prng } from "../../support/prng.ts";
import { COMPRESSION } from "../compression.ts";
import { type Chances, drawFeatures, type Overrides, type Weights } from "../features.ts";
import { SORTING } from "../sorting.ts";
import type { ClusterWorld } from "./world.ts";

/** What the product does by default is on in most seeds. */
export const CLUSTER_FEATURES = {
  ...COMPRESSION,
  ...SORTING,
  wide: 0.35,
  codecs: 0.7,
  batches: 0.8,
  keys: 0.55,
  queues: 0.55,
  steering: 0.6,
  groups: 0.45,
  epochs: 0.6,
  producers: 0.4,
  txn: 0.35,
  compaction: 0.35,
  retention: 0.4,
  schedules: 0.35,
  hooks: 0.35,
  ends: 0.3,
  rockets: 0.3,
  bucket: 0.3,
  limits: 0.3,
  upgrade: 0.3,
  recovery: 0.3,
  newcomers: 0.25,
  small: 0.35,
  pool: 0.3,
  dying: 0.2,
} satisfies Chances<string>;

export type ClusterFeature = keyof typeof CLUSTER_FEATURES;

/** Features that are part of others. A run that demands one gets the first of those too. */
const PART_OF = [
  ["steering", "queues"],
  ["dying", "queues"],
  ["epochs", "groups"],
  ["codecs", "producers", "txn", "compaction"],
  ["batches", "producers", "txn", "compaction"],
] as const;

/** Draws the features of a cluster seed. */
export function drawClusterFeatures(
  prng: Prng,
  overrides: Overrides<ClusterFeature>,
): Weights<ClusterFeature> {
  const demanded = { ...overrides };
  for (const [part, whole] of PART_OF) if (demanded[part]) demanded[whole] ??= true;
  const weights = { ...drawFeatures(prng, CLUSTER_FEATURES, demanded) };
  for (const [part, ...wholes] of PART_OF)
    if (wholes.every((whole) => weights[whole] === 0)) weights[part] = 0;
  return weights;
}

/** The features that have had an effect in a run. A drawn one may have none: its level was not reached, or faults kept clients out. */
export function usedIn(world: ClusterWorld): ClusterFeature[] {
  const { clients, ledger, plan } = world;
  const served = (name: ClusterFeature): boolean => clients.served.has(name);
  const some = (counts: object = {}): boolean => Object.values(counts).some((count) => count > 0);
  const uses: Record<ClusterFeature, boolean> = {
    zstd: (world.compressed?.counts.compressed ?? 0) > 0,
    sorting: world.sorts.counts.sorted > 0,
    wide: [...ledger.topics.values()].some(
      ({ partitions }) => partitions.filter(({ records }) => records.length > 0).length >= 8,
    ),
    codecs:
      clients.produces.some(({ stored, codec }) => stored !== undefined && codec !== 0) ||
      ledger.compacted.recordsOf(0).some(({ codec }) => codec !== 0),
    batches: ledger.sizes.counts.whole > 0,
    keys: served("keys"),
    queues: served("queues"),
    steering: served("steering"),
    groups: served("groups"),
    epochs: served("epochs"),
    producers: some(world.producers.counts),
    txn: some(world.transactors?.counts),
    compaction: ledger.compacted.recordsOf(0).length > 0,
    retention: served("retention"),
    schedules: some(world.schedules?.ledger.counts),
    hooks: some(world.hooks?.ledger.counts),
    ends: some(world.ends?.counts),
    rockets: served("rockets"),
    bucket: some(world.backup?.counts),
    pool: world.pools?.wasShort === true,
    dying: world.dyingJobs.deaths > 0,
    limits: served("limits"),
    upgrade: world.nodes.some(({ featureLevelMax }) => featureLevelMax === plan.upgrade?.to),
    recovery: world.recovery.counts.returns > 0,
    newcomers: world.newcomers.isDone,
    small: plan.diskBytes !== undefined && world.nodes.some(({ wasShort }) => wasShort),
  };
  return (Object.keys(uses) as ClusterFeature[]).filter((name) => uses[name]);
}
