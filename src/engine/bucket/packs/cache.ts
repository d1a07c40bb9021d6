// Keeps what was read from packs, within a number of bytes. Objects never change, so nothing in it becomes wrong.

import type { BucketStatus } from "../dependencies.ts";

interface Entry {
  readonly value: unknown;
  readonly bytes: number;
}

/** Memory of an entry besides its value. */
const ENTRY_BYTES = 256;
/** Entries that a reader has passed keep one of this many shares, for readers that follow closely. */
const SPENT_SHARES = 4;

/** A cache that drops first what readers have passed, then what was used least recently. It always keeps its newest entry. */
export class PackCache {
  readonly bytesMax: number;
  readonly #status: BucketStatus;
  readonly #fresh = new Map<string, Entry>();
  readonly #spent = new Map<string, Entry>();
  readonly #loading = new Map<string, Promise<unknown>>();
  #bytes = 0;
  #spentBytes = 0;

  constructor(bytesMax: number, status: BucketStatus) {
    this.bytesMax = bytesMax;
    this.#status = status;
  }

  /** The caller knows the type of the value from its name. */
  get<T>(name: string): T | undefined {
    const fresh = this.#fresh.get(name);
    if (fresh !== undefined && this.#fresh.delete(name)) this.#fresh.set(name, fresh);
    return (fresh ?? this.#spent.get(name))?.value as T | undefined;
  }

  /** Whether a value is there or on its way. */
  has(name: string): boolean {
    return this.#fresh.has(name) || this.#spent.has(name) || this.#loading.has(name);
  }

  /** Returns a value, and makes it if nobody else does. Failures are not kept. */
  load<T>(name: string, make: () => Promise<T>, bytesOf: (value: T) => number): Promise<T> {
    const known = this.get<T>(name) ?? (this.#loading.get(name) as Promise<T> | undefined);
    if (known !== undefined) return Promise.resolve(known);
    const loading = make()
      .then((value) => {
        this.set(name, value, bytesOf(value));
        return value;
      })
      .finally(() => this.#loading.delete(name));
    this.#loading.set(name, loading);
    return loading;
  }

  set(name: string, value: unknown, bytes: number): void {
    this.delete(name);
    this.#count(bytes + ENTRY_BYTES);
    while (this.#bytes > this.bytesMax) {
      const isSpent = this.#spentBytes > this.bytesMax / SPENT_SHARES || this.#fresh.size === 0;
      const [oldest] = (isSpent ? this.#spent : this.#fresh).keys();
      if (oldest === undefined) break;
      this.delete(oldest);
    }
    this.#fresh.set(name, { value, bytes: bytes + ENTRY_BYTES });
  }

  /** Notes that a reader has passed a value. Otherwise a fast reader would push out what was read ahead for a slow one. */
  spend(name: string): void {
    const entry = this.#fresh.get(name);
    if (entry === undefined) return;
    this.#fresh.delete(name);
    this.#spent.set(name, entry);
    this.#spentBytes += entry.bytes;
  }

  delete(name: string): void {
    const spent = this.#spent.get(name);
    this.#spentBytes -= spent?.bytes ?? 0;
    this.#count(-((spent ?? this.#fresh.get(name))?.bytes ?? 0));
    this.#fresh.delete(name);
    this.#spent.delete(name);
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    this.#status.cacheBytes = this.#bytes;
  }
}
