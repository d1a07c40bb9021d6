// Closes topics, and says what would keep a topic from ending, by a closing or by its expiry.
//
// A closing is one command, which can share its entry with the topic's last records. The leader refuses records from the moment
// at which it adds that command (`Topic.refusesRecords`). Readers learn of it when it is applied (`Topic.end`).

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { putCommand } from "../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { FEATURE } from "../../base/model/features.ts";
import type { KeyedCommand } from "../../base/model/keyed-commands.ts";
import { TOPIC_END_BYTES, topicEndSet } from "../../base/model/topic-end.ts";
import type { Replica } from "../replica/mod.ts";
import {
  noSuchTopic,
  offsetMismatch,
  sumOf,
  type Topic,
  type TopicsState,
  UNLIMITED,
} from "../topics/mod.ts";
import { defaultLettersOf } from "./queues/dead-letter-topic.ts";
import { hasWaitingLetters } from "./queues/letter-owners.ts";
import { settled } from "./settled.ts";

/** Why a topic cannot have an end of any kind; undefined if it can. @param act Completes "it cannot …". */
export function endRefusal(
  { state }: Pick<Replica, "state">,
  { name, mode }: Pick<Topic, "name" | "mode">,
  act: string,
): Refusal | undefined {
  if (mode !== "sealed")
    return refuse("invalid_parameter", `Topic ${name} is kept in memory only: it cannot ${act}`);
  if (state.featureLevel >= FEATURE.topicEnds) return undefined;
  return refuse(
    "invalid_parameter",
    `Topic ${name} cannot ${act} below feature level ${FEATURE.topicEnds}: upgrade every member of the cluster`,
  );
}

/** What the end of a topic would strand, as it completes "it …"; undefined if nothing. Unapplied entries count. */
export function obstacleOf({ state, appliedIndex }: Replica, topic: Topic): string | undefined {
  const { id, name, nextOffset } = topic;
  const [own] = state.queues.all(id);
  if (own !== undefined) return `has the work queue ${own.group}`;
  if (state.schedules.unfiredCountOf(id) > 0) return "has schedules or timers";
  const sender = state.queues.sendingTo(name);
  if (sender !== undefined)
    return `takes the dead letters of the work queue ${sender.group} of ${sender.topicName}`;
  // Letters outlast their queue. Only the default topic still shows whose they are.
  for (const letters of [topic, state.byName(defaultLettersOf(name))])
    if (letters !== undefined && hasLetters(state, letters))
      return `has dead letters in ${letters.name}`;
  if (topic.writtenOffset.some((end, partition) => end !== nextOffset[partition]))
    return "has an open transaction";
  return topic.claimedIndex > appliedIndex
    ? "is just getting a work queue, a schedule or a transaction"
    : undefined;
}

/** Whether a topic is a default dead-letter topic, and has letters that wait for a redrive. */
function hasLetters(state: TopicsState, topic: Topic): boolean {
  if (!topic.name.endsWith(defaultLettersOf("")) || topic.rule.ttlMs !== UNLIMITED) return false;
  return hasWaitingLetters(state, topic);
}

/** Why a topic cannot be closed now; undefined if it can, or is closed. */
export function closingRefusal(replica: Replica, topic: Topic): Refusal | undefined {
  if (topic.refusesRecords) return undefined;
  const obstacle = obstacleOf(replica, topic);
  return endRefusal(replica, topic, "be closed") ?? (obstacle ? inUse(topic, obstacle) : undefined);
}

/** The refusal of a closing that would strand something. */
export const inUse = ({ name }: Topic, obstacle: string): Refusal =>
  refuse("topic_in_use", `Topic ${name} cannot be closed: it ${obstacle}`, { topic: name });

/** The command which says that a topic has had no record since `quietMs`, up to the last one in the leader's log. */
export const quietCommand = (topic: Topic, quietMs: number): KeyedCommand =>
  topicEndSet(topic.id, {
    isClosed: topic.refusesRecords,
    offsetSum: sumOf(topic.reservedOffset),
    quietMs,
  });

/** Adds the closing of a topic to the change being written, which has reserved `TOPIC_END_BYTES`, after the topic's records. */
export function addClosing({ batcher }: Replica, topic: Topic): void {
  if (topic.refusesRecords) return;
  topic.refusesRecords = true;
  const command = quietCommand(topic, batcher.timestampMs);
  batcher.addCommand((writer) => putCommand(writer, command));
}

/**
 * Closes a topic without a record. Closing it again changes nothing.
 * @param expectedOffset The number of records that the topic must have had, in all its partitions.
 */
export function closeTopic(
  replica: Replica,
  name: string,
  expectedOffset?: number,
): Promise<Result<undefined, Refusal>> {
  const { callbacks, gate, state, writes } = replica;
  const answer = (refusal?: Refusal): Promise<Result<undefined, Refusal>> =>
    Promise.resolve(refusal === undefined ? succeed(undefined) : fail(refusal));
  if (gate.refusal !== undefined) return answer(gate.refusal);
  const topic = state.byName(name);
  if (topic === undefined || topic.isBeingDeleted) return answer(noSuchTopic(name));
  const next = sumOf(topic.reservedOffset);
  const refusal =
    (expectedOffset ?? next) === next
      ? closingRefusal(replica, topic)
      : offsetMismatch(expectedOffset as number, next);
  if (refusal !== undefined || topic.refusesRecords) return settled(replica, () => answer(refusal));
  writes.together(TOPIC_END_BYTES, () => addClosing(replica, topic));
  return callbacks.wait(writes.openIndex, undefined);
}
