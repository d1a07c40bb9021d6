// Divides the tables and budgets that all tokens use among their scopes. Any scope may fill a table up to its limit. Beyond the
// limit, each scope may still grow up to its reserve, which no other can take. Only a node that admits a request asks: what a
// leader has accepted, every node applies. A full memory pool ends a table's growth before its limit.

import { type Allowance, MemoryPool, type PooledTable } from "./memory-pool.ts";
import {
  ALL_TOPICS,
  covers,
  hasName,
  patternsOf,
  type Scope,
  scopeOf,
  shownScope,
  storedScope,
} from "./scopes.ts";

/** The reserves of all scopes together are this part of a limit, on top of it. */
export const RESERVED_PART = 1 / 4;
/** With fewer scopes, a reserve gets no larger. */
const RESERVES_MIN = 4;
/** The part of a limit that one reserve has at most. */
export const RESERVE_PART_MAX = RESERVED_PART / RESERVES_MIN;
/** Names and scopes whose owner is remembered: more than there are topics and namespaces. */
const OWNERS_KEPT = 50_000;

/** A table or a budget that all tokens use. */
export interface SharedTable extends PooledTable {
  readonly max: number;
  /** The setting that changes `max`, if there is one. */
  readonly setting?: string;
  /** The part of `total` that the table frees before it refuses. */
  reclaimable?(): number;
  /** The amounts in use, each with a scope. Read only when the table is nearly full, and for metrics. */
  parts(): Iterable<readonly [scope: Scope, amount: number]>;
}

/** A configured token or user. */
export interface Sharer {
  readonly scope: Scope;
  /** The topics that its groups may read. */
  readonly consumed: Scope;
  /** The scope of its short-lived tokens that own no topics. */
  readonly guests: Scope;
}

/** For each scope, how many of them overlap it and how many cover it. Comparing all pairs would take seconds. */
function ranksOf(scopes: readonly Scope[]) {
  const { length } = scopes;
  const ranks = scopes.map((scope) => ({ scope, overlaps: 0, wider: 0 }));
  const users = new Map<string, number[]>();
  for (const [i, scope] of scopes.entries())
    for (const pattern of patternsOf(scope)) users.getOrInsert(pattern, []).push(i);
  const prefixLengths = new Set(
    users.keys().flatMap((one) => (one.endsWith("*") ? [one.length - 1] : [])),
  );
  const met = new Uint8Array(length * length);
  for (const [i, rank] of ranks.entries()) {
    const patterns = patternsOf(rank.scope);
    // No pattern of a scope includes another, so at most one of them includes a given pattern.
    const included = new Uint32Array(length);
    for (const pattern of patterns) {
      const outer = new Set([pattern]);
      for (const end of prefixLengths) outer.add(`${pattern.slice(0, end)}*`);
      for (const one of outer)
        for (const j of users.get(one) ?? []) included[j] = (included[j] as number) + 1;
    }
    for (let j = 0; j < length; j++) {
      if (included[j] !== 0) met[i * length + j] = met[j * length + i] = 1;
      if (included[j] === patterns.length) rank.wider += 1;
    }
  }
  for (const [i, rank] of ranks.entries())
    for (let j = 0; j < length; j++) rank.overlaps += met[i * length + j] as number;
  return ranks;
}

/** The scopes of a node's tokens, and the limits that they share. */
export class Shares {
  readonly pool: MemoryPool;
  /** Those that overlap the fewest others come first, so that a token for the topics of two tenants does not join their shares. */
  #scopes: readonly Scope[] = [ALL_TOPICS];
  #given: ReadonlySet<Scope> = new Set();
  readonly #owners = new Map<string, Scope>();
  readonly #limits = new Map<string, SharedLimit>();
  #sharers: ReadonlyMap<Scope, readonly Sharer[]> = new Map();
  /** The scope of the maker, by the scope of its short-lived tokens. */
  #hosts: ReadonlyMap<Scope, Scope> = new Map();
  readonly #topics = new Map<Scope, Scope>();

  constructor(scopes: readonly Scope[] = [], pool = new MemoryPool()) {
    this.pool = pool;
    this.configure(scopes);
  }

  /** Sets the scopes of the configured tokens and users. */
  configure(given: readonly (Scope | Sharer)[]): void {
    const sharers = given.filter((one) => typeof one !== "string");
    const all = given.map((one) => (typeof one === "string" ? one : one.scope));
    this.#given = new Set(all);
    this.#sharers = Map.groupBy(sharers, ({ scope }) => scope);
    this.#hosts = new Map(sharers.map(({ guests, scope }) => [guests, scope]));
    this.#topics.clear();
    const ranked = ranksOf([...new Set(all)].filter((scope) => scope !== ALL_TOPICS).sort());
    ranked.sort((one, other) => one.overlaps - other.overlaps || other.wider - one.wider);
    this.#scopes = [...ranked.map(({ scope }) => scope), ALL_TOPICS];
    this.pool.hasTenants = ranked.length > 0;
    this.#owners.clear();
  }

