// A step is one piece of large work that the memory gate admits. While it waits for the bucket, a query process or a client, it
// gives back its headroom and its place, so that it holds up nobody. It asks the gate again before it goes on.
//
// Such waits lie deep below the code that has asked for the step. So the step travels with the asynchronous context, and no
// route has to pass it on.

import { AsyncLocalStorage } from "node:async_hooks";
import type { Refusal } from "../../base/model/errors.ts";

/** A place at the gate: in the line of a class, or among its running steps. */
export interface Place {
  readonly isWaiting: boolean;
  /** May be called more than once. */
  end(): void;
}

/** Called when a place that has waited begins, or with its refusal. */
export type OnTurn = (refusal?: Refusal) => void;

/** Ends the work of a step that the gate has refused after a wait. */
export class NotReadmitted extends Error {
  readonly refusal: Refusal;

  constructor(refusal: Refusal) {
    super(refusal.message);
    this.refusal = refusal;
  }
}

/** One piece of large work, from its request to its `end`. */
export class Step {
  readonly bytes: number;
  readonly #ask: (onTurn: OnTurn) => Place;
  /** Undefined while it is paused. */
  #place: Place | undefined;
  #readmitted: PromiseWithResolvers<void> | undefined;
  #hasEnded = false;

  constructor(bytes: number, ask: (onTurn: OnTurn) => Place, onTurn: OnTurn) {
    this.bytes = bytes;
    this.#ask = ask;
    this.#place = ask(onTurn);
  }

  get isWaiting(): boolean {
    return this.#place?.isWaiting === true;
  }

  /** Gives back the step's headroom, or its place in the class. May be called more than once. */
  readonly end = (): void => {
    this.#hasEnded = true;
    this.#place?.end();
    // The work must still get to release what it has.
    this.#readmitted?.resolve();
  };

  /** Leaves the gate until `resume`. What the step has built so far counts as measured memory. */
  pause(): void {
    if (this.isWaiting) return;
    this.#place?.end();
    this.#place = undefined;
  }

  /** Asks the gate again if the step is paused. Rejects with `NotReadmitted`. */
  readonly resume = (): Promise<void> | undefined => {
    if (this.#place === undefined && !this.#hasEnded) {
      const readmitted = Promise.withResolvers<void>();
      this.#place = this.#ask((refusal) =>
        refusal === undefined
          ? readmitted.resolve()
          : readmitted.reject(new NotReadmitted(refusal)),
      );
      this.#readmitted = this.#place.isWaiting ? readmitted : undefined;
    }
    return this.#readmitted?.promise;
  };
}

const current = new AsyncLocalStorage<Step | undefined>();

/** The step to which the calling code belongs. */
export const currentStep = (): Step | undefined => current.getStore();

/** Runs a task, and all that it goes on to after its waits, as a part of a step or of none. */
export const inStep = <T>(step: Step | undefined, task: () => T): T =>
  step === currentStep() ? task() : current.run(step, task);

/** Pauses the caller's step, if it has one, for a wait whose end is up to others. Also rejects with `NotReadmitted`. */
export async function outsideStep<T>(wait: () => Promise<T>): Promise<T> {
  const step = currentStep();
  if (step === undefined) return await wait();
  step.pause();
  try {
    return await inStep(undefined, wait);
  } finally {
    await step.resume();
  }
}
