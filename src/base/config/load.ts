// Reads the configuration once, at start. The order of precedence is flags, environment variables, a TOML file, defaults.
// The loader reports all problems, not only the first. A loaded configuration never changes.

import * as v from "valibot";
import { fail, type Result, succeed } from "../lib/result.ts";
import type { LogFormat, LogLevel } from "../lib/runtime/logger.ts";
import { isLoopback } from "../lib/text/loopback.ts";
import { FEATURE_LEVEL } from "../model/features.ts";
import { type BucketConfig, bucketOf } from "./bucket.ts";
import { type ClusterConfig, clusterOf } from "./cluster.ts";
import type { ConfigNotice, ConfigProblem, Findings } from "./findings.ts";
import { generatedTokenHint, generatedTokenPathOf } from "./generated-token.ts";
import { type Hook, hooksOf } from "./hooks.ts";
import { type KafkaConfig, kafkaOf } from "./kafka.ts";
import {
  ENTRY_OVERHEAD_BYTES_MAX,
  HTTP_THREADS_MAX,
  KEY_BYTES_MIN,
  MESSAGE_BYTES_MAX,
} from "./limits.ts";
import { memoryNotices, waitingReadersOf } from "./memory-plan.ts";
import { type OidcConfig, oidcOf } from "./oidc.ts";
import { SMALL_NODE_BYTES } from "./pool-size.ts";
import { ConfigSchema, type Settings, specOf, type Variable } from "./schema.ts";
import { type ConfigInput, readSources } from "./sources.ts";
import { type NamedFile, tlsProblems } from "./tls.ts";
import { acceptedTokens, KNOWN_TOKEN, type Token, tokenNotices, tokenProblems } from "./tokens.ts";
import { type User, usersOf } from "./users.ts";
import { ANY_HOST, boundHost } from "./wildcard.ts";

