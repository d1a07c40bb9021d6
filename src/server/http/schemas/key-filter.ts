// The parameters with which a read selects the records of one key.

import { limits } from "../../../base/config/mod.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { bytes, flag } from "./parameters.ts";

/** The parameter `key`. @param more What a route adds to its description. */
export const keyFilter = (more = ""): ReturnType<typeof bytes> =>
  bytes(1, limits.KEY_BYTES_MAX, `Only records with this key, URL-encoded.${more}`);

/** The parameter `key_partition` of a read of all partitions. */
export const keyPartition: ReturnType<typeof flag> = flag(
  "`1`: looks for `key` only in the partition to which it hashes now. That misses records which were written with another partition, with another hash, or before partitions were added.",
);

/** The values of both parameters. */
export interface KeyQuery {
  readonly key?: Uint8Array | undefined;
  readonly key_partition?: boolean | undefined;
}

/** Why the parameters do not fit together; undefined if they do. */
export const keyRefusal = (
  query: KeyQuery & { readonly partition?: number | undefined },
): Refusal | undefined =>
  query.key_partition === true && (query.key === undefined || query.partition !== undefined)
    ? invalidParameter("key_partition", "1", "needs key, and excludes partition")
    : undefined;

const EMPTY_KEY = /[?&]key=?(?:&|$)/;

/** Like `keyRefusal`, for a read whose records may go on to one customer. Left out as usual, an empty key would select everyone's. */
export const strictKeyRefusal = (query: KeyQuery, url: string): Refusal | undefined =>
  EMPTY_KEY.test(url) ? invalidParameter("key", "", "must not be empty") : keyRefusal(query);
