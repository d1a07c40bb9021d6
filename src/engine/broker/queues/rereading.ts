// Ends the old letters of a queue that was created again at the earliest record, before its first lease.
//
// For example, job 5 dies, and its queue is deleted and created again. The new queue lists the letter
// of job 5, and will also read job 5 like any other. If the letter stayed, a later retry would run a
// finished job again. So the first worker waits for a redrive that takes the letters whose records
// the queue has yet to read. No job can finish meanwhile, and the result is in the log.

import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { succeed } from "../../../base/lib/result.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";
import type { Controls } from "../controls.ts";
import type { Redrive } from "./redrive.ts";

interface Dependencies {
  readonly replica: Replica;
  readonly controls: Pick<Controls, "submit">;
  readonly redrive: Pick<Redrive, "run">;
}

/** Runs that redrive once for each such queue, on the leader. */
export class Rereading {
  readonly #deps: Dependencies;
  #runs = new WeakMap<Queue, Promise<unknown>>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
    deps.replica.leadership.onEnd(() => {
      this.#runs = new WeakMap();
    });
  }

  /** Resolves when these queues may hand out jobs. Undefined if they may now. */
  before(queues: readonly Queue[]): Promise<unknown> | undefined {
    const runs = queues
      .filter(({ settings }) => settings.rereadsLetters)
      .map((queue) => this.#runs.getOrInsertComputed(queue, () => this.#run(queue)));
    return runs.length === 0 ? undefined : Promise.all(runs);
  }

  /** A letter that cannot be taken stays a dead job: it must not stop the queue. After a change of leader, the next one tries again. */
  #run(queue: Queue): Promise<unknown> {
    const request = {
      topic: queue.settings.deadLetter,
      only: { topic: queue.topicName, group: queue.group },
      action: "takeUnread",
      max: Number.MAX_SAFE_INTEGER,
      mayWrite: () => true,
    } as const;
    const term = this.#deps.replica.leadership.term();
    return this.#deps.redrive
      .run(request)
      .catch((error: unknown) => {
        if (!(error instanceof DamagedRecords)) throw error;
      })
      .then(() => (term.isOver ? undefined : this.#end(queue)));
  }

  #end(queue: Queue): Promise<unknown> {
    const { controls, replica } = this.#deps;
    return controls.submit(() => {
      if (replica.state.queues.byId(queue.id) !== queue) return { answer: succeed(undefined) };
      const { id: queueId, topicId, group } = queue;
      const settings = { ...queue.settings, rereadsLetters: undefined };
      return {
        commands: [{ kind: "queueSet", queueId, topicId, group, settings }],
        outcome: () => succeed(undefined),
      };
    }, queue.topicName);
  }
}
