// Takes the letters whose jobs a queue has got by itself, so that no redrive runs those jobs again.
//
// This concerns only a queue that was created again, and starts at the earliest record. For example,
// job 5 dies, and its queue is deleted and created again. The new queue lists the letter of job 5 as
// its own. Then it reads job 5 like any other, and *overtakes* the letter: the job is now running,
// finished, or dead with a new letter.
//
// So after such a queue has moved, the leader runs a redrive that takes only overtaken letters, until
// none is left ahead of the queue.

import { DamagedRecords } from "../../../base/lib/fatal.ts";
import type { Result } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { Redrive, Redriven } from "./redrive.ts";

/** What the last pass over a queue's letters has left. */
interface Pass {
  /** The sum of the queue's positions when it began; -1 if it has failed. */
  readonly position: number;
  readonly againMs: number;
}

/** Runs one pass at a time. */
export class OvertakenLetters {
  readonly #replica: Replica;
  readonly #redrive: Pick<Redrive, "run">;
  readonly #tuning: BrokerTuning;
  readonly #passes = new WeakMap<Queue, Pass | "final">();
  /** The queues that may have moved since their last pass. */
  readonly #noted = new Set<Queue>();
  #isBusy = false;

  constructor(replica: Replica, redrive: Pick<Redrive, "run">, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#redrive = redrive;
    this.#tuning = tuning;
    replica.leadership.onEnd(() => this.#noted.clear());
  }

  /** Notes that a queue has worked. */
  note(queue: Queue): void {
    if (queue.settings.rereadsBeforeMs !== undefined) this.#noted.add(queue);
  }

  tick(): void {
    const { state, clock } = this.#replica;
    for (const queue of this.#noted) {
      if (this.#isBusy) return;
      const last = this.#passes.get(queue);
      const position = queue.total("nextOffset");
      const isOwner =
        state.queues.byId(queue.id) === queue && state.byName(queue.settings.deadLetter);
      if (!isOwner || last === "final" || last?.position === position) this.#noted.delete(queue);
      else if (clock.monotonicMs() >= (last?.againMs ?? -Infinity)) this.#pass(queue, position);
    }
  }

  #pass(queue: Queue, position: number): void {
    const { clock } = this.#replica;
    const { lettersRestFactor, queueRetryMs } = this.#tuning;
    const beganMs = clock.monotonicMs();
    this.#isBusy = true;
    const request = {
      topic: queue.settings.deadLetter,
      only: { topic: queue.topicName, group: queue.group },
      action: "takeOvertaken",
      max: Infinity,
      mayWrite: () => true,
    } as const;
    const end = (done: Result<Redriven, Refusal> | undefined): void => {
      this.#isBusy = false;
      const nowMs = clock.monotonicMs();
      const againMs = nowMs + lettersRestFactor * (nowMs - beganMs);
      if (!done?.ok) this.#passes.set(queue, { position: -1, againMs: againMs + queueRetryMs });
      else this.#passes.set(queue, done.value.skipped === 0 ? "final" : { position, againMs });
    };
    void this.#redrive.run(request).then(end, (error: unknown) => {
      if (!(error instanceof DamagedRecords)) throw error;
      end(undefined);
    });
  }
}
