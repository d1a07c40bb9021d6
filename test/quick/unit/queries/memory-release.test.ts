// Tests when a node releases the memory that finished queries have left behind, and when it must not pause for that.

import { expect, test } from "bun:test";
import { MemoryRelease } from "../../../../src/query/runner/memory-release.ts";

const DELAY_MS = 20;

/** Ends two queries and runs `meanwhile`. Returns the calls that were made to the JavaScript runtime to release the queries' memory. */
async function callsAfter(
  load: { readonly busyMs: number; readonly heapBytes: number },
  meanwhile?: (release: MemoryRelease) => void,
): Promise<readonly string[]> {
  const calls: string[] = [];
  let usedMs = 5000;
  const release = new MemoryRelease(DELAY_MS, {
    usedMs: () => usedMs,
    heapBytes: () => load.heapBytes,
    collect: () => calls.push("collect"),
    shrink: () => calls.push("shrink"),
  });
  release.schedule();
  release.schedule();
  usedMs += load.busyMs;
  meanwhile?.(release);
  await Bun.sleep(2 * DELAY_MS);
  return calls;
}

test("an idle node shrinks once after the last query", async () => {
  expect(await callsAfter({ busyMs: 0, heapBytes: 1e7 })).toEqual(["shrink"]);
});

test("a node that is busy or has a large heap only collects in the background", async () => {
  expect(await callsAfter({ busyMs: DELAY_MS / 5, heapBytes: 1e7 })).toEqual(["collect"]);
  expect(await callsAfter({ busyMs: 0, heapBytes: 1e9 })).toEqual(["collect"]);
});

test("a new query cancels the release", async () => {
  expect(await callsAfter({ busyMs: 0, heapBytes: 1e7 }, (release) => release.cancel())).toEqual(
    [],
  );
});