  /** Whether a configured token or user has exactly this scope, or its short-lived tokens do. */
  isConfigured(scope: Scope): boolean {
    return this.#given.has(scope) || this.#hosts.has(scope);
  }

  /** The scopes that have a reserve. `ALL_TOPICS` is always one: it owns what no other has. */
  get scopes(): readonly Scope[] {
    return this.#scopes;
  }

  /** The configured scope for which a scope counts: itself, or one that covers it. So signed tokens get no reserves of their own. */
  ownerOf(scope: Scope): Scope {
    return this.#owner(`=${scope}`, (scopes) =>
      scopes.includes(scope)
        ? scope
        : (this.#hosts.get(scope) ?? scopes.find((one) => covers(one, scope))),
    );
  }

  /** The topics that the groups of a scope may read: its own, and those that its users consume. */
  topicsOf(scope: Scope): Scope {
    const sharers = this.#sharers.get(this.#hosts.get(scope) ?? scope);
    if (sharers === undefined) return scope;
    const topics =
      this.#topics.get(scope) ??
      scopeOf([scope, ...sharers.map(({ consumed }) => consumed)].flatMap(patternsOf));
    this.#topics.set(scope, topics);
    return topics;
  }

  /** The configured scope for which the contents of a topic or a namespace count, whichever token has written them. */
  ownerOfName(name: string): Scope {
    return this.#owner(`/${name}`, (scopes) => scopes.find((one) => hasName(one, name)));
  }

  /** The reverse of `storedScope`. The digest of a scope that is not configured stays, and has no topics. */
  restored(stored: string): Scope {
    if (!stored.startsWith("#")) return stored;
    return (
      this.#owner(stored, (scopes) => scopes.find((one) => storedScope(one) === stored)) || stored
    );
  }

