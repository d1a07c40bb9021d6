// Keeps the garbage small while many keys or schedules are written. The runtime lets its heap grow to a multiple of what is
// alive, and counts the buffers of the state as alive. So a load would take several times the size of the state.

import { fullGC } from "bun:jsc";

const MIB = 1 << 20;
/** Changes between two looks at the heap. Each leaves about 5 KB of garbage. */
const LOOK_CHANGES = 4096;
/** A smaller heap is left to the runtime, since its multiple is small too. */
const HEAP_BYTES_MIN = 80 * MIB;
/** Requests in flight outlive young collections. A full one follows when they and the state have added so much. */
const GROWTH_BYTES = 32 * MIB;
/** A full collection blocks for a time that grows with the objects. More of them are left to the runtime, which does not block. */
const OBJECT_BYTES_MAX = 96 * MIB;

/** What `GarbageLimit` needs of the JavaScript runtime. */
export interface Heap {
  /** The bytes that survived the last collection, and how many of the heap's bytes are in buffers and strings. May throw. */
  sizes(): { readonly heapUsed: number; readonly external: number };
  /** Starts a collection of the young objects. */
  collectYoung(): void;
  collectAll(): void;
}

const BUN: Heap = {
  sizes: () => process.memoryUsage(),
  collectYoung: () => void Bun.gc(false),
  // `Bun.gc(true)` would also drop compiled code.
  collectAll: () => void fullGC(),
};

/** Collects the main thread's garbage by the work done, so that its amount depends neither on the state nor on the machine's speed. */
export class GarbageLimit {
  readonly #heap: Heap;
  #lookedAt: number | undefined;
  /** The smallest size of the heap since `collectAll`. The runtime's own collections may lower it. */
  #leastBytes = 0;

  constructor(heap: Heap = BUN) {
    this.#heap = heap;
  }

  /** @param changes The applied changes of keys and schedules so far. A re-sync starts the count again. */
  look(changes: number): void {
    // What a start has replayed does not count: a collection would delay the first request.
    this.#lookedAt ??= changes;
    if (Math.abs(changes - this.#lookedAt) < LOOK_CHANGES) return;
    this.#lookedAt = changes;
    try {
      this.#collect();
    } catch {
      // Reading the sizes takes a file descriptor, and a burst of connections may have all.
    }
  }

  #collect(): void {
    const { heapUsed, external } = this.#heap.sizes();
    this.#leastBytes = Math.min(this.#leastBytes, heapUsed);
    if (heapUsed < HEAP_BYTES_MIN) return;
    if (heapUsed < this.#leastBytes + GROWTH_BYTES || heapUsed - external > OBJECT_BYTES_MAX) {
      this.#heap.collectYoung();
      return;
    }
    this.#heap.collectAll();
    this.#leastBytes = this.#heap.sizes().heapUsed;
  }
}
