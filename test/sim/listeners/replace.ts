// Replaces members of shared objects for the length of one seed.

/** Assigns members of an object or a prototype. Returns a function that puts the old ones back. */
export function replace<T extends object>(owner: T, by: Partial<T> & ThisType<T>): () => void {
  const before = Object.fromEntries(Object.keys(by).map((name) => [name, owner[name as keyof T]]));
  Object.assign(owner, by);
  return () => void Object.assign(owner, before);
}
