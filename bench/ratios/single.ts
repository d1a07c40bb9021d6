// Compares durable single records with the no-op route: the highest rate, and the p99 at half of it. Also compares the disk backends.

import { median } from "../load/report.ts";
import { createTopic, startAyder, startNoop } from "../load/servers.ts";
import {
  byTurns,
  IN_FLIGHT,
  type Measure,
  produce,
  type Row,
  rateOf,
  rowOf,
  TARGET,
  UNITS,
} from "./turns.ts";

/** The no-op route has one thread, so the node gets no more. */
const ONE_THREAD = { RF_HTTP_THREADS: "0" };
const PROTOCOLS = {
  "HTTP/1.1": {},
  "HTTP/2": { protocol: "http2", connections: 8, streams: IN_FLIGHT / 8 },
} as const;
/** Rounds that find the highest rate. */
const RATE_ROUNDS = 3;

export const single: Measure = async (settings) => {
  await using noop = await startNoop();
  await using node = await startAyder(settings.binary, ONE_THREAD);
  await createTopic(node.url, TARGET);
  const rows: Row[] = [];
  for (const [name, options] of Object.entries(PROTOCOLS)) {
    const { own, other } = await byTurns(
      {
        own: () => rateOf(node.url, settings, options),
        other: () => rateOf(noop.url, settings, options),
      },
      settings.rounds,
    );
    const measure = `Durable single records over ${name} ÷ a route that stores nothing`;
    rows.push(rowOf(measure, UNITS.rate, own, other));
  }
  return rows;
};

export const backend: Measure = async (settings) => {
  await using worker = await startAyder(settings.binary, { ...ONE_THREAD, RF_DISK: "worker" });
  await using ring = await startAyder(settings.binary, ONE_THREAD);
  for (const { url } of [worker, ring]) await createTopic(url, TARGET);
  const { own, other } = await byTurns(
    { own: () => rateOf(worker.url, settings), other: () => rateOf(ring.url, settings) },
    settings.rounds,
  );
  const measure = "Single records through a worker thread, as in a container ÷ the default backend";
  return [rowOf(measure, UNITS.rate, own, other)];
};

export const p99: Measure = async (settings) => {
  await using noop = await startNoop();
  await using node = await startAyder(settings.binary, ONE_THREAD);
  await createTopic(node.url, TARGET);
  const { rates } = await byTurns({ rates: () => rateOf(node.url, settings) }, RATE_ROUNDS);
  const ratePerSecond = Math.round(median(rates) / 2);
  const turn = (url: string) => async (): Promise<number> => {
    const { latency, unanswered } = await produce(url, settings, { ratePerSecond });
    // The latencies omit requests without a reply.
    return unanswered > 0 ? Number.POSITIVE_INFINITY : latency.p99;
  };
  const { own, other } = await byTurns(
    { own: turn(node.url), other: turn(noop.url) },
    settings.rounds,
  );
  const measure = `p99 at half the highest rate (${UNITS.rate(ratePerSecond)}) ÷ a route that stores nothing`;
  return [rowOf(measure, UNITS.milliseconds, own, other)];
};
