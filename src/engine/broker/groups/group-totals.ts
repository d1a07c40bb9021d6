// Counts the members of Kafka's groups and their memory, by the scope of each group.

import type { Scope } from "../../../base/model/scopes.ts";
import { type SharedLimit, type Shares, Tally } from "../../../base/model/shares.ts";

/** One group's part of the totals. */
export interface Account {
  /** Counts members, and ids that were given out and have not joined yet. @param isConsumer Whether they use the consumer protocol. */
  addMembers(count: number, isConsumer?: boolean): void;
  addBytes(bytes: number): void;
  /** Whether the group may take more bytes. */
  fits(bytes: number): boolean;
  rebalanced(): void;
}

/** What all groups hold and have done together. */
export class GroupTotals {
  readonly members = new Tally();
  readonly #bytes = new Tally();
  readonly #limit: SharedLimit;
  #consumers = 0;
  #rebalances = 0;

  constructor(shares: Shares, bytesMax: number) {
    this.#limit = shares.limit({ name: "member_bytes", max: bytesMax, ...this.#bytes });
  }

  counts() {
    const [members, bytes] = [this.members.total(), this.#bytes.total()];
    return { members, consumers: this.#consumers, bytes, rebalances: this.#rebalances };
  }

  accountOf(scope: Scope): Account {
    return {
      addMembers: (count, isConsumer = false) => {
        this.members.add(scope, count);
        if (isConsumer) this.#consumers += count;
      },
      addBytes: (bytes) => this.#bytes.add(scope, bytes),
      fits: (bytes) => this.#limit.admits(scope, bytes),
      rebalanced: () => {
        this.#rebalances += 1;
      },
    };
  }
}
