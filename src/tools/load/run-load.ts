// One run of the load generator, from connecting to the results.

import type { Run } from "./connection.ts";
import { Http1Connection } from "./http1-connection.ts";
import type { LatencySummary } from "./latency-histogram.ts";
import { type Pacer, RatePacer, SaturationPacer } from "./pacer.ts";
import { type CpuTime, cpuBetween, readProcessesCpu } from "./process-cpu.ts";
import { Tally } from "./tally.ts";
import type { Work } from "./work.ts";

const DRAIN_MS_MAX = 2000;
const DRAIN_POLL_MS = 5;
/** Milliseconds by which a measurement is extended at most, while the server has not answered any request. */
const STALL_MS_MAX = 10_000;
const WATCH_MS = 250;

/** The options of a load test: the server, the workload, the connections and the duration. */
export interface LoadOptions {
  /** URL of the server under load: `http://host:port`, or `https:` (only with HTTP/1.1). */
  readonly url: string;
  /** Trusted CA certificates in PEM, instead of those of the system. */
  readonly ca?: string;
  readonly work: Work;
  readonly connections: number;
  readonly durationMs: number;
  /** Duration of the load test's warm-up, which is not measured. */
  readonly warmupMs: number;
  /** Requests per second at a fixed rate; undefined: each connection sends its next request after the reply. */
  readonly ratePerSecond?: number;
  /** At a fixed request rate: busy-wait on a whole core to send requests accurate to a few microseconds. Needs spare cores. */
  readonly isSpinning?: boolean;
  /** Ids of the server's processes on this machine. The load test measures their total CPU time. */
  readonly serverPids?: readonly number[];
  /** Called every `WATCH_MS` with the progress of the load test. */
  readonly watch?: (seen: LoadProgress) => void;
}

/** The progress of a load test since the end of its warm-up. */
export interface LoadProgress {
  /** The elapsed fraction of the load test's measurement period; 0 during the warm-up. */
  readonly share: number;
  readonly replies: number;
  readonly records: number;
  readonly errors: number;
  readonly latency: LatencySummary;
}

/** CPU time of one process during the measurement period of a load test. */
export interface CpuFigures {
  /** CPU time per reply in microseconds. */
  readonly userMicroseconds: number;
  readonly systemMicroseconds: number;
  readonly microseconds: number;
  /** Average number of cores that the measured process kept busy. */
  readonly cores: number;
}

/** The results of a load test. Times are in milliseconds unless stated otherwise. */
export interface LoadResult {
  readonly work: string;
  readonly seconds: number;
  readonly replies: number;
  readonly repliesPerSecond: number;
  readonly records: number;
  readonly recordsPerSecond: number;
  readonly bytesSent: number;
  readonly bytesReceived: number;
  /** Seconds between the first and the last byte that the load generator received while it measured. */
  readonly activeSeconds: number;
  readonly statuses: Readonly<Record<string, number>>;
  readonly errors: number;
  readonly firstError?: string;
  /** At a fixed rate: requests that were due but had no reply two seconds after the load test ended. The latencies omit them. */
  readonly unanswered: number;
  /** Latency from the scheduled send time: corrected for coordinated omission. */
  readonly latency: LatencySummary;
  /** Request latency from the actual send time. Only measured in a load test with a fixed request rate. */
  readonly service?: LatencySummary;
  readonly client: CpuFigures;
  readonly server?: CpuFigures;
}

