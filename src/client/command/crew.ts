// The worker of one set in `ayder-worker`, with its children.

import type { Job, JobOutcome } from "../mod.ts";
import type { CommandPort } from "../tasks/serving.ts";
import { afterUnless } from "../waiting.ts";
import { complain } from "./application.ts";
import { log, logTask } from "./log.ts";
import type { Options } from "./options.ts";
import { Pool } from "./pool.ts";

/** Serves one set. */
export class Crew {
  /** Resolves when the worker has stopped and its children are gone. */
  readonly done: Promise<void>;
  /** Whether a node has answered, and a task could begin. It stays true. */
  wasReady = false;
  hasRunTasks = false;
  readonly #worker: ReturnType<CommandPort["work"]>;
  readonly #pool: Pool;
  readonly #options: Options;

  /** @param index The set's place among the targets. */
  constructor(
    port: CommandPort,
    index: number,
    options: Options,
    onFailure: (error: unknown) => void,
  ) {
    const { processes, concurrency, leaseMs, untilEmpty } = options;
    this.#options = options;
    const onSize = (size: number): void => {
      this.#worker.concurrency = size;
      if (size > 0) void this.#announce(port.set);
    };
    const onSettled = (job: Job, outcome: JobOutcome, reason?: string): void => {
      this.hasRunTasks ||= outcome !== "released";
      logTask(job, outcome, port.elapsedMs(job), reason);
    };
    this.#pool = new Pool(index, options, { onSize, onFailure });
    this.#worker = port.work(
      { concurrency, leaseMs, untilEmpty, onSettled, onError: complain },
      processes ? this.#pool.run : undefined,
    );
    onSize(processes ? 0 : this.#worker.concurrency);
    this.done = this.#worker.done.catch(onFailure).then(() => this.#pool.close());
  }

  get isAlive(): boolean {
    return this.#worker.isAlive;
  }

  async #announce(set: string): Promise<void> {
    await this.#worker.answered;
    if (this.wasReady || !this.isAlive) return;
    this.wasReady = true;
    log(`ready set=${set}`);
  }

  /** Takes no more tasks. @param noticeMs When those that still run get their notice. Default: never. */
  drain(noticeMs?: number): void {
    this.#pool.drain();
    void this.#worker.stop({ timeoutMs: noticeMs });
  }

  /** Stops within `--stop-timeout`, of which the grace takes at most half. */
  stop(): void {
    const { processes, graceMs, stopMs } = this.#options;
    this.drain(stopMs - (processes ? Math.min(graceMs, Math.floor(stopMs / 2)) : 0));
    afterUnless(this.done, stopMs, () => void this.#pool.close());
  }
}
