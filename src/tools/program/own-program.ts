// Finds the running program, so that it can start itself as another process.

/** The path prefix of modules inside an executable that Bun has compiled. */
const EMBEDDED = "/$bunfs/";
/** Bun's options that child processes inherit: with them, the npm package ignores the files of its working directory. */
const INHERITED = /^--(no-env-file$|no-install$|config=)/;

/** The command line of the running program: one executable, or Bun with the main module. */
export const ownProgram = (): readonly string[] =>
  Bun.main.startsWith(EMBEDDED)
    ? [process.execPath]
    : [process.execPath, ...process.execArgv.filter((word) => INHERITED.test(word)), Bun.main];
