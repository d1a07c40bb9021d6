// The messages between a node's main thread and the thread that talks to the bucket.

import type { BucketAccess } from "../../base/config/mod.ts";
import type {
  BucketErrorKind,
  ByteRange,
  Failure,
  Listing,
  ListOptions,
} from "../../engine/bucket/mod.ts";

/** A call of the Bucket port. */
export type Order =
  | { readonly operation: "put"; readonly key: string; readonly bytes: Uint8Array }
  | { readonly operation: "get"; readonly key: string; readonly range: ByteRange | undefined }
  | { readonly operation: "list"; readonly key: string; readonly options: ListOptions | undefined }
  | { readonly operation: "delete"; readonly key: string };

/** The first message says how to reach the bucket. */
export type ToWorker =
  { readonly access: BucketAccess } | { readonly id: number; readonly order: Order };

/** The outcome of an order. */
export interface FromWorker {
  readonly id: number;
  readonly value?: Uint8Array | Listing | undefined;
  readonly failure?: Failure & { readonly kind: BucketErrorKind };
}

/** The outcome of a renewal of credentials, which no order waits for. */
export interface Renewal {
  readonly renewal: Failure | undefined;
}

/** What to transfer with bytes, so that they are not copied. */
export const transferOf = (bytes: unknown): ArrayBuffer[] =>
  bytes instanceof Uint8Array &&
  bytes.byteLength === bytes.buffer.byteLength &&
  bytes.buffer instanceof ArrayBuffer
    ? [bytes.buffer]
    : [];
