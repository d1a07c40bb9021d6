// Benchmarks several servers or builds in interleaved rounds. Each runs for a short interval per round, so that other load on the
// machine affects all of them equally.

import type { CpuFigures, LoadResult } from "../../src/tools/load/mod.ts";

/** The figures that each measurement interval (slice) must report. A `LoadResult` contains them. */
export interface Slice {
  readonly repliesPerSecond: number;
  readonly errors: number;
  readonly latency: { readonly p50: number; readonly p99: number };
  readonly client?: CpuFigures;
  readonly server?: CpuFigures;
}

/** Throws unless all replies of a load test were successful. A server that rejects requests is fast, but its figures mean nothing. */
export function demandGood(result: LoadResult): LoadResult {
  const bad = Object.keys(result.statuses).filter((status) => !status.startsWith("2"));
  if (bad.length === 0 && result.errors === 0 && result.replies > 0) return result;
  const found = { statuses: result.statuses, errors: result.errors, firstError: result.firstError };
  throw new Error(`Cannot compare with a server that refuses: ${JSON.stringify(found)}`);
}

/** A server or build under measurement. */
export interface Contender<S extends Slice> {
  readonly name: string;
  readonly slice: () => Promise<S>;
}

/** Benchmarks every server or build once in each round. The order rotates from round to round. */
export async function runRounds<S extends Slice>(
  contenders: readonly Contender<S>[],
  rounds: number,
): Promise<Map<string, S[]>> {
  const slices = new Map<string, S[]>(contenders.map(({ name }) => [name, []]));
  for (let round = 0; round < rounds; round++) {
    for (let turn = 0; turn < contenders.length; turn++) {
      const contender = contenders[(round + turn) % contenders.length]!;
      const slice = await contender.slice();
      slices.get(contender.name)!.push(slice);
      const cpu = slice.server?.microseconds.toFixed(1) ?? "-";
      console.error(`round ${round + 1}: ${contender.name} ${slice.repliesPerSecond}/s, ${cpu} us`);
    }
  }
  return slices;
}
