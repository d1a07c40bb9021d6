// The threads that run a disk's jobs: one for each queue.

import {
  type DiskCompletion,
  type DiskJob,
  type DiskQueue,
  diskQueueOf,
} from "../../engine/log/mod.ts";
import type { LoopWatchOrder } from "./loop-watch.ts";
import type { MappedReads } from "./mapped-reads.ts";
import { WorkerClient } from "./worker-client.ts";

/** Options that all disk backends have. */
export interface DiskOptions {
  /** Set for a node without peers. Nothing waits for its votes, so they share the thread of the log's queue. */
  readonly isAlone?: boolean;
  /** Set if reads try these mappings first. */
  readonly mapped?: MappedReads | undefined;
}

/** Runs the jobs of one data directory. */
export class JobWorkers {
  readonly #workers: Readonly<Record<DiskQueue, WorkerClient>>;
  readonly #mapped: MappedReads | undefined;

  constructor(
    directory: string,
    { isAlone = false, mapped }: DiskOptions,
    complete: (completion: DiskCompletion) => void,
  ) {
    this.#mapped = mapped;
    const onDone = (completion: DiskCompletion): void => {
      mapped?.jobEnded(completion.token);
      complete(completion);
    };
    const log = new WorkerClient(directory, "log", onDone);
    const state = isAlone ? log : new WorkerClient(directory, "state", onDone);
    this.#workers = { log, state, maintenance: new WorkerClient(directory, "maintenance", onDone) };
  }

  run(job: DiskJob, token: number): void {
    this.#mapped?.jobBegins(job, token);
    this.#workers[diskQueueOf(job)].submit({ kind: "job", token, job });
  }

  watchLoop(order: LoopWatchOrder): void {
    this.#workers.maintenance.post({ kind: "watch", order });
  }

  async close(): Promise<void> {
    const workers = new Set(Object.values(this.#workers));
    await Promise.all(workers.values().map((worker) => worker.close()));
  }
}
