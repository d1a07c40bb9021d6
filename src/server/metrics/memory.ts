// Metrics of the memory budget: what each owner takes and may take, and the total of the node and its query processes.

import type { Metric } from "prom-client";
import type { MemoryPlan } from "../../base/config/mod.ts";
import { collector } from "../../base/lib/runtime/collector.ts";
import type { NodeProbe } from "../../engine/broker/mod.ts";
import type { HttpServer } from "../http/mod.ts";
import type { KafkaStats } from "../kafka/mod.ts";
import type { BucketSources } from "./bucket.ts";
import { counter, counters, gauge, gauges, type Sample } from "./series.ts";

interface MemorySources {
  readonly memoryPlan: MemoryPlan;
  readonly http: Pick<HttpServer, "probe">;
  readonly kafka?: Pick<KafkaStats, "parkedBytes" | "keptBytes" | "idleBytes"> | undefined;
  readonly bucket?: BucketSources | undefined;
  readonly node: () => Pick<NodeProbe, "memory">;
}

const byOwner = (bytes: Readonly<Record<string, number>>): Sample[] =>
  Object.entries(bytes).map(([owner, value]) => ({ value, labels: { owner } }));

/** Creates the Prometheus metrics of the memory budget. */
export const memoryMetrics = ({
  node,
  http,
  kafka,
  bucket,
  memoryPlan,
}: MemorySources): Metric[] => [
  gauges("ayder_memory_bytes", "Memory by owner; other is the runtime and its garbage.", () => {
    const { replyBytes, inflightBytes, decodedBytes, queries } = http.probe;
    const { nodeBytes, bytes } = queries.memory();
    const { cacheBytes = 0, roundBytes = 0, backupBytes = 0 } = bucket?.status ?? {};
    const counted = {
      ...node().memory(),
      replies: replyBytes,
      requests: inflightBytes + decodedBytes,
      bucket: cacheBytes + roundBytes + backupBytes,
      kafka_input: kafka?.parkedBytes ?? 0,
      kafka_buffers: kafka?.idleBytes() ?? 0,
      kafka_waiting: kafka?.keptBytes() ?? 0,
    };
    // Owners also count pages that they have not touched yet, so their sum can exceed the memory of the process.
    const other = Object.values(counted).reduce((rest, owned) => rest - owned, nodeBytes);
    return byOwner({ ...counted, other: Math.max(0, other), queries: bytes });
  }),
  gauges("ayder_memory_allowed_bytes", "Memory that each owner can reach.", () =>
    byOwner({ ...memoryPlan.shares, queries: http.probe.queries.memory().bytesMax }),
  ),
  gauge("ayder_memory_used_bytes", "Private memory of the node and its query processes.", () => {
    const { nodeBytes, bytes } = http.probe.queries.memory();
    return nodeBytes + bytes;
  }),
  counters(
    "ayder_memory_gate_steps_total",
    "Steps of large work, by event: begun, delayed or refused.",
    () =>
      Object.entries(http.probe.memoryGate.counts).map(([event, value]) => ({
        value,
        labels: { event },
      })),
  ),
  gauge(
    "ayder_memory_gate_waiting",
    "Steps of large work that wait.",
    () => http.probe.memoryGate.waiting,
  ),
  counter(
    "ayder_gc_pauses_total",
    "Garbage collections that the node has started on its main thread.",
    () => collector()?.counts.pauses ?? 0,
  ),
  counter(
    "ayder_gc_pause_seconds_total",
    "The time of those collections.",
    () => (collector()?.counts.pausedMs ?? 0) / 1000,
  ),
  gauge(
    "ayder_gc_pause_max_seconds",
    "The longest of those collections.",
    () => (collector()?.counts.longestMs ?? 0) / 1000,
  ),
  counter(
    "ayder_code_drops_total",
    "Collections that also had to drop the compiled code.",
    () => collector()?.counts.codeDrops ?? 0,
  ),
  gauge(
    "ayder_memory_limit_bytes",
    "Memory of the machine, or the limit of the container.",
    () => memoryPlan.limitBytes,
  ),
];
