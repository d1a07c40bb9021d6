// The one sum that admits the growth of a node's state. Owners count their bytes; each look adds them up, and tells every table
// how far it may grow. Only the leader refuses or evicts by that. Requests and buffers get what the state leaves.

const MIB = 1 << 20;
/** Reserves are measured in units: this part of the pool, up to `UNIT_BYTES_MAX`. */
const UNIT_PART = 1 / 256;
const UNIT_BYTES_MAX = 2 * MIB;
/** What ordinary growth leaves of the pool for the reserves of tables, and again for those of teams. */
const RESERVED_UNITS = 16;
/** Tables that are full in normal use stop so far short, or nothing else could ever grow beside them. */
const ROLLING = { short: 32 };
/** What lives only as long as a client may go so far beyond, so that clients can come back to a full pool. */
const PASSING = { beyond: 8 };
const FILLING_PART = 0.75;
const BUFFER_PART = 1 / 8;
/** The part of `workBytes` that stays for buffers and garbage, however large a request is. */
const GARBAGE_PART = 0.8;
/** Each further owner has the runtime compile its code, and scatters the heap. That takes as much as its state, up to this part of the memory. */
const CODE = { part: 1 / 32, bytesMax: 32 * MIB };

/** How a shared table draws from the pool. */
interface Draw {
  readonly itemBytes: number;
  /** The units that it may always have. */
  readonly reserve?: number;
  /** The units that the reserves of all teams have in a full pool; half of one by default. */
  readonly teams?: number;
  /** The units by which it stops before the pool is full. */
  readonly short?: number;
  /** The units that it may add to what it had then, whatever the others take. */
  readonly beyond?: number;
}

/** The tables that draw from the pool, by the name of their shared limit. */
export const DRAWS = {
  key_bytes: { itemBytes: 1.25, teams: 4 },
  schedule_bytes: { itemBytes: 1, teams: 2 },
  // A first produce creates its topic.
  topics: { itemBytes: 3000, reserve: 0.25 },
  partitions: { itemBytes: 200, reserve: 0.25 },
  // With the jobs that each queue can always track, which also serve as the reserve of its team.
  queues: { itemBytes: 28_000 },
  groups: { itemBytes: 100, reserve: 0.5 },
  offset_metadata_bytes: { itemBytes: 1, reserve: 0.25 },
  // A delayed job is acknowledged already, and without room it holds up its partition. So refusals come long before that.
  queue_messages: { itemBytes: 100, reserve: 1, short: -24, teams: 0 },
  cancel_marks: { itemBytes: 120, reserve: 0.25 },
  hook_events: { itemBytes: 128, reserve: 1 },
  transactional_ids: { itemBytes: 200, reserve: 0.25 },
  transaction_ranges: { itemBytes: 48, reserve: 0.25 },
  // A reserve that shrank would have a team lose its dead jobs to those of another.
  dead_jobs: { itemBytes: 400, reserve: 4, teams: Infinity },
  producers: { itemBytes: 160, reserve: 1 },
  idempotency_keys: { itemBytes: 128, reserve: 4, ...ROLLING },
  rocket_bytes: { itemBytes: 1, reserve: 2, ...ROLLING },
  foreseen_messages: { itemBytes: 100, reserve: 0.5, ...ROLLING },
  waiting_readers: { itemBytes: 10_240, ...PASSING },
  member_bytes: { itemBytes: 2.25, ...PASSING },
  transaction_bytes: { itemBytes: 1, ...PASSING },
} as const satisfies Record<string, Draw>;

/** How a node's memory is divided. */
export interface PoolSize {
  /** The memory of the machine or container. */
  readonly limitBytes: number;
  /** The most that the state may take. Infinity: nothing is refused for memory. */
  readonly poolBytes: number;
  /** What a full pool leaves to requests, buffers and background work. */
  readonly workBytes: number;
}

/** What the pool reads of a table. */
export interface PooledTable {
  /** Its name in refusals and metrics, such as `members` or `request_bytes`. */
  readonly name: string;
  /** The amount in use. It must take constant time. What `parts` leaves out, such as unapplied entries, counts for whoever asks. */
  total(): number;
  /** The memory of `total`, if large items can take the place of small ones. */
  bytes?(): number;
}

/** The part of the pool that one table may have. */
export interface Allowance {
  /** The most that its `total` may reach. */
  max: number;
  /** So much of its `total` takes one unit of the reserves. */
  readonly unit: number;
  /** So much of it the reserves of all teams have at least. */
  readonly forTeams: number;
}

