// The place for SQL of a pool of query processes that has no data directory.

import { tmpdir } from "node:os";
import { join } from "node:path";
import { findDuckDb } from "../../../src/adapters/io/mod.ts";
import type { SqlSite } from "../../../src/query/runner/mod.ts";

/** A site in the temporary directory, with 8 GiB to spare. Stopping the pool removes it. */
export function temporarySqlSite(): SqlSite {
  const directory = join(tmpdir(), `ayder-spill-${crypto.randomUUID()}`);
  return {
    directory,
    spareDiskBytes: () => 8 * 1024 ** 3,
    findLibrary: (memoryBytes) => findDuckDb(directory, { diskBytes: 0, memoryBytes }),
  };
}
