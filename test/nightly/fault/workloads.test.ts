// Typical uses of one and three nodes with kills: no node exits by itself, each kill causes at most one election, memory
// use is stable, and all nodes have the same state, also after a restart.
// WORKLOAD=sessions WORKLOAD_S=600 bun test test/nightly/fault/workloads.test.ts --timeout 3600000
// `WORKLOAD` selects one or several workloads, separated by commas; default: all. With `WORKLOAD_S`, nodes are killed once
// a minute. The printed times of `/health` are meaningful only on an idle machine.

import { expect, setDefaultTimeout, test } from "bun:test";
import { type Ask, WORKLOADS, type Workload } from "../../support/load/workloads.ts";
import { Prng } from "../../support/prng.ts";
import { type Cluster, startCluster } from "../../support/process/cluster.ts";
import { watchHealth } from "../../support/process/health-watch.ts";
import { metrics } from "../../support/process/node-client.ts";
import { resident } from "../../support/process/resources.ts";

const { WORKLOAD, WORKLOAD_S, CLIENTS = "2" } = process.env;
const DURATION_MS = Number(WORKLOAD_S ?? 5) * 1000;
setDefaultTimeout(2 * DURATION_MS + 120_000);
const KILL_MS = Math.min(60_000, DURATION_MS / 2);
const ATTEMPT_MS_MAX = 10_000;
/** MiB by which the highest resident memory among the nodes may grow after warm-up, which ends with the second kill. */
const GROWTH_MIB_MAX = 150;

/** Bytes that a request may read for each quiet record, of 900,000 and more that lie between two of them. */
const QUIET_RECORD_BYTES_MAX = 300_000;
const READ_BUFFER_BYTES_MAX = 32 << 20;

const chosen = WORKLOADS.filter(
  ({ name }) => WORKLOAD === undefined || WORKLOAD.split(",").includes(name),
);

/** Sends requests to the last node that answered, and tries the next one when a node refuses. */
function askerOf(cluster: Cluster, isOver: () => boolean): Ask {
  let target = 0;
  return async (method, path, body, headers) => {
    const endMs = performance.now() + ATTEMPT_MS_MAX;
    while (performance.now() < endMs && !isOver()) {
      const node = cluster.nodes[target % cluster.nodes.length];
      const reply = await fetch(`${node?.url}${path}`, {
        method,
        headers: { authorization: "Bearer dev", ...headers },
        redirect: "manual",
        signal: AbortSignal.timeout(ATTEMPT_MS_MAX),
        ...(body !== undefined && { body: body as string }),
      }).catch(() => undefined);
      // A kill can cut a reply off after its status.
      const text = await reply?.text().catch(() => undefined);
      if (
        reply !== undefined &&
        text !== undefined &&
        reply.status !== 307 &&
        reply.status !== 503
      ) {
        expect(reply.status, `${method} ${path}: ${text}`).toBeOneOf([200, 404, 409, 504]);
        return { status: reply.status, text };
      }
      target += 1;
      await Bun.sleep(20);
    }
    return undefined;
  };
}

/** Formats percentiles of the sorted `/health` response times. */
function worstOf(sorted: readonly number[]): string {
  const at = (share: number): string => (sorted[Math.floor(sorted.length * share)] ?? 0).toFixed(0);
  return `/health p50 ${at(0.5)} ms, p99.9 ${at(0.999)} ms, worst ${sorted.at(-1)?.toFixed(0)} ms`;
}

