// Starts a node: creates its parts and its listeners, and connects them.
//
// The order matters:
//
// 1. Install the signal handlers, and check the addresses before a data directory is created.
// 2. Lock and open the data directory, and create the listeners. They have no broker yet.
// 3. A cluster member listens at once, because it may wait long for its peers.
// 4. Open the node, which recovers its log, and start the timer.
// 5. Give the listeners the broker. A single node listens only now.
// 6. Start the watchdog of the event loop, which recovery would have set off.
//
// The parts refer to each other, so some get functions that are called only later. During a
// re-sync, the listeners have no broker again.

import { existsSync } from "node:fs";
import {
  Listener,
  loadCrc32c,
  reportStarted,
  systemClock,
  volumeBytes,
} from "../adapters/io/mod.ts";
import { ClusterTransport } from "../adapters/peers/mod.ts";
import type { Config, ConfigNotice } from "../base/config/mod.ts";
import {
  advertisedUrl,
  insecureReason,
  Renewal,
  reachNotice,
  readPem,
} from "../base/config/mod.ts";
import { FatalError } from "../base/lib/fatal.ts";
import { collectWithin } from "../base/lib/runtime/collector.ts";
import type { Logger } from "../base/lib/runtime/logger.ts";
import { LoopTrace } from "../base/lib/runtime/loop-trace.ts";
import { type Every, sharedTimer } from "../base/lib/runtime/periodic.ts";
import type { HttpWay } from "../base/model/cluster.ts";
import { type Broker, NodeProbe } from "../engine/broker/mod.ts";
import type { Node } from "../engine/lifecycle/mod.ts";
import type { Transport } from "../engine/replica/mod.ts";
import { QueryProcesses } from "../query/runner/mod.ts";
import { checkAddress, HttpServer } from "../server/http/mod.ts";
import type { KafkaListener } from "../server/kafka/mod.ts";
import { Monitor } from "../server/monitor/mod.ts";
import type { NodeListener } from "../server/serving/mod.ts";
import { Serving } from "../server/serving/mod.ts";
import { greetingOf } from "../tools/program/mod.ts";
import { BUILD } from "./build.ts";
import { withGeneratedToken } from "./generated-token.ts";
import { awaitAddresses } from "./late-addresses.ts";
import { lazyMetrics } from "./lazy-metrics.ts";
import { die, say } from "./logging.ts";
import { createNode, openTransport, tickMsOf, tickStrideOf } from "./node-options.ts";
import { type OpenBucket, openBucket } from "./open-bucket.ts";
import { openData, openNode, readyOrLate } from "./open-node.ts";
import { handleSignals } from "./signals.ts";
import { sqlSiteOf } from "./sql-site.ts";
import { stopNode } from "./stop.ts";
import { hasInspector, input, runningProgram } from "./surroundings.ts";
import { startTicks } from "./ticks.ts";

/** Milliseconds between two warnings about expiring certificates, and between two checks for renewed ones. */
const CERTIFICATE_WARNING_MS = 24 * 3600 * 1000;
const RENEWAL_CHECK_MS = 1000;

/** The listeners of a node. The first is HTTP, whose address is the node's. */
type Listeners = readonly [HttpServer] | readonly [HttpServer, NodeListener];

