// The seeds of the simulator of clusters that once failed.

import { expect, test } from "bun:test";
import { CLUSTER_FEATURES } from "../../sim/cluster/features.ts";
import { runClusterSeed } from "../../sim/cluster/run-seed.ts";
import { overridesOf } from "../../sim/features.ts";
import { isLongRun } from "../../support/available.ts";

const lines = (
  await Bun.file(new URL("../../sim/cluster-seeds.txt", import.meta.url)).text()
).split("\n");

test.if(isLongRun).each(lines.filter((line) => /^\d/.test(line)))(
  "bun run sim --cluster --seed %s",
  (line) => {
    const features = overridesOf(CLUSTER_FEATURES, line.split(" "));
    expect(runClusterSeed(Number.parseInt(line, 10), { features }).failure).toBeUndefined();
  },
);
