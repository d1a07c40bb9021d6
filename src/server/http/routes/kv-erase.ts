// The HTTP route for bulk deletion from the key-value store. Keys are deleted in pages, and each page is one log entry.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { TRANSACTION_PARTS_MAX, type TransactionOutcome } from "../../../base/model/transaction.ts";
import { failed } from "../failures.ts";
import { type KeyPage, pageOfKeys } from "../reply/key-page.ts";
import { keysDeletedReply } from "../reply/replies.ts";
import type { Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import { DeleteKeysQuery, NamespacePath } from "../schemas/keys.ts";
import { DeleteKeysReply } from "../schemas/replies.ts";
import type { HttpServices } from "../services.ts";
import { ackOf, timeoutOf } from "../waiters.ts";
import { type WriteCall, type WriteHandler, writeRoute } from "../write-route.ts";

const DOC: RouteDoc = {
  method: "DELETE",
  path: "/kv/:namespace",
  id: "deleteKeys",
  summary: "Delete many keys",
  description:
    "Deletes the keys that begin with `prefix`, or with `all=1` all keys of the namespace. One call deletes up to 1000 keys atomically. Repeat the call while `truncated` is true. A namespace without keys no longer counts towards the limit of namespaces.",
  tag: "keys",
  access: "write",
  params: NamespacePath,
  query: DeleteKeysQuery,
  reply: DeleteKeysReply,
};

/** Creates the HTTP route for bulk deletion from the key-value store. */
export const eraseRoute = (services: HttpServices): Route =>
  writeRoute(services, DOC, new Eraser(services));

const WHICH = refuse(
  "missing_fields",
  "Specify the keys to delete: prefix=..., or all=1 for the whole namespace",
);

type Asked = Extract<ReturnType<typeof checkQuery<typeof DeleteKeysQuery>>, { ok: true }>["value"];

class Eraser implements WriteHandler {
  readonly bodyBytesMax = 1024;
  readonly bodyName = "Request body";
  readonly #services: HttpServices;

  constructor(services: HttpServices) {
    this.#services = services;
  }

  take(slot: number, { request, params }: WriteCall): Refusal | "later" {
    const path = checkPath(NamespacePath, params);
    if (!path.ok) return path.error;
    const query = checkQuery(DeleteKeysQuery, request.url);
    if (!query.ok) return query.error;
    const { prefix, all = false, timeout_ms: timeoutMs } = query.value;
    // Require either `prefix` or `all`: an empty variable in a script must not delete the whole key-value namespace.
    if ((prefix === undefined) !== all) return WHICH;
    const { config, waiters } = this.#services;
    const { namespace } = path.value;
    waiters.extend(slot, timeoutOf(timeoutMs, config));
    this.#find(namespace, query.value)
      .then((page) => this.#erase(slot, namespace, page, query.value))
      .catch((error: unknown) => waiters.refuse(slot, failed(this.#services, DOC.path, error)));
    return "later";
  }

  /** Lists the keys for a bulk deletion, once this node has applied all writes that were acknowledged before. */
  async #find(
    namespace: string,
    { prefix, timeout_ms: timeoutMs }: Asked,
  ): Promise<Result<KeyPage, Refusal>> {
    const { broker, config } = this.#services;
    const reached = await broker.readBarrier(timeoutOf(timeoutMs, config));
    if (!reached.ok) return reached;
    return pageOfKeys(this.#services, namespace, { prefix, limit: TRANSACTION_PARTS_MAX });
  }

  #erase(
    slot: number,
    namespace: string,
    page: Result<KeyPage, Refusal>,
    { ack, timeout_ms: timeoutMs, timing = false }: Asked,
  ): void {
    const { broker, waiters } = this.#services;
    // If the bulk deletion timed out while its keys were listed, the client already has an error: delete nothing.
    const found = waiters.isWaiting(slot) ? page : fail(refuse("timeout"));
    if (!found.ok) {
      waiters.refuse(slot, found.error);
      return;
    }
    const { keys, next_after: nextAfter } = found.value;
    const kv = keys.map(({ key }) => ({
      namespace,
      key: encodeText(key),
      value: undefined,
      ttlMs: 0,
    }));
    const transaction = {
      idempotencyKey: undefined,
      expect: [],
      produce: [],
      commit: [],
      settle: [],
      kv,
      ack: ackOf(ack, timeoutMs),
    };
    let outcome: TransactionOutcome = { raftIndex: 0, produced: [], cas: [] };
    if (kv.length === 0) {
      waiters.close(slot, keysDeletedReply(outcome, false, 1, ""));
      return;
    }
    waiters.mark(
      slot,
      (_first, _count, _partition, _index, synced, _duplicate, more) =>
        keysDeletedReply(outcome, nextAfter !== null, synced, more),
      timing,
    );
    const refusal = broker.transactions.transact(
      waiters.taken(slot, undefined),
      transaction,
      (came) => {
        outcome = came;
      },
    );
    if (refusal === undefined) waiters.copied(slot);
    else waiters.refuse(slot, refusal);
  }
}
