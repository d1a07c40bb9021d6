// Reads what only early releases have written into the replicated state.

import type { IdState } from "../../base/model/transactional-id.ts";
import { NAMESPACE_SCOPES, SCOPES_OF_IDS } from "./idempotency.ts";

/** The scope of a namespace's idempotency keys up to 0.3.0. Higher ids come later, and have no keys. */
export const namespaceScope = (namespaceId: number): number =>
  NAMESPACE_SCOPES + (namespaceId < SCOPES_OF_IDS ? namespaceId : 0);

/** Whether an id's transaction was open in the memory of a leader of 0.3.0. It can only be aborted. */
export const isLost = ({ phase, transaction }: IdState): boolean =>
  phase === "open" && transaction === 0;
