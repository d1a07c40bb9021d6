// The loops in which a leader runs its backup. Every wait rejects once the term is over, so no loop touches the log or the
// bucket after that.

import { DiskFailure } from "../../../base/lib/fatal.ts";
import { Deposed, type Term } from "../../replica/mod.ts";
import { Backoff } from "../backoff.ts";
import type { BucketDependencies, BucketWork } from "../dependencies.ts";
import { type Bucket, BucketError } from "../port.ts";

/** The main thread copies this many bytes between two pauses. */
export const STEP_BYTES = 1 << 18;

/** The log event of the first failure of each kind of work. */
const EVENTS = {
  upload: "backup_upload_failed",
  checkpoint: "checkpoint_failed",
  delete: "bucket_sweep_failed",
  erase: "bucket_sweep_failed",
  check: "bucket_check_failed",
  listing: "bucket_check_failed",
  notice: "bucket_check_failed",
} as const satisfies Partial<Record<BucketWork, string>>;

/** A reason outside the bucket to try again later. */
export class NotNow extends Error {}

/** How often the backup does each kind of work. A short window shortens all of them. */
export const intervalsOf = (
  { settings, tuning }: BucketDependencies,
  keepMs = settings.keepMs,
) => ({
  checkIntervalMs: Math.min(tuning.checkIntervalMs, keepMs / 3),
  sweepMs: Math.min(tuning.sweepMs, keepMs / 6),
  checkpointMs: Math.min(tuning.checkpointMs, keepMs / 3),
});

/** One term of a leader, as the loops of its backup see it. */
export class BackupTerm {
  readonly deps: BucketDependencies;
  readonly clusterId: string;
  readonly bucket: Bucket;
  /** Called when the term ends. */
  onEnd: () => void = () => undefined;
  readonly #raftTerm: Term;
  readonly #waiting = new Map<() => void, () => boolean>();
  #isEnded = false;

  constructor(deps: BucketDependencies) {
    const { bucket, replica } = deps;
    this.deps = deps;
    this.clusterId = replica.self.clusterId;
    this.#raftTerm = replica.leadership.term();
    this.bucket = {
      put: (key, bytes) => this.during(() => bucket.put(key, bytes)),
      get: (key, range) => this.during(() => bucket.get(key, range)),
      list: (prefix, options) => this.during(() => bucket.list(prefix, options)),
      delete: (key) => this.during(() => bucket.delete(key)),
    };
  }

  get isOver(): boolean {
    return this.#isEnded || this.#raftTerm.isOver;
  }

  get nowMs(): number {
    return this.deps.replica.clock.monotonicMs();
  }

  /** Wakes the loops whose conditions hold. */
  tick(): void {
    for (const [wake, isDue] of this.#waiting) {
      if (!this.isOver && !isDue()) continue;
      this.#waiting.delete(wake);
      wake();
    }
  }

  end(): void {
    this.#isEnded = true;
    this.onEnd();
    this.tick();
  }

  /** Throws if the term is over. */
  check(): void {
    if (this.isOver) throw new Deposed();
  }

  /** Runs an operation, and passes on its outcome only within the term. */
  async during<T>(act: () => Promise<T>): Promise<T> {
    this.check();
    try {
      return await act();
    } finally {
      this.check();
    }
  }

  /** Waits for the next tick at which a condition holds. */
  until(isDue: () => boolean): Promise<void> {
    return this.during(() => new Promise((wake) => this.#waiting.set(wake, isDue)));
  }

  nextTick(): Promise<void> {
    return this.until(() => true);
  }

  /** Waits for a time. */
  sleep(pauseMs: number): Promise<void> {
    const untilMs = this.nowMs + pauseMs;
    return this.until(() => this.nowMs >= untilMs);
  }

  /** Lets the node serve requests between two steps of long work. */
  breathe(): Promise<void> {
    return this.during(async () => this.deps.breathe?.());
  }

  /** Waits until this node has applied every entry that any leader had committed before the call. */
  confirm(): Promise<void> {
    return this.during(
      () =>
        new Promise((resolve, reject) =>
          this.deps.replica.confirm(resolve, ({ message }) => reject(new NotNow(message))),
        ),
    );
  }

  /** Starts a loop. An error that it does not expect ends the process. */
  run(loop: () => Promise<void>): void {
    loop().catch((error: unknown) => {
      if (!(error instanceof Deposed)) this.deps.fail(error);
    });
  }

  /**
   * Repeats an operation, with growing pauses, until it succeeds. Logs its first failure, and reports it while it keeps failing.
   * @param restMs A further pause while it keeps failing, for work that is costly and can wait.
   * @param untilMs When to give up, and reject.
   */
  async persist<T>(
    work: keyof typeof EVENTS,
    act: () => Promise<T>,
    { restMs = 0, untilMs = Infinity } = {},
  ): Promise<T> {
    const backoff = new Backoff(this.deps, work);
    for (let isFirst = true; ; isFirst = false) {
      try {
        const outcome = await act();
        backoff.succeeded();
        return outcome;
      } catch (error) {
        if (!isPassing(error) || this.nowMs >= untilMs) throw error;
        if (isFirst) this.deps.logger.warn(EVENTS[work], { why: error.message });
        this.check();
        backoff.failed(error);
      }
      if (backoff.isFailing && restMs > 0) await this.sleep(restMs);
      await this.until(() => backoff.isOver);
    }
  }
}

/** Whether another attempt may succeed after this error. */
export const isPassing = (error: unknown): error is Error =>
  error instanceof BucketError || error instanceof DiskFailure || error instanceof NotNow;
