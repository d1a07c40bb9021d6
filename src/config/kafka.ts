// The settings of the Kafka listener.

import { hostname } from "node:os";
import type { ClusterConfig } from "./cluster.ts";
import type { Settings } from "./schema.ts";

const PORT_DEFAULT = 9092;
/** Kafka's default of `socket.request.max.bytes`. Clients assume it, because no request tells them the limit. */
const PRODUCE_BYTES_DEFAULT = 104_857_600;

/** Where the Kafka listener listens, and how clients reach it. */
export interface KafkaConfig {
  readonly host: string;
  /** 0 selects a free port. */
  readonly port: number;
  readonly advertisedHost: string;
  /** Undefined: the port on which it listens. */
  readonly advertisedPort: number | undefined;
  /** Number of partitions of a topic that a Kafka client creates without naming a number. */
  readonly partitions: number;
  /** The `compression.type` of topics that set none. */
  readonly compression: "uncompressed" | "producer";
  /** The longest timeout that a producer may choose for its transactions. */
  readonly transactionMsMax: number;
  /** The session of a member of the consumer protocol. */
  readonly consumerSessionMs: number;
  /** Most bytes of a Produce request. */
  readonly produceBytesMax: number;
}

/** Whether a host stands for every address of the machine, so that no client can dial it. */
export const isWildcard = (host: string): boolean => host === "0.0.0.0" || host === "::";

/** The settings of the listener; undefined when it is off. */
export function kafkaOf(
  settings: Settings,
  node: {
    readonly httpHost: string;
    readonly hasKnownToken: boolean;
    readonly cluster: ClusterConfig | undefined;
    /** The settings that the operator has given. */
    readonly values: Readonly<Record<string, string>>;
  },
): KafkaConfig | undefined {
  const { RF_KAFKA_ADDR: address, RF_KAFKA_ADVERTISE: advertised } = settings;
  if (address === undefined) return undefined;
  const host = address.host ?? node.httpHost;
  // A node with the known token serves only its own machine, also through a container's published port.
  const anyHost = (): string =>
    httpHostOf(node.cluster) ?? (node.hasKnownToken ? "127.0.0.1" : hostname());
  return {
    host,
    port: address.port ?? PORT_DEFAULT,
    advertisedHost: advertised?.host ?? (isWildcard(host) ? anyHost() : host),
    advertisedPort: advertised?.port,
    partitions: settings.RF_KAFKA_PARTITIONS,
    compression: settings.RF_KAFKA_COMPRESSION,
    consumerSessionMs: settings.RF_KAFKA_CONSUMER_SESSION_MS,
    transactionMsMax: settings.RF_KAFKA_TRANSACTION_TIMEOUT_MAX_MS,
    produceBytesMax:
      "RF_BODY_BYTES_MAX" in node.values ? settings.RF_BODY_BYTES_MAX : PRODUCE_BYTES_DEFAULT,
  };
}

/** The host at which clients reach a member of a cluster by HTTP. */
function httpHostOf(cluster: ClusterConfig | undefined): string | undefined {
  const url = cluster?.advertiseUrl;
  if (url === undefined) return cluster?.raftHost;
  return new URL(url.includes("://") ? url : `http://${url}`).hostname.replace(/^\[|\]$/g, "");
}
