// Combines the `RF_HA_` variables into one frozen part of the configuration, or reports every problem in them.

import { hkdfSync } from "node:crypto";
import { isLoopback } from "../lib/text/loopback.ts";
import type { Findings } from "./findings.ts";
import type { Settings, Variable } from "./schema.ts";
import type { ConfigInput } from "./sources.ts";
import { tlsProblems } from "./tls.ts";
import { KNOWN_TOKEN, SECRET_CHARS_MIN, type Token } from "./tokens.ts";
import type { ClusterNode, WriteConcern } from "./topology.ts";
import { boundHost } from "./wildcard.ts";

/** The cluster settings of a node: its id, its peers, and how it replicates. */
export interface ClusterConfig {
  readonly nodeId: string;
  /** All nodes of the cluster, including this node, in the order of `RF_HA_NODES`. */
  readonly nodes: readonly ClusterNode[];
  /** Whether this node bootstraps a new cluster. */
  readonly isBootstrap: boolean;
  /** How many nodes must have a write before the reply. 1: the leader alone; 2 up to a majority: a majority. */
  readonly writeConcern: WriteConcern;
  readonly heartbeatMs: number;
  readonly electionTimeoutMs: number;
  /** The election timeout once the connection to the leader has closed. */
  readonly quickElectionMs: number;
  /** Paths of the PEM files for mutual TLS between nodes. */
  readonly tls:
    | { readonly caPath: string; readonly certPath: string; readonly keyPath: string }
    | undefined;
  /** The secret that authenticates peers, derived from `RF_HA_SECRET` or from the tokens; undefined when neither is set. Never logged. */
  readonly secret: string | undefined;
  /** A second secret that is accepted from peers while the cluster's secret is being rotated. */
  readonly otherSecret: string | undefined;
  /** Whether the operator has allowed peers without authentication. */
  readonly isInsecure: boolean;
  /** The base URL at which clients reach this node; undefined: the address on which the node listens. */
  readonly advertiseUrl: string | undefined;
  /** Whether a follower sends writes to the leader by itself, instead of redirecting the client. */
  readonly isForwarding: boolean;
  readonly redirectStatus: 307 | 308;
  /** A follower that lags by more bytes than this gets whole files from the leader instead of log entries. */
  readonly catchUpBytes: number;
  /** How long the log keeps the entries that a disconnected member lacks. */
  readonly absenceMs: number;
  /** Host of this node's own entry in `RF_HA_NODES`, at which its peers reach it. */
  readonly raftHost: string;
  /** The address on which this node listens for its peers. */
  readonly bindHost: string;
  readonly bindPort: number;
}

/** The usual cluster sizes. An even number of nodes tolerates no more failures than one node fewer. */
const USUAL_NODES = [1, 3, 5, 7];
/** Heartbeats per election timeout: the smallest allowed ratio, and the ratio when no election timeout is set. */
const HEARTBEATS_PER_ELECTION_MIN = 4;
const HEARTBEATS_PER_ELECTION = 6;
/** A leader whose connection has closed gets at least this long to open it again. */
const QUICK_ELECTION_MS_MIN = 300;
/**
 * Lower bound of the default election timeout, so that a paused machine is not taken for a dead one. With its random part
 * it ends before the client libraries leave a silent node, after 2 s.
 */
const ELECTION_TIMEOUT_MS_MIN = 1500;

