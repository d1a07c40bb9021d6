// Helpers for requests that change topics and consumer groups: the overload refusal, and the wait for up-to-date state.

import { fail, type Result } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Replica } from "../replica/mod.ts";

/** The refusal when the limit of waiting requests is reached. */
export const TOO_MANY = refuse("overloaded", "Too many requests are waiting");

/**
 * Evaluates a request once all writes that this node has accepted are applied and a quorum has confirmed that it is still
 * the leader. A follower with a faster disk may already have shown a client changes that this node has not applied yet,
 * and a refusal must not contradict them.
 */
export function settled<T>(
  replica: Replica,
  evaluate: () => Promise<Result<T, Refusal>>,
): Promise<Result<T, Refusal>> {
  return new Promise((resolve) => {
    replica.confirm(
      () => resolve(evaluate()),
      (reason) => resolve(fail(reason)),
    );
  });
}
