// What a read of records that are only in the bucket (cold records) gives instead of records: a wait, or a failure.

import { DamagedRecords } from "../lib/fatal.ts";
import { type ErrorCode, type Refusal, refuse } from "./errors.ts";

/**
 * A promise that waits for the bucket, which can take seconds. What `then` derives from it is a `ColdWait` too, so a scheduler
 * can tell it from a disk read whatever its callers have done with it. An `async` function loses that.
 */
export class ColdWait<T> extends Promise<T> {}

/** Marks a promise as one that waits for the bucket. */
export const coldWait = <T>(promise: Promise<T>): Promise<T> =>
  new ColdWait<T>((resolve, reject) => promise.then(resolve, reject));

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
