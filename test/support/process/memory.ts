// Shows a process a memory limit, as a container does, and watches what it takes. Nothing enforces the limit.

import { readFileSync } from "node:fs";
import { Worker, workerData } from "node:worker_threads";

/** Wraps a command in a mount namespace with the files of a control group. Needs root. */
export const shownLimit = (bytes: number): string[] => [
  ...["unshare", "--mount", "--propagation", "private", "sh", "-c"],
  `mount -t tmpfs none /sys/fs/cgroup && for group in / $(cut -d: -f3 /proc/self/cgroup); do
     mkdir -p /sys/fs/cgroup$group /sys/fs/cgroup/memory$group
     for file in $group/memory.max $group/memory.high /memory$group/memory.limit_in_bytes /memory$group/memory.soft_limit_in_bytes
     do echo ${bytes} > /sys/fs/cgroup$file; done
   done; exec "$@"`,
  "sh",
];

/** The MiB of a process and its children that the kernel cannot drop; 0 once it has ended. */
export function privateMib(pid: number | string): number {
  try {
    const sizes = readFileSync(`/proc/${pid}/status`, "utf8").matchAll(
      /^Rss(?:Anon|Shmem):\s+(\d+)/gm,
    );
    const own = sizes.reduce((sum, [, kib]) => sum + Number(kib) / 1024, 0);
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").match(/\d+/g) ?? [];
    // Between fork and exec a child shows the memory of its parent.
    const commandOf = (one: number | string) => readFileSync(`/proc/${one}/cmdline`, "utf8");
    const started = children.filter((child) => commandOf(child) !== commandOf(pid));
    return started.reduce((sum, child) => sum + privateMib(child), own);
  } catch {
    return 0;
  }
}

/** Samples `privateMib` every 10 ms, on a thread of its own, which a busy load cannot hold up. */
export function watchPeak(pid: number) {
  const peak = new Int32Array(new SharedArrayBuffer(4));
  const worker = new Worker(import.meta.path, { workerData: { pid, peak } });
  return {
    get mib() {
      return peak[0]!;
    },
    /** Returns the peak, and begins a new one. */
    take: () => Atomics.exchange(peak, 0, 0),
    [Symbol.dispose]: () => void worker.terminate(),
  };
}

if (workerData?.peak !== undefined)
  setInterval(() => {
    workerData.peak[0] = Math.max(Math.ceil(privateMib(workerData.pid)), workerData.peak[0]);
  }, 10);
