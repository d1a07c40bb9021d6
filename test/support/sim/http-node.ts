// A node on a simulated disk that serves HTTP on a free port. Real requests and real time control it.

import { Listener } from "../../../src/adapters/io/mod.ts";
import { limits, loadConfig, memoryPlanOf } from "../../../src/base/config/mod.ts";
import { type Logger, silentLogger } from "../../../src/base/lib/runtime/logger.ts";
import { type Refusal, refuse } from "../../../src/base/model/errors.ts";
import { NodeProbe } from "../../../src/engine/broker/mod.ts";
import { ALONE } from "../../../src/engine/replica/mod.ts";
import { QueryProcesses } from "../../../src/query/runner/query-processes.ts";
import { HttpServer } from "../../../src/server/http/mod.ts";
import { createHaMetrics, createMetrics } from "../../../src/server/metrics/mod.ts";
import { Monitor } from "../../../src/server/monitor/mod.ts";
import { Serving } from "../../../src/server/serving/serving.ts";
import { assertMayStartNodes } from "../../tiers.ts";
import { singleNodeThreads } from "../process/http-threads.ts";
import { program } from "../process/node.ts";
import { temporarySqlSite } from "../process/sql-site.ts";
import type { SimDisk } from "./disk.ts";
import { SimNode, type SimNodeOptions, simDisk, TestClock } from "./node.ts";

/** A node on a simulated disk that serves HTTP. Tests can replace methods of its broker or stall its disk. */
export interface HttpNode extends AsyncDisposable {
  readonly url: string;
  readonly broker: SimNode["broker"];
  readonly disk: SimDisk;
  readonly http: HttpServer;
  readonly serving: Serving;
  stop(): Promise<void>;
}

/** Small log segments, so that test nodes start quickly. */
const LOG_LIMITS = { segmentBytes: 8 << 20, slabBytes: 4 << 20, tailBytes: 1 << 20 };

/** Makes a node refuse writes like a follower. Without a URL, the node accepts writes again. */
export function follow(node: HttpNode, leaderUrl?: string): void {
  const refusal =
    leaderUrl === undefined
      ? undefined
      : refuse("redirect_to_leader", undefined, { leader_url: leaderUrl });
  refuseWrites(node, refusal);
}

/** Makes a node answer all writes with the error `refusal`. If `refusal` is undefined, the node accepts writes again. */
export function refuseWrites({ broker }: HttpNode, refusal: Refusal | undefined): void {
  Object.defineProperty(broker.replica.gate, "retryRefusal", {
    value: refusal,
    configurable: true,
  });
}

/** Starts a node on a simulated disk that serves HTTP, with the given environment variables. */
export async function startHttpNode(
  settings: Readonly<Record<string, string>> = {},
  logger: Logger = silentLogger,
  findListener: ConstructorParameters<typeof HttpServer>[1]["findListener"] = Listener.find,
  { disk = simDisk(), ...options }: SimNodeOptions & { readonly disk?: SimDisk } = {},
): Promise<HttpNode> {
  assertMayStartNodes();
  const env = { RF_HTTP_ADDR: "127.0.0.1:0", ...singleNodeThreads(), ...settings };
  const loaded = loadConfig({ argv: [], env, readFile: () => undefined });
  if (!loaded.ok) throw new Error(JSON.stringify(loaded.error));
  const { config } = loaded.value;
  const version = "0.0.0";
  const queries = new QueryProcesses({
    program,
    logger: logger.component("http"),
    processesMax: config.queryProcessesMax,
    memoryBytesMax: config.queryBytesMax,
    limitBytes: config.memoryBytes,
    sqlSite: temporarySqlSite(),
  });
  const serving = new Serving(config, queries, logger);
  const monitor: Monitor = new Monitor({
    broker: () => node.broker,
    traffic: serving.traffic,
    resources: () => ({ diskBytes: 0, memoryBytes: 0, memoryBytesMax: config.memoryBytes }),
  });
  const http: HttpServer = new HttpServer(serving, {
    monitor,
    logger,
    version,
    metricsOf: (kind) => (kind === "node" ? metrics : haMetrics).parts(),
    findListener,
  });
  const clock = { wallMs: Date.now, monotonicMs: () => performance.now() };
  let isStopped = false;
  const run = (step: "turn" | "tick") => (): void => {
    if (isStopped) return;
    node.replica[step]();
    disk.completeAll();
  };
  const node = new SimNode(
    disk,
    {
      ...options,
      limits: LOG_LIMITS,
      rocket: config.rocket,
      brokerLimits: {
        topicsMax: limits.TOPICS_MAX,
        partitionsMax: limits.PARTITIONS_MAX,
        shares: serving.shares,
        ...options.brokerLimits,
      },
      sink: serving.completions,
      requestTurn: () => setImmediate(run("turn")),
    },
    Object.assign(new TestClock(), clock),
  );
  while (!node.replica.isReady) {
    run("tick")();
    await Bun.sleep(0);
  }
  const tick = setInterval(() => {
    run("tick")();
    http.tick();
    monitor.tick(performance.now(), Date.now());
  }, ALONE.tickMs);
  const probe = new NodeProbe(node.broker, disk.kind, disk.syncLatencyUs);
  const sources = {
    version,
    http,
    node: () => probe,
    certificates: () => [],
    memoryPlan: memoryPlanOf(config),
    shares: serving.shares,
  };
  const metrics = createMetrics(sources, {
    topicsMax: limits.METRIC_TOPICS_MAX,
    groupsMax: limits.METRIC_GROUPS_MAX,
  });
  const haMetrics = createHaMetrics(() => probe);
  const { broker } = node;
  serving.liveBroker = broker;
  const { url } = await http.start();
  const stop = async (): Promise<void> => {
    await serving.stop([http]);
    clearInterval(tick);
    isStopped = true;
  };
  return { url, broker, disk, http, serving, stop, [Symbol.asyncDispose]: stop };
}