/** Starts a node and its listeners. Resolves when they serve. */
export async function startNode(
  loaded: Config,
  logger: Logger,
  notices: readonly ConfigNotice[],
  argv: readonly string[],
): Promise<void> {
  const startedMs = performance.now();
  const { version, commit } = BUILD;
  // Install signal handlers first: the kernel ignores signals without a handler for the first process of a container.
  const signals = handleSignals(loaded, logger);
  logger.info("starting", { version, commit, data: loaded.dataDir, pid: process.pid });
  if (process.platform === "darwin") logger.warn("development_build");
  for (const { level, event, fields } of notices) logger[level](event, fields);

  await checkStart(loaded, logger);
  collectWithin(loaded.memoryBytes);
  const { lock, disk } = await openData(loaded, logger);
  const config = withGeneratedToken(loaded, logger);
  const trace = new LoopTrace();
  const { serving, shares, bucket } = await openServing(config, () => node, logger);
  const monitor = createMonitor(serving, bucket, () => [node.live?.broker, renewal]);
  let isServing = false;
  const every = sharedTimer(tickMsOf(config), () => (isServing ? tickStrideOf(config, node) : 1));
  const wayTo = (url: string): HttpWay => peersOf(transport)?.wayTo(url) ?? {};
  const peers = () => serving.liveBroker && probeOf(serving, disk)().cluster().peers;
  const httpDeps = { logger, trace, monitor, every, wayTo, peers };
  const http: HttpServer = createHttp(serving, httpDeps, () => metrics());
  const kafka = await kafkaOf(serving, http, logger);
  const listeners: Listeners = kafka === undefined ? [http] : [http, kafka];
  // A cluster member listens at once, and answers that it is not ready while it waits for its peers. A single node waits for no
  // peer.
  const waiting = config.cluster && (await listen(listeners, logger));
  const httpUrl =
    config.cluster === undefined || waiting === undefined
      ? ""
      : advertisedUrl(config.cluster, config.tls !== undefined, waiting.port);
  const transport = openTransport(config, logger);
  if (config.tls !== undefined) peersOf(transport)?.vouchFor(readPem(config.tls.certPath));
  const renewal = createRenewal(serving, argv, listeners, transport, logger);
  signals.renew = () => renewal.check(true);
  // Certificates are reloaded even before the log is open: a new node with a wrong certificate is stuck waiting for its peers until then.
  setInterval(() => renewal.check(), RENEWAL_CHECK_MS).unref();
  const deps = { logger, trace, disk, clock: systemClock(), transport, httpUrl, shares };
  let isStopping = false;
  const node: Node = createNode(config, deps, {
    sink: serving.completions,
    bucket: bucket?.start,
    onReplaced: () => {
      serving.liveBroker = undefined;
      trace.pause(true);
    },
    onLive: () => {
      if (!isServing) return;
      trace.pause(false);
      serving.liveBroker = node.live?.broker;
    },
  });
  const first = await openNode(node, serving.lifecycle, logger, startedMs);
  const sources = { http, kafka, bucket, every, disk };
  const metrics = lazyMetrics(serving, probeOf(serving, disk), sources, () => renewal.certificates);
  const endTicks = startTicks(
    { node, serving, monitor, listeners, trace, every, metrics, logger },
    () => isStopping,
  );
  node.tick();
  isServing = true;
  if (waiting === undefined) await readyOrLate(first);
  serving.liveBroker = node.live?.broker;
  const { url, kafka: kafkaUrl } = waiting ?? (await listen(listeners, logger));
  const elapsedMs = Math.round(performance.now() - startedMs);
  logger.info("started", { url, elapsed_ms: elapsedMs });
  if (config.logFormat === "text")
    say(greetingOf({ version, url, kafka: kafkaUrl, elapsedMs, config }));
  renewal.warn();
  setInterval(() => renewal.warn(), CERTIFICATE_WARNING_MS).unref();
  // The watchdog for a stalled event loop starts only now: start-up blocks the loop while it reads the log.
  if (config.stallMsMax > 0 && !hasInspector())
    disk.watchLoop({ memory: trace.memory, stillMsMax: config.stallMsMax });

  signals.leave = (signal) => {
    if (isStopping) return;
    isStopping = true;
    stopNode({ ...deps, node, serving, listeners, endTicks, lock }, signal).catch(
      (error: unknown) => die(logger, error),
    );
  };
}

/** Creates what the listeners share, and tells it who else takes memory. */
async function openServing(config: Config, node: () => Node, logger: Logger) {
  const serving = new Serving(config, queriesOf(config, node, logger), logger);
  serving.queries.promisedBytes = () =>
    serving.admission.copiedBytes + serving.memoryGate.promisedBytes;
  serving.memoryGate.makeRoom = () => serving.queries.giveWay();
  const bucket = await openBucket(config, logger);
  if (bucket !== undefined) serving.shares.pool.count({ bucket: () => bucket.status.cacheBytes });
  // A slow name server must not delay the start.
  void reachNotice(config.cluster).then((notice) => {
    if (notice !== undefined) logger.warn(notice.event, notice.fields);
    serving.lifecycle.advice = notice?.fields["message"]?.toString();
  });
  return { serving, shares: serving.shares, bucket };
}

/** Throws for an insecure cluster, a missing address and a port that is in use: a first start that cannot listen must leave no data directory. */
async function checkStart(config: Config, logger: Logger): Promise<void> {
  const insecure = config.cluster && insecureReason(config.cluster);
  if (insecure !== undefined) throw new FatalError("insecure_cluster", insecure);
  await awaitAddresses(config, logger);
  if (!existsSync(config.dataDir)) checkAddress(config);
}

/** The connections to other nodes; undefined on a single node. */
const peersOf = (transport: Transport): ClusterTransport | undefined =>
  transport instanceof ClusterTransport ? transport : undefined;

/** Reads the statistics of the node's current replica. A scrape that meets a re-sync ends like any other request. */
const probeOf =
  (serving: Serving, disk: Awaited<ReturnType<typeof openData>>["disk"]) => (): NodeProbe =>
    new NodeProbe(serving.broker, disk.kind, disk.syncLatencyUs);

