// Finds out whether this node can use the bucket. It asks at the start, after a request has failed, and otherwise rarely,
// because each question costs as much as an upload.

import { intervalsOf } from "./backup/backup-term.ts";
import type { BucketDependencies } from "./dependencies.ts";
import { markerKey } from "./layout.ts";
import { type Bucket, BucketError } from "./port.ts";

/** The probes of one node. */
export class Reach {
  /** The bucket for all other work, whose failures cause a probe. */
  readonly bucket: Bucket;
  readonly #deps: BucketDependencies;
  /** When the last probe ended; `Infinity` during one. */
  #probedMs = -Infinity;
  #hasFailed = false;

  constructor(deps: BucketDependencies) {
    const { bucket } = deps;
    const watched = <T>(request: Promise<T>): Promise<T> => {
      request.catch(() => {
        this.#hasFailed = true;
      });
      return request;
    };
    this.#deps = deps;
    this.bucket = {
      put: (key, bytes) => watched(bucket.put(key, bytes)),
      get: (key, range) => watched(bucket.get(key, range)),
      list: (prefix, options) => watched(bucket.list(prefix, options)),
      delete: (key) => watched(bucket.delete(key)),
    };
  }

  tick(): void {
    const { replica, fail } = this.#deps;
    if (replica.clock.monotonicMs() >= this.#probedMs + this.#pauseMs) this.#probe().catch(fail);
  }

  get #pauseMs(): number {
    const { status, tuning } = this.#deps;
    const { checkIntervalMs, sweepMs } = intervalsOf(this.#deps);
    if (status.isReachable === false) return Math.min(checkIntervalMs, tuning.probeAgainMs);
    // Only a request renews credentials.
    const isUnreliable = this.#hasFailed || status.failures.has("credentials");
    return isUnreliable ? Math.min(checkIntervalMs, sweepMs) : sweepMs;
  }

  async #probe(): Promise<void> {
    const { bucket, logger, replica, status } = this.#deps;
    this.#probedMs = Infinity;
    this.#hasFailed = false;
    try {
      await bucket.list(markerKey(replica.self.clusterId), { limit: 1 });
      if (status.isReachable === false) logger.info("bucket_reachable");
      status.isReachable = true;
      status.trouble = "";
    } catch (error) {
      if (!(error instanceof BucketError)) throw error;
      if (status.isReachable !== false) logger.warn("bucket_unreachable", { why: error.message });
      status.isReachable = false;
      status.trouble = error.message;
    }
    this.#probedMs = replica.clock.monotonicMs();
  }
}
