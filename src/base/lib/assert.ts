// Assertions that stay on in production: a broken invariant must stop the node, not spread.

/** Thrown when an invariant of this program is broken. `main` then exits with the status of `broken_invariant`. */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
}

/**
 * Throws an `InvariantError` with `message` unless `condition` holds. Never used for what a client, a peer or a disk can cause.
 */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantError(message);
}

/** Ends a `switch` over a union. A missing case is a type error, and throws at run time. */
export function assertNever(value: never): never {
  throw new InvariantError(`Cannot handle the case ${JSON.stringify(value)}`);
}
