// What a replica tells its broker.

import type { Later } from "../../base/lib/runtime/later.ts";
import type { KafkaAddresses } from "../../base/model/cluster.ts";
import type { RelayMessage } from "../../base/model/relayed.ts";

/** Callbacks by which the replica notifies the broker. */
export interface ReplicaEvents {
  /** Called periodically, so that the broker can do its background work. @param isResting True for an idle log, except once a second. */
  readonly tick: (isResting: boolean, later?: Later) => void;
  /** Called in each turn, after its entries are applied and before its write is submitted. */
  readonly turn: () => void;
  /** Called when an applied log entry has created, changed or deleted a topic; not for new records. */
  readonly topicChanged: (topicId: number) => void;
  /** Called when the applied log entry at `index` has changed a namespace of keys. */
  readonly keyChanged: (namespaceId: number, index: number) => void;
  /** Called when another node has sent the names of topics that its Kafka clients want. */
  readonly topicsWanted: (names: readonly string[], partitions: number) => void;
  /** Called when another node has passed on a request of a Kafka client, or has answered one. */
  readonly relayed: (nodeId: string, message: RelayMessage) => void;
  /** Called when another node has sent the address of its Kafka listener. */
  readonly advertised: (nodeId: string, address: KafkaAddresses) => void;
}

const ignore = (): void => undefined;

/** The callbacks of a replica that has no broker. */
export const NO_EVENTS: ReplicaEvents = {
  tick: ignore,
  turn: ignore,
  topicChanged: ignore,
  keyChanged: ignore,
  advertised: ignore,
  topicsWanted: ignore,
  relayed: ignore,
};
