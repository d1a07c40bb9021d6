// Shares the memory for what requests decode to, which can be a hundred times their bytes. Requests get it in the order of their
// arrival. One that holds it must wait neither for a client nor for more of it, so the line always moves.

import type { JsonShape } from "../../base/lib/json-shape.ts";
import { relieveMemory } from "../../base/lib/memory-pressure.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";

/** A request that needs no more is not charged, and never waits. */
export const FREE_WORK_BYTES = 1_048_576;
/** The part of the memory that smaller requests may take together on top of it, so that they pass a large one. */
export const PASSING_SHARE = 1 / 8;

/** About the memory that parsing JSON with exact numbers takes, as measured with `bench/growth.ts`. */
export const parsedBytes = ({ items, containers, exponents }: JsonShape): number =>
  32 * items + 40 * containers + 512 * exponents;

/** The refusal of a request that cannot wait, and for which others leave no room. */
export const noRoom = (othersBytes: number, roomBytes: number, limitBytes: number): Refusal =>
  refuse(
    "overloaded",
    `Requests in flight need about ${othersBytes} bytes of memory: the node's memory limit of ${limitBytes} leaves ${roomBytes} for requests`,
    { retry_after: 1, memory_limit_bytes: limitBytes },
  );

/** The memory of one request, or its place in the line. */
export interface WorkClaim {
  readonly bytes: number;
  readonly onTurn: () => void;
  state: "waiting" | "inTurn" | "passing" | "ended";
}

/** The memory of requests with many items, on the main thread. */
export class WorkMemory {
  readonly #limitBytes: number;
  readonly #roomBytes: () => number;
  readonly #bodyBytes: () => number;
  readonly #line = new Set<WorkClaim>();
  readonly #held = { inTurn: 0, passing: 0 };
  #keptBytes = 0;
  /** Takes back the room that query processes have borrowed. A request uses its memory before their timer runs. */
  makeRoom = (): void => undefined;

  /** @param roomBytes What all requests may take now, including the `bodyBytes` in flight. */
  constructor(limitBytes: number, roomBytes: () => number, bodyBytes: () => number) {
    this.#limitBytes = limitBytes;
    this.#roomBytes = roomBytes;
    this.#bodyBytes = bodyBytes;
  }

  /** The charges of the requests that run, without their bodies. */
  get bytes(): number {
    return this.#held.inTurn + this.#held.passing;
  }

  /** What decoded requests and queries leave for bodies. */
  get leftBytes(): number {
    return Math.max(0, Math.floor(this.#roomBytes()) - this.bytes - this.#keptBytes);
  }

  /** The refusal of a request that does not fit even alone; undefined if it does. */
  refusal(bytes: number): Refusal | undefined {
    const room = Math.floor(this.#roomBytes());
    if (bytes <= room) return undefined;
    return refuse(
      "payload_too_large",
      `The request needs about ${bytes} bytes of memory: the node's memory limit of ${this.#limitBytes} leaves ${room} for requests. Send fewer items at once, or give the node more memory`,
      { memory_limit_bytes: this.#limitBytes },
    );
  }

  /** Counts what a request keeps while it may wait for a client. Nobody waits for that: a further one without room is refused. */
  keep(bytes: number): Result<Disposable, Refusal> {
    const [others, room] = [this.#keptBytes, Math.floor(this.#roomBytes())];
    if (others > 0 && others + bytes > room) return fail(noRoom(others, room, this.#limitBytes));
    relieveMemory(bytes);
    this.#keptBytes += bytes;
    return succeed({
      [Symbol.dispose]: () => {
        this.#keptBytes -= bytes;
      },
    });
  }

  /** Takes memory for a request that has no `refusal`. If the claim is `waiting`, `onTurn` is called once it has the memory. */
  claim(bytes: number, onTurn: () => void): WorkClaim {
    const claim: WorkClaim = { bytes, onTurn, state: "waiting" };
    this.#line.add(claim);
    this.#tryGrant(claim);
    return claim;
  }

  /** Gives back a claim's memory, or its place in the line. */
  release(claim: WorkClaim): void {
    const { state } = claim;
    if (state === "inTurn" || state === "passing") this.#held[state] -= claim.bytes;
    claim.state = "ended";
    this.#line.delete(claim);
    // The caller still refers to what it has decoded.
    if (this.#line.size > 0) setImmediate(this.#advance);
  }

  /** Runs a task that has no `refusal`, once it has its memory. */
  async run<T>(bytes: number, task: () => T | Promise<T>): Promise<T> {
    if (bytes <= FREE_WORK_BYTES) return task();
    const turn = Promise.withResolvers<void>();
    const claim = this.claim(bytes, turn.resolve);
    try {
      if (claim.state === "waiting") await turn.promise;
      return await task();
    } finally {
      this.release(claim);
    }
  }

  /** As `run`, but fails with the `refusal` if there is one. */
  async attempt<T>(bytes: number, task: () => Result<T, Refusal>): Promise<Result<T, Refusal>> {
    const refusal = this.refusal(bytes);
    return refusal === undefined ? await this.run(bytes, task) : fail(refusal);
  }

  readonly #advance = (): void => {
    for (const claim of this.#line) if (this.#tryGrant(claim)) claim.onTurn();
  };

  #tryGrant(claim: WorkClaim): boolean {
    const [held, room] = [this.#held, this.#roomBytes()];
    // Bodies may belong to requests further down the line, so the first never waits for them alone.
    const fits = held.inTurn === 0 || this.bytes + this.#bodyBytes() + claim.bytes <= room;
    if (held.passing + claim.bytes <= room * PASSING_SHARE) claim.state = "passing";
    else if (fits && this.#line.values().next().value === claim) claim.state = "inTurn";
    else return false;
    held[claim.state] += claim.bytes;
    this.#line.delete(claim);
    // What earlier requests have given back is free only after a collection.
    relieveMemory(claim.bytes);
    this.makeRoom();
    return true;
  }
}
