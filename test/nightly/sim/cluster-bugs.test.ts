// The simulator of clusters finds each planted bug.

import { expect, test } from "bun:test";
import { CLUSTER_BUGS } from "../../sim/cluster/planted.ts";
import { runClusterSeed } from "../../sim/cluster/run-seed.ts";
import { CLUSTER_PLANTED } from "../../sim/cluster/sightings.ts";
import { findBug } from "../../sim/search.ts";

test.each([...CLUSTER_BUGS])("the planted bug %s is found by its violation", (bug) => {
  const planted = CLUSTER_PLANTED[bug];
  expect(String(findBug(bug, planted, runClusterSeed).failure)).toMatch(planted.violation);
});