/** The validated configuration of a node. The object is frozen. */
export interface Config {
  readonly httpHost: string;
  /** The port for HTTP; 0 selects a free port. */
  readonly httpPort: number;
  /** Settings of the Kafka listeners. Undefined: there is none. */
  readonly kafka: KafkaConfig | undefined;
  /** The bucket for backups and old records. Undefined: there is none. */
  readonly bucket: BucketConfig | undefined;
  readonly dataDir: string;
  readonly tokens: readonly Token[];
  /** The file of the token that the node generates, and adds to `tokens` at its start. Undefined: it uses none. */
  readonly generatedTokenPath: string | undefined;
  readonly users: readonly User[];
  /** Settings of OpenID Connect. Undefined: it is off. */
  readonly oidc: OidcConfig | undefined;
  /** The webhooks at the start. */
  readonly hooks: readonly Hook[];
  readonly hookEventsMax: number;
  /** Whether the publicly known token `dev` is valid. If so, the node serves only requests to loopback names. */
  readonly hasKnownToken: boolean;
  /** Whether other machines may use that token. */
  readonly isInsecure: boolean;
  /** CORS origins of the web pages that may read the node's replies; `*` stands for all. */
  readonly corsOrigins: readonly string[];
  readonly logLevel: LogLevel;
  readonly logFormat: LogFormat;
  readonly segmentBytes: number;
  /** How many of the newest sealed segments are exempt from compaction. */
  readonly segmentsKept: number;
  /** Bytes of the log that stay for a reader of entries that is behind. */
  readonly holdBytesMax: number;
  readonly compressesFiles: boolean;
  readonly compressAfterMs: number;
  readonly sortsSegments: boolean;
  readonly mapsReads: boolean;
  readonly disk: "auto" | "uring" | "worker";
  readonly writeTimeoutMs: number;
  /** Number of HTTP threads besides the main thread, which owns the log; 0: the main thread serves HTTP itself. */
  readonly httpThreads: number;
  /** Number of waiting writes at which the HTTP threads start. */
  readonly httpThreadsFrom: number;
  /** Memory of the machine, or the memory limit of the container, in bytes. */
  readonly memoryBytes: number;
  /** Whether a full memory pool ends growth. */
  readonly refusesForMemory: boolean;
  readonly inflightBytesMax: number;
  /** Maximum number of long polls and streams that may wait for records at the same time. */
  readonly waitingReadersMax: number;
  /** Maximum number of processes that may run queries at the same time. */
  readonly queryProcessesMax: number;
  /** Maximum memory of one query process in bytes. */
  readonly queryBytesMax: number;
  /** The topic in which a schema registry keeps its schemas. */
  readonly schemasTopic: string;
  readonly bodyBytesMax: number;
  readonly recordBytesMax: number;
  /** The most that a topic's `max.message.bytes` can allow a record: `recordBytesMax` if the operator has set it. */
  readonly messageBytesMax: number;
  readonly idempotencyTtlMs: number;
  readonly idempotencyKeysMax: number;
  readonly groupIdleMsMax: number | undefined;
  /** How many keys the key-value store can hold. */
  readonly keysMax: number;
  /** Memory limit of the key-value store in bytes, for keys and values. */
  readonly keyBytesMax: number;
  readonly scheduleBytesMax: number;
  readonly createsTopics: boolean;
  /** The highest feature level to which this node lets the log be upgraded. The level determines which commands the log may contain. */
  readonly featureLevelMax: number;
  readonly rocket: {
    /** Default mode of new topics: `sealed` (on disk) or `rocket` (in memory). */
    readonly defaultMode: "sealed" | "rocket";
    readonly bytesMax: number;
    readonly partitionBytesMax: number;
  };
  /** Paths of the TLS certificate chain and its private key, for HTTPS. */
  readonly tls: { readonly certPath: string; readonly keyPath: string } | undefined;
  /** Whether the node's metrics, which have names of topics and groups, need no token; and whether the cluster's need none. */
  readonly isMetricsOpen: boolean;
  readonly isHaMetricsOpen: boolean;
  /** Whether the node's metrics are open only because the token `dev` is valid, and so only to those who may use it. */
  readonly isMetricsOpenByToken: boolean;
  readonly isDocsOpen: boolean;
  readonly docsUrl: string;
  /** Whether the node stops when its standard input is closed. */
  readonly stopsWithInput: boolean;
  /** Maximum milliseconds for which the node's event loop may be blocked; 0 for no limit. */
  readonly stallMsMax: number;
  /** Settings of the cluster. Undefined: a single node without a cluster. */
  readonly cluster: ClusterConfig | undefined;
  /** Path of the configuration file that `--config` names. */
  readonly filePath: string | undefined;
}

/** The configuration of a node, with notices for the operator. */
export interface LoadedConfig {
  readonly config: Config;
  readonly notices: readonly ConfigNotice[];
}

/** Why the configuration was refused, with notices for the operator. */
export interface RefusedConfig {
  readonly problems: readonly ConfigProblem[];
  readonly notices: readonly ConfigNotice[];
}

const DEFAULT_TOKENS: readonly Token[] = [
  { secret: KNOWN_TOKEN, access: "full", scope: undefined, rate: undefined },
];
const MEMORY_BYTES_DEFAULT = 4 * 1024 ** 3;
/** By default, request bodies in flight may use this fraction of the memory, up to `INFLIGHT_BYTES_MAX`. */
const INFLIGHT_MEMORY_SHARE = 1 / 16;
const INFLIGHT_BYTES_MAX = 256 * 1024 ** 2;
/** Bounds of the default memory limit of a query process. Within them, the default is a quarter of the machine's memory. */
const QUERY_BYTES_MIN = 256 * 1024 ** 2;
const QUERY_BYTES_MAX = 1024 ** 3;
/** Bytes assumed per key of the key-value store, to derive the maximum number of keys when RF_SHARED_ENTRIES is not set. */
const BYTES_PER_KEY = 256;

/** Minimum number of processors for HTTP threads: with fewer, they gave no speedup (docs/design/decisions.md). */
const PROCESSORS_FOR_THREADS = 4;

/** The most HTTP threads. With `auto`, one processor is left for the main thread, which owns the log. */
function httpThreadsOf(setting: number | "auto", processors: number, memoryBytes: number): number {
  if (setting !== "auto") return setting;
  // A thread would take room that the default limit of keys needs.
  if (memoryBytes <= SMALL_NODE_BYTES) return 0;
  return processors < PROCESSORS_FOR_THREADS ? 0 : Math.min(HTTP_THREADS_MAX, processors - 1);
}

