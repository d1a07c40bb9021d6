// The report of a crash test: as JSON for scripts, and as text for people. `docs/operating/prove.md` explains both.

import type { FaultCounts } from "./ledger.ts";

/** The report of one round of a crash test: one kill of a node and its consequences. Times are in milliseconds. */
export interface RoundReport {
  readonly round: number;
  readonly killed: string;
  /** Number of records that had been acknowledged in all rounds when the node was killed. */
  readonly acknowledged_records_at_kill: number;
  /** Number of write requests that got no reply because the node was killed. */
  readonly unanswered_writes: number;
  /** Number of unanswered writes that were retried with their idempotency key, and how many of them had already been stored. */
  readonly retried_writes: number;
  readonly duplicates_answered: number;
  /** Number of acknowledged writes that were sent again with their idempotency key. Each reply must have the original offset. */
  readonly repeated_writes: number;
  /** Milliseconds from the restart of the killed node until it was ready. */
  readonly ready_ms: number;
  /** Milliseconds from the kill of a node until the reply to the first write that was sent after the kill. */
  readonly next_write_ms: number;
  readonly partitions: readonly {
    readonly partition: number;
    readonly last_committed_offset: number | null;
    /** The offset in a consumer group's commit that got no reply because the node was killed, and so may or may not be stored. */
    readonly commit_in_doubt: number | null;
    readonly first_consumed_offset: number;
  }[];
  /** Number of acknowledged records that were checked after this round of the crash test, including those of earlier rounds. */
  readonly records_checked: number;
}

/** The hash of a node's replicated state, with the log index at which the hash was taken. */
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
  /** The hash of each node's replicated state at the end of the crash test. */
  readonly state_hashes: readonly StateReport[];
  readonly elapsed_ms: number;
  /** Why the crash test could not be completed. */
  readonly message?: string;
}

/** Formats the crash test's report as text for a terminal. */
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
