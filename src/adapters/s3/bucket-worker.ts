// The thread that talks to the bucket: hashing, TLS and copying large bodies would hold up a node's main thread.

import { yieldToOthers } from "../../base/lib/runtime/thread-priority.ts";
import { BucketError } from "../../engine/bucket/mod.ts";
import {
  type FromWorker,
  type Order,
  type Renewal,
  type ToWorker,
  transferOf,
} from "./messages.ts";
import { S3Bucket } from "./s3-bucket.ts";

declare const self: Worker;

/** At this nice value, the hashing of an upload gets a tenth of a processor that requests want too. */
const NICENESS = 10;

yieldToOthers(NICENESS);

let bucket: S3Bucket;

async function run(order: Order): Promise<FromWorker["value"]> {
  if (order.operation === "get") return bucket.get(order.key, order.range);
  if (order.operation === "list") return bucket.list(order.key, order.options);
  await (order.operation === "put" ? bucket.put(order.key, order.bytes) : bucket.delete(order.key));
  return undefined;
}

self.onmessage = ({ data }: MessageEvent<ToWorker>): void => {
  if ("access" in data) {
    bucket = new S3Bucket(data.access, (renewal) =>
      self.postMessage({ renewal } satisfies Renewal),
    );
    return;
  }
  const { id, order } = data;
  run(order).then(
    (value) => self.postMessage({ id, value } satisfies FromWorker, transferOf(value)),
    (error: Error) => {
      const { kind, message, code } =
        error instanceof BucketError ? error : new BucketError("unavailable", error.message);
      self.postMessage({ id, failure: { kind, message, code } } satisfies FromWorker);
    },
  );
};
