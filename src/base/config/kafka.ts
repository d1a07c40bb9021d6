// The settings of the Kafka listeners.

import { hostname } from "node:os";
import type { ClusterConfig } from "./cluster.ts";
import type { Findings } from "./findings.ts";
import { type ListenerConfig, type ListenerDefaults, listenersOf } from "./listeners.ts";
import type { Settings } from "./schema.ts";

/** Kafka's default of `socket.request.max.bytes`. Clients assume it, because no request tells them the limit. */
const PRODUCE_BYTES_DEFAULT = 104_857_600;

/** How the node serves Kafka's clients. */
export interface KafkaConfig {
  /** At least one. */
  readonly listeners: readonly ListenerConfig[];
  /** Number of partitions of a topic that a Kafka client creates without naming a number. */
  readonly partitions: number;
  /** The `compression.type` of topics that set none. */
  readonly compression: "uncompressed" | "producer";
  /** The longest timeout that a producer may choose for its transactions. */
  readonly transactionMsMax: number;
  /** How long an empty classic group waits for another member. */
  readonly firstRebalanceMs: number;
  /** The session of a member of the consumer protocol. */
  readonly consumerSessionMs: number;
  /** Most bytes of a Produce request. */
  readonly produceBytesMax: number;
}

/** The settings for Kafka's clients; undefined without a listener. @param values The settings that the operator has given. */
export function kafkaOf(
  settings: Settings,
  values: Readonly<Record<string, string>>,
  node: ListenerDefaults,
  found: Findings,
): KafkaConfig | undefined {
  // A node with the known token serves only its own machine, also through a container's published port.
  const ownName = (): string =>
    httpHostOf(node.cluster) ?? (node.hasKnownToken ? "127.0.0.1" : hostname());
  const listeners = listenersOf(settings, node, ownName, found);
  if (listeners.length === 0) return undefined;
  return {
    listeners,
    partitions: settings.RF_KAFKA_PARTITIONS,
    compression: settings.RF_KAFKA_COMPRESSION,
    firstRebalanceMs: settings.RF_GROUP_INITIAL_DELAY_MS,
    consumerSessionMs: settings.RF_KAFKA_CONSUMER_SESSION_MS,
    transactionMsMax: settings.RF_KAFKA_TRANSACTION_TIMEOUT_MAX_MS,
    produceBytesMax:
      "RF_BODY_BYTES_MAX" in values ? settings.RF_BODY_BYTES_MAX : PRODUCE_BYTES_DEFAULT,
  };
}

/** The host at which clients reach a member of a cluster by HTTP. */
function httpHostOf(cluster: ClusterConfig | undefined): string | undefined {
  const url = cluster?.advertiseUrl;
  if (url === undefined) return cluster?.raftHost;
  return new URL(url.includes("://") ? url : `http://${url}`).hostname.replace(/^\[|\]$/g, "");
}
