// Decides which transactional id a client means by a name, and whether it may use it. ADR 24 has the rule.

import {
  ALL_TOPICS,
  covers,
  fullName,
  overlap,
  partsOfName,
  type Scope,
} from "../../model/scopes.ts";
import type { Shares } from "../../model/shares.ts";
import { type IdState, storedScopeIn } from "../../model/transactional-id.ts";

/** The token of a request, as transactional ids know it. */
export interface IdUser {
  readonly scope: Scope;
  /** See `Grant.scopeName`. */
  readonly scopeName: string;
}

type Owned = Pick<IdState, "scope">;

/** The scope that has taken an id. */
export const ownerOfId = (shares: Shares, { scope }: Owned): Scope =>
  shares.restored(storedScopeIn(scope));

/** Whether a token may fence the producer of an id, and end its transactions. */
export const mayUseId = (shares: Shares, user: IdUser, id: Owned): boolean =>
  user.scopeName === id.scope || covers(user.scope, ownerOfId(shares, id));

/** The key under which the id that a scope means is stored, or will be. */
export function keyOfId(
  shares: Shares,
  name: string,
  user: IdUser,
  find: (key: string) => Owned | undefined,
): string {
  if (user.scope === ALL_TOPICS) return name;
  const own = fullName(name, user.scope);
  if (find(own) !== undefined) return own;
  const plain = find(name);
  // A new id that looks like a full name could take the place of another scope's.
  if (plain === undefined) return partsOfName(name).name === name ? name : own;
  const isMet = user.scopeName === plain.scope || overlap(user.scope, ownerOfId(shares, plain));
  return isMet ? name : own;
}
