// Keeps file descriptors for the log. Bun accepts connections as fast as they arrive, so a burst can take every descriptor of the
// process before the connection limit is checked. The node therefore holds spare descriptors, and frees them when none is left.

import { openSync } from "node:fs";

/** Maximum milliseconds that a worker thread waits for a free file descriptor, and the delay between its attempts. */
const WAIT_MS_MAX = 30_000;
const WAIT_STEP_MS = 10;

/** A reserve of file descriptors, which are open only so that connections cannot take them. Only the main thread uses it. */
class SpareDescriptors {
  /** Called when the process has run out of file descriptors. `Listener` sets this callback, to close the descriptors held in reserve. */
  onShortage: () => void = () => undefined;
  readonly #open: number[] = [];

  /** Number of spare file descriptors that are held open in reserve. */
  get count(): number {
    return this.#open.length;
  }

  /** Opens file descriptors until the reserve has `count` of them, or until the process can open no more. */
  fill(count: number): void {
    try {
      while (this.#open.length < count) this.#open.push(openSync("/dev/null", "r"));
    } catch {
      // Failing to open a file descriptor for the reserve is no error: the node can run with a smaller reserve.
    }
  }

  /** Removes all spare file descriptors from this reserve and returns them. The caller must close them. */
  take(): number[] {
    return this.#open.splice(0);
  }
}

/** The file descriptors that this process holds in reserve, so that connections cannot take them from the log. */
export const spareDescriptors = new SpareDescriptors();

/** Whether an operation failed because the process has no free file descriptor. */
const isShortage = (error: unknown): boolean =>
  (error as { readonly code?: unknown } | undefined)?.code === "EMFILE";

/**
 * Runs `open`, which needs a file descriptor, and repeats it if none is free. The main thread frees the spare descriptors first;
 * a worker thread blocks until the main thread has done so. Throws what the last attempt throws.
 */
export function withDescriptor<T>(open: () => T): T {
  const attemptsMax = Bun.isMainThread ? 2 : WAIT_MS_MAX / WAIT_STEP_MS;
  for (let attempts = 1; ; attempts++) {
    try {
      return open();
    } catch (error) {
      if (!isShortage(error) || attempts === attemptsMax) throw error;
    }
    if (Bun.isMainThread) spareDescriptors.onShortage();
    else Bun.sleepSync(WAIT_STEP_MS);
  }
}

/** Like `openSync`, but tries again if a burst of connections has taken all file descriptors. */
export const openDescriptor = (path: string, flags: string, mode?: number): number =>
  withDescriptor(() => openSync(path, flags, mode));
