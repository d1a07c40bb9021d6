// Prometheus metrics that read their values at scrape time, from the module that counts them. Nothing is counted twice.

import type { Metric } from "prom-client";
import type { Histogram } from "../../base/lib/collections/histogram.ts";

/** The labels of a Prometheus sample. */
export type Labels = Readonly<Record<string, string | number>>;

/** One sample of a Prometheus metric: a value with its labels. */
export interface Sample {
  readonly value: number;
  readonly labels: Labels;
  /** The sample's name, if it differs from the metric's name, as for a histogram's `_bucket`, `_sum` and `_count`. */
  readonly metricName?: string;
}

/** One Prometheus histogram with its labels. */
export interface LabelledHistogram {
  readonly histogram: Histogram;
  readonly labels: Labels;
}

type Kind = "counter" | "gauge" | "histogram";

/** The interface that prom-client's registry requires of a metric. */
interface Series {
  readonly name: string;
  readonly help: string;
  readonly type: Kind;
  get(): Promise<{
    readonly name: string;
    readonly help: string;
    readonly type: Kind;
    readonly aggregator: "sum";
    readonly values: readonly Sample[];
  }>;
  reset(): void;
}

function series(kind: Kind, name: string, help: string, read: () => Iterable<Sample>): Metric {
  const made: Series = {
    name,
    help,
    type: kind,
    get: async () => ({ name, help, type: kind, aggregator: "sum", values: [...read()] }),
    // A metric's values belong to the module that counts them, so prom-client's registry cannot reset them.
    reset: () => undefined,
  };
  // Cast to `Metric`: prom-client's registry only calls `get`, but its types accept only its own classes.
  return made as unknown as Metric;
}

/** Creates a Prometheus gauge, whose value is read at each scrape. */
export const gauge = (name: string, help: string, read: () => number): Metric =>
  series("gauge", name, help, () => [{ value: read(), labels: {} }]);

/** Creates a Prometheus gauge with one value per label set, read at each scrape. */
export const gauges = (name: string, help: string, read: () => Iterable<Sample>): Metric =>
  series("gauge", name, help, read);

/** Creates a Prometheus counter, whose value is read at each scrape. `name` ends in `_total`. */
export const counter = (name: string, help: string, read: () => number): Metric =>
  series("counter", name, help, () => [{ value: read(), labels: {} }]);

/** Creates a Prometheus counter with one value per label set, read at each scrape. `name` ends in `_total`. */
export const counters = (name: string, help: string, read: () => Iterable<Sample>): Metric =>
  series("counter", name, help, read);

/**
 * Creates a Prometheus metric with one histogram per label set.
 * @param scale Factor that converts the recorded unit to the base unit: 1e-6 for microseconds.
 */
export const histograms = (
  name: string,
  help: string,
  scale: number,
  read: () => Iterable<LabelledHistogram>,
): Metric =>
  series("histogram", name, help, function* samples() {
    for (const one of read()) yield* bucketsOf(name, scale, one);
  });

function* bucketsOf(name: string, scale: number, one: LabelledHistogram): Iterable<Sample> {
  const { histogram, labels } = one;
  let sum = 0;
  for (let i = 0; i < histogram.bounds.length; i++) {
    sum += histogram.counts[i] ?? 0;
    // Round the bucket bound: 0.00005 * 2^3 is not exact as a double, and the `le` label must be stable and easy to read.
    const le = Number(((histogram.bounds[i] ?? 0) * scale).toPrecision(6));
    yield { metricName: `${name}_bucket`, value: sum, labels: { ...labels, le } };
  }
  yield { metricName: `${name}_bucket`, value: histogram.count, labels: { ...labels, le: "+Inf" } };
  yield { metricName: `${name}_sum`, value: histogram.sum * scale, labels };
  yield { metricName: `${name}_count`, value: histogram.count, labels };
}
