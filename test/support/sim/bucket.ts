// A bucket in memory, on a simulated clock. With faults it delays, refuses, flips bits, loses replies, and lands an upload after
// its timeout or after its sender's death. Its rules refuse requests for good, as a policy does.

import {
  type Bucket,
  BucketError,
  type Listing,
  type ListOptions,
  type Zstd,
} from "../../../src/engine/bucket/port.ts";
import type { Prng } from "../prng.ts";

/** How badly a simulated bucket behaves. */
export interface BucketFaults {
  readonly latencyMsMax: number;
  /** The share of requests that fail in some way. */
  readonly failing: number;
  /** Longest time after its request at which a failed upload or deletion takes effect. */
  readonly lateMsMax: number;
}

/** What a simulated bucket refuses. */
export interface BucketRules {
  readonly isReadOnly?: boolean;
  readonly bodyBytesMax?: number;
  readonly refusesDeletions?: boolean;
  /** A GET of an absent key gets 403. */
  readonly hidesAbsence?: boolean;
}

export const NO_FAULTS: BucketFaults = { latencyMsMax: 0, failing: 0, lateMsMax: 0 };

/** Compresses at once, so that a simulation can be repeated. */
export const SIM_ZSTD: Zstd = {
  compress: (bytes) => Promise.resolve(new Uint8Array(Bun.zstdCompressSync(bytes, { level: 1 }))),
  decompress(bytes, bytesMax) {
    try {
      const plain = new Uint8Array(Bun.zstdDecompressSync(bytes));
      if (plain.length <= bytesMax) return Promise.resolve(plain);
    } catch {
      // Damage and too much output get the same error.
    }
    return Promise.reject(new BucketError("damaged", "The bytes are not valid Zstandard"));
  },
};

/** Whoever uses a simulated bucket. */
export interface BucketUser {
  /** Runs the delivery of a reply, now, later or never. */
  deliver(reply: () => void): void;
}

/** The objects of a simulated bucket, and the requests on their way. */
export class SimBucket {
  readonly objects = new Map<string, Uint8Array>();
  readonly counts = { put: 0, get: 0, list: 0, delete: 0, gotBytes: 0, late: 0, flipped: 0 };
  faults: BucketFaults;
  rules: BucketRules = {};
  /** The codes with which the rules have refused uploads and deletions. */
  readonly refusals = new Set<string>();
  /** The keys of the objects in the storage class GLACIER. */
  readonly archived = new Set<string>();
  /** Until this time every request fails. */
  downUntilMs = 0;
  /** Called before an object is stored, or deleted (undefined). */
  onChange: (key: string, bytes: Uint8Array | undefined) => void = () => undefined;
  readonly #prng: Prng;
  readonly #now: () => number;
  /** Sorted by time. */
  readonly #events: { readonly atMs: number; readonly act: () => void }[] = [];

  constructor(prng: Prng, now: () => number, faults = NO_FAULTS) {
    this.#prng = prng;
    this.#now = now;
    this.faults = faults;
  }

  /** When the next request arrives or is answered. */
  get nextMs(): number {
    return this.#events[0]?.atMs ?? Infinity;
  }

  /** Runs the next event. */
  step(): void {
    this.#events.shift()?.act();
  }

  /** The objects without any delay or fault, as a restore or a check reads them. */
  readonly direct: Bucket = this.#port((_, act) => new Promise((resolve) => resolve(act(false))));

