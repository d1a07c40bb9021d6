// Shares the thread between the requests of readers and all other work. A reader that finds no record still costs time for each of
// its partitions, when it begins, wakes or times out. Each of these polls takes a turn, and the turns of one pass of the event loop
// have a few milliseconds. Writes and heartbeats take no turn, so they wait no longer however many readers there are.

import { limits } from "../../base/config/mod.ts";
import type { Broker } from "../../engine/broker/mod.ts";

/**
 * Each class has its own line and its own time, so that no kind of reader holds up another. `member`: the members of HTTP groups,
 * whose sessions end if they are answered late.
 */
export type ReaderClass = "narrow" | "wide" | "member";

/**
 * The classes of waits that have ended with nothing to deliver. They have least time, so on a busy node idle readers queue there,
 * where a record still wakes them, and the other lines stay short.
 */
export const IDLE_CLASSES = { narrow: "idleNarrow", wide: "idleWide", member: "member" } as const;

/** Any class. `shared`: the turns in which one chunk is given to many live streams. */
export type PollClass = ReaderClass | (typeof IDLE_CLASSES)[ReaderClass] | "shared";

/** The class of a reader of so many partitions. */
export const readerClassOf = (partitions: number): ReaderClass =>
  partitions > limits.NARROW_PARTITIONS_MAX ? "wide" : "narrow";

/** The class of a reader of one partition of a topic, or of all. */
export const readerClassFor = (
  broker: Broker | undefined,
  topic: string,
  partition: number | undefined,
): ReaderClass =>
  readerClassOf(partition === undefined ? (broker?.topic(topic)?.partitions ?? 1) : 1);

interface Line {
  readonly waiting: Set<() => void>;
  readonly passMs: number;
  /** Milliseconds that its turns may still take in this pass. */
  leftMs: number;
}

const lineOf = (passMs: number): Line => ({ waiting: new Set(), passMs, leftMs: passMs });

/**
 * Gives readers their turns, one at a time and in order within a class. A turn lasts until no microtask is left, so it includes
 * all that the reader does before its next real wait, such as encoding and sending its reply.
 */
export class PollScheduler {
  readonly #classes: Readonly<Record<PollClass, Line>> = {
    narrow: lineOf(limits.POLL_PASS_MS),
    wide: lineOf(limits.POLL_PASS_MS),
    member: lineOf(limits.POLL_PASS_MS),
    shared: lineOf(limits.SHARED_PASS_MS),
    idleNarrow: lineOf(limits.IDLE_PASS_MS),
    idleWide: lineOf(limits.IDLE_PASS_MS),
  };
  readonly #lines = Object.values(this.#classes);
  #running: Line | undefined;
  #startMs = 0;
  /** When the next pass was asked for, plus the time of the turns since; undefined if it was not. */
  #othersSinceMs: number | undefined;

  /** Begins a turn. Returns a promise if the reader must wait for it. */
  take(readerClass: PollClass): Promise<void> | undefined {
    const line = this.#classes[readerClass];
    if (this.#tryBegin(line)) return undefined;
    return new Promise((resolve) => line.waiting.add(resolve));
  }

  /** Calls `poll` in a turn, at once if there is time. Returns a function that gives up the place in the line. */
  enter(readerClass: PollClass, poll: () => void): () => void {
    const line = this.#classes[readerClass];
    const own = (): void => poll();
    if (this.#tryBegin(line)) poll();
    else line.waiting.add(own);
    return () => void line.waiting.delete(own);
  }

  /** Makes the running turn the last of its class in this pass, because most of its work comes later. */
  spend(): void {
    if (this.#running !== undefined) this.#running.leftMs = 0;
  }

  #tryBegin(line: Line): boolean {
    if (this.#running !== undefined || line.leftMs <= 0 || line.waiting.size > 0) {
      this.#wantPass();
      return false;
    }
    this.#begin(line);
    return true;
  }

  /** The next pass renews the classes' time. A few readers need that rarely, and save a pass of the event loop for each turn. */
  #wantPass(): void {
    if (this.#othersSinceMs !== undefined) return;
    this.#othersSinceMs = performance.now();
    setImmediate(this.#nextPass);
  }

  #begin(line: Line): void {
    this.#running = line;
    this.#startMs = performance.now();
    queueMicrotask(this.#afterMicrotasks);
  }

  /** A tick that a microtask asks for runs after all other microtasks. */
  readonly #afterMicrotasks = (): void => process.nextTick(this.#nextTurn);

  #end(): void {
    const line = this.#running;
    if (line === undefined) return;
    const usedMs = performance.now() - this.#startMs;
    line.leftMs -= usedMs;
    this.#running = undefined;
    if (this.#othersSinceMs !== undefined) this.#othersSinceMs += usedMs;
    if (line.leftMs < line.passMs / 2) this.#wantPass();
  }

  readonly #nextTurn = (): void => {
    this.#end();
    for (const line of this.#lines) {
      if (line.leftMs <= 0) continue;
      for (const poll of line.waiting) {
        line.waiting.delete(poll);
        this.#begin(line);
        poll();
        return;
      }
    }
  };

  readonly #nextPass = (): void => {
    this.#end();
    // Where other work makes the passes long, a fixed time would starve the readers.
    const othersMs = performance.now() - (this.#othersSinceMs ?? 0);
    const shareMs = Math.min(othersMs * limits.POLL_PASS_SHARE, limits.POLL_PASS_MS_MAX);
    for (const line of this.#lines)
      line.leftMs = Math.max(line.passMs, line.waiting.size > 0 ? shareMs : 0);
    this.#othersSinceMs = undefined;
    if (this.#lines.some(({ waiting }) => waiting.size > 0)) this.#wantPass();
    this.#nextTurn();
  };
}
