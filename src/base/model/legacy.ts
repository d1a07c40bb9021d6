// What only the data of early releases needs.

/** The levels from which a log may have certain files and commands. The offline tools keep an old log at its level. */
export const OLD_LEVEL = { compressedFiles: 4, sortedArchives: 6, repairs: 6 } as const;
