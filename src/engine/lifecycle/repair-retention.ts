// Stops retention and compaction in a log that a repair cuts. A lost entry may have lengthened any limit, so the older one
// could delete intact records at the next start.

import { ByteWriter } from "../../base/lib/codecs/bytes.ts";
import {
  type ControlCommand,
  RETENTION_ALL_PARTITIONS,
  RETENTION_ALL_TOPICS,
} from "../../base/model/command-codec.ts";
import { hourOf, putGroupPositioned } from "../../base/model/group-commands.ts";
import { topicConfigured } from "../../base/model/keyed-commands.ts";
import type { QueueSettings } from "../../base/model/queue.ts";
import {
  type NamedSettings,
  namedRule,
  type RetentionRule,
  settingsTextOf,
  type TopicsState,
  UNLIMITED,
} from "../topics/mod.ts";
import type { LaterSettings, ReportedTopic } from "./repair-settings.ts";

/** A setting that the operator must check and set again. In `settings`, an empty value is the default. */
export type RetentionStep =
  | {
      readonly kind: "queue";
      readonly topic: string;
      readonly group: string;
      readonly settings: QueueSettings;
    }
  | { readonly kind: "topic"; readonly topic: string; readonly settings: NamedSettings }
  | {
      readonly kind: "rule";
      readonly topic: string;
      readonly partition?: number;
      readonly rule: RetentionRule;
    };

/** A compacted topic keeps its policy, which Kafka Connect checks, and which shields it from the rule for all topics. */
const PAUSED_COMPACTION: NamedSettings = {
  "min.compaction.lag.ms": `${UNLIMITED}`,
  "delete.retention.ms": `${UNLIMITED}`,
};

/** The commands after which nothing deletes a record. An explicit "no limit" stays. */
export function* retentionOff(state: TopicsState): Generator<ControlCommand> {
  yield* ruleOff(
    RETENTION_ALL_TOPICS,
    RETENTION_ALL_PARTITIONS,
    state.ruleAt(undefined, undefined),
  );
  for (const { id, rule, partitionRules, settings } of state.topics()) {
    yield* ruleOff(id, RETENTION_ALL_PARTITIONS, rule);
    for (const [partition, own] of partitionRules) yield* ruleOff(id, partition, own);
    if (!settings.isCompacted) continue;
    const paused = { ...settings.named, ...settings.notes, ...PAUSED_COMPACTION };
    yield topicConfigured(id, settingsTextOf(settings.partitioner, paused));
  }
}

function* ruleOff(
  topicId: number,
  partition: number,
  rule: RetentionRule,
): Generator<ControlCommand> {
  const lifted = (limit: number): number => (limit === UNLIMITED ? limit : 0);
  const [ttlMs, maxBytes] = [lifted(rule.ttlMs), lifted(rule.maxBytes)];
  if (ttlMs !== rule.ttlMs || maxBytes !== rule.maxBytes)
    yield { kind: "retentionSet", topicId, partition, ttlMs, maxBytes };
}

/** The encoded commands that count every group as used now. Without its later commits, a busy group could expire as idle. */
export function* groupsRenewed(state: TopicsState, nowMs: number): Generator<Uint8Array> {
  for (const { id } of state.topics())
    for (const { partition, name, committedOffset } of state.groups.slots(id, undefined)) {
      const writer = new ByteWriter(64);
      const note = state.groups.notes.get(id, partition, name);
      putGroupPositioned(writer, id, partition, committedOffset, name, hourOf(nowMs), note);
      yield writer.written();
    }
}

/** The newest values that are known, in a safe order: whatever protects records comes before the rule that it overrides. */
export function retentionSteps(later: LaterSettings): RetentionStep[] {
  const { topics } = later;
  return [
    ...topics.flatMap((topic) => queueSteps(topic, later)),
    ...topics.flatMap((topic) => partitionSteps(topic, later)),
    ...topics.flatMap((topic) => topicSteps(topic, later)),
    ...ruleSteps({ topic: "*" }, later.ruleAt(undefined, undefined)),
  ];
}

/** The topics that the rule for all topics will limit. An unreadable entry may have given any of them a rule of its own. */
export function governedTopics(later: LaterSettings): string[] {
  const all = later.ruleAt(undefined, undefined);
  const isGoverned = (topic: ReportedTopic): boolean => {
    const own = later.ruleAt(topic, undefined);
    return (all.ttlMs > 0 && own.ttlMs === 0) || (all.maxBytes > 0 && own.maxBytes === 0);
  };
  return later.topics
    .filter((topic) => !later.settingsOf(topic).isKept && isGoverned(topic))
    .map(({ name }) => name);
}

const queueSteps = (topic: ReportedTopic, later: LaterSettings): RetentionStep[] =>
  [...later.queuesOf(topic)]
    .filter(([, { isRetaining }]) => isRetaining)
    .map(([group, settings]) => ({ kind: "queue", topic: topic.name, group, settings }));

function partitionSteps(topic: ReportedTopic, later: LaterSettings): RetentionStep[] {
  // A later policy without `delete` has ended these rules, and is itself set only afterwards.
  if (later.settingsOf(topic).isKept && !topic.settings.isKept) return [];
  return Array.from({ length: topic.partitions }).flatMap((_, partition) =>
    ruleSteps({ topic: topic.name, partition }, later.ruleAt(topic, partition)),
  );
}

const ruleSteps = (
  place: { readonly topic: string; readonly partition?: number },
  rule: RetentionRule,
): RetentionStep[] => (rule.ttlMs + rule.maxBytes > 0 ? [{ kind: "rule", ...place, rule }] : []);

function topicSteps(topic: ReportedTopic, later: LaterSettings): RetentionStep[] {
  const { named, isCompacted, isKept } = later.settingsOf(topic);
  const settings: Record<string, string> = { ...namedRule(later.ruleAt(topic, undefined)) };
  if (isCompacted || topic.settings.isCompacted) {
    settings["cleanup.policy"] = named["cleanup.policy"] ?? "delete";
    for (const name of Object.keys(PAUSED_COMPACTION)) settings[name] = named[name] ?? "";
  }
  // The command line cannot set an empty policy, which keeps everything.
  if (isKept && !isCompacted)
    Object.assign(settings, namedRule({ ttlMs: UNLIMITED, maxBytes: UNLIMITED }));
  return Object.keys(settings).length > 0 ? [{ kind: "topic", topic: topic.name, settings }] : [];
}
