// Remembers how far the log of each other member was durable, as that member has reported. A member that comes back with a
// shorter log runs on an old copy of its data, and does not know its later votes and acknowledgements. Every member remembers
// this for all others, so that any later leader recognises the old copy.

import type { Membership } from "../../../base/model/cluster.ts";
import type { PeerHello } from "../ports.ts";

interface Position {
  readonly incarnation: string;
  /** The highest log index known to be committed and durable on the member. It never decreases. */
  readonly index: number;
}

/** The durable log index of each other member, as this node remembers it. */
export class PeerPositions {
  readonly #positions = new Map<string, Position>();
  /** The members (by incarnation id) that came back with an old copy of their data, with the log index that each had once reached. */
  readonly #wentBack: Map<string, number>;

  /** @param saved The durable log index of each member, as `save` returned it for the same membership. */
  constructor(
    { members }: Pick<Membership, "members">,
    saved: readonly number[],
    wentBack: Map<string, number> = new Map(),
  ) {
    this.#wentBack = wentBack;
    for (const [i, { nodeId, incarnation }] of members.entries())
      this.#positions.set(nodeId, { incarnation, index: saved[i] ?? 0 });
  }

  /** The durable log indexes to persist, in the order of the members; 0 where none is known. */
  save({ members }: Membership): readonly number[] {
    return members.map(({ nodeId, incarnation }) => {
      const position = this.#positions.get(nodeId);
      return position?.incarnation === incarnation ? position.index : 0;
    });
  }

  /** How far a member's log is known to be committed and durable. */
  indexOf(nodeId: string): number {
    return this.#positions.get(nodeId)?.index ?? 0;
  }

  /** The same for the data directory with which the member is connected. */
  heldBy(hello: PeerHello): number {
    const known = this.#positions.get(hello.nodeId);
    const isValid = known?.incarnation === hello.incarnation && this.lostBy(hello) === undefined;
    return isValid ? known.index : 0;
  }

  /** Records that the log of a member is committed and durable up to `index`. */
  reached({ nodeId, incarnation }: Pick<PeerHello, "nodeId" | "incarnation">, index: number): void {
    const before = this.#positions.get(nodeId);
    if (before?.incarnation === incarnation && before.index >= index) return;
    this.#positions.set(nodeId, { incarnation, index });
  }

  /** Called when a member has connected. If its log now ends before the index that it had once reached, returns that index; otherwise undefined. */
  met({ nodeId, incarnation, lastIndex, isRenewal }: PeerHello): number | undefined {
    // A member that only replaces an open connection has not restarted: its last log index was checked when the old connection began.
    if (isRenewal === true) return undefined;
    const known = this.#positions.get(nodeId);
    if (lastIndex === undefined || known?.incarnation !== incarnation) return undefined;
    if (lastIndex >= known.index) return undefined;
    this.#wentBack.set(incarnation, known.index);
    return known.index;
  }

  /** The log index that a member had reached before it came back with an old copy of its data; undefined if its data is not an old copy. */
  lostBy({ incarnation }: PeerHello): number | undefined {
    return this.#wentBack.get(incarnation);
  }
}
