// Topics as Kafka's clients see them: without rocket topics, and with an id of 16 bytes.

import type { Broker, TopicView } from "../../engine/broker/mod.ts";
import { int32At } from "./wire/reader.ts";

/** Whether Kafka's clients see a topic. */
export const isListed = (topic: TopicView): boolean => topic.mode !== "rocket";

/** The topic with this name, if Kafka's clients see it. */
export function listedTopic(broker: Broker, name: string): TopicView | undefined {
  const topic = broker.topic(name);
  return topic !== undefined && isListed(topic) ? topic : undefined;
}

/** The topic with this name, if Kafka's clients see it and it has this partition. */
export function topicWith(broker: Broker, name: string, partition: number): TopicView | undefined {
  const topic = listedTopic(broker, name);
  return topic !== undefined && partition >= 0 && partition < topic.partitions ? topic : undefined;
}

/** A topic's id: the id of the cluster, with the topic's number in its last four bytes. */
export function topicIdOf(broker: Broker, topicId: number): Uint8Array {
  const id = Buffer.alloc(16, broker.logId, "hex");
  id.writeUInt32BE(topicId, 12);
  return id;
}

/** Returns a function that finds the listed topic with an id. */
export function topicFinder(broker: Broker): (id: Uint8Array) => TopicView | undefined {
  return (id) => {
    const topic = broker.topicById(int32At(id, 12) >>> 0);
    if (topic === undefined || !isListed(topic)) return undefined;
    return Buffer.compare(id, topicIdOf(broker, topic.id)) === 0 ? topic : undefined;
  };
}
