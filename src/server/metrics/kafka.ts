// The Prometheus series of the Kafka listener.

import type { Metric } from "prom-client";
import type { KafkaStats } from "../kafka/mod.ts";
import { counter, counters, gauge, type Sample } from "./series.ts";

const labelled = (
  label: string,
  counts: ReadonlyMap<string | number, number> = new Map(),
): Sample[] => Array.from(counts, ([key, value]) => ({ value, labels: { [label]: key } }));

/** The metrics of the Kafka listener. They stay 0 while it is off. */
export const kafkaMetrics = (stats: KafkaStats | undefined): Metric[] => [
  gauge(
    "ayder_kafka_connections",
    "Open connections of Kafka clients.",
    () => stats?.connections ?? 0,
  ),
  gauge(
    "ayder_kafka_waiting_connections",
    "Connections that wait for memory, the log, a rate limit or their turn.",
    () => stats?.waiting ?? 0,
  ),
  counters("ayder_kafka_requests_total", "Requests of Kafka clients, by api.", () =>
    labelled("api", stats?.requests),
  ),
  counters("ayder_kafka_relayed_requests_total", "Admin requests passed on, by outcome.", () =>
    labelled("outcome", stats?.relayed),
  ),
  counters("ayder_kafka_refused_batches_total", "Batches that got an error, by its number.", () =>
    labelled("error", stats?.refused),
  ),
  counters(
    "ayder_kafka_produced_records_total",
    "Records of valid batches, by their form in the log: whole or converted.",
    () => labelled("form", stats?.forms),
  ),
  counter(
    "ayder_kafka_compression_input_bytes_total",
    "Bytes of fetched records before their compression.",
    () => stats?.compression.inputBytes ?? 0,
  ),
  counter(
    "ayder_kafka_compression_output_bytes_total",
    "Bytes of fetched records after their compression.",
    () => stats?.compression.outputBytes ?? 0,
  ),
  counter(
    "ayder_kafka_shared_fetch_bytes_total",
    "Bytes of fetched records that were already converted for another reader.",
    () => stats?.sharedBytes ?? 0,
  ),
  counters("ayder_kafka_logins_total", "Logins and renewals that succeeded, by mechanism.", () =>
    labelled("mechanism", stats?.logins.accepted),
  ),
  counters(
    "ayder_kafka_failed_logins_total",
    "Logins and renewals that failed, by mechanism.",
    () => labelled("mechanism", stats?.logins.refused),
  ),
  counters(
    "ayder_kafka_closed_connections_total",
    "Connections that the node closed, by reason.",
    () => labelled("reason", stats?.closed),
  ),
];
