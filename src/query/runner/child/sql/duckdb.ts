// DuckDB's C API, called through bun:ffi.

import { dlopen } from "bun:ffi";

/** Loads DuckDB's library into this process. @throws Error with the dynamic loader's reason. */
export function loadDuckDb(path: string): void {
  dlopen(path, { duckdb_library_version: { args: [], returns: "cstring" } });
}
