// The settings, queues and schedules that the intact commands behind a repair's cut have changed. A repair only reports them.

import { decodeText } from "../../base/lib/codecs/bytes.ts";
import { RETENTION_ALL_PARTITIONS, RETENTION_ALL_TOPICS } from "../../base/model/command-codec.ts";
import { isShortKey } from "../../base/model/fired-timers.ts";
import type { QueueSettings } from "../../base/model/queue.ts";
import { decodeRow, encodeRow } from "../../base/model/schedule.ts";
import { shownSettings } from "../../base/model/shown-queue.ts";
import { shownDefinition, shownRecord } from "../../base/model/shown-schedule.ts";
import type { BehindCut } from "../log/mod.ts";
import {
  NO_RULE,
  NO_SETTINGS,
  namedRule,
  parseSettings,
  type RetentionRule,
  type Topic,
  type TopicSettings,
  type TopicsState,
  UNLIMITED,
} from "../topics/mod.ts";

/** An intact change that the cut drops. */
export interface DroppedChange {
  readonly kind: "retention" | "settings" | "closing" | "queue" | "schedule";
  /** `*` for the retention of all topics. */
  readonly topic: string;
  readonly partition?: number;
  /** Of a queue or a schedule. */
  readonly name?: string;
  /** What it had become, in the fields of the HTTP API; null if it was deleted. */
  readonly value: object | null;
}

/** A topic as a repair and its reload leave it. */
export type ReportedTopic = Pick<Topic, "id" | "name" | "partitions" | "settings">;

/** The record of a larger schedule is not listed, because the manifest stores the report. */
const LISTED_ROW_BYTES_MAX = 2048;

/** The newest known settings: those behind the cut, or else those of the state at the cut. */
export class LaterSettings {
  /** The topics that existed at the log's end. The reload creates `recovered-N` for one whose name is lost or taken. */
  readonly topics: readonly ReportedTopic[];
  readonly #state: TopicsState;
  readonly #behind: BehindCut;

  constructor(state: TopicsState, behind: BehindCut) {
    this.#state = state;
    this.#behind = behind;
    const recovered = [...behind.topics]
      .filter(([id, { partitions }]) => partitions > 0 && state.byId(id) === undefined)
      .map(([id, { partitions }]) => ({
        id,
        name: `recovered-${id}`,
        partitions,
        settings: NO_SETTINGS,
      }));
    this.topics = [...state.topics(), ...recovered].filter(
      ({ id }) => !behind.topics.get(id)?.isDeleted,
    );
  }

  /** Like `TopicsState.ruleAt`. */
  ruleAt(topic: ReportedTopic | undefined, partition: number | undefined): RetentionRule {
    const rules = this.#behind.topics.get(topic?.id ?? RETENTION_ALL_TOPICS)?.rules;
    const { ttlMs, maxBytes } =
      rules?.get(partition ?? RETENTION_ALL_PARTITIONS) ?? this.#ruleAtCut(topic, partition);
    return { ttlMs, maxBytes };
  }

