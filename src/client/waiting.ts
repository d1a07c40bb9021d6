// Waiting and giving up, in a way that Node 20, Bun and browsers all have.

/** Resolves after a time, or as soon as the signal is aborted. */
export function pause(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => end(), ms);
    let forget = (): void => undefined;
    const end = (): void => {
      clearTimeout(timer);
      forget();
      resolve();
    };
    forget = onAbort(signal, end);
  });
}

/** Calls `act` when the signal is aborted, also if it already is. Returns a function that cancels the call. */
export function onAbort(signal: AbortSignal | undefined, act: () => void): () => void {
  if (signal?.aborted === true) act();
  if (signal === undefined || signal.aborted) return () => undefined;
  const acts = waitingFor.get(signal) ?? new Set();
  if (acts.size === 0) {
    waitingFor.set(signal, acts);
    signal.addEventListener("abort", runActs, { once: true });
  }
  acts.add(act);
  return () => {
    if (acts.delete(act) && acts.size === 0) signal.removeEventListener("abort", runActs);
  };
}

/** Many calls can share a signal. They share one listener too: Node warns of more than ten, and searches them all to add one. */
const waitingFor = new WeakMap<AbortSignal, Set<() => void>>();

function runActs(this: AbortSignal): void {
  for (const act of waitingFor.get(this) ?? []) act();
}

/** Like `setTimeout`, which fires at once if the time is longer than 24 days. */
export const after = (ms: number, act: () => void): ReturnType<typeof setTimeout> =>
  setTimeout(act, Math.max(1, Math.min(ms, 2 ** 31 - 1)));

/**
 * A name that no other client has. It includes the time, since copies of one process may draw the same numbers.
 * `randomUUID` is missing on web pages without HTTPS.
 */
export const randomName = (): string =>
  [
    Date.now(),
    Math.floor(performance.now() * 1000) % 1e6,
    ...crypto.getRandomValues(new Uint32Array(3)),
  ]
    .map((part) => part.toString(36))
    .join("-");

/** Waits until `done` settles, the time is over or the signal is aborted. Resolves to whether it has settled. */
export function endsWithin(
  done: Promise<unknown>,
  ms: number,
  signal?: AbortSignal,
): Promise<boolean> {
  return new Promise((resolve) => {
    let forget = (): void => undefined;
    const ending = (hasEnded: boolean) => (): void => {
      clearTimeout(timer);
      forget();
      resolve(hasEnded);
    };
    const timer = after(ms, ending(false));
    forget = onAbort(signal, ending(false));
    done.then(ending(true), ending(true));
  });
}

/** Calls `act` after a time, unless `done` settles before. Without a time it does nothing. */
export function afterUnless(done: Promise<unknown>, ms: number | undefined, act: () => void): void {
  if (ms === undefined) return;
  const timer = after(ms, act);
  const cancel = (): void => clearTimeout(timer);
  done.then(cancel, cancel);
}

/** Waits for a value, but rejects with the signal's reason as soon as that is aborted. */
export function orAbort<T>(value: T | PromiseLike<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const forget = onAbort(signal, () => reject(signal.reason));
    void Promise.resolve(value).then(resolve, reject).then(forget);
  });
}
