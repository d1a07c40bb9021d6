// The rule for children that fail. A child idles before its first task, so that a fault of the module kills it while no
// task can be blamed. `restarts.py` has the same rule.

const FIRST_IDLE_MS = 500;
const IDLE_MS_MIN = 1000;
const IDLE_MS_MAX = 5000;
const PAUSE_MS = 250;
const FAILED_STARTS_MAX = 3;
/** A child that has served for so long has started well, even if no task came. */
const PROVEN_MS = 60_000;

/** How a child's life went. */
export interface Life {
  /** False if its parent has ended it. */
  readonly hasCrashed: boolean;
  /** How many tasks it has begun. */
  readonly tasks: number;
  /** For how long it was open to tasks. */
  readonly servedMs: number;
}

/** Decides how the next child of one place starts. */
export class Restarts {
  /** The time before it starts. */
  pauseMs = 0;
  /** The time between its loading and its first task. */
  idleMs = FIRST_IDLE_MS;
  #failedStarts = 0;

  get isHopeless(): boolean {
    return this.#failedStarts >= FAILED_STARTS_MAX;
  }

  note({ hasCrashed, tasks, servedMs }: Life): void {
    const isFailedStart = hasCrashed && tasks === 0 && servedMs < PROVEN_MS;
    this.#failedStarts = isFailedStart ? this.#failedStarts + 1 : 0;
    this.pauseMs = isFailedStart ? PAUSE_MS * 2 ** this.#failedStarts : 0;
    // After an early crash, the next child idles past the age at which this one died.
    const earlyMs = servedMs < IDLE_MS_MAX ? servedMs : 0;
    const idleMs = Math.min(IDLE_MS_MAX, IDLE_MS_MIN + 2 * earlyMs);
    if (isFailedStart) this.idleMs = Math.max(this.idleMs, idleMs);
    else this.idleMs = hasCrashed ? idleMs : 0;
  }
}
