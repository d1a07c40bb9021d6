// Limits the size of request bodies, and the memory for those in flight.

import type { Config } from "../config/mod.ts";
import { assert } from "../lib/assert.ts";
import type { Refusal } from "../model/errors.ts";
import { refuse } from "../model/errors.ts";

/** Lets several threads share one memory limit for request bodies. */
interface Sharing {
  /** Bytes of request bodies that all other threads hold. */
  others(): number;
  /** Tells the other threads how many bytes of request bodies this thread holds. */
  changed(bytes: number): void;
}

/** Counts the bytes of request bodies in flight. */
export class Admission {
  readonly bytesMax: number;
  bytes = 0;
  /** Shares the memory limit for request bodies with other threads. Undefined: only this thread reads request bodies. */
  sharing: Sharing | undefined;

  constructor(bytesMax: number, sharing?: Sharing) {
    this.bytesMax = bytesMax;
    this.sharing = sharing;
  }

  /** Reserves memory for `bytes` of a request body. Returns false when the memory limit is reached. */
  reserve(bytes: number): boolean {
    const others = this.sharing?.others() ?? 0;
    if (others + this.bytes + bytes > this.bytesMax) return false;
    this.bytes += bytes;
    this.sharing?.changed(this.bytes);
    return true;
  }

  /** Releases memory that was reserved for a request body. */
  release(bytes: number): void {
    this.bytes -= bytes;
    assert(this.bytes >= 0, `Bytes in flight must never be below 0, not ${this.bytes}`);
    this.sharing?.changed(this.bytes);
  }

  /** The refusal when the memory limit for request bodies is reached. */
  overloaded(): Refusal {
    return refuse(
      "overloaded",
      `Requests in flight hold ${this.bytes} bytes: the limit is ${this.bytesMax}`,
      {
        retry_after: 1,
      },
    );
  }
}

/** The refusal of a request body, or of one line in it, that is too large. */
export const tooLarge = (what: string, gotBytes: number, bytesMax: number): Refusal =>
  refuse("payload_too_large", `${what} has ${gotBytes} bytes: the limit is ${bytesMax}`, {
    max_bytes: bytesMax,
    got_bytes: gotBytes,
  });

/** What of a topic limits the size of its records. */
export interface SizedTopic {
  readonly id: number;
  readonly settings?: { readonly batchBytesMax: number };
}

/** Most bytes of a value that HTTP writes to a topic: the node's limit, unless `max.message.bytes` raises it. */
export function valueBytesMaxOf(config: Config, topic: SizedTopic | undefined): number {
  const own = topic?.settings?.batchBytesMax ?? Infinity;
  if (own === Infinity || own <= config.recordBytesMax) return config.recordBytesMax;
  return Math.min(own, config.messageBytesMax);
}
