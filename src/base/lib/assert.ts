// Assertions that stay on in production: a broken invariant must stop the node, not spread.

/** Thrown when an invariant of this program is broken. `main` then exits with the status of `broken_invariant`. */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
}

/**
 * Throws an `InvariantError` with `message` unless `condition` holds. Never used for what a client, a peer or a disk can cause.
 * Each `%s` stands for the next of `a` to `d`. Hot paths use that: a template literal, or a rest parameter, allocates
 * even when the condition holds.
 */
export function assert(
  condition: boolean,
  message: string,
  a?: unknown,
  b?: unknown,
  c?: unknown,
  d?: unknown,
): asserts condition {
  if (!condition) throw new InvariantError(filled(message, [a, b, c, d]));
}

const filled = (message: string, values: unknown[]): string =>
  message.replaceAll("%s", (mark) => String(values.shift() ?? mark));

/** Ends a `switch` over a union. A missing case is a type error, and throws at run time. */
export function assertNever(value: never): never {
  throw new InvariantError(`Cannot handle the case ${JSON.stringify(value)}`);
}
