// Measures the time to record one latency in a histogram: in that of the metrics, and in the finer one of the load
// generator.

import { doublingBounds, Histogram } from "../../src/base/lib/histogram.ts";
import { LatencyHistogram } from "../../src/tools/load/mod.ts";
import { type MicroResult, type MicroSize, nanosecondsPerCall } from "./micro.ts";

const CALLS = { tiny: 1000, real: 5_000_000 } as const;

/** Records the same latencies in the histogram of the metrics and in the histogram of the load generator. */
export async function run(options: { readonly size: MicroSize }): Promise<MicroResult> {
  const calls = CALLS[options.size];
  const coarse = new Histogram(doublingBounds(1, 20));
  const fine = new LatencyHistogram();
  // An odd factor produces all values from 0 to 65,535, in an order that the branch predictor cannot learn.
  const spread = (i: number): number => Math.imul(i, 40_503) & 0xff_ff;
  const figures = {
    lib_record_ns: nanosecondsPerCall(calls, (i) => coarse.record(spread(i))),
    load_record_ns: nanosecondsPerCall(calls, (i) => fine.record(spread(i))),
    load_summary_us:
      nanosecondsPerCall(options.size === "tiny" ? 1 : 1000, () => fine.summary()) / 1000,
  };
  if (coarse.count !== calls * 5 || fine.count !== calls * 5)
    throw new Error("A histogram lost a latency");
  return { name: "lib-histogram", figures };
}
