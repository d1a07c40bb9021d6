// An operator's requests to a work queue: pause and resume it or one of its keys, and discard waiting or dead jobs.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { FEATURE } from "../../../base/model/features.ts";
import type { QueueSettings } from "../../../base/model/queue.ts";
import type { Replica } from "../../replica/mod.ts";
import { noSuchPartition, type Queue, type Topic } from "../../topics/mod.ts";
import type { Controls } from "../controls.ts";
import { settled } from "../settled.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { Discard, Discarded, Unwanted } from "./discard.ts";
import { withPause } from "./pauses.ts";
import type { Redrive } from "./redrive.ts";

type Outcome<T> = Promise<Result<T, Refusal>>;
type Found = Result<{ readonly queue: Queue; readonly topic: Topic }, Refusal>;

interface QueueName {
  readonly topic: string;
  readonly group: string;
}

/** A request to discard jobs. */
export interface DiscardRequest extends QueueName, Unwanted {
  readonly isDead: boolean;
  /** Why the client may not use a topic. */
  readonly refusalOf: (topic: string) => Refusal | undefined;
}

interface Parts {
  readonly replica: Replica;
  readonly controls: Pick<Controls, "submit">;
  readonly discard: Discard;
  readonly redrive: Redrive;
  readonly find: (topic: string, group: string) => Found;
}

/** The refusal of a time limit, a rate, a pause or a discard below their feature level. */
export const steeringRefusal = ({ state }: Replica): Refusal | undefined =>
  state.featureLevel >= FEATURE.queueSteering
    ? undefined
    : refuse(
        "upgrade_pending",
        "Cannot limit, pause or discard jobs yet: some nodes of the cluster run an older version that does not support it",
      );

/** Pauses queues and discards their jobs, on the leader. */
export class Steering {
  readonly #parts: Parts;
  readonly #tuning: BrokerTuning;
  readonly #discarded = new WeakMap<Queue, number>();

  constructor(parts: Parts, tuning: BrokerTuning) {
    this.#parts = parts;
    this.#tuning = tuning;
  }

  /** Number of a queue's jobs that this node has discarded since its start. */
  discardedOf(queue: Queue): number {
    return this.#discarded.get(queue) ?? 0;
  }

  #find({ topic, group }: QueueName): Found {
    const refusal = steeringRefusal(this.#parts.replica);
    return refusal === undefined ? this.#parts.find(topic, group) : fail(refusal);
  }

  /** Resolves with the new settings, once the leases that were granted before them are committed too. */
  pause(
    request: QueueName & { readonly key: Uint8Array | undefined; readonly isPaused: boolean },
  ): Outcome<QueueSettings> {
    const { controls, replica } = this.#parts;
    const paused = controls.submit(() => {
      const found = this.#find(request);
      if (!found.ok) return { answer: found };
      const { queue } = found.value;
      const changed = withPause(queue, request.key, request.isPaused, this.#tuning);
      if (!changed.ok) return { answer: changed };
      const { id: queueId, topicId, group } = queue;
      const set = { kind: "queueSet", queueId, topicId, group, settings: changed.value } as const;
      return { commands: [set], outcome: () => changed };
    }, request.topic);
    return paused.then((done) => (done.ok ? settled(replica, () => Promise.resolve(done)) : done));
  }

  discard(request: DiscardRequest): Outcome<Discarded> {
    const { replica, discard } = this.#parts;
    if (replica.gate.refusal !== undefined) return Promise.resolve(fail(replica.gate.refusal));
    return settled(replica, () => {
      const found = this.#find(request);
      if (!found.ok) return Promise.resolve(found);
      const { queue, topic } = found.value;
      const { partition = 0 } = request.place ?? {};
      const count = (more: number): void =>
        void this.#discarded.set(queue, this.discardedOf(queue) + more);
      if (request.isDead) return this.#discardDead(queue, request, count);
      return partition < topic.partitions
        ? discard.run(queue, topic, request, count)
        : Promise.resolve(fail(noSuchPartition(topic, partition)));
    });
  }

  #discardDead(
    { settings: { deadLetter } }: Queue,
    { topic, group, key, place, max, refusalOf }: DiscardRequest,
    count: (more: number) => void,
  ): Outcome<Discarded> {
    if (deadLetter === "")
      return Promise.resolve(succeed({ discarded: 0, leased: 0, more: false }));
    const refusal = refusalOf(deadLetter);
    if (refusal !== undefined) return Promise.resolve(fail(refusal));
    const only = { topic, group, key, place };
    const request = {
      topic: deadLetter,
      max,
      only,
      mayWrite: () => true,
      isDiscarding: true,
    } as const;
    return this.#parts.redrive.run(request).then((done) => {
      if (!done.ok) return done;
      const { redriven: discarded, more } = done.value;
      count(discarded);
      return succeed({ discarded, leased: 0, more });
    });
  }
}
