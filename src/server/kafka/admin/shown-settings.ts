// The settings of topics and of the node as Kafka's tools see them: each with the value that holds, and where it comes from.

import { RETENTION_ALL_TOPICS } from "../../../base/model/command-codec.ts";
import {
  givenSettings,
  type NamedSettings,
  namedRule,
  TOPIC_SETTINGS,
} from "../../../engine/topics/mod.ts";
import type { Call } from "../api.ts";

/** Kafka's numbers for where a value comes from, and for the types of values. */
const SOURCE = { topic: 1, cluster: 3, node: 4, fallback: 5 } as const;
const TYPE = { boolean: 1, string: 2, int: 3, long: 5, double: 6, list: 7 } as const;

const MESSAGE_BYTES = "max.message.bytes";

/** The names under which Kafka's brokers have the defaults of topics, where these are not `log.` and the topic's name. */
const NODE_NAMES: ReadonlyMap<string, string> = new Map([
  ["delete.retention.ms", "log.cleaner.delete.retention.ms"],
  ["file.delete.delay.ms", "log.segment.delete.delay.ms"],
  ["flush.messages", "log.flush.interval.messages"],
  ["flush.ms", "log.flush.interval.ms"],
  ["max.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms"],
  [MESSAGE_BYTES, "message.max.bytes"],
  ["min.cleanable.dirty.ratio", "log.cleaner.min.cleanable.ratio"],
  ["min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"],
  ["segment.index.bytes", "log.index.size.max.bytes"],
  ["segment.jitter.ms", "log.roll.jitter.ms"],
  ["segment.ms", "log.roll.ms"],
]);
/** Kafka's brokers have no default under these names, so it is no synonym. */
const WITHOUT_DEFAULT = /^log\.(?:roll|roll\.jitter|retention|flush\.interval)\.ms$/;
const SAME_NAME = /^(?:compression|errors|follower|leader|max|min|remote|unclean)\./;
const nodeNameOf = (name: string): string =>
  NODE_NAMES.get(name) ?? (SAME_NAME.test(name) ? name : `log.${name}`);
const SETTINGS = Array.from(TOPIC_SETTINGS, ([name, { type, fallback }]) => {
  const nodeName = nodeNameOf(name);
  return { name, type, fallback, nodeName, hasDefault: !WITHOUT_DEFAULT.test(nodeName) };
});

interface Value {
  readonly name: string;
  readonly value: string;
  readonly source: number;
}

/** A setting in a reply. */
export interface Shown extends Value {
  readonly type: number;
  readonly isReadOnly?: boolean;
  /** The values that it has at each level, the topic's first. */
  readonly synonyms: readonly Value[];
}

/** Every setting of a topic, with its present value. */
export const shownSettings = (call: Call, topicId: number): Shown[] =>
  shownWith(
    call,
    givenSettings(call.broker.topicSettings(topicId), call.broker.retention(topicId)),
  );

/** Every setting of a topic for which `own` are set. */
export function shownWith({ broker, serving }: Call, own: NamedSettings): Shown[] {
  const common = namedRule(broker.retention(RETENTION_ALL_TOPICS));
  const { messageBytesMax } = serving.config;
  return SETTINGS.map(({ name, type, fallback, nodeName, hasDefault }) => {
    const isSize = name === MESSAGE_BYTES;
    const otherwise = isSize ? `${messageBytesMax}` : fallback;
    const synonyms: Value[] = [{ name: nodeName, value: otherwise, source: SOURCE.fallback }];
    const [forAll, given] = [common[name], own[name]];
    if (forAll !== undefined)
      synonyms.unshift({ name: nodeName, value: forAll, source: SOURCE.cluster });
    if (given !== undefined) synonyms.unshift({ name, value: given, source: SOURCE.topic });
    const { value, source } = synonyms[0] as Value;
    if (!hasDefault) synonyms.pop();
    const isCapped = isSize && Number(value) > messageBytesMax;
    return { name, value: isCapped ? otherwise : value, source, type: TYPE[type], synonyms };
  });
}

/** The settings of this node, with the defaults of topics. They change only with its configuration. */
export function nodeSettings(call: Call): Shown[] {
  const { config } = call.serving;
  const own = [
    ["auto.create.topics.enable", config.createsTopics, TYPE.boolean],
    ["default.replication.factor", call.broker.kafkaBrokers.numbers().brokers.length, TYPE.int],
    ["delete.topic.enable", true, TYPE.boolean],
    ["num.partitions", config.kafka?.partitions, TYPE.int],
    [
      "socket.request.max.bytes",
      Math.min(config.kafka?.produceBytesMax ?? Infinity, config.inflightBytesMax),
      TYPE.int,
    ],
    ["group.consumer.session.timeout.ms", config.kafka?.consumerSessionMs, TYPE.int],
    ["group.initial.rebalance.delay.ms", config.kafka?.firstRebalanceMs, TYPE.int],
    ["transaction.max.timeout.ms", config.kafka?.transactionMsMax, TYPE.int],
  ] as const;
  const ofTopics = shownWith(call, {}).map(
    ({ name, value, type }) => [nodeNameOf(name), value, type] as const,
  );
  return [...own, ...ofTopics].map(([name, value, type]) => {
    const shown = { name, value: `${value}`, source: SOURCE.node };
    return { ...shown, type, isReadOnly: true, synonyms: [shown] };
  });
}
