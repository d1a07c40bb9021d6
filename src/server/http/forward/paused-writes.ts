// The line of writes that wait for the next leader.

import type { Broker } from "../../../engine/broker/mod.ts";
import type { Alarms } from "../../serving/mod.ts";

interface PausedWrite {
  readonly mustWait: () => boolean;
  readonly release: () => void;
}

/** The held writes of one node. */
export class PausedWrites {
  readonly #alarms: Alarms;
  readonly #broker: () => Pick<Broker, "leaderChange"> | undefined;
  readonly #line = new Set<PausedWrite>();

  constructor(alarms: Alarms, broker: () => Pick<Broker, "leaderChange"> | undefined) {
    this.#alarms = alarms;
    this.#broker = broker;
  }

  /** Resolves once `mustWait` is false. */
  hold(mustWait: () => boolean): Promise<void> {
    return new Promise((release) => {
      this.#line.add({ mustWait, release });
      this.#alarms.everyTick(this.#check);
      this.#listen();
    });
  }

  /** The line moves in the very turn that ends a change, so that held writes lose no time. */
  #listen(): void {
    const change = this.#broker()?.leaderChange;
    if (change?.isUnderWay) change.onEnd(this.#check);
  }

  /** Returns whether writes still wait. */
  readonly #check = (): boolean => {
    for (const held of this.#line) {
      if (held.mustWait()) continue;
      this.#line.delete(held);
      held.release();
    }
    this.#listen();
    return this.#line.size > 0;
  };
}
