// Finds the object that has a pack's records. States name a pack by its first key. When records in it are erased, a successor
// takes its place, and only a listing tells its key. A successor is stored before its predecessor is deleted, and sorts after it.

import { type Bucket, isMissing } from "../port.ts";

/** The key of the oldest object of a pack, which has the most records. */
export async function oldestVersion(bucket: Bucket, key: string): Promise<string | undefined> {
  return (await bucket.list(key, { limit: 1 })).objects[0]?.key;
}

/** Reads the pack with this key, or else its successor. Rejects with `missing` if there is none. */
export async function readPack<T>(
  bucket: Bucket,
  key: string,
  read: (key: string) => Promise<T>,
): Promise<T> {
  for (let tried = key; ; ) {
    try {
      return await read(tried);
    } catch (error) {
      const next = isMissing(error) ? await oldestVersion(bucket, key) : undefined;
      if (next === undefined || next === tried) throw error;
      tried = next;
    }
  }
}
