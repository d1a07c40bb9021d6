// How a bug is planted in code that all simulated nodes share.

/** Replaces properties of a prototype. Returns a function that puts the old ones back. */
export function replace<T extends object>(prototype: T, by: Partial<T> & ThisType<T>): () => void {
  const before = Object.getOwnPropertyDescriptors(prototype);
  Object.defineProperties(prototype, Object.getOwnPropertyDescriptors(by));
  return () => void Object.defineProperties(prototype, before);
}

export interface Stall {
  /** Plants the bug in all nodes. Returns the functions that remove it. */
  readonly plant: () => readonly (() => void)[];
}
