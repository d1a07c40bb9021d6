// Tells the query processes where SQL finds its library and its disk space.

import { resolve } from "node:path";
import { findDuckDb, landlockVersion } from "../adapters/io/mod.ts";
import type { Logger } from "../base/lib/runtime/logger.ts";
import type { Node } from "../engine/lifecycle/mod.ts";
import type { SqlSite } from "../query/runner/mod.ts";

/** Landlock can deny TCP from this version on. */
const LANDLOCK_NETWORK_VERSION = 4;

/** The place for SQL in a locked data directory. */
export function sqlSiteOf(dataDir: string, node: () => Node, logger: Logger): SqlSite {
  // A query process has another working directory.
  const directory = resolve(dataDir, "sql-spill");
  const spareDiskBytes = (): number => {
    const counts = node().live?.replica.log.counts;
    // Below twice its reserve, the log already counts as short of space.
    return counts === undefined ? 0 : counts.freeBytes - 2 * counts.reserveBytes;
  };
  return {
    directory,
    spareDiskBytes,
    findLibrary: async (memoryBytes) => {
      const library = await findDuckDb(directory, { diskBytes: spareDiskBytes(), memoryBytes });
      const version = landlockVersion();
      if (version < LANDLOCK_NETWORK_VERSION)
        logger.warn("sql_not_confined", { landlock_version: version });
      return library;
    },
  };
}
