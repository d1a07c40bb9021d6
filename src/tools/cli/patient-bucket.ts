// The bucket as `ayder restore` and `ayder verify` use it: they make thousands of requests, and an outage must not end them.

import { FatalError } from "../../base/lib/fatal.ts";
import { type Bucket, BucketError } from "../../engine/bucket/mod.ts";
import type { Output } from "./terminal.ts";

/** The pauses before a request is repeated. The last one repeats. */
const PAUSES_MS = [200, 1000, 4000];
/** How long a request is repeated. A bucket that has never answered may have a wrong address, and gets each pause once. */
const OUTAGE_MINUTES = 15;

/** Wraps a bucket so that it waits out outages, and shows the bytes read. Other failures of the service become `FatalError`. */
export function patient(
  bucket: Bucket,
  output: Pick<Output, "complain" | "progress">,
  sleep: (ms: number) => Promise<void> = Bun.sleep,
): Bucket {
  let readBytes = 0;
  let hasAnswered = false;
  /** The requests that have failed more than once, and are still repeated. */
  let waiting = 0;
  const repeat = async <T>(ask: () => Promise<T>): Promise<T> => {
    const untilMs = performance.now() + OUTAGE_MINUTES * 60_000;
    let isWaiting = false;
    try {
      for (let tries = 0; ; tries++) {
        try {
          const answer = await ask();
          hasAnswered = true;
          if (isWaiting && waiting === 1) output.complain("The bucket answers again");
          return answer;
        } catch (error) {
          if (!(error instanceof BucketError)) throw error;
          if (error.kind !== "unavailable" && error.kind !== "denied") throw error;
          const isOver = hasAnswered ? performance.now() >= untilMs : tries >= PAUSES_MS.length;
          if (error.kind === "denied" || isOver)
            throw new FatalError("bucket_unavailable", error.message, { cause: error });
          if (hasAnswered && tries > 0 && !isWaiting) {
            isWaiting = true;
            if (waiting++ === 0)
              output.complain(`${error.message}. Waiting for up to ${OUTAGE_MINUTES} minutes`);
          }
          await sleep(PAUSES_MS[Math.min(tries, PAUSES_MS.length - 1)] ?? 0);
        }
      }
    } finally {
      if (isWaiting) waiting -= 1;
    }
  };
  return {
    put: (key, bytes) => repeat(() => bucket.put(key, bytes.slice())),
    list: (prefix, options) => repeat(() => bucket.list(prefix, options)),
    delete: (key) => repeat(() => bucket.delete(key)),
    async get(key, range) {
      const bytes = await repeat(() => bucket.get(key, range));
      readBytes += bytes.length;
      output.progress(`${(readBytes / 1e6).toFixed(0)} MB read`);
      return bytes;
    },
  };
}