/** Runs a load test and returns its results. Rejects when the server cannot be reached at the start. */
export async function runLoad(
  options: LoadOptions,
  connectionOf: (run: Run) => Pick<Http1Connection, "open" | "close"> = (run) =>
    new Http1Connection(run),
): Promise<LoadResult> {
  const { ratePerSecond, serverPids } = options;
  const url = new URL(options.url);
  const tally = new Tally(ratePerSecond !== undefined);
  const pacer: Pacer =
    ratePerSecond === undefined ? new SaturationPacer() : new RatePacer(ratePerSecond);
  const isHttps = url.protocol === "https:";
  const run: Run = {
    hostname: url.hostname,
    port: Number(url.port) || (isHttps ? 443 : 80),
    tls: isHttps && options.ca !== undefined ? { ca: options.ca } : isHttps,
    work: options.work,
    tally,
    pacer,
    isOpen: true,
  };
  const connections = Array.from({ length: options.connections }, () => connectionOf(run));
  try {
    await Promise.all(connections.map((connection) => connection.open()));
    let before = measure(serverPids);
    const startedAt = before.at;
    const dueUntil = startedAt + options.warmupMs + options.durationMs;
    // Without a warm-up, count before sending: a whole reply can arrive during a sleep of 0 ms.
    if (options.warmupMs === 0) tally.open(startedAt, dueUntil);
    pacer.start(startedAt, dueUntil);
    if (pacer instanceof RatePacer) keepTicking(pacer, run, options.isSpinning === true);
    if (options.warmupMs > 0) {
      await Bun.sleep(options.warmupMs);
      before = measure(serverPids);
      tally.open(before.at, dueUntil);
    }
    await watched(options, tally, { from: before.at, until: dueUntil });
    // A server that stalls for the whole period would leave nothing to report: measure until the stall ends.
    const isSilent = (): boolean => tally.replies + tally.records + tally.errors === 0;
    while (isSilent() && performance.now() < dueUntil + STALL_MS_MAX)
      await Bun.sleep(DRAIN_POLL_MS);
    const after = measure(serverPids);
    tally.close(after.at);
    const due = ((ratePerSecond ?? 0) * (dueUntil - startedAt)) / 1000;
    const deadline = performance.now() + DRAIN_MS_MAX;
    const unanswered = (): number => Math.max(0, Math.floor(due) - tally.answered - tally.errors);
    while (unanswered() > 0 && performance.now() < deadline) await Bun.sleep(DRAIN_POLL_MS);
    return figures(options, tally, { unanswered: unanswered(), before, after });
  } finally {
    run.isOpen = false;
    for (const connection of connections) connection.close();
  }
}

/** Waits until the load test's measurement period ends, and reports progress meanwhile. */
async function watched(
  { watch }: LoadOptions,
  tally: Tally,
  { from, until }: { readonly from: number; readonly until: number },
): Promise<void> {
  for (let now = performance.now(); now < until; now = performance.now()) {
    await Bun.sleep(watch === undefined ? until - now : Math.min(WATCH_MS, until - now));
    const { replies, records, errors } = tally;
    const share = Math.min(1, (performance.now() - from) / (until - from));
    watch?.({ share, replies, records, errors, latency: tally.latency.summary() });
  }
}

interface Moment {
  readonly at: number;
  readonly client: CpuTime;
  readonly server: CpuTime | undefined;
}

function measure(serverPids: readonly number[] | undefined): Moment {
  const server = serverPids === undefined ? undefined : readProcessesCpu(serverPids);
  return { at: performance.now(), client: process.cpuUsage(), server };
}

/**
 * Sends requests when they are due: at timer ticks of 1 ms and after each reply or, when spinning, at once. A late send
 * counts as latency, so a timer tick can add up to 1 ms and never hides latency. Sleeping for 0.1 ms was tried: it
 * delayed the handling of replies, with a p50 of 0.24 ms, compared to 0.14 ms with timers and 0.05 ms when spinning.
 */
function keepTicking(pacer: RatePacer, run: Run, isSpinning: boolean): void {
  const turn = (): void => {
    if (!run.isOpen) return;
    const waitMs = pacer.tick(performance.now());
    if (waitMs === Number.POSITIVE_INFINITY) return;
    if (isSpinning) setImmediate(turn);
    else setTimeout(turn, Math.max(1, Math.floor(waitMs)));
  };
  turn();
}

function figures(
  options: LoadOptions,
  tally: Tally,
  window: { readonly unanswered: number; readonly before: Moment; readonly after: Moment },
): LoadResult {
  const { before, after } = window;
  const seconds = (after.at - before.at) / 1000;
  const cpu = (earlier: CpuTime, later: CpuTime): CpuFigures => {
    const { user, system } = cpuBetween(earlier, later);
    const replies = Math.max(1, tally.replies);
    return {
      userMicroseconds: round(user / replies),
      systemMicroseconds: round(system / replies),
      microseconds: round((user + system) / replies),
      cores: round((user + system) / 1000 / (after.at - before.at)),
    };
  };
  const { firstError } = tally;
  return {
    work: options.work.name,
    seconds: round(seconds),
    replies: tally.replies,
    repliesPerSecond: Math.round(tally.replies / seconds),
    records: tally.records,
    recordsPerSecond: Math.round(tally.records / seconds),
    bytesSent: tally.bytesSent,
    bytesReceived: tally.bytesReceived,
    activeSeconds: round(tally.activeSeconds),
    statuses: tally.statuses(),
    errors: tally.errors,
    ...(firstError === undefined ? {} : { firstError }),
    unanswered: window.unanswered,
    latency: tally.latency.summary(),
    ...(options.ratePerSecond === undefined ? {} : { service: tally.service.summary() }),
    client: cpu(before.client, after.client),
    ...(before.server === undefined || after.server === undefined
      ? {}
      : { server: cpu(before.server, after.server) }),
  };
}

const round = (value: number): number => Math.round(value * 100) / 100;