/** Loads and checks the whole configuration. */
export function loadConfig(input: ConfigInput): Result<LoadedConfig, RefusedConfig> {
  const { values, filePath, notices, problems } = readSources(input);
  // A package cannot set RF_DOCS_URL itself: the variable would override the user's file.
  const packaged = { RF_DOCS_URL: input.env["AYDER_DOCS_URL_DEFAULT"] || undefined };
  const parsed = v.safeParse(ConfigSchema, { ...packaged, ...values });
  if (!parsed.success) {
    for (const issue of parsed.issues) {
      const variable = String(issue.path?.[0].key ?? "") as Variable;
      if (problems.some((problem) => problem.variable === variable)) continue;
      problems.push(problemOf(variable, values[variable] ?? "", issue.message));
    }
  }
  const found = { problems, notices };
  const hooks = hooksOf(values["RF_HOOKS"], input.readFile, found);
  if (!parsed.success || problems.length > 0) return fail({ problems, notices });
  const settings = parsed.output;

  const clients = clientsOf(settings, values, input, { problems, notices });
  if (problems.length > 0) return fail({ problems, notices });
  const { hasKnownToken } = clients;
  const cert = fileOf(settings, "RF_TLS_CERT");
  const key = fileOf(settings, "RF_TLS_KEY");
  const { memoryBytes, memoryBytesForKeys, keyBytesMax } = memoryOf(settings, input);
  const isText =
    settings.RF_LOG_FORMAT === "auto"
      ? input.isTerminal === true
      : settings.RF_LOG_FORMAT === "text";
  const httpHost = boundHost(httpHostOf(settings, clients), input, hasKnownToken);
  const httpPort = settings.RF_HTTP_PORT ?? settings.PORT ?? settings.RF_HTTP_ADDR.port ?? 1109;
  const cluster = clusterOf(settings, values, input, { problems, notices });
  const place = { ...input, httpHost, httpPort, hasKnownToken, cluster };
  const config: Config = {
    httpHost,
    kafka: kafkaOf(settings, values, place, found),
    httpPort,
    bucket: bucketOf(settings, input.env, memoryBytes, problems),
    dataDir: settings.RF_DATA_DIR,
    ...clients,
    hooks,
    hookEventsMax: settings.RF_HOOK_EVENTS_MAX,
    corsOrigins: settings.RF_CORS_ORIGINS ?? [],
    logLevel: isText && settings.RF_LOG_LEVEL === "info" ? "warn" : settings.RF_LOG_LEVEL,
    logFormat: isText ? "text" : "json",
    ...logFilesOf(settings),
    disk: settings.RF_DISK,
    writeTimeoutMs: settings.RF_WRITE_TIMEOUT_MS,
    httpThreads: httpThreadsOf(settings.RF_HTTP_THREADS, input.processors ?? 1, memoryBytes),
    httpThreadsFrom: settings.RF_HTTP_THREADS_FROM,
    memoryBytes,
    refusesForMemory: settings.RF_MEMORY_BYTES !== "off",
    inflightBytesMax: settings.RF_INFLIGHT_BYTES ?? inflightBytesOf(settings, memoryBytes),
    waitingReadersMax: settings.RF_WAITING_READERS_MAX ?? waitingReadersOf(memoryBytes),
    ...queriesOf(settings, memoryBytes),
    ...sizesOf(settings, values),
    idempotencyTtlMs: settings.RF_IDEMPOTENCY_TTL_MS,
    idempotencyKeysMax: settings.RF_IDEMPOTENCY_KEYS_MAX,
    groupIdleMsMax: settings.RF_GROUP_IDLE_MS,
    keysMax: settings.RF_SHARED_ENTRIES ?? Math.ceil(keyBytesMax / BYTES_PER_KEY),
    keyBytesMax,
    scheduleBytesMax: settings.RF_SCHEDULE_BYTES,
    createsTopics: settings.RF_AUTO_CREATE_TOPICS,
    featureLevelMax: settings.RF_FEATURE_LEVEL_MAX ?? FEATURE_LEVEL,
    rocket: {
      defaultMode: settings.RF_ROCKET ? "rocket" : "sealed",
      bytesMax: settings.RF_ROCKET_BYTES,
      partitionBytesMax: settings.RF_ROCKET_PARTITION_BYTES,
    },
    tls: cert && key && { certPath: cert.path, keyPath: key.path },
    isMetricsOpen: settings.RF_METRICS_OPEN ?? hasKnownToken,
    isHaMetricsOpen: settings.RF_METRICS_OPEN ?? true,
    isMetricsOpenByToken: hasKnownToken && settings.RF_METRICS_OPEN === undefined,
    isDocsOpen: settings.RF_DOCS_OPEN,
    docsUrl: settings.RF_DOCS_URL,
    stopsWithInput: settings.RF_STOP_WITH_STDIN,
    stallMsMax: settings.RF_STALL_MS_MAX,
    cluster,
    filePath,
  };
  problems.push(
    ...tokenProblems(values["RF_BEARER_TOKENS"] ?? ""),
    ...contradictions(config, values),
    ...tlsProblems({ cert, key }, input.readFile, input.nowMs),
    ...tooMuchMemory(config, memoryBytesForKeys),
  );
  if (hasKnownToken) {
    const host = widestHostOf(config);
    if (!isLoopback(host) && !settings.RF_HTTP_INSECURE) problems.push(knownTokenProblem(host));
    notices.push(knownTokenNotice(host));
  }
  notices.push(
    ...tokenNotices(values["RF_BEARER_TOKENS"] ?? "", settings.RF_BEARER_TOKENS ?? []),
    ...secretlessNotices(config),
    ...memoryNotices(config, (name) => (values[name] === undefined ? undefined : settings[name])),
  );
  if (problems.length > 0) return fail({ problems, notices });
  return succeed({ config: Object.freeze(config), notices });
}

