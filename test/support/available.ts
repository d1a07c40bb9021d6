// Checks for the prerequisites of tests besides Bun. Every test that needs a program asks here, and the test runner lists
// the missing ones at its end.

import { appendFileSync } from "node:fs";

/** Returns `condition`. If it is false, the end of `npm test` names `need` as a reason for skipped tests. */
export function isAvailable(need: string, condition: boolean): boolean {
  const { TEST_RUN_DIR: folder } = process.env;
  if (!condition && folder !== undefined) appendFileSync(`${folder}/missing`, `${need}\n`);
  return condition;
}

/** Whether all the programs named in `tools` are installed. */
export const hasTools = (...tools: readonly string[]): boolean =>
  tools.map((tool) => isAvailable(tool, Bun.which(tool) !== null)).every(Boolean);

/** Whether tests use their larger sizes (`BIG=1`). It never decides whether a test runs. */
export const isLongRun = process.env["BIG"] === "1";
