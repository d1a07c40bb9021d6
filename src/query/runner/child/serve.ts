// The main loop of a process that runs queries for a node. It knows neither tokens nor the data directory, and gets records
// only by asking the node.

import { writeFileSync } from "node:fs";
import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { refuse } from "../../../base/model/errors.ts";
import type { DecodeRequest } from "../decode-request.ts";
import type { Coverage } from "../messages.ts";
import type { SqlRequest } from "../sql-request.ts";
import type { StreamRequest } from "../stream-request.ts";
import { Dropped, NodeChannel } from "./node-channel.ts";
import { Refused } from "./refused.ts";
import { runDecode } from "./run-decode.ts";
import { runJoin } from "./run-join.ts";
import { runQuery } from "./run-query.ts";
import { runSql } from "./run-sql.ts";

/** The main loop of a query process: runs one request after the other, until the node closes the connection. */
export async function serveQueries(): Promise<never> {
  offerToBeKilled();
  const node = new NodeChannel();
  node.send({ ask: "start" });
  for (;;) {
    const { head, body } = node.receive();
    // Ignore a late cancellation of a query that has already ended.
    if (!("run" in head)) continue;
    try {
      node.send({ ask: "end", ...(await run(node, head.run, body)) });
    } catch (error) {
      if (error instanceof Dropped) continue;
      if (error instanceof Refused) node.fail({ ask: "end", refusal: error.refusal });
      else if (error instanceof DamagedRecords)
        node.fail({ ask: "end", refusal: refuse("records_damaged", error.message) });
      else
        node.fail({
          ask: "end",
          failure: error instanceof Error ? (error.stack ?? error.message) : String(error),
        });
    }
  }
}

async function run(
  node: NodeChannel,
  request: SqlRequest | StreamRequest | DecodeRequest,
  body: Uint8Array,
): Promise<Coverage> {
  if (request.kind === "sql") return await runSql(node, request);
  if (request.kind === "decode") await runDecode(node, request, body);
  else await (request.kind === "query" ? runQuery : runJoin)(node, request, body);
  return {};
}

/** Asks the kernel to kill this query process before all other processes when the machine runs out of memory. */
function offerToBeKilled(): void {
  try {
    writeFileSync("/proc/self/oom_score_adj", "1000");
  } catch {
    // Not every system has `oom_score_adj`. The node still enforces its own memory limit on query processes.
  }
}
