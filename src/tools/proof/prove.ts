// Runs a whole crash test: it starts the nodes, runs two rounds and creates the report. `Ledger` detects the violated guarantees.

import { Ledger } from "./ledger.ts";
import { Nodes } from "./nodes.ts";
import type { ProofReport, RoundReport, StateReport } from "./report.ts";
import { PARTITIONS, type ProofStep, Rounds } from "./rounds.ts";
import { makeScratch } from "./scratch.ts";

const ROUNDS = 2;
const PROOF_MS_MAX = 180_000;
const TOKEN_BYTES = 24;

/** The options of a crash test. */
export interface ProofOptions {
  /** Number of nodes in the crash test: 1, 3 or 5. */
  readonly nodes: number;
  /** The executable under test, with its first arguments. */
  readonly program: readonly string[];
  /** Environment variables for every node. The crash test adds the node's Ayder settings to them. */
  readonly env: Readonly<Record<string, string>>;
  readonly version: string;
  /** Whether to keep the crash test's temporary directory after the test. */
  readonly isKept?: boolean;
  /** Aborting this signal interrupts the crash test. */
  readonly signal?: AbortSignal;
  readonly progress: (step: ProofStep) => void;
}

/** Runs a crash test. Never throws: the report contains any error. Never leaves a node process running. */
export async function prove(options: ProofOptions): Promise<ProofReport> {
  const startedMs = performance.now();
  const ledger = new Ledger(PARTITIONS);
  const rounds: RoundReport[] = [];
  let states: readonly StateReport[] = [];
  let message: string | undefined;
  const { nodes: count, program, env, isKept = false } = options;
  const stopping = new AbortController();
  const bound = setTimeout(
    () => stopping.abort(new Error(`The crash test took longer than ${PROOF_MS_MAX / 1000} s`)),
    PROOF_MS_MAX,
  );
  const leave = (): void => stopping.abort(new Error("The crash test was interrupted"));
  options.signal?.addEventListener("abort", leave);
  if (options.signal?.aborted === true) leave();
  const { signal } = stopping;
  try {
    using scratch = makeScratch("prove", { isKept });
    const token = crypto.getRandomValues(new Uint8Array(TOKEN_BYTES)).toHex();
    const ended = (reason: string): void => stopping.abort(new Error(reason));
    await using nodes = new Nodes({ count, program, env, token, scratch, ended });
    const run = new Rounds({ nodes, token, ledger, signal, startedMs, progress: options.progress });
    await run.start();
    for (let round = 1; round <= ROUNDS; round++) rounds.push(await run.round(round));
    if (count > 1) states = await run.compare();
  } catch (thrown) {
    // If the crash test was aborted, report the reason of the abort instead of an error that resulted from it.
    const cause = signal.aborted ? signal.reason : thrown;
    message = cause instanceof Error ? cause.message : String(cause);
  } finally {
    // Abort all tasks of the crash test that still wait for a node.
    stopping.abort(new Error("The crash test is over"));
    clearTimeout(bound);
    options.signal?.removeEventListener("abort", leave);
  }
  const checked = rounds.at(-1)?.records_checked ?? 0;
  const isWhole = message === undefined && rounds.length === ROUNDS && checked > 0;
  return {
    ok: isWhole && ledger.isClean && checked === ledger.acknowledgedRecords,
    nodes: count,
    version: options.version,
    program: program.join(" "),
    rounds,
    acknowledged_records: ledger.acknowledgedRecords,
    records_checked: checked,
    faults: ledger.counts,
    fault_details: ledger.faults,
    state_hashes: states,
    elapsed_ms: Math.round(performance.now() - startedMs),
    ...(message !== undefined && { message }),
  };
}
