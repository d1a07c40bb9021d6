// Admits the growth of a node's state, so that all tables together fit into its memory.
//
// The limits of the tables add up to more than a small node has, but most nodes fill only a few
// tables. So they draw from one pool: the memory less a margin, and less what the process is
// measured to take beyond the counted bytes. At each tick, `check` takes these steps:
//
// 1. It adds up the bytes that the owners count, which gives the free bytes of the pool.
// 2. It grants each table what it has plus the free bytes. Caches and the key-value store get
//    somewhat less, so that other tables can still grow, and tracked jobs get somewhat more
//    (`#headroomOf`).
// 3. It converts the grant into the table's own unit, as `Allowance.max`.
//
// When the pool becomes full, each grant is cut to what its table has, unless the table has extra
// headroom. After that it stays as it is, so a table can replace what it loses, and evicts nothing
// because another has grown. Only idempotency keys give way. Each table also has a guaranteed
// minimum. The pool itself refuses nothing: the leader's tables do, by their allowance.
// `server/serving/DESIGN.md` has the design.

import { assert } from "../lib/assert.ts";
import { type OwnerClass, POOLED, type PooledOwner } from "./memory-classes.ts";

const MIB = 1 << 20;
/** Reserves are measured in units. A unit is this fraction of the memory, at most `UNIT_BYTES_MAX`. */
const UNIT_PART = 1 / 512;
const UNIT_BYTES_MAX = 2 * MIB;
/** The pool is full when so many units are left. With tenants it is twice as many. */
const RESERVED_UNITS = 16;
/** The guaranteed minimum of each table, in units. Tables of client work get it in addition to their last grant. */
const OWN_UNITS: Readonly<Record<OwnerClass, number>> = { state: 0.5, evicting: 4, work: 8 };
/**
 * Tracked jobs may exceed a full pool by `extraUnits`, because a delayed job that cannot be tracked
 * blocks its partition. Their minimum is not added to their grant, or each election would raise
 * their limit.
 */
const JOBS = { table: "queue_messages", extraUnits: 36, ownUnits: 1 };
const ownUnitsOf = (table: string, kind: OwnerClass): number =>
  table === JOBS.table ? JOBS.ownUnits : OWN_UNITS[kind];
/** Caches are always full, so they leave this many units free. Otherwise no other table could grow. */
const CACHES_LEAVE_UNITS = 32;
/** With fewer units free, old idempotency keys are evicted. */
const GIVE_WAY_UNITS = 16;
/**
 * Once the key-value store exceeds a quarter of the memory, it leaves this many units for timers,
 * topics and jobs.
 */
const KEYS_LEAVE_UNITS = 8;
/** The units of a table that all tenants together keep in a full pool. The default is 0.5. */
const TENANT_UNITS: Readonly<Record<string, number>> = {
  key_bytes: 6,
  schedule_bytes: 3,
  // Each queue has room of its own.
  queue_messages: 0,
  // A reserve that shrank would have a tenant lose its dead jobs to those of another.
  dead_jobs: Infinity,
};

/** The smallest pool, as a fraction of the memory. It applies when the process and the margin would leave less. */
const POOL_PART_MIN = 1 / 8;
const FILLING_PART = 0.75;
const BUFFER_PART = 1 / 8;
/** The part of the margin that stays for buffers and garbage, however large a request is. */
const GARBAGE_PART = 0.8;
/** What an HTTP thread takes under load, and the part of the free pool that all may take. */
const THREAD_BYTES = 32 * MIB;
const THREADS_PART = 1 / 4;

/** How a node's memory is divided. */
export interface PoolSize {
  /** The memory of the machine or container. */
  readonly limitBytes: number;
  /** The least that is set aside for the process, since state that a fresh node accepts must also fit a warm one. */
  readonly processBytes: number;
  /** What a full pool leaves to requests, queries, garbage and the kernel. */
  readonly marginBytes: number;
  /** The part of a small node's margin that compiled code may use, since the collector drops it near the limit. */
  readonly lentBytes?: number;
  /** False: nothing is refused or evicted for memory. */
  readonly isEnforced: boolean;
}

/** What the pool reads of a table. */
export interface PooledTable {
  /** Its name in refusals and metrics, such as `members` or `request_bytes`. */
  readonly name: string;
  /** Whether it is full in normal use, as a cache is. That is then no problem to report. */
  readonly isRolling?: boolean;
  /** The amount in use. It must take constant time. What `parts` leaves out, such as unapplied entries, counts for whoever asks. */
  total(): number;
  /**
   * The bytes that `total` takes, for a table whose items vary in size. Without it, each item
   * counts with a fixed size.
   */
  bytes?(): number;
}

