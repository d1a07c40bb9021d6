// The interfaces to a bucket and to a compressor. `s3/` implements them, and `test/support` simulates them with faults. One
// test suite (`test/suites/bucket.ts`) applies to all implementations.

/**
 * Why a request failed. `missing`: no such object. `unavailable`: the bucket does not answer, or asks for patience.
 * `denied`: it refuses this node, or does not exist. `damaged`: bytes are not what they must be. `archived`: the object is in a
 * storage class that cannot be read at once.
 */
export type BucketErrorKind = "missing" | "unavailable" | "denied" | "damaged" | "archived";

/** The error of a request to a bucket. Its message names the object, and never a credential. */
export class BucketError extends Error {
  override readonly name = "BucketError";
  readonly kind: BucketErrorKind;
  /** The service's own code, or else its status; empty if it gave no answer. */
  readonly code: string;

  constructor(kind: BucketErrorKind, message: string, code = "") {
    super(message);
    this.code = code;
    this.kind = kind;
  }
}

/** Whether an error says that an object does not exist. */
export const isMissing = (error: unknown): error is BucketError =>
  error instanceof BucketError && error.kind === "missing";

/** A part of an object. It must lie within the object. */
export interface ByteRange {
  readonly start: number;
  readonly length: number;
}

/** An object in a listing. */
export interface ListedObject {
  readonly key: string;
  readonly bytes: number;
  /** Its storage class, if that cannot be read at once. */
  readonly archive?: string;
}

/** Which objects a listing has. */
export interface ListOptions {
  /** Only keys after this one. */
  readonly after?: string | undefined;
  /** Most objects and folders together; at most and by default 1000. */
  readonly limit?: number | undefined;
  /** Keys with a further `/` after the prefix are listed as their folder, which ends with `/`. */
  readonly byFolder?: boolean | undefined;
}

/** One page of a listing, in the order of the keys. */
export interface Listing {
  readonly objects: readonly ListedObject[];
  readonly folders: readonly string[];
  readonly isTruncated: boolean;
}

/** Objects under keys, which are relative to the configured prefix. Every method rejects with `BucketError`, at most 10 s after its last progress. */
export interface Bucket {
  /**
   * Stores an object. The bytes are taken away, so they must own their buffer. After an error the object may still appear,
   * even much later.
   */
  put(key: string, bytes: Uint8Array): Promise<void>;
  /** Reads an object, or exactly a range of it. The caller verifies the bytes. */
  get(key: string, range?: ByteRange): Promise<Uint8Array>;
  list(prefix: string, options?: ListOptions): Promise<Listing>;
  /** Deletes an object. Does nothing if it does not exist. */
  delete(key: string): Promise<void>;
}

/** Zstandard, off the main thread. The input must not change until the promise is settled. */
export interface Zstd {
  compress(bytes: Uint8Array): Promise<Uint8Array>;
  /** Rejects with the `BucketError` `damaged` if the bytes are not valid, or give more than `bytesMax`. */
  decompress(bytes: Uint8Array, bytesMax: number): Promise<Uint8Array>;
}

/** Rethrows the error of a GET. Some services deny an absent key to a user who may list only a prefix, so a listing decides. */
export async function explainDenial(bucket: Bucket, key: string, error: unknown): Promise<never> {
  if (!(error instanceof BucketError) || error.code !== "AccessDenied") throw error;
  const listing = await bucket.list(key, { limit: 1 }).catch(() => undefined);
  if (listing === undefined || listing.objects[0]?.key === key) throw error;
  throw new BucketError("missing", `The bucket has no ${key}`);
}

/** Iterates over all objects whose keys begin with a prefix. */
export async function* listAll(
  bucket: Bucket,
  prefix: string,
  from?: string,
): AsyncGenerator<ListedObject, void> {
  for (let after = from, hasMore = true; hasMore; ) {
    const { objects, isTruncated } = await bucket.list(prefix, { after });
    yield* objects;
    after = objects.at(-1)?.key;
    hasMore = isTruncated && after !== undefined;
  }
}

/** Lists all objects and folders directly below a prefix. */
export async function listLevel(
  bucket: Bucket,
  prefix: string,
): Promise<Pick<Listing, "objects" | "folders">> {
  const all = { objects: [] as ListedObject[], folders: [] as string[] };
  for (let after: string | undefined; ; ) {
    const { folders, objects, isTruncated } = await bucket.list(prefix, { after, byFolder: true });
    all.objects.push(...objects);
    all.folders.push(...folders);
    // `~` sorts after all keys in a folder, which some services would otherwise list again.
    const last = [...folders.map((folder) => `${folder}~`), ...objects.map(({ key }) => key)]
      .sort()
      .at(-1);
    if (!isTruncated || last === undefined) return all;
    after = last;
  }
}
