// The kinds of problems, and those that a node finds in itself and in the members of its cluster.

import type { MemberView, Problem, Resources } from "../../base/model/vitals.ts";
import type { Broker } from "../../engine/broker/mod.ts";

/** The most problems of topics that the monitor keeps, and the most that a reply lists. */
export const PROBLEMS_MAX = 200;

/** The severity of each kind of problem, and its place in the documentation. */
export const KINDS = {
  no_leader: ["critical", "operating/cluster#failures-and-their-symptoms"],
  node_down: ["critical", "operating/cluster#restart-a-failed-node"],
  node_behind: ["warning", "operating/cluster#failures-and-their-symptoms"],
  node_not_ready: ["critical", "operating/recovery#the-node-runs-and-is-not-ready"],
  disk_full: ["critical", "operating/sizing#disk-full"],
  disk_too_small: ["critical", "operating/recovery#a-node-has-no-room-to-catch-up"],
  disk_short: ["warning", "operating/sizing#how-much-space-a-node-needs"],
  disk_slow: ["warning", "operating/cluster#slow-disks-and-write-latency"],
  memory_short: ["warning", "operating/memory#out-of-memory-oom"],
  memory_filling: ["warning", "operating/memory#when-the-pool-is-full"],
  memory_full: ["critical", "operating/memory#when-the-pool-is-full"],
  memory_below_leader: ["warning", "operating/memory#set-the-memory-limit"],
  idempotency_window_short: ["warning", "operating/memory#idempotency-keys"],
  keys_over_budget: ["warning", "guides/keys#when-the-key-value-store-is-full"],
  table_full: ["warning", "operating/monitoring#shared-limits"],
  listener_missing: ["warning", "integrations/kafka#several-listeners"],
  records_damaged: ["critical", "operating/recovery#data-corruption-the-log-is-damaged"],
  records_missing: ["critical", "operating/recovery#records-are-missing-from-the-log"],
  certificate_expired: ["critical", "operating/tls#renew-expired-certificates"],
  certificate_expiring: ["warning", "operating/tls#renew-certificates"],
  renewal_refused: ["warning", "operating/tls#reload-the-configuration-without-a-restart"],
  users_differ: ["warning", "operating/tls#revoke-access-or-a-leaked-token"],
  oidc_keys_failing: ["warning", "operating/security#signing-keys-jwks"],
  consumer_stopped: ["warning", "operating/monitoring#consumer-lag-stopped-and-slow-consumers"],
  lag_growing: ["warning", "operating/monitoring#consumer-lag-stopped-and-slow-consumers"],
  reader_lost_records: ["critical", "guides/topics#readers-that-retention-has-passed"],
  idle_groups: ["warning", "guides/topics#idle-groups"],
  queue_stuck: ["warning", "operating/monitoring#stuck-jobs"],
  transaction_open: ["warning", "operating/monitoring#consumers-get-no-messages-open-transactions"],
  duplicates_differ: ["warning", "guides/durability#idempotency-retry-without-duplicates"],
  dead_letters: ["warning", "guides/queues#dead-jobs-and-the-dead-letter-queue-dlq"],
  queue_blocked: ["critical", "guides/queues#retries-and-backoff-when-a-job-or-worker-fails"],
  dead_jobs_near_limit: ["warning", "guides/queues#queues-that-can-lose-jobs"],
  retention_blocked: ["warning", "guides/queues#retention-delete-finished-jobs"],
  jobs_at_risk: ["warning", "guides/queues#queues-that-can-lose-jobs"],
  jobs_dropped: ["warning", "guides/queues#queues-that-can-lose-jobs"],
  jobs_lost: ["critical", "guides/queues#queues-that-can-lose-jobs"],
  log_clock_ahead: ["warning", "operating/cluster#clocks-and-clock-skew"],
  schedule_refused: ["critical", "guides/webhooks#missed-and-refused-firings"],
  writes_refused: ["warning", "integrations/senders#when-events-are-refused-or-left-out"],
  hook_refusing: ["warning", "guides/webhooks#when-a-hook-refuses"],
  hook_memory_short: ["warning", "guides/webhooks#duplicate-webhooks"],
  bucket_unreachable: ["critical", "operating/backup#when-the-bucket-fails"],
  bucket_owner_unclear: ["warning", "operating/backup#conflicts-over-a-folder"],
  bucket_fenced: ["critical", "operating/backup#conflicts-over-a-folder"],
  backup_late: ["warning", "operating/backup#when-the-bucket-fails"],
  backup_broken: ["critical", "operating/backup#when-the-bucket-fails"],
  checkpoint_late: ["warning", "operating/backup#when-the-bucket-fails"],
  bucket_upload_failing: ["critical", "operating/backup#when-the-bucket-fails"],
  bucket_upkeep_failing: ["warning", "operating/backup#when-the-bucket-fails"],
  bucket_credentials_failing: ["warning", "operating/backup#when-the-bucket-fails"],
  packs_archived: ["critical", "operating/backup#when-the-bucket-fails"],
  bucket_backlog: ["warning", "operating/backup#when-the-bucket-fails"],
  packs_missing: ["critical", "operating/backup#lifecycle-rules-and-what-cannot-be-undone"],
} as const;

