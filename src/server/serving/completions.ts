// Takes the outcomes of all writes from the broker, and passes each to the part of the node whose client waits for it.

import { assert } from "../../base/lib/assert.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { ProduceSink } from "../../base/model/produce.ts";

/** Number of bits that identify a waiting write within its owner. The broker stores 31-bit ids, whose remaining bits identify the owner. */
export const WAITER_BITS = 27;
const WAITER_MASK = (1 << WAITER_BITS) - 1;
const OWNERS_MAX = 1 << (31 - WAITER_BITS);

/** Something that submits writes and waits for their outcomes, such as a listener or one of its threads. */
export interface WriteOwner extends ProduceSink {
  /** Number of its writes whose outcome is not known yet. */
  readonly waitingWrites: number;
}

/** The node's one sink for the outcomes of writes. */
export class Completions implements ProduceSink {
  readonly #owners: WriteOwner[] = [];
  #submittedMs = 0;

  /** Adds an owner. Returns the bits that it must set in each id that it gives to the broker; it gets its ids back without them. */
  register(owner: WriteOwner): number {
    assert(this.#owners.length < OWNERS_MAX, "Every owner of writes must have a number");
    return (this.#owners.push(owner) - 1) << WAITER_BITS;
  }

  /** Number of writes of all owners whose outcome is not known yet. */
  get waitingWrites(): number {
    return this.#owners.reduce((sum, owner) => sum + owner.waitingWrites, 0);
  }

  get submittedMs(): number {
    return this.#submittedMs;
  }

  set submittedMs(submittedMs: number) {
    this.#submittedMs = submittedMs;
    for (const owner of this.#owners) owner.submittedMs = submittedMs;
  }

  produced(
    waiter: number,
    firstOffset: number,
    count: number,
    partition: number,
    raftIndex: number,
    synced: number,
    duplicate: number,
  ): void {
    const owner = this.#owners[waiter >>> WAITER_BITS] as WriteOwner;
    owner.produced(
      waiter & WAITER_MASK,
      firstOffset,
      count,
      partition,
      raftIndex,
      synced,
      duplicate,
    );
  }

  isImpatient(waiter: number): boolean {
    return this.#owners[waiter >>> WAITER_BITS]?.isImpatient?.(waiter & WAITER_MASK) ?? false;
  }

  refused(waiter: number, refusal: Refusal): void {
    (this.#owners[waiter >>> WAITER_BITS] as WriteOwner).refused(waiter & WAITER_MASK, refusal);
  }
}