/** Checks what each kind of request for the quiet topic reads and holds, on a leader that has none of the log in memory. */
async function checkQuietReads(cluster: Cluster): Promise<void> {
  const ask = askerOf(cluster, () => false);
  const { url } = await cluster.leader();
  const names = ["ayder_log_read_bytes_total", 'ayder_memory_bytes{owner="read_buffers"}'];
  const countOf = async (...request: Parameters<Ask>): Promise<number> => {
    const reply = JSON.parse((await ask(...request))?.text ?? "{}");
    return reply.count ?? reply.rows?.[0][0];
  };
  const lease = JSON.stringify({ topic: "quiet", group: "w", limit: 100 });
  const requests: Record<string, () => Promise<number>> = {
    consume: () => countOf("GET", "/broker/consume/quiet/g"),
    sql: () => countOf("POST", "/broker/sql", "select count(*) from quiet"),
    lease: async () => {
      await ask("PUT", "/broker/groups/quiet/w", '{"mode":"queue"}');
      return await countOf("POST", "/broker/lease", lease);
    },
  };
  const all = await requests["sql"]!();
  for (const [name, request] of Object.entries(requests)) {
    const [before = 0] = await metrics(url, names);
    expect(await request(), name).toBeGreaterThan(0);
    const [after = 0, heldBytes = 0] = await metrics(url, names);
    expect(after - before, name).toBeLessThan(all * QUIET_RECORD_BYTES_MAX);
    expect(heldBytes, name).toBeLessThan(READ_BUFFER_BYTES_MAX);
  }
}

/** Runs workloads on the cluster and returns a summary of the run. */
async function live(cluster: Cluster, workloads: readonly Workload[]): Promise<string> {
  const random = new Prng(7);
  let isOver = false;
  const ask = askerOf(cluster, () => isOver);
  for (const workload of workloads) await workload.prepare?.(ask);
  await using health = await watchHealth(cluster.nodes.map(({ url }) => url));

  const startMs = performance.now();
  let acts = 0;
  const clients = workloads.flatMap((workload) =>
    Array.from({ length: Number(CLIENTS) }, async () => {
      while (!isOver) await workload.act(ask, random, acts++);
    }),
  );
  let leaderKills = 0;
  const largestMib = () =>
    Math.round(Math.max(...cluster.nodes.map(({ process }) => resident(process.pid))));
  /** Highest resident memory among the nodes in MiB, measured before each kill and at the end. */
  const peaks: number[] = [];
  for (let kill = 1; kill * KILL_MS <= DURATION_MS; kill++) {
    await Bun.sleep(KILL_MS / 2);
    const node = cluster.nodes[random.below(cluster.nodes.length)];
    if (node === undefined) break;
    if ((await cluster.leaderNow()) === node) leaderKills += 1;
    peaks.push(largestMib());
    await node.kill();
    node.start();
    await cluster.ready();
    await Bun.sleep(Math.max(0, startMs + kill * KILL_MS - performance.now()));
  }
  isOver = true;
  await Promise.all(clients);
  const times = await health.end();
  peaks.push(largestMib());

  for (const node of cluster.nodes) expect(node.isAlive).toBe(true);
  const leader = await cluster.leader();
  const term = (await leader.haMetrics()).get("ramforge_ha_term") ?? 0;
  // Allowed Raft terms: the first one, and for each killed leader one election and one split vote.
  expect(term).toBeLessThanOrEqual(1 + 2 * leaderKills);
  const [, warm = 0] = peaks;
  expect(Math.max(...peaks) - warm, `MiB: ${peaks}`).toBeLessThan(GROWTH_MIB_MAX);
  await cluster.same();
  for (const node of cluster.nodes) {
    expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });
    node.start();
  }
  await cluster.ready();
  await cluster.same();
  if (workloads.some(({ name }) => name === "quiet")) await checkQuietReads(cluster);
  const perSecond = Math.round((acts / DURATION_MS) * 1000);
  return `${perSecond} acts/s, ${leaderKills} leaders killed, term ${term}, ${worstOf(times)}, MiB: ${peaks.join(" ")}`;
}

test.each([1, 3])("%i nodes run typical workloads", async (nodes) => {
  await using cluster = await startCluster({
    nodes,
    env: { RF_LOG_LEVEL: "info" },
  });
  const names = chosen.map(({ name }) => name).join(", ");
  console.log(`${nodes} nodes, ${names}: ${await live(cluster, chosen)}`);
});
