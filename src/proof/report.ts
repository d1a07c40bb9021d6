// The report of a crash test: as JSON for scripts, and as text for people. `docs/operating/prove.md` explains both.

import type { FaultCounts } from "./ledger.ts";

/** One kill and its consequences. Times are in milliseconds. */
export interface RoundReport {
  readonly round: number;
  readonly killed: string;
  /** Number of records that had been acknowledged in all rounds when the node was killed. */
  readonly acknowledged_records_at_kill: number;
  /** Number of requests without a reply because of the kill. */
  readonly unanswered_writes: number;
  /** Unanswered requests with an idempotency key, which were sent again; and how many of them had already been stored. */
  readonly retried_writes: number;
  readonly duplicates_answered: number;
  /** Acknowledged requests that were sent again with their idempotency key. The reply must have their first offset. */
  readonly repeated_writes: number;
  /** Milliseconds from the restart of the process until the node was ready. */
  readonly ready_ms: number;
  /** Milliseconds from the kill until the reply to the first write that was sent after it. */
  readonly next_write_ms: number;
  readonly partitions: readonly {
    readonly partition: number;
    readonly last_committed_offset: number | null;
    /** The offset of a group commit that got no reply because of the kill, and so may or may not be stored. */
    readonly commit_in_doubt: number | null;
    readonly first_consumed_offset: number;
  }[];
  /** Number of acknowledged records that were checked after this round, including those of earlier rounds. */
  readonly records_checked: number;
}

/** The state hash of a node, with the log index at which it was taken. */
export interface StateReport {
  readonly node: string;
  readonly applied_index: number;
  readonly hash: string;
}

/** The report of a crash test, in the form that is printed as JSON. */
export interface ProofReport {
  readonly ok: boolean;
  readonly nodes: number;
  readonly version: string;
  readonly program: string;
  readonly rounds: readonly RoundReport[];
  readonly acknowledged_records: number;
  readonly records_checked: number;
  readonly faults: FaultCounts;
  /** Descriptions of the first violations that the crash test found. */
  readonly fault_details: readonly string[];
  /** The state hash of each node at the end. */
  readonly state_hashes: readonly StateReport[];
  readonly elapsed_ms: number;
  /** Why the test could not be completed. */
  readonly message?: string;
}

/** The report as text for a terminal. */
export function describeProof(report: ProofReport): string {
  const { rounds, nodes, faults } = report;
  const lines = [
    nodes === 1
      ? "One node, killed twice in the middle of writes"
      : `${nodes} nodes, the leader killed twice in the middle of writes`,
    "",
  ];
  for (const round of rounds) {
    lines.push(
      `kill ${round.round}: ${round.killed}, ${number(round.acknowledged_records_at_kill)} records acknowledged, ${round.unanswered_writes} writes without a reply`,
      `  ready again after ${Math.round(round.ready_ms)} ms, next write accepted ${Math.round(round.next_write_ms)} ms after the kill`,
      `  ${round.retried_writes} sent again with their idempotency key, ${round.duplicates_answered} of them already stored and reported as duplicates`,
      "  partition   last committed   first consumed",
    );
    for (const {
      partition,
      last_committed_offset: last,
      first_consumed_offset: first,
      commit_in_doubt: doubt,
    } of round.partitions)
      lines.push(
        `  ${String(partition).padEnd(12)}${String(last ?? "none").padEnd(17)}${first}${doubt === null ? "" : ` (a commit of ${doubt} was in flight)`}`,
      );
    lines.push(`  ${number(round.records_checked)} acknowledged records checked`, "");
  }
  if (report.state_hashes.length > 1) {
    for (const { node, applied_index: index, hash } of report.state_hashes)
      lines.push(`${node} at ${index}: state ${hash}`);
    lines.push("");
  }
  lines.push(
    ["lost", "doubled", "reordered"].map((kind) => `${kind} ${faults[kind as "lost"]}`).join(", "),
  );
  lines.push(...report.fault_details.map((fault) => `! ${fault}`));
  if (report.message !== undefined) lines.push(`! ${report.message}`);
  lines.push(
    report.ok
      ? "OK: every acknowledged record exists exactly once, at its acknowledged offset"
      : "NOT OK",
  );
  return lines.join("\n");
}

const number = (value: number): string => value.toLocaleString("en");