/** The default for the bodies in flight, which always leaves room for the largest one. */
const inflightBytesOf = (settings: Settings, memoryBytes: number): number =>
  Math.max(
    settings.RF_BODY_BYTES_MAX,
    Math.min(INFLIGHT_BYTES_MAX, Math.floor(memoryBytes * INFLIGHT_MEMORY_SHARE)),
  );

/** Only the operator opens a node to the network: a token that a package has generated does not. */
function httpHostOf(
  settings: Settings,
  clients: Pick<Config, "hasKnownToken" | "generatedTokenPath">,
): string {
  const isPackaged =
    clients.generatedTokenPath !== undefined && settings.RF_GENERATE_TOKEN === "always";
  return (
    settings.RF_HTTP_ADDR.host ?? (clients.hasKnownToken || isPackaged ? "127.0.0.1" : ANY_HOST)
  );
}

/** The memory that the node has found, or the lower one that a setting states. */
function memoryOf(settings: Settings, input: ConfigInput) {
  const stated = settings.RF_MEMORY_BYTES;
  const { memoryBytes: foundBytes = MEMORY_BYTES_DEFAULT, reportedMemoryBytes = 0 } = input;
  const memoryBytes = typeof stated === "number" ? Math.min(stated, foundBytes) : foundBytes;
  const memoryBytesForKeys = Math.max(
    memoryBytes,
    typeof stated === "number" ? 0 : reportedMemoryBytes,
  );
  const keyBytesMax = settings.RF_KV_BYTES ?? Math.floor(memoryBytesForKeys / 2);
  return { memoryBytes, memoryBytesForKeys, keyBytesMax };
}

const queriesOf = (
  settings: Settings,
  memoryBytes: number,
): Pick<Config, "queryProcessesMax" | "queryBytesMax" | "schemasTopic"> => ({
  queryProcessesMax: settings.RF_QUERY_PROCESSES,
  queryBytesMax:
    settings.RF_QUERY_BYTES ??
    Math.max(QUERY_BYTES_MIN, Math.min(QUERY_BYTES_MAX, Math.floor(memoryBytes / 4))),
  schemasTopic: settings.RF_SCHEMAS_TOPIC,
});

