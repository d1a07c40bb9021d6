// Tests when a node collects its garbage while keys and schedules are written, on a model of the runtime's heap.

import { expect, test } from "bun:test";
import { GarbageLimit, type Heap } from "../../../../src/wiring/garbage.ts";

const MIB = 1 << 20;

/** A heap in which each change leaves 5 KB of garbage, and a young collection keeps 10 MiB of it. */
class ModelHeap implements Heap {
  readonly calls = { sizes: 0, young: 0, all: 0 };
  /** The most garbage that it ever held. */
  peakBytes = 0;
  bufferBytes: number;
  readonly #objectBytes: number;
  readonly #limit = new GarbageLimit(this);
  #youngBytes = 0;
  #oldBytes = 0;
  changes = 0;

  constructor(bufferBytes: number, objectBytes: number) {
    this.bufferBytes = bufferBytes;
    this.#objectBytes = objectBytes;
  }

  sizes(): ReturnType<Heap["sizes"]> {
    this.calls.sizes += 1;
    const external = this.bufferBytes;
    return { heapUsed: external + this.#objectBytes + this.#oldBytes, external };
  }

  collectYoung(): void {
    this.calls.young += 1;
    this.#oldBytes += 10 * MIB;
    this.#youngBytes = 0;
  }

  collectAll(): void {
    this.calls.all += 1;
    [this.#oldBytes, this.#youngBytes] = [0, 0];
  }

  /** Runs turns that each apply `changes`, of which each adds `stateBytes`. */
  turns(count: number, changes: number, stateBytes = 0): this {
    for (let turn = 0; turn < count; turn++) {
      this.changes += changes;
      this.bufferBytes += changes * stateBytes;
      this.#youngBytes += changes * 5000;
      this.peakBytes = Math.max(this.peakBytes, this.#youngBytes + this.#oldBytes);
      this.#limit.look(this.changes);
    }
    return this;
  }
}

test.each([100, 4000])("a million keys on top of %d MiB leave under 80 MiB of garbage", (mib) => {
  const heap = new ModelHeap(mib * MIB, 15 * MIB).turns(1000, 1000, 180);
  expect(heap.peakBytes).toBeLessThan(80 * MIB);
  expect(heap.calls.all).toBeLessThanOrEqual(50);
});

test("turns that change no key never look at the heap", () => {
  const { calls } = new ModelHeap(1000 * MIB, 15 * MIB).turns(1000, 0);
  expect(calls).toEqual({ sizes: 0, young: 0, all: 0 });
});

test("the changes that a start has replayed cause no collection", () => {
  const { calls } = new ModelHeap(1000 * MIB, 15 * MIB).turns(1, 1_000_000).turns(10, 1);
  expect(calls).toEqual({ sizes: 0, young: 0, all: 0 });
});

test("a small heap is left to the runtime", () => {
  expect(new ModelHeap(40 * MIB, 15 * MIB).turns(100, 1000).calls).toEqual({
    sizes: 19,
    young: 0,
    all: 0,
  });
});

test("a heap of many objects gets no collection that blocks", () => {
  const { calls } = new ModelHeap(500 * MIB, 100 * MIB).turns(100, 1000);
  expect(calls).toMatchObject({ young: 19, all: 0 });
});

test("the garbage stays small after a re-sync has restarted the count with a smaller state", () => {
  const heap = new ModelHeap(1000 * MIB, 15 * MIB).turns(500, 1000);
  [heap.changes, heap.bufferBytes] = [0, 100 * MIB];
  heap.turns(50, 1000).peakBytes = 0;
  expect(heap.turns(500, 1000).peakBytes).toBeLessThan(80 * MIB);
});

test("a look that finds no file descriptor is left out", () => {
  let looks = 0;
  const sizes = () => {
    looks += 1;
    throw new Error("Failed to get memory usage");
  };
  const limit = new GarbageLimit({ sizes, collectYoung: sizes, collectAll: sizes });
  for (const changes of [0, 5000, 10_000]) limit.look(changes);
  expect(looks).toBe(2);
});
