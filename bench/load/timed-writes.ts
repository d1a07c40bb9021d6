// Writes single records to a leader, and collects the client's latency beside the leader's own times (`timing=1`).

import {
  LatencyHistogram,
  produceWork,
  runLoad,
  type Work,
  type WorkTarget,
} from "../../src/tools/load/mod.ts";
import { demandGood } from "./rounds.ts";

const WARMUP_MS = 500;
const ASK_MS_MAX = 5000;
const ONE_RECORD = { records: 1 };

/** Where the load goes. The processes are known only on this machine. */
export interface Leader {
  readonly url: string;
  readonly serverPids?: readonly number[];
}

/** A time in the last fields of a reply to a request with `timing=1`; 0 if the reply has none. */
function timeIn(ending: string, field: string): number {
  const at = ending.lastIndexOf(field);
  return at < 0 ? 0 : Number.parseInt(ending.slice(at + field.length), 10);
}

/** One run, at full rate or at a fixed one. */
export async function timedWrites(
  leader: Leader,
  target: WorkTarget,
  settings: Readonly<Record<"bytes" | "connections" | "seconds", string>>,
  ratePerSecond?: number,
) {
  const [server, sync] = [new LatencyHistogram(), new LatencyHistogram()];
  const plain = produceWork(target, Number(settings.bytes));
  let warmMs: number | undefined;
  const work: Work = {
    ...plain,
    request: { ...plain.request, path: `${plain.request.path}&timing=1` },
    readReply: (ending, { sent, now }) => {
      warmMs ??= sent + WARMUP_MS;
      if (now < warmMs) return ONE_RECORD;
      server.record(timeIn(ending, '"server_us":'));
      sync.record(timeIn(ending, '"sync_wait_us":'));
      return ONE_RECORD;
    },
  };
  const result = await runLoad({
    ...leader,
    ...(ratePerSecond !== undefined && { ratePerSecond }),
    work,
    connections: Number(settings.connections),
    durationMs: Number(settings.seconds) * 1000,
    warmupMs: WARMUP_MS,
  });
  // The latencies omit unanswered requests, and would look better than they are.
  if (demandGood(result).unanswered > 0)
    throw new Error(`${result.unanswered} requests at ${ratePerSecond} a second got no reply`);
  return { result, server: server.summary(), sync: sync.summary() };
}

interface Membership {
  readonly leader_id: string | null;
  readonly nodes: readonly { readonly node_id: string; readonly lag_entries: number | null }[];
}

/** Returns the leader's URL, which may differ from the address that the cluster advertises. Throws with each node's answer. */
export async function findLeader(urls: string, token: string): Promise<string> {
  const answers = [];
  for (const url of urls
    .split(/[\s,]+/)
    .filter(Boolean)
    .map(urlOf)) {
    try {
      const reply = await fetch(`${url}/ha/membership`, {
        headers: { authorization: `Bearer ${token}` },
        signal: AbortSignal.timeout(ASK_MS_MAX),
      });
      if (!reply.ok) throw new Error(`${reply.status} ${await reply.text()}`);
      const { leader_id, nodes } = ((await reply.json()) as { membership: Membership }).membership;
      // Only the leader reports a lag for the leader.
      if (nodes.some((node) => node.node_id === leader_id && node.lag_entries !== null)) {
        console.log(`${url} leads a cluster of ${nodes.length}`);
        return url;
      }
      answers.push(`${url}: the leader is ${leader_id || "unknown"}`);
    } catch (error) {
      answers.push(`${url}: ${error instanceof Error ? error.message.trim() : error}`);
    }
  }
  throw new Error(`None of the nodes in --url answers as the leader\n${answers.join("\n")}`);
}

const urlOf = (text: string): string =>
  (text.includes("://") ? text : `http://${text}`).replace(/\/+$/, "");

/** Throws unless each option is a positive integer. */
export function demandCounts(settings: Readonly<Record<string, string>>): void {
  for (const [name, value] of Object.entries(settings))
    if (!/^[1-9]\d*$/.test(value))
      throw new Error(`--${name} needs a positive integer, not "${value}"`);
}
