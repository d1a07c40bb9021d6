// The exception that ends a query with an error for the client. The main loop of the query process catches it.

import type { Result } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";

/** Thrown to end a query with an error reply to the client. */
export class Refused extends Error {
  readonly refusal: Refusal;

  constructor(refusal: Refusal) {
    super(refusal.message ?? refusal.code);
    this.refusal = refusal;
  }
}

/** Unwraps a successful result. Throws `Refused` for a failure. */
export function accepted<T>(outcome: Result<T, Refusal>): T {
  if (outcome.ok) return outcome.value;
  throw new Refused(outcome.error);
}

/** Throws `Refused`, which ends the query with an error reply, if a refusal is given. */
export function throwIf(refusal: Refusal | undefined): void {
  if (refusal !== undefined) throw new Refused(refusal);
}
