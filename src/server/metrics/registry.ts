// Defines all Prometheus series of the node. The reference lists them with their help texts.

import { Registry } from "prom-client";
import type { MemoryPlan } from "../../base/config/mod.ts";
import { type Every, ownTimer } from "../../base/lib/runtime/periodic.ts";
import type { Shares } from "../../base/model/shares.ts";
import type { NodeProbe } from "../../engine/broker/mod.ts";
import type { HttpServer } from "../http/mod.ts";
import type { KafkaStats } from "../kafka/mod.ts";
import { type BucketSources, bucketMetrics } from "./bucket.ts";
import { groupLagParts } from "./group-lag.ts";
import { hookMetrics } from "./hooks.ts";
import { kafkaMetrics } from "./kafka.ts";
import { memoryMetrics } from "./memory.ts";
import { type OidcSource, oidcMetrics } from "./oidc.ts";
import { processMetrics } from "./process.ts";
import { type QueueSample, queueMetrics } from "./queues.ts";
import { refusalMetrics } from "./refusals.ts";
import { scheduleMetrics } from "./schedules.ts";
import { counter, counters, gauge, gauges, histograms, type Sample } from "./series.ts";
import { shareMetrics } from "./shares.ts";

/** The components whose counters are read at each Prometheus scrape. */
export interface MetricsSources {
  readonly version: string;
  readonly memoryPlan: MemoryPlan;
  readonly issuer?: OidcSource | undefined;
  readonly shares: Shares;
  readonly mapped?: { readonly bytes: number } | undefined;
  /** The timer that samples the delay of the event loop. */
  readonly every?: Every;
  readonly http: Pick<HttpServer, "probe">;
  /** Undefined while the Kafka listener is off. */
  readonly kafka?: KafkaStats | undefined;
  readonly bucket?: BucketSources | undefined;
  /** Returns the statistics of the node's current replica. */
  readonly node: () => Omit<NodeProbe, "cluster">;
  /** Certificate files that the node uses, and when the first certificate in each file expires. */
  readonly certificates: () => readonly { readonly path: string; readonly endsMs: number }[];
}

/** Renders the text of a Prometheus scrape. */
export interface Metrics {
  /** Reads all counters, and yields them in the Prometheus text format. A part is made only when it is asked for. */
  parts(): AsyncIterable<string>;
}

/** Limits on the number of Prometheus series that a node exports. */
export interface SeriesLimits {
  /** Maximum number of topics that have Prometheus series of their own. All other topics share one series. */
  readonly topicsMax: number;
  /** Maximum number of series for single partitions of consumer groups. Each other group has one series. */
  readonly groupsMax: number;
}

/** Creates the metrics of a node. */
export function createMetrics(sources: MetricsSources, limits: SeriesLimits): Metrics {
  const registry = new Registry();
  let queues: readonly QueueSample[] = [];
  const metrics = [
    gauges("ayder_build_info", "Version of the node; always 1.", () => [
      { value: 1, labels: { version: sources.version, runtime: `bun ${Bun.version}` } },
    ]),
    ...httpMetrics(sources),
    ...kafkaMetrics(sources.kafka),
    ...queryMetrics(sources),
    ...topicMetrics(sources, limits),
    ...groupMetrics(sources),
    ...queueMetrics(() => queues),
    ...scheduleMetrics(() => sources.node().schedules()),
    ...keyMetrics(sources),
    ...hookMetrics(sources.http),
    ...refusalMetrics(sources.http),
    ...oidcMetrics(sources.issuer),
    ...memoryMetrics(sources),
    ...shareMetrics(sources.shares),
    ...logMetrics(sources),
    ...compactionMetrics(sources),
    ...compressionMetrics(sources),
    ...writeMetrics(sources),
    ...raftMetrics(sources),
    ...rocketMetrics(sources),
    ...backupMetrics(sources),
    ...bucketMetrics(sources.bucket),
    ...certificateMetrics(sources),
    ...processMetrics(sources.every ?? ownTimer),
  ];
  for (const metric of metrics) registry.registerMetric(metric);
  return {
    async *parts() {
      // All series of a queue show the same moment.
      queues = [...sources.node().queues()];
      yield await registry.metrics();
      yield* groupLagParts(sources.node().groups(), limits.groupsMax);
    },
  };
}

