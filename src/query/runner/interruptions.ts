// The reasons for which a query ends early, and what its client is told.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import { statementTooLarge } from "./sql-request.ts";

/**
 * Why a query ended early. `time_ms` and `memory_bytes` name the limit that it exceeded. `memory_shared`: it did not fit beside
 * other queries. `disk_short`: the log needed the space into which it could spill.
 */
export type Interruption =
  | "time_ms"
  | "memory_bytes"
  | "memory_shared"
  | "disk_short"
  | "client_gone"
  | "node_stopping"
  | "crash";

/** What a query can wait for while its time runs. */
export type Wait = keyof typeof WAITS;

const WAITS = {
  process: "for a free query process: try again when fewer queries run",
  processor: "for the processor, because the machine is busy: try again later",
};

/** The refusal that nobody receives. */
export const CLIENT_GONE = refuse("timeout", "Client has disconnected");

/** The refusal of an interrupted query, with the limit that it exceeded. */
export function refusalOf(
  interruption: Interruption,
  query: {
    readonly isSql: boolean;
    readonly timeMsMax: number;
    readonly bytesMax: number;
    readonly wait: Wait | undefined;
  },
): Refusal {
  const tooLarge = query.isSql ? statementTooLarge : requestTooLarge;
  switch (interruption) {
    case "time_ms":
      if (query.wait === undefined) return tooLarge("time_ms", query.timeMsMax);
      return refuse(
        "limit_exceeded",
        `${query.isSql ? "Statement" : "Request"} has waited for most of its ${query.timeMsMax} milliseconds ${WAITS[query.wait]}`,
        { limit: "time_ms", max: query.timeMsMax },
      );
    case "memory_bytes":
      return tooLarge("memory_bytes", query.bytesMax);
    case "memory_shared":
      return refuse(
        "overloaded",
        `Running queries need more than the ${query.bytesMax} bytes of memory that they share: try again when fewer run`,
        { retry_after: 1 },
      );
    case "disk_short":
      return refuse(
        "overloaded",
        "Log needs the disk space that was set aside for the statement: try again",
        { retry_after: 1 },
      );
    case "client_gone":
      return CLIENT_GONE;
    case "node_stopping":
      return refuse("not_ready", "Node is stopping");
    case "crash":
      return refuse("internal_error", "The process that ran the query crashed");
  }
}

function requestTooLarge(limit: "time_ms" | "memory_bytes", max: number): Refusal {
  const unit = limit === "time_ms" ? "milliseconds" : "bytes of memory";
  const message = `Request needs more than ${max} ${unit}: request less at once`;
  return refuse("limit_exceeded", message, { limit, max });
}
