// The main loop of a process that runs queries for a node. It knows no tokens, and gets records only by asking the node.
// Before its first SQL statement, it gives up the network and all files but those in its spill directory.

import { writeFileSync } from "node:fs";
import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { refuse } from "../../../base/model/errors.ts";
import { loadDecoders } from "../../operators/mod.ts";
import type { Coverage, Instruction } from "../messages.ts";
import type { SqlEngine } from "../sql-request.ts";
import { Dropped, NodeChannel } from "./node-channel.ts";
import { Refused } from "./refused.ts";
import { runDecode } from "./run-decode.ts";
import { runJoin } from "./run-join.ts";
import { runQuery } from "./run-query.ts";
import { loadDuckDb } from "./sql/duckdb.ts";
import { runSql } from "./sql/run.ts";

/**
 * The main loop of a query process: runs one request after the other, until the node closes the connection.
 * @param confineTo Denies this process everything outside a directory.
 */
export async function serveQueries(confineTo: (directory: string) => void): Promise<never> {
  let isConfined = false;
  offerToBeKilled();
  const node = new NodeChannel();
  node.send({ ask: "start" });
  for (;;) {
    const { head, body } = node.receive();
    // Ignore a late cancellation of a query that has already ended.
    if (!("run" in head)) continue;
    try {
      if ("engine" in head && !isConfined) {
        await loadCode(head.engine);
        confine(confineTo, head.engine);
        isConfined = true;
      }
      node.send({ ask: "end", ...(await run(node, head, body)) });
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

/** Loads all code that lies in files, which a confined process cannot read. */
async function loadCode({ library }: SqlEngine): Promise<void> {
  if (!Bun.isStandaloneExecutable) await loadDecoders();
  try {
    loadDuckDb(library);
  } catch (error) {
    const message = `Cannot load DuckDB, which needs libstdc++, libgcc_s, and glibc 2.25 or musl. Install libstdc++6 on Debian and Ubuntu, or libstdc++ on Alpine and Fedora. ${(error as Error).message}`;
    throw new Refused(refuse("sql_unavailable", message));
  }
}

/** A kernel that has Landlock and refuses it runs no statement, since the node's log would not say that SQL is unconfined. */
function confine(confineTo: (directory: string) => void, { spillDirectory }: SqlEngine): void {
  try {
    confineTo(spillDirectory);
  } catch (error) {
    const message = `${(error as Error).message}. Allow the node all three system calls of Landlock`;
    throw new Refused(refuse("sql_unavailable", message));
  }
}

async function run(
  node: NodeChannel,
  instruction: Extract<Instruction, { readonly run: unknown }>,
  body: Uint8Array,
): Promise<Coverage> {
  if ("engine" in instruction) return await runSql(node, instruction.run, instruction.engine);
  const request = instruction.run;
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
