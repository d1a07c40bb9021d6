// Counts something that requests take and give back, such as places or bytes, with a reserve for each scope.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import { ALL_TOPICS, type Scope } from "../../base/model/scopes.ts";
import { type SharedLimit, type SharedTable, type Shares, Tally } from "../../base/model/shares.ts";

/** The amounts in use of one shared limit. */
export class Budget {
  readonly limit: SharedLimit;
  total = 0;
  /** Leaves out `ALL_TOPICS`, so that a node without scopes pays for no map. */
  readonly #scoped = new Tally();

  constructor(shares: Shares, table: Omit<SharedTable, "total" | "parts">) {
    this.limit = shares.limit({
      ...table,
      get max() {
        return table.max;
      },
      total: () => this.total,
      parts: () => [[ALL_TOPICS, this.total - this.#scoped.total()], ...this.#scoped.parts()],
    });
  }

  /** A negative amount gives back. */
  add(scope: Scope, amount: number): void {
    this.total += amount;
    if (scope !== ALL_TOPICS) this.#scoped.add(scope, amount);
  }
}

/** The refusal of a scope that has no room in a limit. */
export function overloaded(
  limit: SharedLimit,
  scope: Scope,
  message: string,
  more?: { readonly retry_after: number },
): Refusal {
  const { fields, sentence } = limit.refused(scope);
  return refuse("overloaded", message + sentence, { ...more, ...fields });
}
