// Who may look at the transactions of Kafka's producers, and who may abort them, through either protocol.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import { partsOfName, patternsOf, type Scope, scopeOf } from "../../base/model/scopes.ts";
import type { Broker, IdUser, TransactionView } from "../../engine/broker/mod.ts";
import { type Grant, nameRefusal } from "./grant.ts";

/** A client as transactional ids know it, acting with a scope. */
const idUserOf = ({ scopeName, user }: Grant, scope: Scope): IdUser => ({ scope, scopeName, user });

/** A client that only looks. A user also sees the ids of the scopes whose topics it may read. */
export const viewerOf = (grant: Grant): IdUser =>
  idUserOf(
    grant,
    grant.user === undefined
      ? grant.scope
      : scopeOf([...patternsOf(grant.scope), ...grant.patternsOf("read")]),
  );

/** A client needs `admin` on the scope that owns a transaction. For a user, that on the topics of its records is enough. */
export function abortRefusal(
  { transactionViews }: Pick<Broker, "transactionViews">,
  grant: Grant,
  view: TransactionView,
): Refusal | undefined {
  const { id, partitions } = view;
  const mayAbort =
    transactionViews.maySee(idUserOf(grant, grant.topicsOf("full")), view) ||
    (grant.user !== undefined &&
      partitions.length > 0 &&
      partitions.every(({ topic }) => grant.may("full", topic)));
  return mayAbort
    ? nameRefusal(grant, partsOfName(id).name)
    : refuse("forbidden", `Aborting the transaction of ${id} needs the right admin on its topics`);
}
