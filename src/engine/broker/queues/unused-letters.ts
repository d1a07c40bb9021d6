// Deletes the default dead-letter topic of a deleted topic if nobody has used it. A program that makes queues on throwaway topics
// would otherwise reach the limit of topics. It waits first, because a program that deletes both itself expects to find both.

import { succeed } from "../../../base/lib/result.ts";
import type { Replica } from "../../replica/mod.ts";
import { type Topic, type TopicsState, UNLIMITED } from "../../topics/mod.ts";
import type { Controls } from "../controls.ts";
import { defaultLettersOf } from "./dead-letter-topic.ts";

const WAIT_MS = 60_000;

/** Only the leader that has deleted a topic knows of it, so a change of leader can leave a dead-letter topic behind. */
export class UnusedLetters {
  readonly #replica: Replica;
  readonly #controls: Controls;
  /** By the name of the deleted topic, and earliest first. */
  readonly #waiting = new Map<string, { readonly letters: Topic; readonly dueMs: number }>();
  #isBusy = false;

  constructor(replica: Replica, controls: Controls) {
    this.#replica = replica;
    this.#controls = controls;
  }

  topicDeleted(name: string): void {
    const { state, clock } = this.#replica;
    const letters = state.byName(defaultLettersOf(name));
    this.#waiting.delete(name);
    if (letters) this.#waiting.set(name, { letters, dueMs: clock.monotonicMs() + WAIT_MS });
  }

  /** Takes the due topics one at a time, so that they leave room for the changes of clients. */
  tick(): void {
    if (this.#waiting.size === 0 || this.#isBusy) return;
    const { state, clock } = this.#replica;
    const [next] = this.#waiting;
    if (next === undefined || next[1].dueMs > clock.monotonicMs()) return;
    const [name, { letters }] = next;
    const done = succeed(undefined);
    this.#waiting.delete(name);
    this.#isBusy = true;
    void this.#controls
      .submit(() => {
        if (state.byName(name) || !isUnused(state, letters)) return { answer: done };
        letters.isBeingDeleted = true;
        return { commands: [{ kind: "topicDeleted", topicId: letters.id }], outcome: () => done };
      })
      .then(() => {
        this.#isBusy = false;
        this.tick();
      });
  }
}

/** Whether a dead-letter topic is still as a new queue creates it, and no queue names it. */
const isUnused = (state: TopicsState, topic: Topic): boolean =>
  state.byId(topic.id) === topic &&
  topic.mode === "sealed" &&
  topic.reservedOffset.every((offset) => offset === 0) &&
  topic.rule.ttlMs === UNLIMITED &&
  topic.rule.maxBytes === UNLIMITED &&
  topic.partitionRules.size + Object.keys(topic.settings.named).length === 0 &&
  state.groups.sizeOf(topic.id) + state.schedules.namedCountOf(topic.id) === 0 &&
  !Iterator.from(state.queues.all()).some(
    ({ topicId, settings }) => topicId === topic.id || settings.deadLetter === topic.name,
  );