/** Metrics of the processes that run queries, joins and SQL statements. */
const queryMetrics = ({ http }: MetricsSources) => [
  gauge(
    "ayder_query_processes",
    "Processes that run queries or wait for the next one.",
    () => http.probe.queries.processes,
  ),
  counter(
    "ayder_queries_total",
    "Queries, joins and SQL statements.",
    () => http.probe.queries.queries,
  ),
  counters("ayder_queries_interrupted_total", "Queries that were ended early, by reason.", () =>
    Object.entries(http.probe.queries.interrupted).map(([reason, value]) => ({
      value,
      labels: { reason },
    })),
  ),
];

const httpMetrics = ({ http }: MetricsSources) => [
  counters(
    "ayder_http_requests_total",
    "Requests answered, by method, route and status.",
    function* samples() {
      for (const { method, route, byStatus } of http.probe.routes) {
        for (let status = 100; status < byStatus.length; status++) {
          const value = byStatus[status] ?? 0;
          if (value > 0) yield { value, labels: { method, route, status } };
        }
      }
    },
  ),
  histograms(
    "ayder_http_request_duration_seconds",
    "Time from the headers of a request to its reply, by method and route.",
    1,
    function* read() {
      for (const { method, route, latency } of http.probe.routes) {
        if (latency.count > 0) yield { histogram: latency, labels: { method, route } };
      }
    },
  ),
  gauge("ayder_http_connections", "Open connections, approximately.", () => http.probe.connections),
  gauge("ayder_http_threads", "Running HTTP threads.", () => http.probe.threads),
  gauge("ayder_http_tail_readers", "Open streams.", () => http.probe.tailReaders),
  gauge("ayder_http_long_polls", "Reads that wait for a record.", () => http.probe.longPolls),
  gauge(
    "ayder_http_queries",
    "Running queries, joins and SQL statements.",
    () => http.probe.streams,
  ),
  gauge(
    "ayder_http_waiting_writes",
    "Writes that wait for their confirmation.",
    () => http.probe.waitingWrites,
  ),
  gauge(
    "ayder_http_inflight_bytes",
    "Bytes of request bodies held.",
    () => http.probe.inflightBytes,
  ),
  gauge(
    "ayder_http_reply_bytes",
    "Bytes of replies that clients have not read yet.",
    () => http.probe.replyBytes,
  ),
  counter(
    "ayder_http_readers_cut_off_total",
    "Readers that read nothing and were disconnected to free memory for others.",
    () => http.probe.readersCutOff,
  ),
  counters(
    "ayder_http_forwarded_total",
    "Requests sent to the leader, by result: answered, unreachable or unknown.",
    () =>
      Object.entries(http.probe.forwarded ?? {}).map(([result, value]) => ({
        value,
        labels: { result },
      })),
  ),
];

type Traffic = ReturnType<HttpServer["probe"]["traffic"]>;

/** Yields one metric sample per topic up to the series limit, and one for all other topics together, to keep a scrape small. */
function* perTopic(
  { http, node }: MetricsSources,
  topicsMax: number,
  read: (traffic: Traffic) => number,
): Iterable<Sample> {
  let shown = 0;
  const { traffic, trafficTotal } = http.probe;
  // With the deleted topics, so that the sum does not fall whenever one expires.
  let others = read(trafficTotal);
  for (const { id, name } of node().topics()) {
    if (shown++ === topicsMax) break;
    const value = read(traffic(id));
    others -= value;
    yield { value, labels: { topic: name } };
  }
  // The label value `*`, which stands for all other topics, is not a valid topic name, so it cannot collide with a real topic.
  if (shown > topicsMax && others > 0) yield { value: others, labels: { topic: "*" } };
}

const topicMetrics = (sources: MetricsSources, { topicsMax }: SeriesLimits) => [
  counter(
    "ayder_topics_expired_total",
    "Topics that this node has deleted by their expiry, as the leader.",
    () => sources.node().expiredTopics,
  ),
  counters("ayder_topic_records_in_total", "Records appended.", () =>
    perTopic(sources, topicsMax, ({ recordsIn }) => recordsIn),
  ),
  counters("ayder_topic_in_bytes_total", "Bytes appended.", () =>
    perTopic(sources, topicsMax, ({ bytesIn }) => bytesIn),
  ),
  counters("ayder_topic_records_out_total", "Records sent to readers.", () =>
    perTopic(sources, topicsMax, ({ recordsOut }) => recordsOut),
  ),
  counters("ayder_topic_out_bytes_total", "Bytes of values sent to readers.", () =>
    perTopic(sources, topicsMax, ({ bytesOut }) => bytesOut),
  ),
];

