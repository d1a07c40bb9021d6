// An operator's requests to a work queue: pause and resume it or one of its keys, discard jobs, and bring dead ones back.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { QueueSettings } from "../../../base/model/queue.ts";
import type { Replica, Term } from "../../replica/mod.ts";
import { noSuchPartition, type Queue, type Topic } from "../../topics/mod.ts";
import type { Controls } from "../controls.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import { settled } from "../settled.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { Discard, Discarded, Unsettled, Unwanted } from "./discard.ts";
import type { FoundJobs, JobSearch } from "./job-search.ts";
import type { KeptJobs } from "./kept-jobs.ts";
import { withPause } from "./pauses.ts";
import type { QueueChanges } from "./queue-changes.ts";
import type { Redrive, Redriven } from "./redrive.ts";

type Outcome<T> = Promise<Result<T, Refusal>>;
type Found = Result<{ readonly queue: Queue; readonly topic: Topic }, Refusal>;

interface QueueName {
  readonly topic: string;
  readonly group: string;
}

/** A request about some of a queue's jobs. */
interface JobsRequest extends QueueName, Unwanted {
  /** Why the client may not use a topic. */
  readonly refusalOf: (topic: string) => Refusal | undefined;
}

/** A request to discard jobs. */
export interface DiscardRequest extends JobsRequest {
  readonly state: Unsettled | "dead";
}

interface Dependencies {
  readonly replica: Replica;
  readonly controls: Pick<Controls, "submit">;
  readonly discard: Discard;
  readonly redrive: Redrive;
  readonly search: JobSearch;
  readonly kept: KeptJobs;
  readonly changes: QueueChanges;
  readonly find: (topic: string, group: string) => Found;
}

/** Pauses queues and discards their jobs, on the leader. */
export class QueueAdmin {
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#tuning = tuning;
  }

  /** Resolves with the new settings, once the leases that were granted before them are committed too. */
  pause(
    request: QueueName & { readonly key: Uint8Array | undefined; readonly isPaused: boolean },
  ): Outcome<QueueSettings> {
    const { controls, replica } = this.#deps;
    const paused = controls.submit(() => {
      const found = this.#deps.find(request.topic, request.group);
      if (!found.ok) return { answer: found };
      const { queue } = found.value;
      const changed = withPause(queue, request.key, request.isPaused, this.#tuning);
      if (!changed.ok) return { answer: changed };
      const { id: queueId, topicId, group } = queue;
      const set = { kind: "queueSet", queueId, topicId, group, settings: changed.value } as const;
      return { commands: [set], outcome: () => changed };
    }, request.topic);
    // The change is stored, so a lost lead must not refuse it. The workers of those leases then get no jobs.
    return paused.then((done) =>
      done.ok ? settled(replica, () => Promise.resolve(done)).then(() => done) : done,
    );
  }

  discard(request: DiscardRequest): Outcome<Discarded> {
    const { discard } = this.#deps;
    const { state } = request;
    return this.#on<Discarded>(request, (queue, topic) => {
      if (state === "dead")
        return this.#takeDead(queue, request, false).then((done) => {
          if (!done.ok) return done;
          const { redriven: discarded, more } = done.value;
          return succeed({ discarded, leased: 0, cancelled: 0, more });
        });
      const { partition = 0 } = request.place ?? {};
      return partition < topic.partitions
        ? discard.run(queue, topic, request, state)
        : Promise.resolve(fail(noSuchPartition(topic, partition)));
    });
  }

  /** Gives a queue its dead jobs back. */
  revive(request: JobsRequest): Outcome<Redriven> {
    return this.#on(request, (queue) => this.#takeDead(queue, request, true));
  }

  #on<T>(name: QueueName, act: (queue: Queue, topic: Topic) => Outcome<T>): Outcome<T> {
    const { replica } = this.#deps;
    if (replica.gate.refusal !== undefined) return Promise.resolve(fail(replica.gate.refusal));
    return settled(replica, () => {
      const found = this.#deps.find(name.topic, name.group);
      return found.ok ? act(found.value.queue, found.value.topic) : Promise.resolve(found);
    });
  }

  /** Takes the dead jobs that a queue keeps, and then its dead letters. It has both if its settings have changed. */
  #takeDead(queue: Queue, request: JobsRequest, isReviving: boolean): Outcome<Redriven> {
    const { kept } = this.#deps;
    const { place, max } = request;
    const { deadLetter } = queue.settings;
    const refusal = deadLetter === "" ? undefined : request.refusalOf(deadLetter);
    if (refusal !== undefined) return Promise.resolve(fail(refusal));
    return kept.take(queue, request, isReviving).then((taken) => {
      if (!taken.ok) return taken;
      const { count, more } = taken.value;
      const ofKept = { redriven: count, copied: 0, skipped: 0, more };
      if (deadLetter === "" || more || (place !== undefined && count > 0)) return succeed(ofKept);
      return this.#takeLetters(queue, { ...request, max: max - count }, isReviving).then((done) =>
        done.ok ? succeed({ ...done.value, redriven: count + done.value.redriven }) : done,
      );
    });
  }

  #takeLetters(queue: Queue, request: JobsRequest, isReviving: boolean): Outcome<Redriven> {
    const { redrive, replica } = this.#deps;
    const { topic, group, key, place, max } = request;
    const take = (letter?: PartitionOffset): Outcome<Redriven> =>
      redrive.run({
        topic: queue.settings.deadLetter,
        only: { topic, group, key, letter },
        action: isReviving ? "retry" : "discard",
        max,
        mayWrite: () => true,
      });
    if (place === undefined) return take();
    const term = replica.leadership.term();
    return term.outcomeOf(
      this.#letterAt(queue, place, term).then((letter) =>
        letter ? take(letter) : succeed({ redriven: 0, copied: 0, skipped: 0, more: false }),
      ),
    );
  }

  /** A place names one job. Each new topic of a name uses its places again, so that job is the one which died there last. */
  async #letterAt(
    queue: Queue,
    place: PartitionOffset,
    term: Term,
  ): Promise<PartitionOffset | undefined> {
    let newest: PartitionOffset | undefined;
    let newestMs = 0;
    for (let from: PartitionOffset | undefined = { partition: 0, offset: 0 }; from; ) {
      const { jobs, next }: FoundJobs = await term.after(this.#deps.search.dead(queue, from));
      for (const { partition, offset, letter, record } of jobs) {
        const diedMs = record?.timestampMs ?? 0;
        if (partition !== place.partition || offset !== place.offset || diedMs < newestMs) continue;
        newest = letter;
        newestMs = diedMs;
      }
      from = next;
      await term.settled();
    }
    return newest;
  }
}
