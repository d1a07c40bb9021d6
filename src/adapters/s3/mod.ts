// S3's protocol behind the Bucket port: signed requests with checksums and time limits, credentials, and Zstandard. It knows
// nothing of what the objects hold, and never logs a credential. `wiring` and the command line load it when a bucket is named.

import { bucketAccessOf } from "../../base/config/mod.ts";
import { type Result, succeed } from "../../base/lib/result.ts";
import type { Bucket, Zstd } from "../../engine/bucket/mod.ts";
import { S3Bucket } from "./s3-bucket.ts";
import { ZSTD } from "./zstd.ts";

export { WorkerBucket } from "./worker-bucket.ts";
export { ZSTD };

/** The bucket at an `s3://` address for a command, which reads the same environment variables as a node; or what is wrong. */
export function openBucket(
  url: string,
  env: Readonly<Record<string, string | undefined>>,
): Result<{ readonly bucket: Bucket; readonly zstd: Zstd }, string> {
  const access = bucketAccessOf(url, env);
  return access.ok ? succeed({ bucket: new S3Bucket(access.value), zstd: ZSTD }) : access;
}
