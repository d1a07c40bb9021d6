// Asks a node for `/health` again and again, on a thread of its own, so that the work of a benchmark does not count as a wait.
// The first message names the node. The second ends the work, and is answered with the longest waits.

import { threadMs } from "../load/proc.ts";

declare const self: Worker;

const longest = { waitMs: 0, busyMs: 0 };

/** The longest wait, and the most processor time that the main thread has used during one. Other programs raise only the first. */
export type Holds = typeof longest;

let isAsked = false;

self.onmessage = async ({ data }: MessageEvent<{ port: number; pid: number } | null>) => {
  isAsked = data === null;
  if (data === null) return;
  const ask = async (): Promise<string> =>
    (await fetch(`http://127.0.0.1:${data.port}/health`)).text();
  await ask();
  self.postMessage(longest);
  while (!isAsked) {
    const [startMs, busyMs] = [performance.now(), threadMs(data.pid)];
    await ask();
    longest.waitMs = Math.max(longest.waitMs, performance.now() - startMs);
    longest.busyMs = Math.max(longest.busyMs, threadMs(data.pid) - busyMs);
    await Bun.sleep(2);
  }
  self.postMessage(longest);
};
