// What a read of records that are only in the bucket (cold records) gives instead of records: a wait, or a failure.

import { DamagedRecords } from "../lib/fatal.ts";
import { type ErrorCode, type Refusal, refuse } from "./errors.ts";

/**
 * A promise that waits for the bucket, which can take seconds. What `then` derives from it is a `ColdWait` too, so a scheduler
 * can tell it from a disk read whatever its callers have done with it. An `async` function loses that.
 */
export class ColdWait<T> extends Promise<T> {
  /** Shared with all that is derived from the same wait. */
  origin: Origin = {};

  // biome-ignore lint/suspicious/noThenProperty: it is a promise.
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    return Object.assign(super.then(onValue, onError), { origin: this.origin });
  }
}

interface Origin {
  /** Runs when the bucket has answered or failed. Nothing that is derived from the wait runs before its promise has settled. */
  beforeUse?: () => Promise<void> | undefined;
}

/** Marks a promise as one that waits for the bucket. */
export function coldWait<T>(promise: Promise<T>): Promise<T> {
  const wait: ColdWait<T> = new ColdWait((resolve, reject) => {
    promise.finally(() => wait.origin.beforeUse?.()).then(resolve, reject);
  });
  return wait;
}

/** Whether a result waits for the bucket. */
export const isColdWait = (result: unknown): boolean => result instanceof ColdWait;

/** Cold records cannot be read. Without a `nextOffset` the cause passes, so it counts as a repair: no reader may skip them. */
export class ColdFailure extends DamagedRecords {
  readonly refusal: Refusal;

  /** @param lost The object that is missing or damaged, and where a reader of the partition can continue. */
  constructor(
    code: Extract<
      ErrorCode,
      "bucket_unavailable" | "overloaded" | "records_missing" | "records_damaged"
    >,
    message: string,
    lost?: { readonly key: string; readonly partition: number; readonly nextOffset: number },
    more?: Refusal["fields"],
  ) {
    super(message, lost === undefined, lost?.nextOffset);
    const fields = lost && {
      key: lost.key,
      partition: lost.partition,
      next_offset: lost.nextOffset,
    };
    this.refusal = refuse(code, message, fields ?? more);
  }
}
