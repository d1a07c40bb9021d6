// Puts the directory that a release has written on a simulated disk.

import type { SimDisk } from "../support/sim/disk.ts";
import { loadFixture } from "./fixture.ts";
import { diskWith } from "./in-process.ts";

export const diskOf = async (version: string): Promise<SimDisk> =>
  diskWith((await loadFixture(`node-${version}`)).folder("directory"));
