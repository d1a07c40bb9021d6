// Finds the processes that use a directory, to check that none is left behind.

import { readdirSync, readFileSync } from "node:fs";

/** Processes with an argument that is a path inside a directory. */
export function processesOf(directory: string): number[] {
  return readdirSync("/proc")
    .filter((name) => /^\d+$/.test(name))
    .filter((pid) => wordsOf(pid).some((word) => word.startsWith(`${directory}/`)))
    .map(Number);
}

function wordsOf(pid: string): readonly string[] {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0");
  } catch {
    return []; // The process has exited since the test listed the directory /proc.
  }
}
