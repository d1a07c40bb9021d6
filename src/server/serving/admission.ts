// Limits the size of request bodies, and the memory for those in flight.

import type { Config } from "../../base/config/mod.ts";
import { assert } from "../../base/lib/assert.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { refuse } from "../../base/model/errors.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { SharedLimit, Shares } from "../../base/model/shares.ts";
import { overloaded } from "./budget.ts";
import { type GateLink, LARGE_BYTES, type MemoryGate } from "./memory-gate.ts";

/** The numbers of one thread: its total, the bytes of each scope, and those of slow bodies. Further scopes share the last scope's number. */
const ROW = 1024;
const SLOW = ROW - 1;
/** Scopes whose account is remembered. Signed tokens can have any number of them. */
const ACCOUNTS_KEPT = 10_000;
/** A body is in memory as it came, as records, and as an entry of the log. */
const BODY_COPIES = 3;

/** The memory for request bodies, as one scope sees it. */
export interface Account {
  readonly scope: Scope;
  /** Reserves memory for `bytes` of a request body. Returns false when the scope has no room. */
  reserve(bytes: number): boolean;
  /** As `reserve`, for an arriving HTTP body that holds `heldBytes` already. A large one also needs room for its copies. */
  admit(bytes: number, heldBytes?: number): Refusal | undefined;
  release(bytes: number): void;
  /** Whether `bytes` more are within the scope's reserve. */
  isInReserve(bytes: number): boolean;
  /** The refusal after `reserve` has failed. */
  overloaded(): Refusal;
}

/** Counts the bytes of request bodies in flight, on all threads. Each thread writes only its own row of the shared memory. */
export class Admission {
  readonly bytesMax: number;
  readonly memory: SharedArrayBuffer;
  readonly #shares: Shares;
  readonly #limit: SharedLimit;
  readonly #numbers: Float64Array;
  readonly #gate: MemoryGate;
  readonly #row: number;
  readonly #accounts = new Map<Scope, Account>();
  /** The scopes for which `#accounts` is right. After a reload, bodies in flight may count for another scope until they end. */
  #scopes: readonly Scope[] = [];

  /** @param other On an HTTP thread: its number from 1, and the `memory` of the main thread's admission. */
  constructor(
    config: Pick<Config, "inflightBytesMax" | "httpThreads">,
    shares: Shares,
    gate: MemoryGate,
    other?: GateLink,
  ) {
    this.bytesMax = config.inflightBytesMax;
    this.memory = other?.memory ?? new SharedArrayBuffer(8 * ROW * (config.httpThreads + 1));
    this.#numbers = new Float64Array(this.memory);
    this.#gate = gate;
    this.#row = ROW * (other?.thread ?? 0);
    this.#shares = shares;
    this.#limit = shares.limit({
      name: "request_bytes",
      max: this.bytesMax,
      setting: "RF_INFLIGHT_BYTES",
      total: () => this.#sum(0),
      parts: () => shares.scopes.slice(0, SLOW - 1).map((scope, i) => [scope, this.#sum(i + 1)]),
    });
  }

  get bytes(): number {
    return this.#sum(0);
  }

  /** The memory that the bodies take with their copies. */
  get copiedBytes(): number {
    return BODY_COPIES * this.bytes;
  }

  /** Notes how many of this thread's bytes belong to bodies that arrive slowly. Returns the sum of all threads. */
  countSlow(bytes: number): number {
    this.#numbers[this.#row + SLOW] = bytes;
    return this.#sum(SLOW);
  }

  /** The account for which a scope's requests count. */
  of(scope: Scope): Account {
    const { scopes } = this.#shares;
    if (scopes !== this.#scopes || this.#accounts.size >= ACCOUNTS_KEPT) this.#accounts.clear();
    this.#scopes = scopes;
    return this.#accounts.get(scope) ?? this.#open(scope);
  }

  #open(asking: Scope): Account {
    const column = Math.min(SLOW - 1, this.#scopes.indexOf(this.#shares.ownerOf(asking)) + 1);
    const scope = this.#scopes[column - 1] as Scope;
    const [limit, numbers, row] = [this.#limit, this.#numbers, this.#row];
    const add = (bytes: number): void => {
      numbers[row] = (numbers[row] as number) + bytes;
      numbers[row + column] = (numbers[row + column] as number) + bytes;
    };
    const account: Account = {
      scope,
      reserve: (bytes) => {
        // A request without a body needs no room, however far others are into their reserves.
        const isOver = bytes > 0 && this.#sum(0) + bytes > this.bytesMax;
        if (isOver && !limit.fits(scope, bytes)) return false;
        add(bytes);
        return true;
      },
      admit: (bytes, heldBytes = 0) => {
        if (!account.reserve(bytes)) return account.overloaded();
        if (heldBytes + bytes <= LARGE_BYTES) return undefined;
        // Others take nothing from a reserve. What has arrived of this body is measured already.
        const copied = BODY_COPIES * (account.isInReserve(0) ? heldBytes + bytes : this.bytes);
        if (this.#gate.hasRoom(copied - heldBytes)) return undefined;
        account.release(bytes);
        return this.#gate.overloaded(copied);
      },
      release: (bytes) => {
        add(-bytes);
        assert((numbers[row + column] as number) >= 0, "Bytes in flight must never be below 0");
      },
      isInReserve: (bytes) => this.#sum(column) + bytes <= limit.reserve,
      overloaded: () =>
        overloaded(
          limit,
          scope,
          `Requests in flight hold ${this.bytes} bytes: the limit is ${this.bytesMax}`,
          { retry_after: 1 },
        ),
    };
    this.#accounts.set(asking, account);
    return account;
  }

  #sum(column: number): number {
    const numbers = this.#numbers;
    let sum = 0;
    for (let at = column; at < numbers.length; at += ROW) sum += numbers[at] as number;
    return sum;
  }
}

/** The refusal of a request body, or of one line in it, that is too large. */
export const tooLarge = (what: string, gotBytes: number, bytesMax: number): Refusal =>
  refuse("payload_too_large", `${what} has ${gotBytes} bytes: the limit is ${bytesMax}`, {
    max_bytes: bytesMax,
    got_bytes: gotBytes,
  });

/** What of a topic limits the size of its records. */
export interface SizedTopic {
  readonly id: number;
  readonly settings?: { readonly batchBytesMax: number };
}

/** Most bytes of a value that HTTP writes to a topic: the node's limit, unless `max.message.bytes` raises it. */
export function valueBytesMaxOf(config: Config, topic: SizedTopic | undefined): number {
  const own = topic?.settings?.batchBytesMax ?? Infinity;
  if (own === Infinity || own <= config.recordBytesMax) return config.recordBytesMax;
  return Math.min(own, config.messageBytesMax);
}
