// Shares the node's memory for requests among Kafka's connections. Large requests get it in the order of their arrival, and
// leave a part of it to small ones and to HTTP. A request within its scope's reserve waits for no other.

import type { Account, MemoryGate } from "../serving/mod.ts";
import { LARGE_REQUEST_BYTES, LARGE_REQUESTS_SHARE } from "./tuning.ts";

/** Reserves and releases the memory of requests. */
export class RequestMemory {
  readonly #bytesMax: number;
  readonly #gate: Pick<MemoryGate, "hasRoom">;
  /** The connections whose large request waits, with its bytes, the earliest first. */
  readonly #line = new Map<object, number>();
  #largeBytes = 0;
  #smallBytes = 0;

  constructor(bytesMax: number, gate: Pick<MemoryGate, "hasRoom">) {
    this.#gate = gate;
    this.#bytesMax = bytesMax;
  }

  /** Returns false if the connection must ask again later, or `leave`. */
  reserve(connection: object, account: Account, bytes: number): boolean {
    const mayTry = account.isInReserve(bytes) || this.#hasTurn(connection, bytes);
    if (!mayTry || !account.reserve(bytes)) return false;
    this.leave(connection);
    this.#count(bytes, 1);
    return true;
  }

  #hasTurn(connection: object, bytes: number): boolean {
    const isLarge = bytes > LARGE_REQUEST_BYTES;
    if (isLarge) this.#line.set(connection, bytes);
    const [first, firstBytes = 0] = this.#line.entries().next().value ?? [];
    if (isLarge && first !== connection) return false;
    const bytesMax = this.#bytesMax;
    const heldBytes = isLarge ? this.#largeBytes : this.#smallBytes;
    // Small requests leave room for the first large one. One request of each kind may always try.
    const share = isLarge ? bytesMax * LARGE_REQUESTS_SHARE : bytesMax - firstBytes;
    if (heldBytes === 0) return true;
    // A request is in memory as it came, and as entries of the log.
    return heldBytes + bytes <= share && this.#gate.hasRoom(2 * (heldBytes + bytes));
  }

  /** Releases the bytes of one `reserve`. @param accounted What the account still has of them. */
  release(account: Account, bytes: number, accounted = bytes): void {
    account.release(accounted);
    this.#count(bytes, -1);
  }

  /** Gives up a connection's place in the line. */
  leave(connection: object): void {
    this.#line.delete(connection);
  }

  #count(bytes: number, sign: number): void {
    if (bytes > LARGE_REQUEST_BYTES) this.#largeBytes += sign * bytes;
    else this.#smallBytes += sign * bytes;
  }
}
