// Chooses the refusal for a request that has failed: on damaged records, on an internal error, or on a missing topic.

import { InvariantError } from "../../base/lib/assert.ts";
import { DamagedRecords, DiskFailure, LogReplaced, MissingOffsets } from "../../base/lib/fatal.ts";
import { ColdFailure } from "../../base/model/cold-reads.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { Overtaken, resultOf } from "../serving/mod.ts";
import type { RouteServices } from "./services.ts";

/**
 * The refusal for a read of damaged records. It tells the client to retry if the records are being repaired from other
 * nodes, and otherwise to continue at the next readable offset.
 */
export function damageRefusal(error: DamagedRecords, partition?: number): Refusal {
  if (error instanceof ColdFailure) return error.refusal;
  if (error instanceof LogReplaced) return refuse("not_ready", "The node has just been re-synced");
  const { isRepairing, nextOffset } = error;
  const where = partition === undefined ? "" : ` of partition ${partition}`;
  const gap =
    error instanceof MissingOffsets &&
    `Offsets ${error.offset} to ${(nextOffset ?? 0) - 1}${where} are missing from the log`;
  if (isRepairing)
    return refuse(
      "not_ready",
      gap
        ? `${gap} of this node, which is asking the other members for them`
        : "The requested records are damaged on this node and are being repaired",
    );
  if (nextOffset === undefined) return refuse("records_damaged");
  const advice = `continue reading at offset ${nextOffset}`;
  const message = gap
    ? `${gap}: ${advice}. Restore a backup, or accept the loss with ayder repair --accept-loss (see ayder docs recovery)`
    : `Records${where} are damaged on the disk: ${advice}`;
  return refuse("records_damaged", message, {
    next_offset: nextOffset,
    ...(partition !== undefined && { partition }),
  });
}

/** The refusal after an internal error of the node. The details are logged, and are not sent to the client. */
export function failed(
  services: Pick<RouteServices, "logger">,
  route: string,
  error: unknown,
): Refusal {
  if (error instanceof Overtaken) return error.refusal;
  // Damaged records are not logged here: the code that detected the damage has logged it.
  if (error instanceof DamagedRecords) return damageRefusal(error);
  services.logger.error("request_failed", {
    route,
    error: error instanceof Error ? (error.stack ?? error.message) : String(error),
  });
  if (error instanceof DiskFailure)
    return refuse("not_ready", "The disk failed to read the requested records");
  if (error instanceof InvariantError) {
    // A broken invariant must stop the node: rethrow the error, so that the process's handler for uncaught errors gets it.
    queueMicrotask(() => {
      throw error;
    });
  }
  return refuse("internal_error");
}

/** Whether a refusal reports a missing topic or partition. Only an up-to-date leader can be sure that one is missing. */
export const revealsState = ({ code }: Refusal): boolean =>
  code === "topic_not_found" || code === "partition_not_found";

/**
 * Confirms that this node is still the leader before it reports something as missing to a writer: a deposed leader may lack
 * data that the new leader has. Nothing of the write has entered the log, so the client may send it to another node.
 */
export async function confirmedRefusal(
  services: RouteServices,
  refusal: Refusal,
): Promise<Refusal> {
  const confirmed = await resultOf(() =>
    services.broker.readBarrier(services.config.writeTimeoutMs),
  );
  if (!confirmed.ok) return confirmed.error;
  return services.writeGate() ?? refusal;
}