  /** The bucket as one process sees it. */
  portOf(user: BucketUser): Bucket {
    return this.#port(
      (operation, act) =>
        new Promise((resolve, reject) => {
          const { latencyMsMax, failing, lateMsMax } = this.faults;
          const prng = this.#prng;
          const delay = (): number => prng.below(1000 * latencyMsMax + 1) / 1000;
          const answer = (reply: () => void): void =>
            this.#after(delay(), () => user.deliver(reply));
          const refuse = (kind: "unavailable" | "denied"): void =>
            answer(() =>
              reject(new BucketError(kind, `The simulated bucket fails a ${operation}`)),
            );
          const isDown = this.#now() < this.downUntilMs;
          const fault = !isDown && prng.chance(failing) ? 1 + prng.below(4) : 0;
          const isChange = operation === "put" || operation === "delete";
          this.counts[operation] += 1;
          if (isDown || fault === 1) refuse(prng.chance(0.8) ? "unavailable" : "denied");
          else if (fault > 1 && isChange) {
            const isLate = fault > 2;
            this.counts.late += isLate ? 1 : 0;
            this.#after(isLate ? prng.below(lateMsMax + 1) : 0, () => {
              new Promise((done) => done(act(false))).catch(() => undefined);
            });
            refuse("unavailable");
          } else
            this.#after(delay() * (fault === 2 ? 20 : 1), () => {
              const outcome = new Promise<never>((done) => done(act(fault === 3) as never));
              outcome.catch(() => undefined);
              answer(() => resolve(outcome));
            });
        }),
    );
  }

  #refuse(code: string): never {
    this.refusals.add(code);
    throw new BucketError("denied", `The simulated bucket answers with ${code}`, code);
  }

  #after(delayMs: number, act: () => void): void {
    const atMs = this.#now() + delayMs;
    const before = this.#events.findLastIndex((event) => event.atMs <= atMs);
    this.#events.splice(before + 1, 0, { atMs, act });
  }

  #port(
    run: <T>(
      operation: "put" | "get" | "list" | "delete",
      act: (isFlipped: boolean) => T,
    ) => Promise<T>,
  ): Bucket {
    return {
      put: (key, given) => {
        const bytes = new Uint8Array(given);
        // As a transfer to another thread would, this takes the bytes away.
        given.fill(0);
        return run("put", () => {
          if (this.rules.isReadOnly) this.#refuse("QuotaExceeded");
          if (bytes.length > (this.rules.bodyBytesMax ?? Infinity)) this.#refuse("EntityTooLarge");
          this.onChange(key, bytes);
          this.archived.delete(key);
          this.objects.set(key, bytes);
        });
      },
      get: (key, range) =>
        run("get", (isFlipped) => {
          const whole = this.objects.get(key);
          if (whole === undefined && this.rules.hidesAbsence)
            throw new BucketError("denied", `The simulated bucket denies ${key}`, "AccessDenied");
          if (whole !== undefined && this.archived.has(key))
            throw new BucketError("archived", `${key} is in the storage class GLACIER`);
          if (whole === undefined) throw new BucketError("missing", `The bucket has no ${key}`);
          const { start, length } = range ?? { start: 0, length: whole.length };
          if (start + length > whole.length)
            throw new BucketError("damaged", `${key} ends before byte ${start + length}`);
          const bytes = whole.slice(start, start + length);
          const at = isFlipped && length > 0 ? this.#prng.below(length) : -1;
          if (at >= 0) bytes[at] = (bytes[at] ?? 0) ^ (1 << this.#prng.below(8));
          if (at >= 0) this.counts.flipped += 1;
          this.counts.gotBytes += length;
          return bytes;
        }),
      list: (prefix, options) => run("list", () => this.#list(prefix, options)),
      delete: (key) =>
        run("delete", () => {
          if (this.rules.refusesDeletions) this.#refuse("RetentionPolicyNotMet");
          if (this.objects.has(key)) this.onChange(key, undefined);
          this.objects.delete(key);
        }),
    };
  }

  #list(prefix: string, { after = "", limit = 1000, byFolder = false }: ListOptions = {}): Listing {
    const names = new Set<string>();
    for (const key of [...this.objects.keys()].sort()) {
      const slash = byFolder ? key.indexOf("/", prefix.length) : -1;
      const name = slash < 0 ? key : key.slice(0, slash + 1);
      if (key.startsWith(prefix) && name > after) names.add(name);
    }
    const page = [...names].slice(0, limit);
    return {
      objects: page
        .filter((key) => !key.endsWith("/"))
        .map((key) => ({
          key,
          bytes: this.objects.get(key)?.length ?? 0,
          ...(this.archived.has(key) && { archive: "GLACIER" }),
        })),
      folders: page.filter((key) => key.endsWith("/")),
      isTruncated: names.size > limit,
    };
  }
}
