// Ends the old letters of a queue that was created again at the earliest record, before its first lease.
//
// For example, job 5 dies, and its queue is deleted and created again. The new queue lists the letter
// of job 5, and will also read job 5 like any other. If the letter stayed, a later retry would run a
// finished job again. So the first lease waits for a redrive that takes the letters whose records
// the queue has yet to read. No job can finish meanwhile, and the result is in the log.

import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { succeed } from "../../../base/lib/result.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";
import type { Controls } from "../controls.ts";
import type { Redrive } from "./redrive.ts";
import type { Wakeups } from "./wakeups.ts";

interface Dependencies {
  readonly replica: Replica;
  readonly controls: Pick<Controls, "submit">;
  readonly redrive: Pick<Redrive, "run">;
  readonly wakeups: Pick<Wakeups, "wake">;
}

/** Runs that redrive once for each such queue, on the leader. */
export class Rereading {
  readonly #deps: Dependencies;
  #runs = new WeakMap<Queue, "running" | "ended">();

  constructor(deps: Dependencies) {
    this.#deps = deps;
    deps.replica.leadership.onEnd(() => {
      this.#runs = new WeakMap();
    });
  }

  /** Whether a queue must not hand out jobs yet. If so, it is woken when it may. */
  holds(queue: Queue): boolean {
    if (!queue.settings.rereadsLetters) return false;
    if (!this.#runs.has(queue)) this.#run(queue);
    return this.#runs.get(queue) === "running";
  }

  /** A letter that cannot be taken stays a dead job: it must not stop the queue. After a change of leader, the next one tries again. */
  #run(queue: Queue): void {
    const request = {
      topic: queue.settings.deadLetter,
      only: { topic: queue.topicName, group: queue.group },
      action: "takeUnread",
      max: Number.MAX_SAFE_INTEGER,
      mayWrite: () => true,
    } as const;
    const term = this.#deps.replica.leadership.term();
    this.#runs.set(queue, "running");
    void this.#deps.redrive
      .run(request)
      .catch((error: unknown) => {
        if (!(error instanceof DamagedRecords)) throw error;
      })
      .then(() => {
        if (!term.isOver) this.#end(queue);
      });
  }

  #end(queue: Queue): void {
    const { controls, replica, wakeups } = this.#deps;
    this.#runs.set(queue, "ended");
    wakeups.wake(queue);
    // This spares later leaders the redrive.
    void controls.submit(() => {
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