const groupMetrics = ({ node }: MetricsSources) => [
  gauge("ayder_groups", "Groups, counted per partition.", () => node().groupCounts().groups),
  gauge("ayder_group_members", "Members of groups.", () => node().groupCounts().members),
  gauge(
    "ayder_kafka_groups",
    "Groups with members that use Kafka's protocol.",
    () => node().groupCounts().kafka.groups,
  ),
  gauge(
    "ayder_kafka_group_members",
    "Members of groups that use Kafka's protocol.",
    () => node().groupCounts().kafka.members,
  ),
  gauge(
    "ayder_kafka_consumer_protocol_members",
    "Members of Kafka groups that use group.protocol=consumer.",
    () => node().groupCounts().kafka.consumers,
  ),
  counter(
    "ayder_kafka_rebalances_total",
    "Completed rebalances of Kafka groups.",
    () => node().groupCounts().kafka.rebalances,
  ),
  gauge(
    "ayder_kafka_transactional_ids",
    "Transactional ids that the node remembers.",
    () => node().kafkaTransactions().ids,
  ),
  gauge(
    "ayder_kafka_open_transactions",
    "Open transactions of Kafka producers.",
    () => node().kafkaTransactions().open,
  ),
  gauge(
    "ayder_kafka_transaction_hold_seconds",
    "Age of the oldest open transaction that holds readers back.",
    () => node().transactionHoldMs() / 1000,
  ),
  counter(
    "ayder_kafka_transactional_id_evictions_total",
    "Transactional ids that the leader forgot within seven days of their last use, because there were too many.",
    () => node().kafkaTransactions().evictedIds,
  ),
  gauge(
    "ayder_kafka_transaction_ranges",
    "Ranges of offsets that belong to open and aborted transactions.",
    () => node().kafkaTransactions().ranges,
  ),
  counters(
    "ayder_kafka_transactions_total",
    "Ended transactions of Kafka producers, by outcome.",
    () =>
      Object.entries(node().kafkaTransactions().ended).map(([outcome, value]) => ({
        value,
        labels: { outcome },
      })),
  ),
  gauge(
    "ayder_group_memory_bytes",
    "Memory that groups take.",
    () => node().groupCounts().memoryBytes,
  ),
  counter(
    "ayder_groups_expired_total",
    "Groups that expired because they were not used, counted per partition.",
    () => node().groupCounts().expired,
  ),
];

const keyMetrics = ({ node }: MetricsSources) => [
  gauge("ayder_keys", "Keys that have a value.", () => node().keys().keys),
  gauge("ayder_key_bytes", "Bytes of keys and values.", () => node().keys().bytes),
  gauge(
    "ayder_key_memory_bytes",
    "Memory that keys take, including the free space in their pages.",
    () => node().keys().memoryBytes,
  ),
  gauge(
    "ayder_keys_over_budget",
    "1 if the node holds more keys than its own RF_KV_BYTES or RF_SHARED_ENTRIES allows.",
    () => Number(node().keys().isOverBudget),
  ),
  gauge("ayder_key_tombstones", "Tombstones of deleted keys.", () => node().keys().tombstones),
  gauge("ayder_key_namespaces", "Namespaces of keys.", () => node().keys().namespaces),
  counter("ayder_keys_expired_total", "Keys that have expired.", () => node().keys().expired),
];

