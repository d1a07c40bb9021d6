// Limits the number of Kafka's connections. A connection counts for its scope once it has logged in. So that a scope can reach
// its reserve on a full node, some more clients may connect, and a new one displaces the one that has not logged in for longest.

import type { Scope } from "../../base/model/scopes.ts";
import type { Shares } from "../../base/model/shares.ts";
import { Budget } from "../serving/mod.ts";
import { Dismissed } from "./stats.ts";

interface Seated {
  close(error: unknown): void;
}

/** The places of a listener's connections. */
export class Seats {
  readonly #budget: Budget;
  readonly #scopes = new Map<Seated, Scope>();
  /** The connections that have not logged in, the oldest first. */
  readonly #strangers = new Set<Seated>();

  constructor(shares: Shares, connectionsMax: () => number) {
    this.#budget = new Budget(shares, {
      name: "kafka_connections",
      get max() {
        return connectionsMax();
      },
    });
  }

  /** Adds a new connection. At the limit, closes it or an older one that has not logged in. */
  enter(connection: Seated): void {
    const { limit, total } = this.#budget;
    const { max } = limit.table;
    const strangers = this.#strangers.add(connection);
    if (strangers.size <= Math.max(0, max - total) + limit.reserve) return;
    const [oldest = connection] = limit.reserve === 0 ? [] : strangers;
    oldest.close(new Dismissed("too_many", `The limit of connections is ${max}`));
  }

  /** Counts a connection for the scope of its token. Throws `Dismissed` if that has no room. */
  take(connection: Seated, scope: Scope): void {
    const { limit } = this.#budget;
    this.leave(connection);
    if (!limit.fits(scope)) {
      const { sentence } = limit.refused(scope);
      throw new Dismissed("too_many", `The limit of connections is ${limit.table.max}${sentence}`);
    }
    this.#scopes.set(connection, scope);
    this.#budget.add(scope, 1);
  }

  leave(connection: Seated): void {
    const scope = this.#scopes.get(connection);
    if (scope !== undefined) this.#budget.add(scope, -1);
    this.#scopes.delete(connection);
    this.#strangers.delete(connection);
  }
}
