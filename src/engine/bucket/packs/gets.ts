// Fetches ranges of packs, a few at a time and in the order in which they were asked for.

import { ColdFailure } from "../../../base/model/cold-reads.ts";
import { RESERVED_PART, type SharedLimit } from "../../../base/model/shares.ts";
import type { BucketDependencies } from "../dependencies.ts";
import { BucketError, type ByteRange } from "../port.ts";

/** Whether an error says that bytes from the bucket are wrong. */
export const isDamaged = (error: unknown): error is BucketError =>
  error instanceof BucketError && error.kind === "damaged";

/** The GETs of all readers of a node. */
export class PackGets {
  readonly #deps: BucketDependencies;
  readonly #waiting: (() => void)[] = [];
  #running = 0;

  constructor(deps: BucketDependencies) {
    this.#deps = deps;
  }

  /** Whether another GET would have to wait. */
  get isBusy(): boolean {
    return this.#running >= this.#deps.tuning.coldGetsMax;
  }

  /** Rejects with `BucketError`, or with the `ColdFailure` `overloaded`. */
  async get(key: string, range: ByteRange): Promise<Uint8Array> {
    const { bucket, replica, tuning } = this.#deps;
    // The reads in the reserves of scopes need places too.
    const max = tuning.coldWaitsMax * (1 + RESERVED_PART);
    if (this.#waiting.length >= max) throw tooManyReads(tuning.coldWaitsMax);
    const lateMs = replica.clock.monotonicMs() + tuning.coldWaitMs;
    if (this.isBusy) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    else this.#running += 1;
    try {
      // Its reader has given up. After an outage, such requests must not keep new ones waiting.
      if (replica.clock.monotonicMs() > lateMs)
        throw new BucketError("unavailable", "It answers too slowly");
      return await bucket.get(key, range);
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#running -= 1;
      else next();
    }
  }

  /**
   * Fetches and parses a range. Wrong bytes are fetched once more, because they may have changed on the way.
   * @param parse Returns undefined for wrong bytes.
   * @param begun The first attempt, if it is part of a larger GET.
   */
  async verified<T>(
    key: string,
    range: ByteRange,
    parse: (bytes: Uint8Array) => T | undefined | Promise<T | undefined>,
    begun = this.get(key, range),
  ): Promise<T> {
    const first = await begun.then(parse).catch((error: unknown) => {
      if (isDamaged(error)) return undefined;
      throw error;
    });
    const parsed = first ?? (await this.get(key, range).then(parse));
    if (parsed !== undefined) return parsed;
    throw new BucketError("damaged", `${key} has a wrong checksum after byte ${range.start}`);
  }
}

/** The failure of a read for which there is no room. */
export const tooManyReads = (
  max: number,
  cause?: ReturnType<SharedLimit["refused"]>,
): ColdFailure =>
  new ColdFailure(
    "overloaded",
    `More than ${max} reads wait for the bucket${cause?.sentence ?? ""}`,
    undefined,
    cause?.fields,
  );
