// The Bucket port in its three implementations.

import { afterAll, beforeAll, describe } from "bun:test";
import { WorkerBucket } from "../../../src/adapters/s3/mod.ts";
import { bucketAccessOf } from "../../../src/base/config/mod.ts";
import { bucketSuite } from "../../suites/bucket.ts";
import { hasTools } from "../../support/available.ts";
import { Prng } from "../../support/prng.ts";
import { type Minio, startMinio } from "../../support/process/minio.ts";
import { SimBucket } from "../../support/sim/bucket.ts";

describe("the simulated bucket", () => {
  const { direct } = new SimBucket(new Prng(1), () => 0);
  bucketSuite(() => direct, "simulated");
});

describe.if(hasTools("minio"))("MinIO", () => {
  let minio: Minio;
  let threaded: WorkerBucket;

  beforeAll(async () => {
    minio = await startMinio();
    const access = bucketAccessOf(minio.url, minio.env);
    if (access.ok) threaded = new WorkerBucket(access.value);
  }, 300_000);

  afterAll(async () => {
    threaded?.close();
    await minio?.[Symbol.asyncDispose]();
  });

  describe("directly", () => bucketSuite(() => minio.bucket, "direct"));
  describe("through a thread", () => bucketSuite(() => threaded, "threaded"));
});
