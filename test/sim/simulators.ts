// The simulators, for the command line and for the tests that run seeds of each.

import { AVAILABILITY_PLANTED } from "./availability/planted.ts";
import { AVAILABILITY_FEATURES, runAvailabilitySeed } from "./availability/world.ts";
import { CLUSTER_FEATURES } from "./cluster/features.ts";
import { runClusterSeed } from "./cluster/run-seed.ts";
import { CLUSTER_PLANTED } from "./cluster/sightings.ts";
import { COMPRESSION } from "./compression.ts";
import { DISK_FEATURES } from "./disks/plan.ts";
import { DISK_PLANTED } from "./disks/planted.ts";
import { runDiskSeed } from "./disks/world.ts";
import { FAIRNESS_PLANTED } from "./fairness/planted.ts";
import { FAIRNESS_FEATURES, runFairnessSeed } from "./fairness/world.ts";
import { FAMILY_PLANTED, runFamilySeed } from "./family/world.ts";
import type { Chances } from "./features.ts";
import { LETTER_PLANTED, runLetterSeed } from "./letters/world.ts";
import { LISTENER_FEATURES } from "./listeners/features.ts";
import { LISTENER_PLANTED } from "./listeners/planted.ts";
import { runListenerSeed } from "./listeners/run-seed.ts";
import { NODE_FEATURES } from "./plan.ts";
import { PLANTED } from "./planted.ts";
import { POSITION_PLANTED, runPositionSeed } from "./positions/world.ts";
import { RIGHTS_PLANTED } from "./rights/planted.ts";
import { runRightsSeed } from "./rights/world.ts";
import { runSeed, type SeedResult } from "./run-seed.ts";
import type { Findable, SeedOptions } from "./search.ts";
import { runUsageSeed, USAGE_FEATURES, USAGE_PLANTED } from "./usage.ts";
import { PLANTS } from "./watch/planted.ts";
import { runWatchSeed } from "./watch/world.ts";

interface Simulator {
  run(seed: number, options: SeedOptions<string, string>): SeedResult;
  readonly chances: Chances<string>;
  readonly bugs: Readonly<Record<string, Findable>>;
}

/** By the option that chooses each. */
export const SIMULATORS = {
  node: { run: runSeed, chances: NODE_FEATURES, bugs: PLANTED },
  cluster: { run: runClusterSeed, chances: CLUSTER_FEATURES, bugs: CLUSTER_PLANTED },
  listeners: { run: runListenerSeed, chances: LISTENER_FEATURES, bugs: LISTENER_PLANTED },
  family: { run: runFamilySeed, chances: COMPRESSION, bugs: FAMILY_PLANTED },
  watch: { run: runWatchSeed, chances: COMPRESSION, bugs: PLANTS },
  disks: { run: runDiskSeed, chances: DISK_FEATURES, bugs: DISK_PLANTED },
  rights: { run: runRightsSeed, chances: {}, bugs: RIGHTS_PLANTED },
  positions: { run: runPositionSeed, chances: {}, bugs: POSITION_PLANTED },
  letters: { run: runLetterSeed, chances: {}, bugs: LETTER_PLANTED },
  fairness: { run: runFairnessSeed, chances: FAIRNESS_FEATURES, bugs: FAIRNESS_PLANTED },
  availability: {
    run: runAvailabilitySeed,
    chances: AVAILABILITY_FEATURES,
    bugs: AVAILABILITY_PLANTED,
  },
  usage: { run: runUsageSeed, chances: USAGE_FEATURES, bugs: USAGE_PLANTED },
} as Readonly<Record<string, Simulator>>;
