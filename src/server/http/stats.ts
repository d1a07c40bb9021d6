// HTTP counters: requests by route and status, and their latency.

import { doublingBounds, Histogram } from "../../base/lib/collections/histogram.ts";
import { collector } from "../../base/lib/runtime/collector.ts";
import type { LoopTrace } from "../../base/lib/runtime/loop-trace.ts";

const STATUS_MAX = 600;

/** Bucket bounds of the latency histogram in seconds, from 50 microseconds to 26 seconds. */
const LATENCY_BOUNDS = doublingBounds(0.000_05, 20);

/** Number of Float64 elements that the counters of one HTTP route take. */
export const ROUTE_NUMBERS = STATUS_MAX + Histogram.size(LATENCY_BOUNDS);

/** The request counts and the latency histogram of one route. */
export class RouteCounts {
  readonly route: string;
  readonly method: string;
  /** Number of requests to the route, by HTTP status. */
  readonly byStatus: Float64Array;
  readonly latency: Histogram;
  readonly numbers: Float64Array;

  /** @param numbers Where the route's request counts are stored: `ROUTE_NUMBERS` doubles, which other threads may read. */
  constructor(
    method: string,
    route: string,
    numbers: Float64Array = new Float64Array(ROUTE_NUMBERS),
  ) {
    this.method = method;
    this.route = route;
    this.numbers = numbers;
    this.byStatus = numbers.subarray(0, STATUS_MAX);
    this.latency = new Histogram(LATENCY_BOUNDS, numbers.subarray(STATUS_MAX));
  }

  /** Returns the sum of this thread's request counters for an HTTP route and those of other threads. */
  plus(others: readonly Float64Array[]): RouteCounts {
    const sum = this.numbers.slice();
    for (const numbers of others)
      for (let i = 0; i < sum.length; i++) sum[i] = (sum[i] as number) + (numbers[i] as number);
    return new RouteCounts(this.method, this.route, sum);
  }
}

/** Counts the requests of one HTTP route, and measures their latency. */
export class RouteStats extends RouteCounts {
  readonly #trace: LoopTrace;
  readonly #number: number;

  constructor(method: string, route: string, trace: LoopTrace, numbers?: Float64Array) {
    super(method, route, numbers);
    this.#trace = trace;
    this.#number = trace.numberOf(`${method} ${route}`);
  }

  /** Marks the start of an HTTP request. @returns the start time, as `Bun.nanoseconds()`. */
  begin(): number {
    this.#trace.request(this.#number);
    collector()?.countRequest();
    return Bun.nanoseconds();
  }

  /** Counts one finished HTTP request and records its latency. @param startedNs The result of `begin`. */
  count(status: number, startedNs: number): void {
    this.byStatus[status] = (this.byStatus[status] as number) + 1;
    this.latency.record((Bun.nanoseconds() - startedNs) / 1e9);
  }
}

/** All HTTP counters. Metrics read them at each scrape. */
export class HttpStats {
  readonly #routes = new Map<string, RouteStats>();
  readonly #trace: LoopTrace;
  readonly #memoryOf: (method: string, path: string) => Float64Array | undefined;

  /** @param memoryOf Returns the shared memory for a route's request counts; undefined: the route allocates its own. */
  constructor(
    trace: LoopTrace,
    memoryOf: (method: string, path: string) => Float64Array | undefined = () => undefined,
  ) {
    this.#trace = trace;
    this.#memoryOf = memoryOf;
  }

  /** The request counters of an HTTP route, created at their first use. */
  route(method: string, path: string): RouteStats {
    const key = `${method} ${path}`;
    const stats =
      this.#routes.get(key) ??
      new RouteStats(method, path, this.#trace, this.#memoryOf(method, path));
    this.#routes.set(key, stats);
    return stats;
  }

  /** The request counts of all HTTP routes. */
  get routes(): Iterable<RouteCounts> {
    return this.#routes.values();
  }
}