/** The part of the pool that one table may have. */
export interface Allowance {
  /** The most that its `total` may reach. */
  max: number;
  /** One unit of memory, in the measure of the table's `total`. */
  readonly unit: number;
  /** The minimum for all tenants' reserves together, in the same measure. */
  readonly forTenants: number;
  /** `max` never falls below about this. */
  readonly least: number;
}

interface Member extends Allowance, PooledOwner {
  readonly table: PooledTable;
  grantedBytes: number;
}

const UNLIMITED: PoolSize = {
  limitBytes: Infinity,
  processBytes: 0,
  marginBytes: Infinity,
  isEnforced: false,
};

/** The memory of one node's state. */
export class MemoryPool {
  readonly size: PoolSize;
  /** The bytes of all owners at the last check. */
  usedBytes = 0;
  /** The measured memory of the process beyond what its owners count, not including short-lived garbage. */
  measuredBytes = 0;
  /**
   * The part of `usedBytes` for waiting readers, members and open transactions, and the part of
   * that which is not a short peak.
   */
  clientBytes = 0;
  lastingClientBytes = 0;
  /** The bytes that old idempotency keys should free for the state. */
  wantedBytes = 0;
  /** Whether tokens have scopes, whose reserves then lie in the pool. */
  hasTenants = false;
  readonly #unitBytes: number;
  readonly #owners = new Map<string, () => number>();
  readonly #members = new Map<string, Member>();
  #threadBytes = 0;
  #hadRoom = true;

  constructor(size: PoolSize = UNLIMITED) {
    this.size = size;
    this.#unitBytes = Math.min(UNIT_BYTES_MAX, Math.ceil(size.limitBytes * UNIT_PART));
    const workUnits = POOLED.entries()
      .filter(([, { kind }]) => kind === "work")
      .reduce((sum, [table, { kind }]) => sum + ownUnitsOf(table, kind), JOBS.extraUnits);
    assert(
      workUnits * this.#unitBytes <= size.marginBytes,
      "What work may take beyond a full pool must fit into the margin",
    );
    assert(
      size.limitBytes * POOL_PART_MIN > 2 * RESERVED_UNITS * this.#unitBytes,
      "The smallest pool must have room beside its reserves",
    );
  }

