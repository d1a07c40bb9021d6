// Planted bugs in the compression of sealed files.

import { COMPRESS_FILE } from "../../../src/engine/log/compression/steps.ts";
import { PlainFiles } from "../../../src/engine/log/mod.ts";
import { SimDirectory } from "../../support/sim/directory.ts";
import { replace, type Stall } from "./replace.ts";

const { syncFile } = SimDirectory.prototype;

/** The bugs by name. */
export const COMPRESSION_BUGS = {
  /** A compressed file replaces the plain one before it is durable. */
  compressed_not_synced: {
    plant: () => [
      replace(SimDirectory.prototype, {
        syncFile(file, name) {
          if (name !== COMPRESS_FILE) syncFile.call(this, file, name);
        },
      }),
    ],
  },
  /** The scrub reads only the records, and misses damage in one copy of the table. */
  compressed_table_unchecked: {
    plant: () => [replace(PlainFiles.prototype, { verifyRest: () => undefined })],
  },
} satisfies Record<string, Stall>;
