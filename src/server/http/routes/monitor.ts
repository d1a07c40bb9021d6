// Routes that show what the monitor has found: problems, the last hour, the nodes and busiest topics, and shared limits.

import { succeed } from "../../../base/lib/result.ts";
import { ALL_TOPICS, covers, type Scope, shownScope } from "../../../base/model/scopes.ts";
import { isFull, usesOf } from "../../../base/model/share-usage.ts";
import { HISTORY_STEP_MS, PROBLEMS_MAX } from "../../monitor/mod.ts";
import type { Grant } from "../../serving/mod.ts";
import { guarded } from "../guarded.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Route, RouteDoc } from "../route.ts";
import { HistoryReply, OverviewReply, ProblemsReply, SharesReply } from "../schemas/monitor.ts";
import type { HttpServices } from "../services.ts";
import { visitAll } from "../visit-all.ts";

const BUSIEST_MAX = 10;

const PROBLEMS: RouteDoc = {
  method: "GET",
  path: "/admin/problems",
  id: "listProblems",
  memory: "slight",
  summary: "List what is wrong in the cluster",
  description:
    "Critical problems come first. A token for some topics sees the problems of those topics and of the nodes.",
  tag: "cluster",
  access: "read",
  reply: ProblemsReply,
};

const HISTORY: RouteDoc = {
  method: "GET",
  path: "/admin/history",
  id: "history",
  summary: "Show the rates, latency and lag of the last hour",
  description: "The figures are those of the whole cluster, since this node has started.",
  tag: "cluster",
  access: "read",
  isForWholeNode: true,
  reply: HistoryReply,
};

const OVERVIEW: RouteDoc = {
  method: "GET",
  path: "/admin/overview",
  id: "overview",
  summary: "Show the condition of each node, and the busiest topics",
  description: "The sums and the topics are those that the token covers.",
  tag: "cluster",
  access: "read",
  reply: OverviewReply,
};

const SHARES: RouteDoc = {
  method: "GET",
  path: "/admin/shares",
  id: "listShares",
  summary: "Show which scope uses how much of the limits that all tokens share",
  description:
    "The figures are those of this node. A token for some topics sees only the scopes that it covers.",
  tag: "cluster",
  access: "read",
  reply: SharesReply,
};

const sees = (grant: Grant, scope: Scope): boolean =>
  covers(grant.scope, scope) || covers(grant.topicsOf("read"), scope);

/** Creates the routes of the monitor. They also answer while the node is not ready. */
export const monitorRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, PROBLEMS, ({ grant }) => {
    const seen = services.monitor
      .problems()
      .filter(({ topic }) => topic === undefined || grant.may("read", topic))
      .filter(({ scope }) => scope === undefined || sees(grant, scope));
    const problems = seen.slice(0, PROBLEMS_MAX).map((problem) => {
      const { code, severity, message, docs, node, topic, group, queue, scope } = problem;
      return {
        code,
        severity,
        message,
        docs: `${services.config.docsUrl}/${docs}`,
        node,
        topic,
        group,
        queue,
        scope,
      };
    });
    return succeed(jsonReply({ ok: true, problems, truncated: seen.length >= PROBLEMS_MAX }));
  }),
  guarded(services, HISTORY, () => {
    const { history } = services.monitor;
    // JSON writes the gaps of a list as null.
    return succeed(
      jsonReply({
        ok: true,
        step_ms: HISTORY_STEP_MS,
        time_ms: history.series("timeMs"),
        writes_per_second: history.series("writes"),
        reads_per_second: history.series("reads"),
        write_median_ms: history.series("medianMs"),
        write_p99_ms: history.series("p99Ms"),
        lag: history.series("lag"),
        ready_jobs: history.series("readyJobs"),
      }),
    );
  }),
  guarded(services, OVERVIEW, async ({ grant }) =>
    succeed(jsonReply({ ok: true, ...nodesOf(services), ...(await topicsOf(services, grant)) })),
  ),
  guarded(services, SHARES, ({ grant }) =>
    succeed(
      jsonReply({ ok: true, tables: tablesOf(services, grant), memory: memoryOf(services, grant) }),
    ),
  ),
];

const tablesOf = ({ shares }: HttpServices, grant: Grant) =>
  Array.from(shares.limits(), (limit) => {
    const { name, max, setting = null } = limit.table;
    const scopes = usesOf(limit)
      .filter(({ scope }) => sees(grant, scope))
      .map((use) => ({ ...use, scope: shownScope(use.scope) }));
    const used = scopes.reduce((sum, one) => sum + one.used, 0);
    return { name, max, setting, reserve: limit.reserve, full: isFull(limit), used, scopes };
  });

function memoryOf({ shares: { pool } }: HttpServices, grant: Grant) {
  if (!sees(grant, ALL_TOPICS)) return undefined;
  const owners = pool.owners().flatMap(([owner, bytes]) => (bytes > 0 ? { owner, bytes } : []));
  return { used_bytes: pool.usedBytes, max_bytes: pool.fullBytes, owners };
}

function nodesOf({ liveBroker, monitor }: HttpServices) {
  const { nodes: members = [], leaderId, term = 0 } = liveBroker?.membership() ?? {};
  const views = monitor.cluster?.members;
  const nodes = members.map(({ nodeId, httpUrl, isVoter, health }) => {
    const view = views?.find((one) => one.nodeId === nodeId);
    const resources = monitor.resourcesOf(nodeId);
    return {
      node_id: nodeId,
      http_addr: httpUrl,
      version: health.version ?? null,
      role: nodeId === leaderId ? "leader" : isVoter ? "follower" : "learner",
      state: view?.state ?? (health.isConnected ? "connected" : "down"),
      lag_entries: view?.lagEntries ?? null,
      disk_bytes: resources?.diskBytes ?? null,
      disk_free_bytes: resources?.diskFreeBytes ?? null,
      memory_bytes: resources?.memoryBytes ?? null,
      memory_limit_bytes: resources?.memoryBytesMax ?? null,
      certificate_ends_ms: resources?.certificateEndsMs ?? null,
    };
  });
  return { nodes, term };
}

async function topicsOf(services: HttpServices, grant: Grant) {
  const sums = { count: 0, bytes: 0, writes: 0, reads: 0 };
  const busiest: { topic: string; bytes: number; writes: number; reads: number }[] = [];
  await visitAll(services, services.monitor.topics(), (one) => {
    if (!grant.may("read", one.topic)) return;
    sums.count += 1;
    sums.bytes += one.bytes;
    sums.writes += one.writes;
    sums.reads += one.reads;
    const ahead = busiest.findLastIndex(
      ({ writes, reads, bytes }) =>
        (writes + reads - one.writes - one.reads || bytes - one.bytes) >= 0,
    );
    if (ahead + 1 < BUSIEST_MAX) busiest.splice(ahead + 1, 0, one);
    if (busiest.length > BUSIEST_MAX) busiest.pop();
  });
  return {
    topic_count: sums.count,
    bytes: sums.bytes,
    writes_per_second: Math.round(10 * sums.writes) / 10,
    reads_per_second: Math.round(10 * sums.reads) / 10,
    busiest_topics: busiest.map(({ topic, bytes, writes, reads }) => ({
      topic,
      bytes,
      writes_per_second: writes,
      reads_per_second: reads,
    })),
  };
}