/** Metrics of the log files and their background maintenance. */
const logMetrics = ({ node, mapped }: MetricsSources) => [
  gauge(
    "ayder_turn_longest_seconds",
    "The longest turn of the replica since the last scrape.",
    () => node().takeWorstTurnMs() / 1000,
  ),
  gauge(
    "ayder_retention_overdue_seconds",
    "Longest time for which records have been readable past their ttl_ms; a few seconds are normal.",
    () => node().log().overdueMs / 1000,
  ),
  gauges("ayder_disk_info", "How writes reach the disk; always 1.", () => [
    { value: 1, labels: { disk: node().log().disk } },
  ]),
  counters("ayder_scrubbed_segments_total", "Sealed segments verified by the scrub.", () => [
    { value: node().log().scrubbed, labels: {} },
  ]),
  gauge(
    "ayder_damaged_segments",
    "Files of the log with damaged records, which are not repaired yet.",
    () => node().log().damagedSegments,
  ),
  gauge(
    "ayder_missing_records",
    "Offsets of durable topics that are not deleted, and that no file of the log has.",
    () => node().log().missingRecords,
  ),
  counter(
    "ayder_rebuilt_files_total",
    "Indexes and deltas that were written anew, because they were damaged or missing.",
    () => node().log().rebuiltFiles,
  ),
  counter(
    "ayder_log_read_bytes_total",
    "Bytes that readers of records have read from the log's files.",
    () => node().log().readBytes,
  ),
  counter(
    "ayder_mmap_read_bytes_total",
    "Bytes that were read through mmap.",
    () => mapped?.bytes ?? 0,
  ),
  gauge("ayder_segments", "Files of the log.", () => node().log().segments),
  gauge("ayder_segment_bytes", "Bytes of the log's files.", () => node().log().segmentBytes),
  gauge(
    "ayder_archives",
    "Archive files, which hold records moved out of full log files.",
    () => node().log().archives,
  ),
  gauge(
    "ayder_log_scattered_bytes",
    "Uncompressed bytes of full log files whose records wait to be sorted by partition.",
    () => node().log().sorting.scatteredBytes,
  ),
  counter(
    "ayder_sorted_segments_total",
    "Log files whose records were sorted by partition.",
    () => node().log().sorting.segments,
  ),
  gauge(
    "ayder_log_live_bytes",
    "Uncompressed bytes of full log files and archives that are still needed.",
    () => node().log().liveBytes,
  ),
  gauge(
    "ayder_log_dead_bytes",
    "Uncompressed bytes of full log files and archives that are no longer needed.",
    () => node().log().deadBytes,
  ),
  gauge(
    "ayder_log_reclaimable_bytes",
    "Disk space that reclaiming is about to free.",
    () => node().log().reclaimableBytes,
  ),
  gauge("ayder_erasure_running", "1 while the node erases deleted data for an operator.", () =>
    Number(node().log().isErasing),
  ),
  counter("ayder_reclaim_runs_total", "Reclaim runs.", () => node().log().reclaimRuns),
  counter(
    "ayder_reclaimed_files_total",
    "Files that reclaiming removed.",
    () => node().log().reclaimedFiles,
  ),
  counter(
    "ayder_reclaimed_bytes_total",
    "Bytes that reclaiming freed.",
    () => node().log().reclaimedBytes,
  ),
  counter(
    "ayder_rewrite_failures_total",
    "Rewrites of log files whose new file came back damaged.",
    () => node().log().rewriteFailures,
  ),
];

const compactionMetrics = ({ node }: MetricsSources) => [
  counter(
    "ayder_compaction_passes_total",
    "Passes over the compacted topics.",
    () => node().log().keys.passes,
  ),
  counter(
    "ayder_compaction_removed_records_total",
    "Records of compacted topics that were removed.",
    () => node().log().keys.records,
  ),
  counter(
    "ayder_compaction_removed_bytes_total",
    "Bytes by which passes over the compacted topics shrank files.",
    () => node().log().keys.bytes,
  ),
  gauge(
    "ayder_compaction_waiting_partitions",
    "Partitions whose tombstones stay until every member has removed the records that they delete.",
    () => node().log().keys.waitingPartitions,
  ),
  gauge(
    "ayder_log_compacted_index",
    "Last index that was removed from the log; 0 while the log is complete.",
    () => node().log().compactedIndex,
  ),
  gauges(
    "ayder_log_held_bytes",
    "Bytes of the log that stay for a holder: follower, transfer, bucket or watch.",
    () =>
      node()
        .holds()
        .map(({ holder, nodeId = "", bytes }) => ({
          value: bytes,
          labels: { holder, node: nodeId },
        })),
  ),
];

/** Metrics of the compression of sealed files. */
const compressionMetrics = ({ node }: MetricsSources) => [
  gauge(
    "ayder_compression_saved_bytes",
    "Bytes by which compression has made the log's present files smaller.",
    () => node().log().savedBytes,
  ),
  counter(
    "ayder_compression_files_total",
    "Files that were compressed.",
    () => node().log().compression.compressed,
  ),
  counter(
    "ayder_compression_skipped_files_total",
    "Files that were left plain, because they do not shrink.",
    () => node().log().compression.incompressible,
  ),
  counter(
    "ayder_compression_failures_total",
    "Compressions that a full disk or damage has ended.",
    () => node().log().compression.failed,
  ),
  counter(
    "ayder_compression_read_blocks_total",
    "Blocks of compressed files that were decompressed for readers.",
    () => node().log().decompressedBlocks,
  ),
];

