// What the build has written into the program.

declare const AYDER_VERSION: string;
declare const AYDER_COMMIT: string;
declare const AYDER_TARGET: string;

/** The identity of this build. */
export const BUILD = {
  version: typeof AYDER_VERSION === "string" ? AYDER_VERSION : "dev",
  commit: typeof AYDER_COMMIT === "string" ? AYDER_COMMIT : "source",
  target: typeof AYDER_TARGET === "string" ? AYDER_TARGET : "source",
} as const;
