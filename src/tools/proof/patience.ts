// Waits for a condition, with a timeout and an abort signal.

const POLL_MS = 5;

/**
 * Calls `ask` repeatedly until it returns something other than undefined or false.
 * @param what Describes the condition for the error message: "Timed out after … ms, waiting until …".
 * @throws Error that contains `what` after `boundMs`, or the reason of the signal.
 */
export async function waitUntil<T>(
  what: string,
  ask: () => T | undefined | false | Promise<T | undefined | false>,
  { boundMs, signal }: { readonly boundMs: number; readonly signal: AbortSignal },
): Promise<T> {
  const deadline = performance.now() + boundMs;
  for (;;) {
    signal.throwIfAborted();
    const answer = await ask();
    if (answer !== undefined && answer !== false) return answer;
    if (performance.now() > deadline)
      throw new Error(`Timed out after ${boundMs} ms, waiting until ${what}`);
    await Bun.sleep(POLL_MS);
  }
}
