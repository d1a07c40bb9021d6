// Connects a node to its bucket. Without one, none of that code is loaded.

import type { WorkerBucket } from "../adapters/s3/mod.ts";
import type { Config } from "../base/config/mod.ts";
import type { Logger } from "../base/lib/runtime/logger.ts";
import type { BucketStatus, Failure } from "../engine/bucket/mod.ts";
import type { NodeOptions } from "../engine/lifecycle/mod.ts";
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
  const [work, s3] = await Promise.all([
    import("../engine/bucket/mod.ts"),
    import("../adapters/s3/mod.ts"),
  ]);
  const status = new work.BucketStatus();
  const log = logger.component("bucket");
  const onRenewal = (failure: Failure | undefined): void => {
    if (failure !== undefined && !status.failures.has("credentials"))
      log.warn("bucket_credentials_failed", { why: failure.message });
    if (failure === undefined) status.failures.delete("credentials");
    else status.failures.set("credentials", failure);
  };
  const host = {
    bucket: new s3.WorkerBucket(settings.access, onRenewal),
    zstd: s3.ZSTD,
    settings,
    tuning: work.BUCKET_TUNING,
    status,
    logger: log,
    breathe: (): Promise<void> => new Promise((resolve) => setImmediate(resolve)),
    random: Math.random,
    writer: (): string => crypto.getRandomValues(new Uint8Array(8)).toHex(),
    fail: (error: unknown): void => die(logger, error),
  };
  return {
    start: (live) =>
      new work.BucketService({ ...host, ...live, shares: live.broker.controls.shares }),
    status,
    counts: host.bucket,
  };
}