/** What a problem is about. */
export type Subject = Pick<Problem, "node" | "topic" | "group" | "queue" | "scope">;

/** Makes a problem of a kind. */
export function problem(code: keyof typeof KINDS, subject: Subject, message: string): Problem {
  const [severity, docs] = KINDS[code];
  return { code, severity, message, docs, ...subject };
}

/** An outage gives hundreds of queues a warning. They must not push the one that announces a loss off the list. */
const rankOf = ({ severity, code }: Problem): number =>
  severity === "critical" ? 2 : Number(code === "dead_jobs_near_limit");

/** Sorts the most urgent problems first, and keeps the order otherwise. */
export const worstFirst = (problems: readonly Problem[]): Problem[] =>
  problems.toSorted((a, b) => rankOf(b) - rankOf(a));

/** A number with its noun: 1 job, 1,200 jobs. `Intl` would load its tables into the node for this. */
export const counted = (count: number, one: string, many = `${one}s`): string =>
  `${String(count).replace(/\B(?=(\d{3})+$)/g, ",")} ${count === 1 ? one : many}`;

const NAME_CHARS_MAX = 100;

/** A name that a client has chosen, cut to a length that suits a message. */
export const shortened = (name: string): string =>
  name.length > NAME_CHARS_MAX ? `${name.slice(0, NAME_CHARS_MAX).toWellFormed()}…` : name;

/** A size in MiB or GiB. */
export const size = (bytes: number): string =>
  bytes < 2 ** 30 ? `${Math.round(bytes / 2 ** 20)} MiB` : `${(bytes / 2 ** 30).toFixed(1)} GiB`;

/** A time in seconds, minutes or hours. */
export function duration(ms: number): string {
  if (ms < 120_000) return counted(Math.ceil(ms / 1000), "second");
  if (ms < 7_200_000) return counted(Math.floor(ms / 60_000), "minute");
  return counted(Math.floor(ms / 3_600_000), "hour");
}

/** What a node knows of itself. */
export interface NodeReadings extends Resources {
  readonly node: string;
  readonly wallMs: number;
  readonly reserveBytes: number;
  /** The disk space that reclaiming is about to free. */
  readonly reclaimableBytes?: number;
  /** The disk space for which a re-sync or a repair waits. */
  readonly lackingBytes?: number;
  /** What `quarantine/` takes of its disk meanwhile. */
  readonly quarantinedBytes?: number;
  /** Its longest recent wait for an fsync, finished or not. */
  readonly diskWaitMs?: number;
  /** The `diskWriteMs` of its peers. */
  readonly peersWriteMs?: readonly number[];
  readonly damagedFiles: number;
  readonly missingRecords?: number;
  /** Whether its keys exceed its own `RF_KV_BYTES` or `RF_SHARED_ENTRIES`. */
  readonly hasTooManyKeys?: boolean;
}

const DAY_MS = 86_400_000;
const CERTIFICATE_DAYS_MIN = 14;
const MEMORY_SHARE_MAX = 0.85;
const DISK_WAIT_MS_MAX = 1000;
/** A disk is slow if its writes take at least this long, and so many times as long as those of half of its peers. */
const DISK_WRITE_MS_MAX = 100;
const DISK_WRITE_FACTOR_MAX = 5;
const FREE_SHARE_MIN = 0.05;

/** Continues "The disk is slow:"; undefined if it is not. */
function slownessOf({
  diskWaitMs = 0,
  diskWriteMs = 0,
  peersWriteMs = [],
}: NodeReadings): string | undefined {
  if (diskWaitMs >= DISK_WAIT_MS_MAX)
    return `a write has waited ${(diskWaitMs / 1000).toFixed(1)} s for it`;
  const usualMs =
    peersWriteMs.toSorted((a, b) => a - b)[(peersWriteMs.length - 1) >> 1] ?? Infinity;
  return diskWriteMs >= Math.max(DISK_WRITE_MS_MAX, DISK_WRITE_FACTOR_MAX * usualMs)
    ? `its writes take ${Math.round(diskWriteMs)} ms, and those of its peers ${Math.ceil(usualMs)} ms`
    : undefined;
}

