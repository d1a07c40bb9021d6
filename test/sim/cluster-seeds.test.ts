// The seeds of the simulator of clusters that once failed.

import { expect, test } from "bun:test";
import { isLongRun } from "../support/available.ts";
import { CLUSTER_FEATURES } from "./cluster/features.ts";
import { runClusterSeed } from "./cluster/run-seed.ts";
import { overridesOf } from "./features.ts";

const lines = (await Bun.file(new URL("./cluster-seeds.txt", import.meta.url)).text()).split("\n");

test.if(isLongRun).each(lines.filter((line) => /^\d/.test(line)))(
  "bun run sim --cluster --seed %s",
  (line) => {
    const features = overridesOf(CLUSTER_FEATURES, line.split(" "));
    expect(runClusterSeed(Number.parseInt(line, 10), { features }).failure).toBeUndefined();
  },
);
