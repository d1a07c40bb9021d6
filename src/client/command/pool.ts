// Keeps the child processes of one set, and finds a free one for each task.

import type { Elsewhere } from "../tasks/elsewhere.ts";
import { pause } from "../waiting.ts";
import { complain } from "./application.ts";
import type { Options } from "./options.ts";
import { Child, NOT_BEGUN } from "./process.ts";
import { Restarts } from "./restarts.ts";

/** What a pool tells its worker. */
interface Events {
  /** The number of children that run a task, or can begin one. */
  onSize(size: number): void;
  /** The children keep dying, through no fault of a task. */
  onFailure(error: unknown): void;
}

/** The children of one worker. */
export class Pool {
  readonly #children = new Set<Child>();
  readonly #draining = new AbortController();
  readonly #places: Promise<void>[];

  constructor(index: number, options: Options, events: Events) {
    this.#places = Array.from({ length: options.processes ?? 0 }, () =>
      this.#fill(index, options, events).catch(events.onFailure),
    );
  }

  /** Keeps one place filled. */
  async #fill(index: number, options: Options, events: Events): Promise<void> {
    const { signal } = this.#draining;
    const restarts = new Restarts();
    const count = () => events.onSize([...this.#children].filter((it) => it.isServing).length);
    while (!signal.aborted) {
      const child = new Child(index, options, restarts.idleMs, count);
      this.#children.add(child);
      const life = await child.gone;
      this.#children.delete(child);
      if (signal.aborted) return;
      restarts.note(life);
      if (restarts.isHopeless)
        return events.onFailure(
          `Children keep dying before their first task. The last one ${life.trace ?? life.reason}`,
        );
      if (life.hasCrashed) complain(`A child ${life.reason}`);
      await pause(restarts.pauseMs, signal);
    }
  }

  readonly run: Elsewhere = (order, signal) => {
    for (const child of this.#children) if (child.isFree) return child.run(order, signal);
    return Promise.resolve(NOT_BEGUN);
  };

  /** From now on, a child that ends is not replaced. */
  drain(): void {
    this.#draining.abort();
  }

  /** Kills the children that have a task, and ends the others. Resolves when all are gone. */
  async close(): Promise<void> {
    this.drain();
    for (const child of this.#children) child.dismiss();
    await Promise.all(this.#places);
  }
}