/** The tokens and the users. Without either, the known token or a generated one is valid. */
function clientsOf(
  settings: Settings,
  values: Readonly<Record<string, string>>,
  { readFile }: ConfigInput,
  found: Findings,
): Pick<
  Config,
  "tokens" | "generatedTokenPath" | "users" | "oidc" | "hasKnownToken" | "isInsecure"
> {
  const own = acceptedTokens(values["RF_BEARER_TOKENS"] ?? "", settings.RF_BEARER_TOKENS ?? []);
  const users = usersOf(values["RF_USERS"], own, readFile, found);
  const hasNone = settings.RF_BEARER_TOKENS === undefined && users.length === 0;
  const generatedTokenPath = hasNone ? generatedTokenPathOf(settings) : undefined;
  const message = generatedTokenPath && generatedTokenHint(generatedTokenPath);
  if (message) found.notices.push({ level: "warn", event: "generated_token", fields: { message } });
  const tokens = hasNone && generatedTokenPath === undefined ? DEFAULT_TOKENS : own;
  const oidc = oidcOf(settings, users, readFile, found);
  return {
    tokens,
    generatedTokenPath,
    users,
    oidc,
    hasKnownToken: tokens.some(({ secret }) => secret === KNOWN_TOKEN),
    isInsecure: settings.RF_HTTP_INSECURE,
  };
}

/** The settings of the log's files. */
const logFilesOf = (settings: Settings) => ({
  segmentBytes: settings.RF_SEGMENT_BYTES,
  segmentsKept: settings.RF_SEGMENTS_KEPT,
  holdBytesMax: settings.RF_HOLD_BYTES,
  mapsReads: settings.RF_MMAP_READS,
  compressesFiles: settings.RF_COMPRESS_FILES,
  compressAfterMs: settings.RF_COMPRESS_AFTER_MS,
  sortsSegments: settings.RF_SORT_SEGMENTS,
});

/** The limits of requests and records. @param values The settings that the operator has given. */
const sizesOf = (settings: Settings, values: Readonly<Record<string, string>>) => ({
  bodyBytesMax: settings.RF_BODY_BYTES_MAX,
  recordBytesMax: settings.RF_RECORD_BYTES_MAX,
  messageBytesMax:
    values["RF_RECORD_BYTES_MAX"] === undefined
      ? Math.min(settings.RF_BODY_BYTES_MAX, MESSAGE_BYTES_MAX)
      : settings.RF_RECORD_BYTES_MAX,
});

function fileOf(settings: Settings, variable: "RF_TLS_CERT" | "RF_TLS_KEY"): NamedFile | undefined {
  const path = settings[variable];
  return path === undefined ? undefined : { variable, path };
}

/** Finds settings that contradict each other. */
function contradictions(config: Config, values: Readonly<Record<string, string>>): ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  const problem = (variable: Variable, value: number | string, range: string): void => {
    problems.push({ variable, value: String(value), range });
  };
  if (config.recordBytesMax > config.bodyBytesMax) {
    problem(
      "RF_RECORD_BYTES_MAX",
      config.recordBytesMax,
      `at most RF_BODY_BYTES_MAX, ${config.bodyBytesMax}`,
    );
  }
  if (config.hasKnownToken && config.corsOrigins.includes("*"))
    problem(
      "RF_CORS_ORIGINS",
      "*",
      `some origins only, because every web page knows the token ${KNOWN_TOKEN}. Or set RF_BEARER_TOKENS to tokens of your own`,
    );
  const largestEntry = config.bodyBytesMax + ENTRY_OVERHEAD_BYTES_MAX;
  if (config.segmentBytes < largestEntry) {
    problem(
      "RF_SEGMENT_BYTES",
      config.segmentBytes,
      `at least RF_BODY_BYTES_MAX and 128 KiB, ${largestEntry}`,
    );
  }
  if (config.inflightBytesMax < config.bodyBytesMax) {
    problem(
      "RF_INFLIGHT_BYTES",
      config.inflightBytesMax,
      `at least RF_BODY_BYTES_MAX, ${config.bodyBytesMax}`,
    );
  }
  const { bytesMax, partitionBytesMax } = config.rocket;
  if (partitionBytesMax > bytesMax) {
    problem("RF_ROCKET_PARTITION_BYTES", partitionBytesMax, `at most RF_ROCKET_BYTES, ${bytesMax}`);
  }
  for (const [one, other] of [
    ["RF_TLS_CERT", "RF_TLS_KEY"],
    ["RF_TLS_KEY", "RF_TLS_CERT"],
  ] as const) {
    if (values[one] !== undefined && values[other] === undefined) {
      problem(other, "", `not set, but ${one} requires it`);
    }
  }
  return problems;
}

