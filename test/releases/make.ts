// Makes fixtures with the binaries of `test/build-previous.sh` and MinIO: `bun test/releases/make.ts node-0.9.0 …`.

import { join } from "node:path";
import { temporaryDirectory } from "../support/disk/real-disk.ts";
import { RELEASES } from "../support/process/releases.ts";
import { saveFixture } from "./fixture.ts";
import { makeCluster } from "./make-cluster.ts";
import { makeRepaired, makeTwice } from "./make-faulty.ts";
import { makeNode } from "./make-node.ts";

const MAKERS = { node: makeNode, cluster: makeCluster, twice: makeTwice, repaired: makeRepaired };

for (const name of process.argv.slice(2)) {
  const [kind = "", version] = name.split("-");
  const release = RELEASES.find((one) => one.version === version);
  if (!(kind in MAKERS && release?.isBuilt))
    throw new Error(`${name} must name one of ${Object.keys(MAKERS)}, and a release that is built`);
  const { path, clean } = temporaryDirectory();
  try {
    const folder = join(path, "fixture");
    await saveFixture(name, folder, await MAKERS[kind](release, folder, path));
    console.log(`Made ${name}`);
  } finally {
    clean();
  }
}
