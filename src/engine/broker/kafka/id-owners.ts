// Decides which transactional id a client means by a name, and whether it may use it. DESIGN.md has the rule.

import {
  covers,
  fullName,
  NO_TOPICS,
  overlap,
  partsOfName,
  type Scope,
} from "../../../base/model/scopes.ts";
import type { Shares } from "../../../base/model/shares.ts";
import {
  type IdState,
  scopeTextOf,
  storedScopeIn,
  userIn,
} from "../../../base/model/transactional-id.ts";

/** The token of a request, as transactional ids know it. */
export interface IdUser {
  readonly scope: Scope;
  /** See `Grant.scopeName`. */
  readonly scopeName: string;
  /** See `Grant.user`. */
  readonly user?: string | undefined;
  /** The topics that it may write. Default: its scope. */
  readonly produced?: Scope;
  /** Set for a short-lived token. */
  readonly maker?: Pick<IdUser, "user"> | undefined;
}

/** The state of an id, and the key under which it is stored. */
export type KeyedId = IdState & { readonly key: string };

type Owned = Pick<IdState, "scope" | "claim">;

/** The scope that has taken an id. */
export const ownerOfId = (shares: Shares, { scope }: Owned): Scope =>
  shares.restored(storedScopeIn(scope));

/** Whether a client has taken an id, whatever its scope was then. */
export const hasTaken = (user: IdUser, { scope }: Owned): boolean =>
  user.scopeName === scope || (user.user !== undefined && user.user === userIn(scope));

/** Whether an id has exactly the scope of a client. */
const hasScopeOf = (user: IdUser, { scope }: Owned): boolean =>
  scope === scopeTextOf(user.scope, userIn(scope));

/** Whether an id without a claim belongs to the user who has made a short-lived token. For all others, see `IdClaims.isGuarded`. */
const isOfMaker = ({ maker }: IdUser, { scope, claim }: Owned): boolean =>
  claim === undefined && maker?.user !== undefined && maker.user === userIn(scope);

/** Whether a client owns an id, or covers its owner. It may then fence the id's producer. */
export const mayUseId = (shares: Shares, user: IdUser, id: Owned): boolean =>
  (hasTaken(user, id) || covers(user.scope, ownerOfId(shares, id))) && !isOfMaker(user, id);

interface Ids {
  get(key: string): IdState | undefined;
  named(name: string): KeyedId[];
}

/** See `IdClaims`. */
interface Claims {
  inherits(user: IdUser, key: string, id: IdState): boolean;
}

/** The key under which the id that a token means is stored, or will be. @param producerId The one in its request, or -1. */
export function keyOfId(
  { shares, ids, claims }: { readonly shares: Shares; readonly ids: Ids; readonly claims: Claims },
  name: string,
  user: IdUser,
  producerId: number,
): string {
  const own = fullName(name, user.scope);
  const isHeld = (id: IdState | undefined): boolean =>
    id !== undefined &&
    producerId >= 0 &&
    [id, id.replaced, id.committed].some((run) => run.producerId === producerId);
  // Nearly every batch ends here, whatever the number of scopes.
  for (const key of [name, own]) {
    const id = ids.get(key);
    if (id !== undefined && isHeld(id) && mayUseId(shares, user, id)) return key;
  }
  const all = ids.named(name).filter((id) => !isOfMaker(user, id));
  const met = all.filter((id) => hasTaken(user, id) || overlap(user.scope, ownerOfId(shares, id)));
  const exact =
    met.find((id) => hasScopeOf(user, id)) ??
    met.find((id) => user.user !== undefined && hasTaken(user, id));
  const inherited = exact ? undefined : all.find((id) => claims.inherits(user, id.key, id));
  const isInTheWay = (id: IdState): boolean =>
    exact === undefined && id.phase === "open" && !mayUseId(shares, user, id);
  const meant =
    all.find(isHeld) ??
    inherited ??
    met.find(isInTheWay) ??
    exact ??
    met.find((id) => hasTaken(user, id)) ??
    met.find((id) => mayUseId(shares, user, id));
  if (meant !== undefined) return meant.key;
  const { name: plain, stored } = partsOfName(name);
  if (plain === name) return freeKeyOf(ids, name, user.scope);
  const usable = ids.named(plain).filter((id) => mayUseId(shares, user, id));
  const spelled =
    usable.find((id) => storedScopeIn(id.scope) === stored) ??
    // The token has written with the id since, and so owns it.
    usable.find((id) => hasScopeOf(user, id) && covers(user.scope, stored));
  // A new id that looks like a full name could take the place of another scope's.
  return spelled?.key ?? own;
}

/** The key of a new id. A user keeps the key of its id when it moves to another scope, so even a scope's full name may be taken. */
function freeKeyOf(ids: Ids, name: string, scope: Scope): string {
  let key = name;
  for (let text = scope; ids.get(key) !== undefined; text += `+${NO_TOPICS}`)
    key = fullName(name, text);
  return key;
}
