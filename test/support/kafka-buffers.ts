// The pool of Kafka's buffers belongs to the process, so test files find in it what earlier ones have left.

import { buffers } from "../../src/server/kafka/buffers.ts";

/** Drops the idle buffers, and returns the bytes of the others. */
export function heldBytes(): number {
  buffers.shrink();
  buffers.shrink();
  return buffers.bytes;
}
