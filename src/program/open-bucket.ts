// Connects a node to its bucket. Without one, none of that code is loaded.

import type { BucketStatus } from "../bucket/mod.ts";
import type { Config } from "../config/mod.ts";
import type { Logger } from "../lib/logger.ts";
import type { NodeOptions } from "../node/mod.ts";
import type { WorkerBucket } from "../s3/mod.ts";
import { die } from "./logging.ts";

/** A node's bucket. */
export interface OpenBucket {
  readonly start: NodeOptions["bucket"];
  readonly status: BucketStatus;
  readonly counts: Pick<WorkerBucket, "requests" | "bytes">;
}

/** Prepares the work with the configured bucket; undefined if there is none. It sends no request. */
export async function openBucket(
  { bucket: settings }: Config,
  logger: Logger,
): Promise<OpenBucket | undefined> {
  if (settings === undefined) return undefined;
  const [work, s3] = await Promise.all([import("../bucket/mod.ts"), import("../s3/mod.ts")]);
  const host = {
    bucket: new s3.WorkerBucket(settings.access),
    zstd: s3.ZSTD,
    settings,
    tuning: work.BUCKET_TUNING,
    status: new work.BucketStatus(),
    logger: logger.component("bucket"),
    random: Math.random,
    writer: (): string => crypto.getRandomValues(new Uint8Array(8)).toHex(),
    fail: (error: unknown): void => die(logger, error),
  };
  return {
    start: (live) =>
      new work.BucketService({ ...host, ...live, shares: live.broker.controls.shares }),
    status: host.status,
    counts: host.bucket,
  };
}
