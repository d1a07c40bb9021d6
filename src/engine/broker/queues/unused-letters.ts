// Deletes the default dead-letter topic that has lost its queues, if nobody has used it. A program that makes queues on throwaway topics
// would otherwise reach the limit of topics. It waits first, because a program that deletes it too expects to find it.

import { succeed } from "../../../base/lib/result.ts";
import { TOPIC_PARTITIONS_DEFAULT } from "../../../base/model/record.ts";
import type { Replica } from "../../replica/mod.ts";
import { type Topic, type TopicsState, UNLIMITED } from "../../topics/mod.ts";
import type { Controls } from "../controls.ts";
import type { BrokerTuning } from "../tuning.ts";
import { defaultLettersOf } from "./dead-letter-topic.ts";

/** Every node notes in its memory which topics may have lost a queue, and the one that leads when they are due acts on them. */
export class UnusedLetters {
  readonly #replica: Replica;
  readonly #controls: Pick<Controls, "submit">;
  /** When each topic is due, by its id and earliest first. */
  readonly #waiting = new Map<number, number>();
  #isBusy = false;

  constructor(replica: Replica, controls: Pick<Controls, "submit">, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#controls = controls;
    const { state, clock } = replica;
    state.queues.onSettingsEnd = ({ topicName, settings: { deadLetter } }) => {
      const letters = state.byName(deadLetter);
      if (letters === undefined || deadLetter !== defaultLettersOf(topicName)) return;
      this.#waiting.delete(letters.id);
      this.#waiting.set(letters.id, clock.monotonicMs() + tuning.unusedLettersMs);
    };
  }

  /** Takes the due topics one at a time, so that they leave room for the changes of clients. */
  tick(): void {
    if (this.#waiting.size === 0) return;
    const { state, clock, isLeading } = this.#replica;
    for (const [id, dueMs] of this.#waiting) {
      if (this.#isBusy || dueMs > clock.monotonicMs()) return;
      this.#waiting.delete(id);
      const letters = state.byId(id);
      if (isLeading && letters && isUnused(state, letters)) this.#delete(letters);
    }
  }

  #delete(letters: Topic): void {
    const { state, logger } = this.#replica;
    this.#isBusy = true;
    void this.#controls
      .submit(() => {
        if (!isUnused(state, letters)) return { answer: succeed(false) };
        letters.isBeingDeleted = true;
        const command = { kind: "topicDeleted", topicId: letters.id } as const;
        return { commands: [command], outcome: () => succeed(true) };
      })
      .then((deleted) => {
        if (deleted.ok && deleted.value)
          logger.info("unused_topic_deleted", { topic: letters.name });
        this.#isBusy = false;
        this.tick();
      });
  }
}

/** Whether a dead-letter topic is still as a new queue creates it, and no queue names it. */
const isUnused = (state: TopicsState, topic: Topic): boolean =>
  state.byId(topic.id) === topic &&
  topic.mode === "sealed" &&
  topic.partitions === TOPIC_PARTITIONS_DEFAULT &&
  topic.reservedOffset.every((offset) => offset === 0) &&
  topic.rule.ttlMs === UNLIMITED &&
  topic.rule.maxBytes === UNLIMITED &&
  topic.partitionRules.size + Object.keys(topic.settings.named).length === 0 &&
  state.groups.sizeOf(topic.id) + state.schedules.namedCountOf(topic.id) === 0 &&
  !Iterator.from(state.queues.all()).some(
    ({ topicId, settings }) => topicId === topic.id || settings.deadLetter === topic.name,
  );