const UNLIMITED: PoolSize = { limitBytes: Infinity, poolBytes: Infinity, workBytes: 0 };

/** The memory of one node's state. */
export class MemoryPool {
  readonly size: PoolSize;
  /** The bytes of all owners at the last look. */
  usedBytes = 0;
  /** Whether tokens have scopes, whose reserves then lie in the pool. */
  hasTeams = false;
  readonly #unitBytes: number;
  readonly #owners = new Map<string, () => number>();
  readonly #tables = new Map<
    string,
    Allowance & { table: PooledTable; draw: Draw; bytes: number }
  >();

  constructor(size: PoolSize = UNLIMITED) {
    this.size = size;
    this.#unitBytes = Math.min(UNIT_BYTES_MAX, Math.ceil(size.poolBytes * UNIT_PART));
  }

  /** The use at which growth ends: the pool without its reserves. */
  get fullBytes(): number {
    return this.size.poolBytes - (this.hasTeams ? 2 : 1) * RESERVED_UNITS * this.#unitBytes;
  }

  /** Whether it is time to tell the operator. */
  get isFilling(): boolean {
    return this.usedBytes >= FILLING_PART * this.fullBytes;
  }

  /** Whether growth is refused, or is about to be. */
  get isFull(): boolean {
    return this.usedBytes + this.#unitBytes >= this.fullBytes;
  }

  /** What the state leaves to requests, buffers and background work. */
  get #spareBytes(): number {
    return this.size.workBytes + Math.max(0, this.size.poolBytes - this.usedBytes);
  }

  /** The most that all requests in flight may take of that. */
  requestBytes(): number {
    return this.#spareBytes - this.size.workBytes * GARBAGE_PART;
  }

  /** The most that one buffer or cache may take of that. */
  readonly bufferBytes = (): number => Math.floor(this.#spareBytes * BUFFER_PART);

  /** Adds owners, each with a cheap count of its bytes. They replace earlier ones of their names. */
  count(owners: Readonly<Record<string, () => number>>): void {
    for (const [name, bytes] of Object.entries(owners)) this.#owners.set(name, bytes);
  }

  /** The bytes of each owner now, the largest first. */
  owners(): (readonly [owner: string, bytes: number])[] {
    const owners = Array.from(this.#owners, ([name, bytes]) => [name, bytes()] as const);
    owners.push(["code", this.#measure().code]);
    return owners.sort(([, one], [, other]) => other - one);
  }

  #measure(): { readonly state: number; readonly code: number } {
    const each = Math.min(CODE.bytesMax, this.size.limitBytes * CODE.part);
    let [state, code] = [0, -each];
    for (const count of this.#owners.values()) {
      const bytes = count();
      state += bytes;
      code += Math.min(Math.max(0, bytes), each);
    }
    return { state, code: Math.max(0, code) };
  }

  /** The allowance of a table, which each look updates. It has no end for a table that does not draw from the pool. */
  allowanceOf(table: PooledTable): Readonly<Allowance> {
    const draw: Draw | undefined = Reflect.get(DRAWS, table.name);
    if (draw === undefined) return { max: Infinity, unit: 0, forTeams: 0 };
    const unit = this.#unitBytes / draw.itemBytes;
    const forTeams = unit * (draw.teams ?? 0.5);
    const allowance = { max: Infinity, unit, forTeams, table, draw, bytes: 0 };
    this.#tables.set(table.name, allowance);
    return allowance;
  }

  /** @param isNewLeader Whether another node has admitted what the tables have. They may then keep it. */
  look(isNewLeader = false): void {
    const hadRoom = this.usedBytes < this.fullBytes;
    const { state, code } = this.#measure();
    this.usedBytes = state + code;
    const [free, unit] = [this.fullBytes - this.usedBytes, this.#unitBytes];
    for (const one of this.#tables.values()) {
      const { itemBytes, reserve = 0, short = 0, beyond = 0 } = one.draw;
      const total = one.table.total();
      const has = (total > 0 && one.table.bytes?.()) || total * itemBytes;
      const room = free - short * unit;
      // Without room, an allowance stays. So a table can replace what it loses, and evicts nothing for another owner.
      if (room > 0 || isNewLeader) one.bytes = has + Math.max(0, room);
      else if (hadRoom) one.bytes = Math.min(one.bytes, has + Math.max(0, free));
      const more = Math.max(one.bytes + beyond * unit, reserve * unit) - has;
      one.max = total + Math.ceil(more / (total > 0 ? has / total : itemBytes));
    }
  }
}
