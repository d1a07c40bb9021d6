// Decides by topics what scopes cannot decide about a transactional id: who takes it over when rights change, and which of two
// producers with one name may write a topic. Under each name, a topic belongs to the id that has written it last. DESIGN.md has the rule.

import { EPOCH_MAX } from "../../../base/model/producer-codec.ts";
import { hasName, NO_TOPICS, overlap, ownScope, storedScope } from "../../../base/model/scopes.ts";
import type { Shares } from "../../../base/model/shares.ts";
import { type Claim, type IdState, userIn } from "../../../base/model/transactional-id.ts";
import type { Replica } from "../../replica/mod.ts";
import { type IdUser, type KeyedId, mayUseId, ownerOfId } from "./id-owners.ts";
import type { LoggedTransactions } from "./logged-transactions.ts";
import { TransactionalIds } from "./transactional-ids.ts";

interface Dependencies {
  readonly replica: Replica;
  readonly shares: Shares;
  readonly ids: TransactionalIds;
  readonly logged: LoggedTransactions;
}

/** What a producer's first write of a topic leads to: it is fenced or refused, or it takes the topic from some ids. */
type Meeting = "fenced" | "refused" | readonly KeyedId[];

/** That of an id from a lower feature level, which is older than all others. */
const NO_CLAIM: Claim = { rank: 0, isShortLived: false, topics: new Uint32Array(0), reach: "" };

/** The claims of transactional ids to topics. */
export class IdClaims {
  readonly #deps: Dependencies;

  constructor(deps: Dependencies) {
    this.#deps = deps;
  }

  /** The topics that an id's open transaction has written. */
  #opened(key: string): Iterable<number> {
    return this.#deps.logged.running.get(key)?.topicIds ?? [];
  }

  /** Whether a client may write each of some topics. Deleted ones are left out. */
  #verdicts({ scope, produced = scope }: IdUser, topicIds: Iterable<number>): boolean[] {
    const { state } = this.#deps.replica;
    const topics = [...topicIds].flatMap((id) => state.byId(id) ?? []);
    return topics.map(({ name }) => hasName(produced, name));
  }

  /** Whether a client may write all topics of an id's open transaction, and so may abort it. */
  mayAbort(user: IdUser, key: string): boolean {
    return this.#verdicts(user, this.#opened(key)).every(Boolean);
  }

  /**
   * Whether an id has a producer that a client must leave alone: a short-lived token fences only short-lived tokens. So it spares
   * its maker, under whatever name and scope that has logged in.
   */
  isGuarded({ maker }: IdUser, { claim, scope, epoch }: IdState): boolean {
    const isLongLived = claim ? !claim.isShortLived : userIn(scope) !== undefined;
    return maker !== undefined && isLongLived && epoch < EPOCH_MAX;
  }

  /** A guarded id of a name, of at most some rank, which may write one of a client's topics. The client's write would fence it. */
  guardOf(user: IdUser, name: string, rank = Infinity): KeyedId | undefined {
    if (user.maker === undefined) return undefined;
    const { ids, shares } = this.#deps;
    return ids.named(name).find((id) => {
      const reach = id.claim ? shares.restored(id.claim.reach) : ownerOfId(shares, id);
      // The digest of a long scope may stand for any topics.
      const isMet = reach.startsWith("#") || overlap(reach, user.produced ?? user.scope);
      return this.isGuarded(user, id) && isMet && (id.claim?.rank ?? 0) <= rank;
    });
  }

  /**
   * Whether a new producer may take an id that it does not own: it may write the topics that the id is writing, or else has
   * written. A client with a scope apart from the owner's gets its own id, and the two meet where they write.
   */
  inherits(user: IdUser, key: string, id: IdState): boolean {
    const { shares } = this.#deps;
    const owner = ownerOfId(shares, id);
    if (this.isGuarded(user, id)) return false;
    const hasNoScope = user.user !== undefined && user.scope === ownScope(user.user);
    if (!hasNoScope && !overlap(user.scope, owner)) return false;
    const opened = this.#verdicts(user, this.#opened(key));
    const verdicts = opened.length > 0 ? opened : this.#verdicts(user, id.claim?.topics ?? []);
    return verdicts.length > 0 && verdicts.every(Boolean);
  }

  /** Whether a client may go on as the producer of an id, whose producer id it knows. */
  mayHold(user: IdUser, key: string, id: IdState): boolean {
    const { shares } = this.#deps;
    if (this.isGuarded(user, id)) return false;
    if (mayUseId(shares, user, id)) return true;
    if (!this.mayAbort(user, key)) return false;
    const verdicts = this.#verdicts(user, [...this.#opened(key), ...(id.claim?.topics ?? [])]);
    if (verdicts.length > 0) return verdicts.includes(true);
    const reach = id.claim ? shares.restored(id.claim.reach) : ownerOfId(shares, id);
    const { produced = user.scope } = user;
    return ![reach, produced].includes(NO_TOPICS) && overlap(reach, produced);
  }

  /** The claim of an id once a client uses it. */
  heldBy(user: IdUser, id: IdState | undefined): Claim {
    const reach = storedScope(user.produced ?? user.scope);
    return { ...(id?.claim ?? NO_CLAIM), isShortLived: user.maker !== undefined, reach };
  }

  /** The claim of an id with a new producer, which is newer than all others of its name. */
  renewedBy(user: IdUser, name: string, id: IdState | undefined): Claim {
    const held = this.heldBy(user, id);
    const ranks = this.#deps.ids.named(name).map(({ claim }) => claim?.rank ?? 0);
    return { ...held, rank: Math.max(0, ...ranks) + 1 };
  }

  /** Whether an id may write a topic without meeting another. */
  has({ claim }: IdState, topicId: number): boolean {
    return claim?.topics.includes(topicId) === true;
  }

  /** Decides on a producer's write to a topic that its id does not have. */
  meet(user: IdUser, own: KeyedId, name: string, topicId: number): Meeting {
    const others = this.#deps.ids.named(name).filter(({ key }) => key !== own.key);
    const isOlder = ({ claim }: IdState): boolean => (claim?.rank ?? 0) < (own.claim?.rank ?? 0);
    if (this.guardOf(user, name, own.claim?.rank ?? 0) !== undefined) return "refused";
    const holders = others.filter((one) => this.has(one, topicId) || this.isWriting(one, topicId));
    if (!holders.every(isOlder)) return "fenced";
    const mayTake = (one: KeyedId): boolean =>
      !this.isGuarded(user, one) && (!this.isWriting(one, topicId) || this.mayAbort(user, one.key));
    return holders.every(mayTake) ? holders : "refused";
  }

  /** Whether an id's open transaction has written a topic. */
  isWriting({ key }: KeyedId, topicId: number): boolean {
    return this.#deps.logged.running.get(key)?.topicIds.has(topicId) === true;
  }

  /** Moves a topic to an id, in one entry. The id forgets deleted topics, and the oldest if it has too many. */
  give(topicId: number, to: KeyedId, from: readonly KeyedId[]): void {
    const { replica, ids } = this.#deps;
    const changed = [to, ...from].map((id) => {
      const claim = id.claim ?? NO_CLAIM;
      const kept = claim.topics.filter((one) => one !== topicId && replica.state.byId(one));
      const topics = id === to ? Uint32Array.of(...kept, topicId).slice(-ids.topicsMax) : kept;
      return { ...id, claim: { ...claim, topics } };
    });
    const bytes = changed.reduce((sum, id) => sum + TransactionalIds.bytesOf(id.key, id), 0);
    replica.writes.together(bytes, () => {
      for (const id of changed) ids.set(id.key, id);
    });
  }
}