  #ruleAtCut(topic: ReportedTopic | undefined, partition: number | undefined): RetentionRule {
    const known = topic && this.#state.byId(topic.id);
    if (topic === undefined || known !== undefined) return this.#state.ruleAt(known, partition);
    // A topic's rule is lost with its creation, and the rule for all topics must not stand in for it.
    const isLost = partition === undefined && !this.#behind.topics.get(topic.id)?.created;
    return isLost ? { ttlMs: UNLIMITED, maxBytes: UNLIMITED } : NO_RULE;
  }

  settingsOf({ id, settings }: ReportedTopic): TopicSettings {
    const text = this.#behind.topics.get(id)?.configured?.text;
    return text === undefined ? settings : parseSettings(decodeText(text));
  }

  /** The settings of a topic's queues, by their names. */
  queuesOf({ id }: ReportedTopic): ReadonlyMap<string, QueueSettings> {
    const { topics, deletedQueues } = this.#behind;
    const all = [...this.#state.queues.all(id), ...(topics.get(id)?.queues.values() ?? [])];
    return new Map(
      all.filter((one) => !deletedQueues.has(one.id)).map((one) => [one.group, one.settings]),
    );
  }

  /** What differs from the state at the cut. Schedules come last, because there can be very many. */
  *dropped(): Generator<DroppedChange> {
    for (const topic of this.topics) {
      yield* this.#droppedRules(topic);
      const { named } = this.settingsOf(topic);
      if (differs(named, topic.settings.named))
        yield { kind: "settings", topic: topic.name, value: named };
      if (this.#behind.topics.get(topic.id)?.isClosed && !this.#state.byId(topic.id)?.end?.isClosed)
        yield { kind: "closing", topic: topic.name, value: { closed: true } };
      yield* this.#droppedQueues(topic);
    }
    yield* this.#droppedRules(undefined);
    for (const topic of this.topics) yield* this.#droppedSchedules(topic);
  }

  *#droppedRules(topic: ReportedTopic | undefined): Generator<DroppedChange> {
    for (const [at, rule] of this.#behind.topics.get(topic?.id ?? RETENTION_ALL_TOPICS)?.rules ??
      []) {
      const partition = at === RETENTION_ALL_PARTITIONS ? undefined : at;
      const value = namedRule(rule);
      if (differs(value, namedRule(this.#ruleAtCut(topic, partition))))
        yield {
          kind: "retention",
          topic: topic?.name ?? "*",
          ...(partition !== undefined && { partition }),
          value,
        };
    }
  }

  *#droppedQueues({ id, name: topic }: ReportedTopic): Generator<DroppedChange> {
    const { queues } = this.#state;
    const { topics, deletedQueues } = this.#behind;
    const later = [...(topics.get(id)?.queues.values() ?? [])].filter(
      (one) => !deletedQueues.has(one.id),
    );
    for (const { id: queueId, group: name } of queues.all(id))
      if (
        deletedQueues.has(queueId) ||
        later.some((one) => one.group === name && one.id !== queueId)
      )
        yield { kind: "queue", topic, name, value: null };
    for (const { id: queueId, group: name, settings } of later)
      if (differs(settings, queues.byId(queueId)?.settings))
        yield { kind: "queue", topic, name, value: shownSettings(settings) };
  }

  /** A firing is no change. A schedule that has ended earlier than it would at the cut counts as deleted. */
  *#droppedSchedules({ id, name: topic }: ReportedTopic): Generator<DroppedChange> {
    for (const { key, row } of this.#behind.topics.get(id)?.schedules.values() ?? []) {
      if (isShortKey(key)) continue;
      const before = this.#state.schedules.get(id, key);
      const definition = definitionOf(row);
      if (definition === definitionOf(before)) continue;
      if (definition === undefined && !differs(timesOf(row), timesOf(before))) continue;
      const value = row === undefined || definition === undefined ? null : shownRow(row);
      yield { kind: "schedule", topic, name: decodeText(key), value };
    }
  }
}

const differs = (one: object | undefined, other: object | undefined): boolean =>
  JSON.stringify(one) !== JSON.stringify(other);

/** A schedule without its progress; undefined if it fires no more. */
function definitionOf(row: Uint8Array | undefined): string | undefined {
  const schedule = row && decodeRow(row);
  return schedule?.record && encodeRow({ ...schedule, dueMs: 0, lastMs: 0, late: 0 }).toHex();
}

function timesOf(row: Uint8Array | undefined): object | undefined {
  const schedule = row && decodeRow(row);
  return schedule && [schedule.timing, schedule.untilMs];
}

function shownRow(row: Uint8Array): object {
  const schedule = decodeRow(row);
  const record = row.length <= LISTED_ROW_BYTES_MAX ? schedule.record : undefined;
  return {
    ...shownDefinition(schedule),
    ...(record ? shownRecord(record) : { record_omitted: true }),
  };
}
