// Follows the applied idempotency keys, on every node, and knows how many each scope has and which are its newest. It works only
// while tokens have scopes, and is built again when they change.

import { decodeText } from "../../base/lib/codecs/bytes.ts";
import { newRemembered, type Remembered } from "../../base/model/command-codec.ts";
import { ALL_TOPICS, type Scope } from "../../base/model/scopes.ts";
import type { Shares } from "../../base/model/shares.ts";
import type { Replica } from "../replica/mod.ts";
import type { KeyCursor } from "../topics/mod.ts";
import { markOf, originOf } from "./idempotency.ts";

/** The keys of one scope. */
interface Owner {
  readonly scope: Scope;
  readonly place: number;
  size: number;
  /** A ring of the times of its newest keys, as long as its reserve, and the number of times that were put into it. */
  readonly times: Float64Array;
  timesPut: number;
  /** The time that has left the ring last. */
  leftMs: number;
}

/** The owners of the idempotency keys, for one list of scopes and one size of the window. */
export class KeyOwners {
  readonly scopes: readonly Scope[];
  readonly keysMax: number;
  readonly #replica: Replica;
  readonly #shares: Shares;
  readonly #owners: readonly Owner[];
  readonly #byMark: ReadonlyMap<number, Owner>;
  readonly #byScope: ReadonlyMap<Scope, Owner>;
  /** A ring with the owner's place for each key from `#oldest` up to the cursor. */
  readonly #places: Uint16Array;
  #oldest = 0;
  readonly #cursor: KeyCursor = { number: 0, address: 0 };
  readonly #outcome = newRemembered();
  #newestMs = 0;

  constructor(replica: Replica, shares: Shares, keysMax: number) {
    this.#replica = replica;
    this.#shares = shares;
    this.scopes = shares.scopes;
    this.keysMax = keysMax;
    this.#places = new Uint16Array(this.keysMax + 1);
    this.#owners = this.scopes.map((scope, place) => {
      const times = new Float64Array(shares.reserveOf(this.keysMax));
      return { scope, place, size: 0, times, timesPut: 0, leftMs: 0 };
    });
    this.#byMark = new Map(this.#owners.map((owner) => [markOf(owner.scope), owner]));
    this.#byScope = new Map(this.#owners.map((owner) => [owner.scope, owner]));
  }

  /** Takes note of the keys that are evicted, and of at most `max` new ones. */
  follow(max: number): void {
    const { keys } = this.#replica.state;
    const [places, cursor, outcome] = [this.#places, this.#cursor, this.#outcome];
    for (; this.#oldest < Math.min(keys.dropped, cursor.number); this.#oldest++)
      (this.#owners[places[this.#oldest % places.length] as number] as Owner).size -= 1;
    this.#oldest = keys.dropped;
    for (let left = max; left > 0; left--) {
      const key = keys.pass(cursor, this.keysMax, outcome);
      if (key === undefined) return;
      const known = this.#ownerOf(key, outcome);
      const owner = known ?? (this.#byScope.get(ALL_TOPICS) as Owner);
      places[(cursor.number - 1) % places.length] = owner.place;
      owner.size += 1;
      // A key that is older than the one before it is a renewal.
      if (known === undefined || outcome.timestampMs < this.#newestMs) continue;
      this.#newestMs = outcome.timestampMs;
      const at = owner.timesPut++ % owner.times.length;
      owner.leftMs = owner.times[at] as number;
      owner.times[at] = outcome.timestampMs;
    }
  }

  /** Whether a key is one of the newest of its scope, as many as its reserve. */
  isReserved(key: Uint8Array, outcome: Remembered): boolean {
    return outcome.timestampMs > (this.#ownerOf(key, outcome)?.leftMs ?? Infinity);
  }

  parts(): Iterable<readonly [Scope, number]> {
    return this.#owners.map(({ scope, size }) => [scope, size]);
  }

  /** Undefined if the key's topic is deleted. */
  #ownerOf(key: Uint8Array, { topicId: scope, firstOffset }: Remembered): Owner | undefined {
    const { state, kv } = this.#replica;
    const { kind, id } = originOf(scope);
    if (kind === "transaction") return this.#byMark.get(firstOffset) ?? this.#byMark.get(0);
    const name =
      kind === "name"
        ? decodeText(key.subarray(0, key.indexOf(0)))
        : (kind === "topic" ? state : kv).byId(id)?.name;
    return name === undefined ? undefined : this.#byScope.get(this.#shares.ownerOfName(name));
  }
}