  /** The use at which growth ends. */
  get fullBytes(): number {
    const { isEnforced, limitBytes, marginBytes, lentBytes = 0, processBytes } = this.size;
    if (!isEnforced) return Infinity;
    const chargedBytes = Math.max(this.measuredBytes - lentBytes, processBytes + this.#threadBytes);
    const poolBytes = Math.max(limitBytes - marginBytes - chargedBytes, limitBytes * POOL_PART_MIN);
    return Math.floor(poolBytes) - (this.hasTenants ? 2 : 1) * RESERVED_UNITS * this.#unitBytes;
  }

  /** What is set aside for the process now. */
  get processBytes(): number {
    return Math.max(this.measuredBytes, this.size.processBytes + this.#threadBytes);
  }

  /** Whether it is time to tell the operator. */
  get isFilling(): boolean {
    return this.usedBytes >= FILLING_PART * this.fullBytes;
  }

  /** Whether growth is refused, or is about to be. */
  get isFull(): boolean {
    return this.usedBytes + (KEYS_LEAVE_UNITS + 1) * this.#unitBytes >= this.fullBytes;
  }

  /**
   * What the state leaves to requests, buffers and background work. It includes what is set aside
   * for the process but not used yet.
   */
  get #spareBytes(): number {
    const { isEnforced, limitBytes, marginBytes } = this.size;
    if (!isEnforced) return Infinity;
    return Math.max(marginBytes, limitBytes - this.measuredBytes - this.usedBytes);
  }

  /** The most that all requests in flight may take of that. */
  requestBytes(): number {
    const { isEnforced, marginBytes } = this.size;
    return isEnforced ? this.#spareBytes - marginBytes * GARBAGE_PART : Infinity;
  }

  /** The most that one buffer or cache may take of that. */
  readonly bufferBytes = (): number => Math.floor(this.#spareBytes * BUFFER_PART);

  /** Sets memory aside for as many of the wanted HTTP threads as there is room for, and returns their number. */
  admitThreads(wanted: number): number {
    const headroomBytes = Math.max(0, this.fullBytes - this.usedBytes) * THREADS_PART;
    const count = Math.min(wanted, Math.floor(headroomBytes / THREAD_BYTES));
    this.#threadBytes = count * THREAD_BYTES;
    return count;
  }

  /** Adds owners, each with a cheap count of its bytes. They replace earlier ones of their names. */
  count(owners: Readonly<Record<string, () => number>>): void {
    for (const [name, bytes] of Object.entries(owners)) this.#owners.set(name, bytes);
  }

  /** The bytes of each owner now, the largest first. */
  owners(): (readonly [owner: string, bytes: number])[] {
    const owners = Array.from(this.#owners, ([name, bytes]) => [name, bytes()] as const);
    return owners.sort(([, one], [, other]) => other - one);
  }

  /**
   * The allowance of a table, which each `check` updates. It is unlimited for a table that does not
   * draw from the pool.
   */
  allowanceOf(table: PooledTable): Readonly<Allowance> {
    const owner = POOLED.get(table.name);
    if (owner === undefined) return { max: Infinity, unit: 0, forTenants: 0, least: 0 };
    const unit = this.#unitBytes / owner.itemBytes;
    const forTenants = unit * (TENANT_UNITS[table.name] ?? 0.5);
    const least = unit * ownUnitsOf(table.name, owner.kind);
    const member = { max: Infinity, unit, forTenants, least, ...owner, table, grantedBytes: 0 };
    this.#members.set(table.name, member);
    return member;
  }

  /** @param isNewLeader Whether another node has admitted what the tables have. They may then keep it. */
  check(isNewLeader = false): void {
    let usedBytes = 0;
    for (const count of this.#owners.values()) usedBytes += count();
    this.usedBytes = usedBytes;
    const freeBytes = this.fullBytes - usedBytes;
    this.clientBytes = 0;
    for (const member of this.#members.values()) this.#grant(member, freeBytes, isNewLeader);
    this.#hadRoom = freeBytes > 0;
    const peakBytes = Math.max(0, this.clientBytes - this.lastingClientBytes);
    this.wantedBytes = Math.max(0, GIVE_WAY_UNITS * this.#unitBytes - freeBytes - peakBytes);
  }

  #grant(member: Member, freeBytes: number, isNewLeader: boolean): void {
    const { table, kind, itemBytes } = member;
    const total = table.total();
    const hasBytes = (total > 0 && table.bytes?.()) || total * itemBytes;
    const headroomBytes = this.#headroomOf(member, total, freeBytes);
    // Without headroom, a grant is cut to what the table has plus the free bytes, and stays once
    // the pool is full. So a table can replace what it loses, and evicts nothing for another owner.
    if (headroomBytes > 0 || isNewLeader)
      member.grantedBytes = hasBytes + Math.max(0, headroomBytes);
    else if (table.name === "idempotency_keys" && this.wantedBytes > 0)
      member.grantedBytes = Math.min(member.grantedBytes, hasBytes);
    else if (this.#hadRoom)
      member.grantedBytes = Math.min(member.grantedBytes, hasBytes + Math.max(0, freeBytes));
    const ownBytes = member.least * itemBytes;
    const isOfClients = kind === "work" && table.name !== JOBS.table;
    if (isOfClients) this.clientBytes += hasBytes;
    const maxBytes = isOfClients
      ? member.grantedBytes + ownBytes
      : Math.max(member.grantedBytes, ownBytes);
    member.max =
      total + Math.ceil((maxBytes - hasBytes) / (total > 0 ? hasBytes / total : itemBytes));
  }

  /** How much of the free bytes a table may take. */
  #headroomOf({ table, kind, itemBytes }: Member, total: number, freeBytes: number): number {
    const unitBytes = this.#unitBytes;
    if (kind === "evicting" && table.isRolling) return freeBytes - CACHES_LEAVE_UNITS * unitBytes;
    if (table.name === JOBS.table) return freeBytes + JOBS.extraUnits * unitBytes;
    if (table.name !== "key_bytes") return freeBytes;
    const toQuarterBytes = (this.size.limitBytes / 4 - total) * itemBytes;
    return Math.max(freeBytes - KEYS_LEAVE_UNITS * unitBytes, Math.min(freeBytes, toQuarterBytes));
  }
}