  #owner(key: string, find: (scopes: readonly Scope[]) => Scope | undefined): Scope {
    if (this.#scopes.length === 1) return ALL_TOPICS;
    const known = this.#owners.get(key);
    if (known !== undefined) return known;
    if (this.#owners.size >= OWNERS_KEPT) this.#owners.clear();
    const owner = find(this.#scopes) ?? ALL_TOPICS;
    this.#owners.set(key, owner);
    return owner;
  }

  /** The reserve of each scope beyond a limit; 0 if no token has a scope. */
  reserveOf(max: number): number {
    const { length } = this.#scopes;
    return length === 1 ? 0 : Math.ceil((max * RESERVED_PART) / Math.max(length, RESERVES_MIN));
  }

  /** Gives a table shares. It replaces an earlier table of its name, as after a re-sync. */
  limit(table: SharedTable): SharedLimit {
    const limit = new SharedLimit(this, table);
    this.#limits.set(table.name, limit);
    return limit;
  }

  limits(): Iterable<SharedLimit> {
    return this.#limits.values();
  }
}

/** What all owners but one use of a table. */
type OthersOf = (owner: Scope) => number;

/** Decides how much of one table a scope may take. */
export class SharedLimit {
  readonly table: SharedTable;
  /** Number of `refused` calls, by owner. */
  readonly refusals = new Tally();
  readonly allowance: Readonly<Allowance>;
  readonly #shares: Shares;

  constructor(shares: Shares, table: SharedTable) {
    this.#shares = shares;
    this.table = table;
    this.allowance = shares.pool.allowanceOf(table);
  }

  /** The table's limit, or the lower one that the memory sets now. */
  get max(): number {
    return Math.min(this.table.max, this.allowance.max);
  }

  /** The reserves of all scopes get the memory that is left at the table's limit, and at least what the pool keeps for them. */
  get reserve(): number {
    const [{ max }, { allowance }] = [this.table, this];
    const room = Math.max(allowance.forTenants, allowance.max - max);
    return this.#shares.reserveOf(Math.min(max, room / RESERVED_PART));
  }

  /**
   * Whether a scope may take `amount` more. Takes constant time below the limit.
   * @param keptFree What must stay free below the limit, unless the scope takes from its reserve.
   */
  fits(scope: Scope, amount = 1, keptFree = 0): boolean {
    return amount <= this.#freeBelow(keptFree) || amount <= this.#reserveLeft(scope);
  }

  /** Like `fits`, and counts a refusal. For Kafka's errors, which have no message. */
  admits(scope: Scope, amount = 1): boolean {
    const fits = this.fits(scope, amount);
    if (!fits) this.refused(scope);
    return fits;
  }

  /** Returns an `admits` for the items of one request, which remembers what they have taken. Use it in the same turn. */
  taker(): (scope: Scope, amount: number, keptFree?: number) => boolean {
    const reserves = new Map<Scope, number>();
    let taken = 0;
    return (scope, amount, keptFree = 0) => {
      let fits = taken + amount <= this.#freeBelow(keptFree);
      if (!fits) {
        if (!reserves.has(scope)) reserves.set(scope, this.#reserveLeft(scope));
        fits = taken + amount <= (reserves.get(scope) ?? 0);
      }
      if (fits) taken += amount;
      else this.refused(scope);
      return fits;
    };
  }

  /** Returns a `fits` that reads the table's `parts` at most once. Use it in the same turn, while only `total` changes. */
  fitter(): (scope: Scope, amount: number) => boolean {
    let othersOf: OthersOf | undefined;
    const remembered: OthersOf = (owner) => {
      othersOf ??= this.#others();
      return othersOf(owner);
    };
    return (scope, amount) =>
      amount <= this.#free || amount <= this.#reserveLeft(scope, remembered);
  }

  /** How much more a scope may take of the table's own limit, whatever the memory allows. */
  freeFor(scope: Scope): number {
    const { max } = this.table;
    const [free, reserve] = [max - this.table.total(), this.#shares.reserveOf(max)];
    return free >= reserve
      ? free
      : Math.max(free, this.#reserveLeft(scope, undefined, reserve, free));
  }

  get #free(): number {
    return this.#freeBelow(0);
  }

  #freeBelow(keptFree: number): number {
    return Math.min(this.table.max - keptFree, this.allowance.max) - this.table.total();
  }

  #others(): OthersOf {
    const usage = this.usage();
    let all = 0;
    for (const amount of usage.values()) all += amount;
    return (owner) => all - (usage.get(owner) ?? 0);
  }

  #reserveLeft(
    scope: Scope,
    othersOf?: OthersOf,
    reserve = this.reserve,
    free = this.#free,
  ): number {
    if (reserve === 0) return Number.NEGATIVE_INFINITY;
    const owner = this.#shares.ownerOf(scope);
    const own = this.table.total() - (othersOf ?? this.#others())(owner);
    // The second bound holds the memory when a reload has replaced scopes whose reserves are in use.
    return Math.min(reserve - own, free + reserve * this.#shares.scopes.length);
  }

  /** The amounts in use, by owner. */
  usage(): ReadonlyMap<Scope, number> {
    const usage = new Map<Scope, number>();
    for (const [scope, amount] of this.table.parts()) {
      const owner = this.#shares.ownerOf(scope);
      usage.set(owner, (usage.get(owner) ?? 0) + amount);
    }
    return usage;
  }

  /** The owner that has most. A table that evicts takes from it. */
  heaviest(): Scope {
    let [heaviest, most] = [ALL_TOPICS, 0];
    if (this.reserve === 0) return heaviest;
    for (const [owner, amount] of this.usage())
      if (amount > most) [heaviest, most] = [owner, amount];
    return heaviest;
  }

  /** The items to evict from a table that counts items: the first ones of the scope that has most, until the rest fits. */
  surplus<Item>(items: IteratorObject<Item>, scopeOf: (item: Item) => Scope): readonly Item[] {
    const count = this.table.total() - this.table.max;
    if (count <= 0) return [];
    const heaviest = this.heaviest();
    const ofHeaviest = items.filter((item) => this.#shares.ownerOf(scopeOf(item)) === heaviest);
    return ofHeaviest.take(count).toArray();
  }

  /** Counts a refusal. Returns the fields that name its cause, and a sentence to append to its message, which may be empty. */
  refused(scope: Scope, keptFree = 0) {
    const { name: limit, max, setting } = this.table;
    const owner = this.#shares.ownerOf(scope);
    const shown = shownScope(owner);
    this.refusals.add(owner, 1);
    const { reserve } = this;
    const { limitBytes } = this.#shares.pool.size;
    const isMemory = this.allowance.max < max - keptFree;
    const memory = `. The node's memory of ${Math.round(limitBytes / 2 ** 20)} MiB is full before that limit: GET /admin/problems names its largest owners`;
    return {
      fields: {
        limit,
        max,
        scope: shown,
        ...(setting !== undefined && { setting }),
        ...(isMemory && { memory_limit_bytes: limitBytes }),
      },
      sentence:
        (isMemory ? memory : "") +
        (reserve === 0 ? "" : `. The scope ${shown} has also used its reserve of ${reserve}`),
    };
  }
}

/** Amounts by scope, for a table that counts as things come and go. */
export class Tally {
  #total = 0;
  readonly #amounts = new Map<Scope, number>();

  add(scope: Scope, amount: number): void {
    const sum = (this.#amounts.get(scope) ?? 0) + amount;
    if (sum === 0) this.#amounts.delete(scope);
    else this.#amounts.set(scope, sum);
    this.#total += amount;
  }

  readonly total = (): number => this.#total;
  readonly parts = (): Iterable<readonly [Scope, number]> => this.#amounts;
}