/** The problems that a node has by itself. Its report takes them to the other nodes. */
export function* problemsOfNode(readings: NodeReadings): Iterable<Problem> {
  const { node, diskFreeBytes = Infinity, reserveBytes, memoryBytes, memoryBytesMax } = readings;
  const { reclaimableBytes = 0 } = readings;
  const coming = reclaimableBytes < 2 ** 20 ? "" : `, and ${size(reclaimableBytes)} to reclaim`;
  const free = `${size(diskFreeBytes)} free${coming}`;
  if ((readings.lackingBytes ?? 0) > 0) {
    const lacking = size(Math.ceil((readings.lackingBytes ?? 0) / 2 ** 20) * 2 ** 20);
    const { quarantinedBytes = 0 } = readings;
    const held = quarantinedBytes > 0 ? `, and quarantine/ holds ${size(quarantinedBytes)}` : "";
    const message = `Node ${node} cannot copy the cluster's data: its disk lacks ${lacking}${held}.`;
    yield problem("disk_too_small", { node }, message);
  }
  if (diskFreeBytes < reserveBytes)
    yield problem(
      "disk_full",
      { node },
      `The disk of ${node} is full (${free}), so it takes no records.`,
    );
  else if (diskFreeBytes < Math.max(2 * reserveBytes, FREE_SHARE_MIN * readings.diskBytes))
    yield problem("disk_short", { node }, `The disk of ${node} has only ${free}.`);
  const slowness = slownessOf(readings);
  if (slowness !== undefined)
    yield problem("disk_slow", { node }, `The disk of ${node} is slow: ${slowness}.`);
  if (memoryBytes > MEMORY_SHARE_MAX * memoryBytesMax) {
    const used = `${size(memoryBytes)} of its ${size(memoryBytesMax)}`;
    yield problem("memory_short", { node }, `Node ${node} uses ${used} of memory.`);
  }
  if (readings.hasTooManyKeys === true)
    yield problem(
      "keys_over_budget",
      { node },
      `Node ${node} holds more keys than its RF_KV_BYTES or RF_SHARED_ENTRIES allows.`,
    );
  if (readings.damagedFiles > 0) {
    const files = counted(readings.damagedFiles, "file");
    yield problem("records_damaged", { node }, `Node ${node} has damaged records in ${files}.`);
  }
  if ((readings.missingRecords ?? 0) > 0) {
    const records = counted(readings.missingRecords ?? 0, "record");
    yield problem("records_missing", { node }, `The log of ${node} lacks ${records}.`);
  }
  const days = ((readings.certificateEndsMs ?? Infinity) - readings.wallMs) / DAY_MS;
  if (days <= 0)
    yield problem("certificate_expired", { node }, `A certificate of ${node} has expired.`);
  else if (days < CERTIFICATE_DAYS_MIN) {
    const left = counted(Math.ceil(days), "day");
    yield problem(
      "certificate_expiring",
      { node },
      `A certificate of ${node} expires within ${left}.`,
    );
  }
}

/** The problem of a node that has dropped a record with a known idempotency key and other content in the last hour. */
export function* problemsOfDuplicates(node: string, broker: Broker): Iterable<Problem> {
  const { topic, atMs } = broker.producer.differing;
  if (broker.now() - atMs > DAY_MS / 24) return;
  const message = `A record for ${topic} was not stored: a record with other content had the same idempotency key.`;
  yield problem("duplicates_differ", { node, topic }, message);
}

/** The problem of a leader whose clock is far behind the log's. */
export function* problemsOfClock(node: string, broker: Broker): Iterable<Problem> {
  const seconds = Math.round(broker.clockAheadMs() / 1000);
  const message = `The log's clock is ${seconds} s ahead of that of ${node}. Check its time: timers may fire early, and schedules run at half speed.`;
  if (seconds > 0) yield problem("log_clock_ahead", { node }, message);
}

/** The problem of a node that cannot load the keys of OpenID Connect. */
export function* problemsOfIssuer(node: string, trouble: string | undefined): Iterable<Problem> {
  const message = `Node ${node} cannot load the keys of RF_OIDC_JWKS: ${trouble}`;
  if (trouble !== undefined) yield problem("oidc_keys_failing", { node }, message);
}

/** The problems of members that are down or behind. */
export function* problemsOfMembers(members: readonly MemberView[]): Iterable<Problem> {
  for (const { nodeId: node, state, lagEntries = 0 } of members) {
    if (state === "down") yield problem("node_down", { node }, `Node ${node} is down or cut off.`);
    if (state !== "behind") continue;
    const entries = counted(lagEntries, "log entry", "log entries");
    yield problem("node_behind", { node }, `Node ${node} is ${entries} behind the leader.`);
  }
}