/** Starts the listeners, and tells the service manager (systemd) that the node has started. */
async function listen(
  [http, kafka]: Listeners,
  logger: Logger,
): Promise<{ readonly port: number; readonly url: string; readonly kafka?: string | undefined }> {
  const address = { ...(await http.start()), kafka: (await kafka?.start())?.url };
  const { NOTIFY_SOCKET: socket } = input.env;
  if (socket !== undefined && !reportStarted(socket)) logger.warn("not_notified", { socket });
  return address;
}

/** Creates the HTTP server. It has no metrics while the node has no log. */
function createHttp(
  serving: Serving,
  deps: {
    readonly logger: Logger;
    readonly trace: LoopTrace;
    readonly monitor: Monitor;
    readonly every: Every;
    readonly wayTo: (httpUrl: string) => HttpWay;
    readonly peers: () => ReturnType<NodeProbe["cluster"]>["peers"] | undefined;
  },
  metrics: ReturnType<typeof lazyMetrics>,
): HttpServer {
  return new HttpServer(serving, {
    ...deps,
    version: BUILD.version,
    async *metricsOf(kind) {
      if (serving.liveBroker !== undefined) yield* (await metrics())[kind].parts();
    },
    findListener: (port) => Listener.find(port),
  });
}

/** Creates the monitor, which `startNode` ticks. */
function createMonitor(
  serving: Serving,
  bucket: OpenBucket | undefined,
  later: () => readonly [Broker | undefined, Renewal],
): Monitor {
  const { config, hooks, issuer, lostReaders, queries, refusals, traffic } = serving;
  const broker = (): Broker | undefined => later()[0];
  const resources = () => {
    const { nodeBytes, bytes } = queries.counts.memory();
    const ends = later()[1].certificates.map(({ endsMs }) => endsMs);
    return {
      diskBytes,
      memoryBytes: nodeBytes + bytes,
      memoryBytesMax: config.memoryBytes,
      certificateEndsMs: ends.length === 0 ? undefined : Math.min(...ends),
    };
  };
  // Asked once: a disk that hangs must not hold up the main thread.
  const diskBytes = volumeBytes(config.dataDir);
  return new Monitor({
    broker,
    hooks,
    refusals,
    lostReaders,
    issuer,
    traffic,
    resources,
    access: {
      cluster: config.cluster,
      holders: () => serving.authority.holders,
      refused: () => later()[1].refused,
    },
    bucket: bucket && config.bucket && { status: bucket.status, settings: config.bucket },
  });
}

/** Creates the Kafka listener, if it is on. Its code is loaded only then. */
async function kafkaOf(
  serving: Serving,
  http: HttpServer,
  logger: Logger,
): Promise<KafkaListener | undefined> {
  const { kafka } = serving.config;
  if (kafka === undefined) return undefined;
  const { KafkaListener: Kafka, useNativeCrc32c } = await import("../server/kafka/mod.ts");
  const crc32c = loadCrc32c(serving.config.dataDir);
  useNativeCrc32c(crc32c.library);
  if (crc32c.library === undefined) logger.info("checksum_in_software", { reason: crc32c.reason });
  return new Kafka(serving, kafka, {
    logger: logger.component("kafka"),
    connectionsMax: () => http.connectionsMax,
    die: (error) => die(logger, error),
  });
}

/** Creates the periodic check that reloads certificate and token files when they have changed. */
const createRenewal = (
  serving: Serving,
  argv: readonly string[],
  listeners: Listeners,
  transport: Transport,
  logger: Logger,
): Renewal =>
  new Renewal({
    config: serving.config,
    input: { ...input, argv },
    users: {
      clientTls: async ({ cert, key }) => {
        const renewed = await Promise.all(listeners.map((one) => one.renewTls({ cert, key })));
        if (renewed[0] === true) peersOf(transport)?.vouchFor(cert);
        return renewed.every(Boolean);
      },
      peerTls: (tls) => {
        peersOf(transport)?.renewTls(tls);
        return true;
      },
      tokens: (tokens) => serving.useTokens(tokens),
      hooks: (hooks) => serving.hooks.use(hooks),
    },
    logger,
    now: Date.now,
  });

const queriesOf = (config: Config, node: () => Node, logger: Logger): QueryProcesses =>
  new QueryProcesses({
    program: runningProgram(),
    libraryPath: input.env["LD_LIBRARY_PATH"],
    logger: logger.component("http"),
    processesMax: config.queryProcessesMax,
    memoryBytesMax: config.queryBytesMax,
    limitBytes: config.memoryBytes,
    sqlSite: sqlSiteOf(config.dataDir, node, logger),
  });
