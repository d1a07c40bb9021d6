// Path of the liburing that is embedded in the binary. A run from source uses this file; the build replaces it.

/** Path of the liburing that is embedded in the binary; undefined when run from source or built without it. */
export const liburingPath: string | undefined = undefined;