/** Builds the cluster settings of the configuration. Undefined when clustering is off, or when a problem was added to `found`. */
export function clusterOf(
  settings: Settings,
  values: Readonly<Record<string, string>>,
  input: Pick<ConfigInput, "readFile" | "nowMs" | "hasIpv6">,
  found: Findings,
): ClusterConfig | undefined {
  if (!settings.RF_HA_ENABLED) {
    // Each member would otherwise acknowledge writes to a log of its own.
    if (!requireSwitch("RF_HA_ENABLED", ["RF_HA_NODES", "RF_HA_NODE_ID"], values, found))
      noticeUnused(values, found);
    return undefined;
  }
  const problem = (variable: Variable, value: number | string, range: string): void => {
    found.problems.push({ variable, value: String(value), range });
  };
  const nodeId = settings.RF_HA_NODE_ID;
  const nodes = settings.RF_HA_NODES;
  if (nodeId === undefined)
    problem("RF_HA_NODE_ID", "", "not set, but RF_HA_ENABLED=1 requires it");
  if (nodes === undefined) problem("RF_HA_NODES", "", "not set, but RF_HA_ENABLED=1 requires it");
  const own = nodes?.find((node) => node.nodeId === nodeId);
  if (nodeId !== undefined && nodes !== undefined && own === undefined) {
    const ids = nodes.map((node) => node.nodeId).join(", ");
    problem("RF_HA_NODE_ID", nodeId, `one of RF_HA_NODES: ${ids}`);
  }
  const heartbeatMs = settings.RF_HA_HEARTBEAT_MS;
  const quickMs = Math.max(QUICK_ELECTION_MS_MIN, HEARTBEATS_PER_ELECTION * heartbeatMs);
  const electionTimeoutMs =
    settings.RF_HA_ELECTION_TIMEOUT_MS ?? Math.max(ELECTION_TIMEOUT_MS_MIN, quickMs);
  const electionMin = HEARTBEATS_PER_ELECTION_MIN * heartbeatMs;
  if (electionTimeoutMs < electionMin) {
    const range = `at least ${HEARTBEATS_PER_ELECTION_MIN} times RF_HA_HEARTBEAT_MS, ${electionMin}`;
    problem("RF_HA_ELECTION_TIMEOUT_MS", electionTimeoutMs, range);
  }
  checkConcern(settings, nodes?.length, problem);
  requireSwitch("RF_HA_TLS", ["RF_HA_TLS_CA", "RF_HA_TLS_CERT", "RF_HA_TLS_KEY"], values, found);
  const tls = tlsOf(settings, input, found);
  const secret = secretOf(settings);
  if (own === undefined || nodes === undefined || found.problems.length > 0) return undefined;

  noticeOdd(nodes, settings, found);
  const writeConcern =
    settings.RF_HA_WRITE_CONCERN ?? CONCERN_OF[settings.RF_HA_SYNC_MODE ?? ""] ?? "majority";
  if (writeConcern === 1 && nodes.length > 1) {
    const message =
      "The write concern is 1: while this node leads, it answers writes before another node has them, and a failover can lose them";
    found.notices.push({ level: "warn", event: "weak_write_concern", fields: { message } });
  }
  return Object.freeze({
    nodeId: own.nodeId,
    nodes,
    isBootstrap: settings.RF_HA_BOOTSTRAP_LEADER,
    writeConcern,
    heartbeatMs,
    electionTimeoutMs,
    quickElectionMs: Math.min(quickMs, electionTimeoutMs),
    tls,
    secret,
    otherSecret: otherSecretOf(settings),
    isInsecure: settings.RF_HA_INSECURE,
    advertiseUrl: advertisedBy(settings),
    isForwarding: settings.RF_HA_WRITES === "forward",
    redirectStatus: settings.RF_HA_REDIRECT_STATUS === "308" ? 308 : 307,
    catchUpBytes: settings.RF_HA_CATCH_UP_BYTES,
    absenceMs: settings.RF_HA_ABSENCE_MS,
    raftHost: own.host,
    bindHost: boundHost(settings.RF_HA_BIND?.host ?? own.host, input),
    bindPort: settings.RF_HA_BIND?.port ?? own.port,
  });
}

/**
 * Returns why it is unsafe to start this node: its cluster port is reachable over a network, and peers are not
 * authenticated.
 * Undefined when the node may start.
 */
export function insecureReason(cluster: ClusterConfig): string | undefined {
  const { tls, secret, isInsecure, nodes, bindHost, bindPort } = cluster;
  if (tls !== undefined || secret !== undefined || isInsecure) return undefined;
  const reachable = [{ host: bindHost, port: bindPort }, ...nodes].find(
    ({ host }) => !isLoopback(host),
  );
  if (reachable === undefined) return undefined;
  return `${reachable.host} port ${reachable.port} is reachable over a network and peers are not authenticated: set RF_HA_SECRET, RF_BEARER_TOKENS or RF_HA_TLS, or RF_HA_INSECURE=1`;
}

/**
 * The base URL of this node's HTTP address, to which other nodes redirect clients.
 * @param port The port on which HTTP listens: the configured port can be 0, which selects a free one.
 */
export function advertisedUrl(cluster: ClusterConfig, hasTls: boolean, port: number): string {
  const { advertiseUrl, raftHost } = cluster;
  const host = raftHost.includes(":") ? `[${raftHost}]` : raftHost;
  return advertiseUrl ?? `${hasTls ? "https" : "http"}://${host}:${port}`;
}

type Problem = (variable: Variable, value: number | string, range: string) => void;

const CONCERN_OF: Readonly<Record<string, WriteConcern>> = {
  async: 1,
  "0": 1,
  "sync-majority": "majority",
  "1": "majority",
  "sync-all": "all",
  "2": "all",
};

function checkConcern(settings: Settings, nodeCount: number | undefined, problem: Problem): void {
  const concern = settings.RF_HA_WRITE_CONCERN;
  const mode = settings.RF_HA_SYNC_MODE;
  if (concern === undefined || nodeCount === undefined) return;
  if (typeof concern === "number" && concern > nodeCount)
    problem("RF_HA_WRITE_CONCERN", concern, `at most the number of nodes, ${nodeCount}`);
  else if (
    mode !== undefined &&
    nodesOf(concern, nodeCount) !== nodesOf(CONCERN_OF[mode] ?? 1, nodeCount)
  )
    problem(
      "RF_HA_WRITE_CONCERN",
      concern,
      `the same as RF_HA_SYNC_MODE, which is ${mode}, or set only one of the two`,
    );
}

