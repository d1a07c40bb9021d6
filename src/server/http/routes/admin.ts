// Routes for operators of the node.

import { fail, succeed } from "../../../base/lib/result.ts";
import { refuse } from "../../../base/model/errors.ts";
import { guarded } from "../guarded.ts";
import { jsonReply, textReply } from "../reply/replies.ts";
import type { Route, RouteDoc } from "../route.ts";
import {
  CollectReply,
  CompactReply,
  SealedStatusReply,
  StateHashReply,
} from "../schemas/replies.ts";
import { CollectBody } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";
import { eraseRoutes } from "./erase.ts";

const STATUS: RouteDoc = {
  method: "GET",
  path: "/admin/sealed/status",
  id: "sealedStatus",
  summary: "Show up to which batch the log is synced",
  description:
    "Every write whose `batch_id` is at most `last_synced_batch_id` is committed and durable.",
  tag: "node",
  access: "read",
  reply: SealedStatusReply,
};

const COMPACT: RouteDoc = {
  method: "POST",
  path: "/admin/compact",
  id: "compact",
  summary: "Start compaction to reclaim disk space",
  description: "Compacts the log of the node that receives the request, in the background.",
  tag: "node",
  access: "full",
  isForWholeNode: true,
  isLocal: true,
  reply: CompactReply,
};

const COLLECT: RouteDoc = {
  method: "POST",
  path: "/admin/sealed/gc",
  id: "collect",
  summary: "Run retention once over all topics",
  tag: "node",
  access: "full",
  isForWholeNode: true,
  body: CollectBody,
  reply: CollectReply,
};

const STATE_HASH: RouteDoc = {
  method: "GET",
  path: "/admin/state-hash",
  id: "stateHash",
  memory: "own",
  summary: "Show a hash of the replicated state",
  description:
    "`hash` covers topics, groups, keys and values; `log_checksum` covers every record that was ever stored. If two nodes with the same `applied_index` show different values, one of them has wrong data.",
  tag: "node",
  access: "read",
  isForWholeNode: true,
  reply: StateHashReply,
};

interface ShownHash {
  readonly appliedIndex: number;
  readonly logChecksum: number;
  readonly hash: string;
}

/** Hashes the node's replicated state in small steps, which are scheduled like consumers' reads. */
async function makeHash({ broker, reading }: HttpServices): Promise<ShownHash> {
  const { appliedIndex, logChecksum, hash } = broker.beginStateHash();
  try {
    for (;;) {
      const text = await reading.run(() => hash.step());
      if (text !== undefined) return { appliedIndex, logChecksum, hash: text };
    }
  } finally {
    hash.end();
  }
}

/**
 * Computes one state hash at a time. Requests that arrive meanwhile share the next hash,
 * so the result includes every write that their clients made before.
 */
function sharedHash(services: HttpServices): () => Promise<ShownHash> {
  let running: Promise<ShownHash> | undefined;
  let next: Promise<ShownHash> | undefined;
  const start = (): Promise<ShownHash> => {
    next = undefined;
    running = makeHash(services).finally(() => {
      running = undefined;
    });
    return running;
  };
  return () => {
    if (running === undefined) return start();
    next ??= running.then(start, start);
    return next;
  };
}

/** Creates the admin routes of the HTTP API, for operators of the node. */
export function adminRoutes(services: HttpServices): readonly Route[] {
  const hashNow = sharedHash(services);
  return [
    guarded(services, STATUS, () =>
      succeed(
        textReply(
          `{"ok":true,"last_synced_batch_id":${services.liveBroker?.status().lastSyncedBatchId ?? 0}}`,
        ),
      ),
    ),
    guarded(services, STATE_HASH, async () => {
      const { appliedIndex, logChecksum, hash } = await hashNow();
      const checksum = logChecksum.toString(16).padStart(8, "0");
      return succeed(
        jsonReply({ ok: true, applied_index: appliedIndex, hash, log_checksum: checksum }),
      );
    }),
    guarded(services, COMPACT, () => {
      services.broker.compact();
      return succeed(textReply('{"result":"compaction_started","async":true}'));
    }),
    ...eraseRoutes(services),
    guarded(services, COLLECT, (call) =>
      withJson(services, call, CollectBody, async (body) => {
        if (body.max_age_ms === undefined && body.max_bytes === undefined) {
          return fail(
            refuse("missing_fields", "Required fields are missing: max_age_ms or max_bytes"),
          );
        }
        const collected = await services.deadlines.bound(
          services.broker.deletions.collect({
            maxAgeMs: body.max_age_ms ?? 0,
            maxBytes: body.max_bytes ?? 0,
          }),
        );
        if (!collected.ok) return collected;
        return succeed(
          jsonReply({ ok: true, sealed_bytes_after: collected.value.sealedBytesAfter }),
        );
      }),
    ),
  ];
}
