// A request to create a topic, and how it compares with an existing topic.

import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Partitioner } from "./names.ts";
import { givenSettings, type SettingChanges, specOf } from "./settings.ts";
import type { Topic, WriteMode } from "./topic.ts";

/** Defaults for the settings that a request to create a topic leaves out. */
export interface TopicDefaults {
  readonly partitions: number;
  readonly mode: WriteMode;
}

/** A request to create a topic. Undefined fields are not part of the request. */
export interface TopicRequest {
  readonly name: string;
  readonly partitions?: number | undefined;
  readonly mode?: WriteMode | undefined;
  /** Milliseconds for which the topic's records are kept; 0 for no limit. */
  readonly ttlMs?: number | undefined;
  readonly maxBytes?: number | undefined;
  readonly partitioner?: Partitioner | undefined;
  /** The replication factor that Kafka's clients are shown. */
  readonly replicas?: number | undefined;
  /** Settings under Kafka's names. Those of retention override `ttlMs` and `maxBytes`. */
  readonly settings?: SettingChanges | undefined;
  /** Defaults for the topic settings that the request omits. Required if `partitions` is omitted. */
  readonly defaults?: TopicDefaults;
  /** Set if a produce request names the shape of its new topic, or closes it. That needs only the right `write`. */
  readonly writer?: { readonly isAdmin: boolean } | undefined;
  /** Whether partitions are added although that breaks a promise for each key: `always`, or only that of compaction, as in Kafka. */
  readonly movesKeys?: "always" | "ifCompacted" | undefined;
  /** Whether the request to create a topic is refused when the topic exists with other settings. */
  readonly isStrict?: boolean;
  /** Refuses the request unless the topic is `missing`, is `existing`, or exists and is `smaller` than the request asks for. */
  readonly expects?: "missing" | "existing" | "smaller";
}

/** The result of a request to create a topic. */
export interface CreatedTopic {
  readonly topicId: number;
  readonly partitions: number;
  /** Whether the request created the topic; false if the topic existed already. */
  readonly created: boolean;
  /** Names of the settings in which the existing topic differs from the request to create it. */
  readonly differs: readonly string[];
  /** Why the topic has not got the partitions that the request asks for. */
  readonly warning?: string | undefined;
}

/** A setting in which an existing topic differs from a request to create it. */
interface Difference {
  /** The name of the topic setting, as the request spells it. */
  readonly setting: string;
  readonly present: number | string;
  readonly asked: number | string | undefined;
}

/** The settings in which a topic differs from a request to create it. Settings that the request omits are not compared. */
export function differencesOf(
  topic: Pick<Topic, "partitions" | "mode" | "rule" | "settings">,
  asked: TopicRequest,
): readonly Difference[] {
  const named = givenSettings(topic.settings, topic.rule);
  const settings = [
    ["partitions", topic.partitions, asked.partitions],
    ["mode", topic.mode, asked.mode],
    ["retention.ttl_ms", topic.rule.ttlMs, asked.ttlMs],
    ["retention.max_bytes", topic.rule.maxBytes, asked.maxBytes],
    ["partitioner", topic.settings.partitioner, asked.partitioner],
    ...Array.from(
      asked.settings ?? [],
      ([name, value]) =>
        [`settings.${name}`, named[name] ?? specOf(name)?.fallback ?? "", value] as const,
    ),
  ] as const;
  return settings
    .map(([setting, present, wanted]) => ({ setting, present, asked: wanted }))
    .filter(({ present, asked: wanted }) => wanted !== undefined && wanted !== present);
}

/** The error for a request to create a topic that exists with other settings, if the request demands matching settings (`isStrict`). */
export function topicExists(name: string, differences: readonly Difference[]): Refusal {
  const texts = differences.map(
    ({ setting, present, asked }) => `${setting} ${present}, not ${asked}`,
  );
  return refuse("topic_exists", `Topic ${name} exists with ${texts.join("; ")}`, {
    differs: differences.map(({ setting }) => setting).join(","),
  });
}
