// The rules for the dead-letter topic of a work queue: which topic can be one, and how it escapes the retention for all topics.

import {
  type ControlCommand,
  RETENTION_ALL_PARTITIONS,
} from "../../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import {
  compactedTopic,
  isName,
  NAME_RULE,
  type Topic,
  type TopicRequest,
  type TopicsState,
  topicClosed,
  UNLIMITED,
} from "../../topics/mod.ts";

/** Whether the client of a request has a right on a topic. */
export type MayUse = (need: "write" | "full", topic: string) => boolean;

/** The name of the dead-letter topic that a topic's queues have by default. */
export const defaultLettersOf = (topic: string): string => `${topic}.dead`;

/** The request that creates a dead-letter topic, exempt from the rule for all topics. */
export const lettersTopicOf = (name: string, partitions = 1): TopicRequest => ({
  name,
  defaults: { partitions, mode: "sealed" },
  ttlMs: UNLIMITED,
  maxBytes: UNLIMITED,
});

/** Why a queue of `topic` cannot write its dead letters to `name`; undefined when it can. */
export function lettersRefusal(
  state: TopicsState,
  topic: Topic,
  name: string,
  may: MayUse,
): Refusal | undefined {
  const letters = state.byName(name);
  // The queue writes its dead letters with this right, whoever works on it.
  if (!may("write", name)) return refuse("forbidden", `The token lacks the right write on ${name}`);
  if (!isName(name)) return refuse("invalid_parameter", `The name of a topic ${NAME_RULE}`);
  if (name === topic.name)
    return refuse("invalid_parameter", "dead_letter must be another topic than that of the queue");
  if (letters?.refusesRecords === true) return topicClosed(name);
  if (letters?.settings.mayHaveHoles === true) return compactedTopic(name, "take dead letters");
  return letters?.mode === "rocket"
    ? refuse(
        "invalid_parameter",
        `Topic ${name} is kept in memory only: it cannot take dead letters`,
      )
    : undefined;
}

/** Like `lettersRefusal`, for a topic that the request does not name. Such a topic must be safe from retention, too. */
export function defaultLettersRefusal(
  state: TopicsState,
  topic: Topic,
  name: string,
  may: MayUse,
): Refusal | undefined {
  const isExposed = sparing(state.byName(name)).length > 0 && !may("full", name);
  const refusal =
    lettersRefusal(state, topic, name, may) ??
    (isExposed
      ? refuse(
          "forbidden",
          `The token lacks the right admin on ${name}, to exempt it from retention`,
        )
      : undefined);
  if (refusal === undefined) return undefined;
  const message = `Cannot use the default dead_letter topic. ${refusal.message}. Set dead_letter to another topic, or to null for none`;
  return refuse(refusal.code, message, { parameter: "dead_letter" });
}

/** The command that exempts a topic from the rule for all topics, unless it is exempt. Its own limits stay. */
export function sparing(topic: Topic | undefined): readonly ControlCommand[] {
  if (topic === undefined || topic.settings.isKept) return [];
  const { ttlMs, maxBytes } = topic.rule;
  if (ttlMs > 0 && maxBytes > 0) return [];
  const rule = { ttlMs: ttlMs || UNLIMITED, maxBytes: maxBytes || UNLIMITED };
  return [
    { kind: "retentionSet", topicId: topic.id, partition: RETENTION_ALL_PARTITIONS, ...rule },
  ];
}