/** Metrics of free disk space and of the write path. */
const writeMetrics = ({ node }: MetricsSources) => [
  gauge(
    "ayder_disk_free_bytes",
    "Free bytes on the file system of the log.",
    () => node().log().freeBytes,
  ),
  gauge(
    "ayder_disk_wait_seconds",
    "The longest wait for an fsync of the log or the Raft state in the last 30 to 60 s, finished or not. A write is allowed 1 s for each 4 MiB first.",
    () => node().log().diskWaitMs / 1000,
  ),
  gauge(
    "ayder_disk_reserve_bytes",
    "Free bytes below which the node accepts no more records.",
    () => node().log().reserveBytes,
  ),
  gauge(
    "ayder_disk_lacking_bytes",
    "Disk space for which a re-sync or a repair waits.",
    () => node().log().lackingBytes,
  ),
  histograms(
    "ayder_log_sync_duration_seconds",
    "Time from a write's start until it is synced.",
    1e-6,
    () => [{ histogram: node().log().syncMicros, labels: {} }],
  ),
  histograms(
    "ayder_turn_duration_seconds",
    "Duration of each turn of the replica. All requests wait during a turn, and one above 250 ms is logged as slow_turn.",
    1e-6,
    () => [{ histogram: node().log().turnMicros, labels: {} }],
  ),
  histograms("ayder_log_write_bytes", "Bytes of each write to the log.", 1, () => [
    { histogram: node().log().writeBytes, labels: {} },
  ]),
  histograms("ayder_log_entry_records", "Records of each entry of the log.", 1, () => [
    { histogram: node().log().entryRecords, labels: {} },
  ]),
  gauge(
    "ayder_log_queued_entries",
    "Entries that wait for the write in flight.",
    () => node().log().queuedEntries,
  ),
  gauge(
    "ayder_log_queued_bytes",
    "Bytes that wait for the write in flight.",
    () => node().log().queuedBytes,
  ),
];

const certificateMetrics = ({ certificates }: MetricsSources) => [
  gauges(
    "ayder_certificate_end_seconds",
    "Unix time at which the first certificate of a file expires.",
    () =>
      certificates().map(({ path, endsMs }) => ({ value: endsMs / 1000, labels: { file: path } })),
  ),
];

const backupMetrics = ({ node }: MetricsSources) => [
  gauge("ayder_backups_running", "Running backups.", () => node().backups().running),
  counter(
    "ayder_backups_finished_total",
    "Backups that were completed.",
    () => node().backups().finished,
  ),
  counter(
    "ayder_backups_failed_total",
    "Backups that ended before they were complete.",
    () => node().backups().failed,
  ),
  counter("ayder_backup_bytes_total", "Bytes of backups.", () => node().backups().bytes),
];

const rocketMetrics = ({ node }: MetricsSources) => [
  gauge(
    "ayder_rocket_bytes",
    "Bytes of memory that rocket topics use.",
    () => node().rocket().bytes,
  ),
  counter(
    "ayder_rocket_evicted_records_total",
    "Records of rocket topics that were evicted for lack of memory.",
    () => node().rocket().evicted,
  ),
];

const raftMetrics = ({ node }: MetricsSources) => [
  gauge("ayder_raft_term", "Current term.", () => node().raft().term),
  gauge("ayder_raft_last_index", "Index of the newest entry.", () => node().raft().lastIndex),
  gauge(
    "ayder_raft_commit_index",
    "Index of the newest committed entry.",
    () => node().raft().commitIndex,
  ),
  gauge(
    "ayder_raft_applied_index",
    "Index of the newest applied entry.",
    () => node().raft().appliedIndex,
  ),
  gauge(
    "ayder_log_clock_offset_seconds",
    "How far timestamps of new records are ahead of the leader's clock; negative: behind it.",
    () => node().raft().clockOffsetMs / 1000,
  ),
  gauge("ayder_raft_is_leader", "1 on the leader.", () => (node().raft().isLeader ? 1 : 0)),
  gauge(
    "ayder_idempotency_keys",
    "Idempotency keys remembered.",
    () => node().raft().idempotencyKeys,
  ),
  counter(
    "ayder_idempotency_evictions_total",
    "Idempotency keys evicted before they expired, because there were too many.",
    () => node().raft().idempotencyEvictions,
  ),
  counter(
    "ayder_idempotency_renewals_total",
    "Idempotency keys that the leader wrote again to protect them from eviction by topics with more keys.",
    () => node().raft().idempotencyRenewals,
  ),
  gauge(
    "ayder_idempotent_producers",
    "Idempotent Kafka producers that the node remembers, counted once for each partition.",
    () => node().raft().producers,
  ),
  counter(
    "ayder_idempotent_producer_evictions_total",
    "Idempotent Kafka producers that the leader forgot within 24 hours of their last batch, because there were too many.",
    () => node().raft().producerEvictions,
  ),
  counter(
    "ayder_differing_duplicates_total",
    "Records that the leader dropped because their idempotency key was known, although their content differed.",
    () => node().raft().differingDuplicates,
  ),
];