/** Finds settings that need more memory than the machine has. */
function tooMuchMemory(config: Config, memoryBytes: number): ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  const bytesMax = Math.floor((memoryBytes / 4) * 3);
  if (config.keyBytesMax > bytesMax) {
    problems.push({
      variable: "RF_KV_BYTES",
      value: String(config.keyBytesMax),
      range: `at most ${bytesMax}: three quarters of the ${memoryBytes} bytes of memory`,
    });
  }
  const keysMax = Math.floor(bytesMax / KEY_BYTES_MIN);
  if (config.keysMax > keysMax) {
    problems.push({
      variable: "RF_SHARED_ENTRIES",
      value: String(config.keysMax),
      range: `at most ${keysMax}: each key takes at least ${KEY_BYTES_MIN} bytes, and three quarters of the ${memoryBytes} bytes of memory are available`,
    });
  }
  return problems;
}

function problemOf(variable: Variable, value: string, message: string): ConfigProblem {
  const { range, isSecret = false, isExplained = false } = specOf(variable);
  return {
    variable,
    // The error message says what is wrong with a secret setting, but never shows its value.
    value: isSecret ? "(not shown)" : value,
    range: isExplained ? `${range} (${message})` : range,
  };
}

/** A cluster that has taken its secret from its tokens loses it when they become users. */
function secretlessNotices({ cluster, users }: Config): ConfigNotice[] {
  if (cluster === undefined || users.length === 0) return [];
  if (cluster.tls !== undefined || cluster.secret !== undefined || cluster.isInsecure) return [];
  const message =
    "The nodes do not authenticate each other, because the cluster's secret never follows from users: set RF_HA_SECRET or RF_HA_TLS";
  return [{ level: "warn", event: "no_cluster_secret", fields: { variable: "RF_USERS", message } }];
}

/** A host on which the node listens for clients: one that other machines can reach, if there is any. */
function widestHostOf({ httpHost, kafka }: Config): string {
  const hosts = [httpHost, ...(kafka?.listeners ?? []).map(({ host }) => host)];
  return hosts.find((host) => !isLoopback(host)) ?? hosts[1] ?? httpHost;
}

const knownTokenProblem = (host: string): ConfigProblem => ({
  variable: "RF_BEARER_TOKENS",
  value: "",
  range: `tokens of your own, because the node listens on ${host} and the token ${KNOWN_TOKEN} is publicly known. RF_HTTP_INSECURE=1 allows this for a container whose port is published on 127.0.0.1 only`,
});

function knownTokenNotice(host: string): ConfigNotice {
  return isLoopback(host)
    ? {
        level: "warn",
        event: "default_token",
        fields: {
          message: `The publicly known token ${KNOWN_TOKEN} is valid, so the node serves only this machine: set RF_BEARER_TOKENS to serve others`,
          host,
        },
      }
    : {
        level: "warn",
        event: "default_token_on_network",
        fields: {
          message: `ANYONE WHO REACHES ${host} CAN READ AND WRITE EVERYTHING WITH THE TOKEN ${KNOWN_TOKEN}: set RF_BEARER_TOKENS`,
          host,
        },
      };
}

/** Whether a command that writes a data directory compresses its files. A node refuses an invalid value; here it counts as off. */
export const compressesFiles = (env: Readonly<Record<string, string | undefined>>): boolean =>
  v.safeParse(ConfigSchema.entries.RF_COMPRESS_FILES, env["RF_COMPRESS_FILES"] || undefined)
    .output === true;
