// Submits the parts of ingest requests to the broker, and gives the outcome of each as a promise.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { SYNCED } from "../../../base/model/produce.ts";
import { type ServingDependencies, WAITER_BITS, type WriteOwner } from "../../serving/mod.ts";

/** What the broker reports of a stored part; see `ProduceSink`. */
export interface Stored {
  readonly firstOffset: number;
  readonly count: number;
  readonly partition: number;
  readonly raftIndex: number;
  readonly synced: number;
  readonly duplicate: number;
}

interface Waiting {
  readonly resolve: (outcome: Result<Stored, Refusal>) => void;
  /** Set once the part is committed, while it waits until more nodes have synced it. */
  stored?: Stored;
}

/** The parts that wait for their outcome. */
export class PartWrites implements WriteOwner {
  submittedMs = 0;
  /** `WriteDeadlines` counts them. */
  readonly waitingWrites = 0;
  readonly #deadlines: ServingDependencies["deadlines"];
  readonly #ownerBits: number;
  readonly #waiting = new Map<number, Waiting>();
  #last = 0;

  constructor({ completions, deadlines }: Pick<ServingDependencies, "completions" | "deadlines">) {
    this.#deadlines = deadlines;
    this.#ownerBits = completions.register(this);
  }

  /** Calls `submit` at once with the id for the broker. */
  async write(
    submit: (waiter: number) => Refusal | undefined,
    timeoutMs: number,
  ): Promise<Result<Stored, Refusal>> {
    this.#last = (this.#last + 1) % 2 ** WAITER_BITS;
    const id = this.#last;
    const { promise, resolve } = Promise.withResolvers<Result<Stored, Refusal>>();
    const waiting: Waiting = { resolve };
    this.#waiting.set(id, waiting);
    try {
      const refusal = submit(this.#ownerBits | id);
      if (refusal !== undefined) return fail(refusal);
      const outcome = await this.#deadlines.bound(promise, timeoutMs);
      return outcome.ok || waiting.stored === undefined ? outcome : succeed(waiting.stored);
    } finally {
      this.#waiting.delete(id);
    }
  }

  produced(
    id: number,
    firstOffset: number,
    count: number,
    partition: number,
    raftIndex: number,
    synced: number,
    duplicate: number,
  ): void {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return;
    const stored = { firstOffset, count, partition, raftIndex, synced, duplicate };
    if (synced === SYNCED.later) waiting.stored = { ...stored, synced: SYNCED.no };
    else waiting.resolve(succeed(stored));
  }

  refused(id: number, refusal: Refusal): void {
    this.#waiting.get(id)?.resolve(fail(refusal));
  }
}
