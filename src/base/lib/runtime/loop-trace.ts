// Records what the event loop is doing, in memory that a watchdog thread can read. The watchdog can then detect a blocked
// event loop, and report what the loop was doing.

/** Indexes of the Int32 fields at the start of the memory that the event loop shares with the watchdog thread. */
const BEATS = 0;
const IS_PAUSED = 1;
const REQUEST = 2;
const PART = 3;
const HEAD_BYTES = 16;
/** Each route or phase name has a slot in the memory shared with the watchdog: a length, then UTF-8. Slot 0 is the empty name. */
const NAME_BYTES = 64;
const NAMES = 512;

/** The state of an event loop, as the watchdog thread reads it. */
export interface LoopState {
  /** The event loop's heartbeat counter, which `beat` increments. */
  readonly beats: number;
  /** Whether the event loop is allowed to be blocked, because the node is running a long task on purpose. */
  readonly isPaused: boolean;
  /** Route of the last HTTP request that the event loop began to handle; empty when there was none. */
  readonly request: string;
  /** The running phase of the replica's loop; empty between two iterations. */
  readonly part: string;
}

/** Lets a thread record what its event loop is doing, for the watchdog thread. Each call costs one store into memory. */
export class LoopTrace {
  readonly memory = new SharedArrayBuffer(HEAD_BYTES + NAMES * NAME_BYTES);
  readonly #head = new Int32Array(this.memory, 0, HEAD_BYTES / 4);
  readonly #numbers = new Map<string, number>([["", 0]]);

  /** Shows the watchdog that the event loop is not blocked. Must be called regularly. */
  beat(): void {
    Atomics.add(this.#head, BEATS, 1);
  }

  /** Tells the watchdog whether the event loop is allowed to be blocked from now on. */
  pause(isPaused: boolean): void {
    Atomics.store(this.#head, IS_PAUSED, Number(isPaused));
  }

  /** Returns the id of a route name, to pass to `request`. After 511 names, new names get 0, the id of the empty name. */
  numberOf(name: string): number {
    const known = this.#numbers.get(name);
    if (known !== undefined) return known;
    const number = this.#numbers.size;
    if (number >= NAMES) return 0;
    this.#numbers.set(name, number);
    const slot = new Uint8Array(this.memory, HEAD_BYTES + number * NAME_BYTES, NAME_BYTES);
    const bytes = new TextEncoder().encode(name).subarray(0, NAME_BYTES - 1);
    slot.set(bytes, 1);
    slot[0] = bytes.length;
    return number;
  }

  /** Records for the watchdog that an HTTP request begins. `number` is the id of its route, from `numberOf`. */
  request(number: number): void {
    this.#head[REQUEST] = number;
  }

  /** Records that a phase of the replica's loop begins. The empty name means that the iteration has ended. */
  part(name: string): void {
    this.#head[PART] = this.numberOf(name);
  }
}

/** Reads the last recorded state of another thread's event loop. */
export function readLoop(memory: SharedArrayBuffer): LoopState {
  const head = new Int32Array(memory, 0, HEAD_BYTES / 4);
  const nameAt = (number: number): string => {
    const [length = 0, ...bytes] = new Uint8Array(
      memory,
      HEAD_BYTES + number * NAME_BYTES,
      NAME_BYTES,
    );
    return new TextDecoder().decode(Uint8Array.from(bytes.slice(0, length)));
  };
  return {
    beats: Atomics.load(head, BEATS),
    isPaused: Atomics.load(head, IS_PAUSED) === 1,
    request: nameAt(Atomics.load(head, REQUEST)),
    part: nameAt(Atomics.load(head, PART)),
  };
}
