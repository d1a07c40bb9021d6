// Streams a backup over HTTP while the node keeps serving. The next chunk is read only when the client has received the
// previous chunk, with a pause for other requests. A client that stops reading is disconnected. Its backup file then lacks
// the end marker, so the file is rejected as incomplete.

import { limits } from "../../../base/config/mod.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import { refuse } from "../../../base/model/errors.ts";
import type { BackupStream, EarlierFiles } from "../../../engine/broker/mod.ts";
import { readGate } from "../../serving/mod.ts";
import { guarded } from "../guarded.ts";
import { streamedReply } from "../reply/streamed-reply.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { BackupQuery, HeldFilesBody } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";

const WHOLE: RouteDoc = {
  method: "GET",
  path: "/admin/backup",
  id: "backup",
  memory: "own",
  summary: "Stream a backup",
  description:
    "Streams everything that this node has applied, with checksums, for `ayder restore`. Use `ayder backup`, which also verifies the backup. A node without contact to its cluster refuses with `no_quorum`, unless the request has `consistency=local`. At most two backups run at a time. The header `ayder-repairs-damage` tells whether the node repairs damaged files that the backup meets; the next backup waits up to 30 s for that. A stream without its end mark is incomplete and cannot be restored.",
  tag: "node",
  access: "full",
  isForWholeNode: true,
  query: BackupQuery,
  reply: "application/octet-stream",
};

const INCREMENT: RouteDoc = {
  ...WHOLE,
  method: "POST",
  id: "backupSince",
  summary: "Stream an incremental backup",
  description:
    "Like `GET /admin/backup`, but without the files that the body lists as part of earlier backups. The stream names these backups. `ayder backup --since` sends such a request.",
  isLocal: true,
  body: HeldFilesBody,
};

const HEADERS = { "content-type": "application/octet-stream", "cache-control": "no-store" };

/** How long a backup waits for the repair of a damaged file, and how often it looks. */
const REPAIR_WAIT_MS_MAX = 30_000;
const REPAIR_POLL_MS = 100;

const CUT_OFF = refuse(
  "no_quorum",
  "No leader has confirmed that this node is up to date: use another node, or consistency=local to back up the data of this one",
);

/** Creates the HTTP routes that stream a backup of the node. */
export const backupRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, WHOLE, (call) => begin(services, call)),
  guarded(services, INCREMENT, (call) =>
    withJson(services, call, HeldFilesBody, ({ incarnation, backups }) =>
      begin(services, call, {
        incarnation,
        backups: backups.map(({ created_ms: createdMs, ...rest }) => ({ createdMs, ...rest })),
      }),
    ),
  ),
];

async function begin(
  services: HttpServices,
  { request }: Call,
  held?: EarlierFiles,
): Promise<Outcome> {
  const query = checkQuery(BackupQuery, request.url);
  if (!query.ok) return query;
  const { consistency, timeout_ms: timeoutMs, skip_damaged: skipsDamage = false } = query.value;
  const isLocal = consistency === "local";
  const refusal = readGate(services, isLocal);
  if (refusal !== undefined) return fail(refusal);
  if (request.method === "HEAD") return succeed(new Response(null, { headers: HEADERS }));
  if (!isLocal) {
    const reached = await services.broker.readBarrier(timeoutMs ?? services.config.writeTimeoutMs);
    if (!reached.ok) return reached.error.code === "no_quorum" ? fail(CUT_OFF) : reached;
  }
  services.keepOpen(request);
  for (let waitedMs = 0; ; waitedMs += REPAIR_POLL_MS) {
    const backup = services.broker.backups.open({ held, skipsDamage });
    if (backup.ok) {
      const headers = { ...HEADERS, "ayder-repairs-damage": String(backup.value.repairsDamage) };
      return succeed(streamedReply(streamOf(services, backup.value), { headers }));
    }
    if (backup.error.code !== "not_ready" || waitedMs >= REPAIR_WAIT_MS_MAX) return backup;
    await Bun.sleep(REPAIR_POLL_MS);
    if (request.signal.aborted || readGate(services, isLocal) !== undefined) return backup;
  }
}

function streamOf(services: HttpServices, backup: BackupStream): ReadableStream<Uint8Array> {
  let cancelStall = (): void => undefined;
  let endStop = (): void => undefined;
  const close = (): void => {
    cancelStall();
    endStop();
    backup.close();
  };
  return new ReadableStream<Uint8Array>(
    {
      start: (controller) => {
        endStop = services.lifecycle.onStop(() => {
          close();
          controller.error(new Error("The node is stopping"));
        });
      },
      pull: async (controller) => {
        cancelStall();
        try {
          let piece: Uint8Array | undefined;
          do {
            await Bun.sleep(limits.BACKUP_PAUSE_MS);
            piece = await backup.next();
          } while (piece?.length === 0);
          if (piece === undefined) {
            close();
            controller.close();
            return;
          }
          controller.enqueue(piece);
        } catch (error) {
          services.logger.warn("backup_failed", { error: String(error) });
          close();
          controller.error(error);
          return;
        }
        cancelStall = services.alarms.after(limits.BACKUP_STALL_MS, () => {
          services.logger.warn("backup_cut_off", { index: backup.appliedIndex });
          close();
          controller.error(new Error("The client read nothing for too long"));
        });
      },
      cancel: close,
    },
    // No read-ahead: read a chunk of the backup only when the client is ready for it.
    { highWaterMark: 0 },
  );
}
