// The settings, queues and schedules that the intact commands behind a repair's cut have changed. A repair only reports them.

import { decodeText } from "../../base/lib/bytes.ts";
import { RETENTION_ALL_PARTITIONS, RETENTION_ALL_TOPICS } from "../../base/model/command-codec.ts";
import { isFired, isShortKey } from "../../base/model/fired-timers.ts";
import type { QueueSettings } from "../../base/model/queue.ts";
import { decodeRow, encodeRow } from "../../base/model/schedule.ts";
import { shownSettings } from "../../base/model/shown-queue.ts";
import type { BehindCut } from "../log/mod.ts";
import {
  namedRule,
  parseSettings,
  type RetentionRule,
  type Topic,
  type TopicSettings,
  type TopicsState,
} from "../topics/mod.ts";

/** An intact change that the cut drops. */
export interface DroppedChange {
  readonly kind: "retention" | "settings" | "queue" | "schedule";
  /** `*` for the retention of all topics. */
  readonly topic: string;
  readonly partition?: number;
  /** Of a queue or a schedule. */
  readonly name?: string;
  /** What it had become; null if it was deleted. */
  readonly value: object | null;
}

/** The newest known settings: those behind the cut, or else those of the state at the cut. */
export class LaterSettings {
  readonly #state: TopicsState;
  readonly #behind: BehindCut;

  constructor(state: TopicsState, behind: BehindCut) {
    this.#state = state;
    this.#behind = behind;
  }

  /** Like `TopicsState.ruleAt`. */
  ruleAt(topic: Topic | undefined, partition: number | undefined): RetentionRule {
    const rules = this.#behind.topics.get(topic?.id ?? RETENTION_ALL_TOPICS)?.rules;
    const { ttlMs, maxBytes } =
      rules?.get(partition ?? RETENTION_ALL_PARTITIONS) ?? this.#state.ruleAt(topic, partition);
    return { ttlMs, maxBytes };
  }

  settingsOf({ id, settings }: Topic): TopicSettings {
    const text = this.#behind.topics.get(id)?.configured?.text;
    return text === undefined ? settings : parseSettings(decodeText(text));
  }

  /** The settings of a topic's queues, by their names. */
  queuesOf({ id }: Topic): ReadonlyMap<string, QueueSettings> {
    const { topics, deletedQueues } = this.#behind;
    const all = [...this.#state.queues.all(id), ...(topics.get(id)?.queues.values() ?? [])];
    return new Map(
      all.filter((one) => !deletedQueues.has(one.id)).map((one) => [one.group, one.settings]),
    );
  }

  /** What differs from the state at the cut. Schedules come last, because there can be very many. */
  *dropped(): Generator<DroppedChange> {
    yield* this.#droppedRules(undefined);
    for (const topic of this.#state.topics()) {
      yield* this.#droppedRules(topic);
      const { named } = this.settingsOf(topic);
      if (differs(named, topic.settings.named))
        yield { kind: "settings", topic: topic.name, value: named };
      yield* this.#droppedQueues(topic);
    }
    for (const topic of this.#state.topics()) yield* this.#droppedSchedules(topic);
  }

  *#droppedRules(topic: Topic | undefined): Generator<DroppedChange> {
    for (const [at, rule] of this.#behind.topics.get(topic?.id ?? RETENTION_ALL_TOPICS)?.rules ??
      []) {
      const partition = at === RETENTION_ALL_PARTITIONS ? undefined : at;
      const value = namedRule(rule);
      if (differs(value, namedRule(this.#state.ruleAt(topic, partition))))
        yield {
          kind: "retention",
          topic: topic?.name ?? "*",
          ...(partition !== undefined && { partition }),
          value,
        };
    }
  }

  *#droppedQueues(topic: Topic): Generator<DroppedChange> {
    const { queues } = this.#state;
    const later = this.queuesOf(topic);
    for (const name of new Set([
      ...queues.all(topic.id).map(({ group }) => group),
      ...later.keys(),
    ])) {
      const settings = later.get(name);
      if (differs(settings, queues.byName(topic.id, name)?.settings))
        yield {
          kind: "queue",
          topic: topic.name,
          name,
          value: settings ? shownSettings(settings) : null,
        };
    }
  }

  /** A firing is no change of a schedule. */
  *#droppedSchedules({ id, name: topic }: Topic): Generator<DroppedChange> {
    for (const { key, row } of this.#behind.topics.get(id)?.schedules.values() ?? []) {
      if (isShortKey(key) || (row !== undefined && isFired(row))) continue;
      if (definitionOf(row) === definitionOf(this.#state.schedules.get(id, key))) continue;
      const schedule = row && decodeRow(row);
      const value = schedule ? { ...schedule.timing, paused: schedule.isPaused === true } : null;
      yield { kind: "schedule", topic, name: decodeText(key), value };
    }
  }
}

const differs = (one: object | undefined, other: object | undefined): boolean =>
  JSON.stringify(one) !== JSON.stringify(other);

const definitionOf = (row: Uint8Array | undefined): string | undefined =>
  row === undefined || isFired(row)
    ? undefined
    : encodeRow({ ...decodeRow(row), dueMs: 0, lastMs: 0, late: 0 }).toHex();
