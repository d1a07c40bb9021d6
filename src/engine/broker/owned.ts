// Sums what lies in topics and namespaces by the scope for which it counts. A full table is asked for each request, so the sums
// are kept until the table changes.

import type { Scope } from "../../base/model/scopes.ts";
import { type SharedTable, type Shares, Tally } from "../../base/model/shares.ts";

/**
 * Makes the `parts` of a shared table.
 * @param version Changes whenever the amounts do.
 * @param amounts Each with the name of its topic or namespace; undefined if that is deleted.
 */
export function partsByName(
  shares: Shares,
  version: () => number,
  amounts: () => Iterable<readonly [name: string | undefined, amount: number]>,
): SharedTable["parts"] {
  let kept: { version: number; scopes: readonly Scope[]; sums: Tally } | undefined;
  return () => {
    if (kept?.version !== version() || kept.scopes !== shares.scopes) {
      kept = { version: version(), scopes: shares.scopes, sums: new Tally() };
      for (const [name, amount] of amounts())
        if (name !== undefined) kept.sums.add(shares.ownerOfName(name), amount);
    }
    return kept.sums.parts();
  };
}
