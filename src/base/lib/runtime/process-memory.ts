// Measures the private memory of processes, and says how much of a memory limit stays free.

import { openSync, readFileSync, readSync } from "node:fs";

/** What work leaves free for the kernel, for small requests and for wrong estimates. */
export const reserveBytesOf = (limitBytes: number): number =>
  Math.min(128 << 20, Math.floor(limitBytes / 16));

/** Returns a reader of the memory that the kernel cannot drop. The file stays open, because a burst of connections may take all descriptors. */
export function privateBytesReader(): () => number {
  try {
    const [file, text] = [openSync("/proc/self/statm", "r"), Buffer.alloc(128)];
    const pages = (): string[] =>
      text.toString("latin1", 0, readSync(file, text, 0, text.length, 0)).split(" ");
    // The kernel writes `statm` three times as fast as `status`, but in pages, whose size only both together reveal.
    const sizeKib = Number(
      /VmSize:\s+(\d+)/.exec(readFileSync("/proc/self/status", "latin1"))?.[1],
    );
    const pageBytes = 2 ** Math.round(Math.log2((1024 * sizeKib) / Number(pages()[0]))) || 0;
    return () => {
      const [, resident, shared] = pages();
      return pageBytes * (Number(resident) - Number(shared));
    };
  } catch {
    return () => 0;
  }
}
