// Measures a system under load for one short interval (a slice), over its own protocol or over HTTP. Includes the processor
// time of all its processes.

import {
  type CpuFigures,
  type CpuTime,
  cpuBetween,
  LatencyHistogram,
  readProcessesCpu,
  type Work,
} from "../../src/tools/load/mod.ts";
import { runLoadOver } from "../load/protocols.ts";
import { demandGood } from "../load/rounds.ts";
import { type Dialogue, DialogueConnection, type Follower } from "./dialogue.ts";
import type { PeerSlice, PeerWork } from "./peer.ts";

interface Moment {
  readonly at: number;
  readonly client: CpuTime;
  readonly server: CpuTime;
}

const moment = (pids: readonly number[]): Moment => ({
  at: performance.now(),
  client: process.cpuUsage(),
  server: readProcessesCpu(pids),
});

function figures(
  { before, after }: { readonly before: Moment; readonly after: Moment },
  of: "client" | "server",
  requests: number,
): CpuFigures {
  const { user, system } = cpuBetween(before[of], after[of]);
  const perReply = (microseconds: number): number =>
    Math.round((microseconds / Math.max(1, requests)) * 100) / 100;
  return {
    userMicroseconds: perReply(user),
    systemMicroseconds: perReply(system),
    microseconds: perReply(user + system),
    cores: Math.round((user + system) / 10 / (after.at - before.at)) / 100,
  };
}

/** Benchmarks a system over its own protocol on `work.inFlight` busy connections. Rejects if a reply contains an error. */
export async function dialogueSlice(
  dialogue: () => Dialogue,
  pids: readonly number[],
  work: PeerWork,
): Promise<PeerSlice> {
  const latency = new LatencyHistogram();
  let isOpen = false;
  let requests = 0;
  let records = 0;
  const follower: Follower = {
    // Count replies, not batches. A system without batches gets a thousand requests per batch, which can take longer than
    // the measurement.
    replied: (replies) => {
      if (isOpen) records += replies;
    },
    answered: (sent, now) => {
      if (!isOpen) return;
      requests += 1;
      latency.record((now - sent) * 1000);
    },
  };
  const connections = Array.from(
    { length: work.inFlight },
    () => new DialogueConnection(dialogue(), follower),
  );
  await Promise.all(connections.map((connection) => connection.open()));
  await Bun.sleep(work.warmupMs);
  const before = moment(pids);
  isOpen = true;
  await Bun.sleep(work.durationMs);
  isOpen = false;
  const after = moment(pids);
  for (const connection of connections) connection.close();
  const errors = connections.reduce((sum, connection) => sum + connection.errors, 0);
  if (errors > 0 || records === 0)
    throw new Error(
      `Cannot compare with a server that refuses: ${errors} errors, ${records} records`,
    );
  const seconds = (after.at - before.at) / 1000;
  const worth = records / work.records;
  return {
    repliesPerSecond: Math.round(requests / seconds),
    recordsPerSecond: Math.round(records / seconds),
    errors,
    latency: latency.summary(),
    client: figures({ before, after }, "client", worth),
    server: figures({ before, after }, "server", worth),
  };
}

/** Maximum number of HTTP/2 connections. Clients usually send many requests over few connections. */
const HTTP2_CONNECTIONS = 8;

/** Benchmarks a system over HTTP for one measurement interval. */
export async function httpSlice(
  target: { readonly url: string; readonly protocol: "http1" | "http2"; readonly work: Work },
  pids: readonly number[],
  { inFlight, durationMs, warmupMs }: PeerWork,
): Promise<PeerSlice> {
  const isHttp1 = target.protocol === "http1";
  const connections = isHttp1 ? inFlight : Math.min(HTTP2_CONNECTIONS, inFlight);
  const result = demandGood(
    await runLoadOver({
      ...target,
      connections,
      streams: Math.ceil(inFlight / connections),
      durationMs,
      warmupMs,
      serverPids: pids,
    }),
  );
  const { repliesPerSecond, recordsPerSecond, errors, latency, client, server } = result;
  if (server === undefined) throw new Error("Cannot compare without CPU time");
  return { repliesPerSecond, recordsPerSecond, errors, latency, client, server };
}