/** The number of nodes that must have a write to satisfy a write concern. */
function nodesOf(concern: WriteConcern, nodeCount: number): number {
  const majority = Math.floor(nodeCount / 2) + 1;
  if (concern === "all") return nodeCount;
  if (concern === "majority") return majority;
  return concern === 1 ? 1 : Math.max(concern, majority);
}

function tlsOf(
  settings: Settings,
  { readFile, nowMs }: Pick<ConfigInput, "readFile" | "nowMs" | "hasIpv6">,
  { problems }: Findings,
): ClusterConfig["tls"] {
  if (!settings.RF_HA_TLS) return undefined;
  const fileOf = (variable: "RF_HA_TLS_CA" | "RF_HA_TLS_CERT" | "RF_HA_TLS_KEY") => {
    const path = settings[variable];
    if (path !== undefined) return { variable, path };
    problems.push({ variable, value: "", range: "not set, but RF_HA_TLS=1 requires it" });
    return undefined;
  };
  const [ca, cert, key] = [
    fileOf("RF_HA_TLS_CA"),
    fileOf("RF_HA_TLS_CERT"),
    fileOf("RF_HA_TLS_KEY"),
  ];
  problems.push(...tlsProblems({ ca, cert, key }, readFile, nowMs));
  return ca && cert && key && { caPath: ca.path, certPath: cert.path, keyPath: key.path };
}

/** Derives the key that authenticates peers from `RF_HA_SECRET` or the tokens, so that other modules never see the secret itself. */
function secretOf(settings: Settings): string | undefined {
  const { RF_HA_SECRET: secret } = settings;
  return secret === undefined ? secretOfTokens(settings) : derive("secret", secret);
}

function otherSecretOf(settings: Settings): string | undefined {
  const { RF_HA_SECRET_ALSO: other } = settings;
  if (other === undefined) return undefined;
  return other === "tokens" ? secretOfTokens(settings) : derive("secret", other);
}

function secretOfTokens(settings: Settings): string | undefined {
  const secrets = settings.RF_BEARER_TOKENS?.map(({ secret }: Token) => secret) ?? [];
  // The default token `dev` is publicly known, so no cluster secret can be derived from it.
  const isKnown = secrets.every((secret) => secret === KNOWN_TOKEN);
  return isKnown ? undefined : derive("tokens", secrets.sort().join("\n"));
}

const derive = (source: string, text: string): string =>
  new Uint8Array(hkdfSync("sha256", text, "", `ayder cluster ${source} 1`, 32)).toHex();

function advertisedBy(settings: Settings): string | undefined {
  const said = settings.RF_HTTP_ADVERTISE;
  if (said === undefined || /^https?:/.test(said)) return said;
  return `${settings.RF_TLS_CERT === undefined ? "http" : "https"}://${said}`;
}

function noticeOdd(
  nodes: readonly ClusterNode[],
  { RF_HA_SECRET: secret, RF_HA_DEDICATED_WORKER: wantsThread }: Settings,
  { notices }: Findings,
): void {
  if (wantsThread) {
    const message =
      "RF_HA_DEDICATED_WORKER=1 has no effect in this version: consensus and HTTP share one thread";
    notices.push({ level: "warn", event: "no_dedicated_worker", fields: { message } });
  }
  if (!USUAL_NODES.includes(nodes.length)) {
    const message =
      "Use 1, 3, 5 or 7 nodes: an even number tolerates no more failures than one node fewer";
    notices.push({
      level: "warn",
      event: "unusual_cluster_size",
      fields: { message, nodes: String(nodes.length) },
    });
  }
  if (secret !== undefined && secret.length < SECRET_CHARS_MIN) {
    const message = `RF_HA_SECRET has fewer than ${SECRET_CHARS_MIN} characters: it can be guessed from a recorded handshake`;
    notices.push({ level: "warn", event: "weak_cluster_secret", fields: { message } });
  }
}

/** Refuses settings whose switch is not set at all: 0 says that they are unused on purpose. Returns whether it has refused. */
function requireSwitch(
  variable: Variable,
  dependents: readonly Variable[],
  values: Readonly<Record<string, string>>,
  { problems }: Findings,
): boolean {
  const given = dependents.find((name) => name in values);
  if (given === undefined || variable in values) return false;
  const range = `not set, but ${given} is: set it to 1, or to 0 to leave that unused`;
  problems.push({ variable, value: "", range });
  return true;
}

function noticeUnused(values: Readonly<Record<string, string>>, { notices }: Findings): void {
  const unused = Object.keys(values).filter(
    (name) => name.startsWith("RF_HA_") && name !== "RF_HA_ENABLED",
  );
  if (unused.length === 0) return;
  notices.push({
    level: "warn",
    event: "cluster_settings_unused",
    fields: {
      message:
        "RF_HA_ENABLED is not 1: this node runs without a cluster and ignores its cluster settings",
      variables: unused.sort().join(" "),
    },
  });
}
