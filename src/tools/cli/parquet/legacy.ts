// Continues an export that version 0.3.0 began. Its folders keep their column types, because readers refuse a mixture.

import type { Destination } from "./destination.ts";
import type { ColumnTypes } from "./file.ts";

/** Some readers take these times as local, and these headers as bytes. */
export const OLD_COLUMNS: ColumnTypes = {
  time: { type: "INT64", converted_type: "TIMESTAMP_MILLIS" },
  headers: "JSON",
};

/** Takes over a folder of 0.3.0. Its owner's mark had content, which polars would take for a file of records. */
export const adoptOldFolder = (
  destination: Destination,
  folder: string,
  owner: string,
): Promise<void> => destination.write(folder, owner, new Uint8Array(0));
