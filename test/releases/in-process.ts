// Runs a node inside the test's process, on a simulated disk and a simulated bucket that have the files of a fixture.

import { ZSTD } from "../../src/adapters/s3/zstd.ts";
import { silentLogger } from "../../src/base/lib/runtime/logger.ts";
import { BUCKET_TUNING, BucketService, BucketStatus } from "../../src/engine/bucket/mod.ts";
import type { Bucket } from "../../src/engine/bucket/port.ts";
import { KafkaListener } from "../../src/server/kafka/mod.ts";
import { Prng } from "../support/prng.ts";
import { SimBucket } from "../support/sim/bucket.ts";
import type { SimDisk } from "../support/sim/disk.ts";
import { type HttpNode, startHttpNode } from "../support/sim/http-node.ts";
import { simDisk } from "../support/sim/node.ts";
import type { Files } from "./fixture.ts";
import { SETTINGS, Session } from "./session.ts";

const raise = (error: unknown): never => {
  throw error;
};

export function diskWith(files: Files): SimDisk {
  const disk = simDisk();
  for (const [name, bytes] of files) {
    disk.files.create(name);
    disk.files.write(name, 0, bytes);
    disk.files.sync(name);
  }
  disk.files.syncDirectory();
  return disk;
}

/** A bucket that answers by itself. */
export function bucketWith(objects: Files): Bucket & Disposable {
  const store = new SimBucket(new Prng(1), () => performance.now());
  for (const [key, bytes] of objects) store.objects.set(key, bytes);
  const steps = setInterval(() => {
    while (store.nextMs <= performance.now()) store.step();
  });
  const bucket = store.portOf({ deliver: (reply) => reply() });
  return Object.assign(bucket, { [Symbol.dispose]: () => clearInterval(steps) });
}

const serviceOf = ({ broker }: HttpNode, bucket: Bucket): BucketService =>
  new BucketService({
    replica: broker.replica,
    broker,
    bucket,
    zstd: ZSTD,
    settings: {
      place: "bucket",
      intervalMs: 1000,
      keepMs: 86_400_000,
      localBytes: 0,
      memoryBytes: 1 << 26,
      bytesPerSecond: 1 << 30,
    },
    tuning: BUCKET_TUNING,
    status: new BucketStatus(),
    logger: silentLogger,
    random: () => 0.5,
    writer: () => "1".repeat(16),
    fail: raise,
  });

export async function serveInProcess(version: string, disk: SimDisk, bucket?: Bucket) {
  await using stack = new AsyncDisposableStack();
  const settings = { ...SETTINGS, RF_HTTP_THREADS: "0" };
  const node = stack.use(await startHttpNode(settings, silentLogger, undefined, { disk }));
  const { serving, url } = node;
  const kafka = new KafkaListener(serving, serving.config.kafka!, {
    logger: silentLogger,
    connectionsMax: () => 1000,
    die: raise,
  });
  const { port } = await kafka.start();
  stack.defer(() => kafka.stop(true));
  const service = bucket && serviceOf(node, bucket);
  const ticks = setInterval(() => {
    kafka.tick();
    service?.tick();
  }, 5);
  stack.defer(() => clearInterval(ticks));
  const session = stack.use(new Session({ url, kafkaPort: port }, version));
  const owned = stack.move();
  return { session, [Symbol.asyncDispose]: () => owned.disposeAsync() };
}
