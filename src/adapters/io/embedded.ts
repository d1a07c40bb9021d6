// Paths of the C libraries that are embedded in the binary. A run from source uses this file; the build replaces it.

/** Path of the embedded liburing; undefined when run from source or built without it. */
export const liburingPath: string | undefined = undefined;

/** The same for `crc32c.c`. */
export const crc32cPath: string | undefined = undefined;

/** Path of DuckDB's library, compressed with Zstandard; undefined when run from source or from the npm package. */
export const duckDbPath: string | undefined = undefined;
