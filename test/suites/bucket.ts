// What every implementation of the Bucket port must do.

import { expect, test } from "bun:test";
import { type Bucket, listAll } from "../../src/engine/bucket/port.ts";

/** The kind of a call's error; undefined if it succeeds. */
export const failureOf = (call: Promise<unknown>): Promise<string | undefined> =>
  call.then(
    () => undefined,
    (error: { kind?: string }) => error.kind ?? String(error),
  );

/** Defines the tests. @param folder A folder that no other test uses. */
export function bucketSuite(open: () => Bucket, folder: string): void {
  test.each([0, 1, 262_145, 5_000_000])(
    "an object of %d bytes comes back whole and in ranges",
    async (length) => {
      const key = `${folder}/bytes/partition=${length}`;
      const bytes = Uint8Array.from({ length }, (_, i) => (i * 31) % 251);
      await open().put(key, bytes.slice());
      expect(Buffer.compare(await open().get(key), bytes)).toBe(0);
      const range = { start: length >> 1, length: length - (length >> 1) };
      expect(Buffer.compare(await open().get(key, range), bytes.subarray(range.start))).toBe(0);
      expect(await failureOf(open().get(key, { start: 0, length: length + 1 }))).toBe("damaged");
    },
  );

  test("a deleted object is missing, and can be deleted again", async () => {
    const key = `${folder}/gone`;
    await open().put(key, new Uint8Array(3));
    for (let i = 0; i < 2; i++) await open().delete(key);
    expect(await failureOf(open().get(key))).toBe("missing");
    expect(await failureOf(open().get(key, { start: 0, length: 1 }))).toBe("missing");
  });

  test("a listing is sorted, and continues after a key or a folder", async () => {
    const [bucket, top] = [open(), `${folder}/list/`];
    const keys = ["007", "a/1", "a/2", "b/1", "c"].map((name) => top + name);
    for (const key of keys.toReversed()) await bucket.put(key, new Uint8Array(2));
    expect(await Array.fromAsync(listAll(bucket, top))).toEqual(
      keys.map((key) => ({ key, bytes: 2 })),
    );
    expect(await bucket.list(top, { after: keys[1], limit: 1 })).toEqual({
      objects: [{ key: `${top}a/2`, bytes: 2 }],
      folders: [],
      isTruncated: true,
    });
    expect((await bucket.list(top, { byFolder: true })).folders).toEqual([`${top}a/`, `${top}b/`]);
    expect((await bucket.list(top, { byFolder: true, after: `${top}a/` })).folders).toEqual([
      `${top}b/`,
    ]);
    expect(await bucket.list(`${top}none`)).toEqual({
      objects: [],
      folders: [],
      isTruncated: false,
    });
  });
}
