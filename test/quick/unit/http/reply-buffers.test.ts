// The pool that the replies of all clients share.

import { expect, test } from "bun:test";
import { limits } from "../../../../src/base/config/mod.ts";
import { JsonBuffer } from "../../../../src/server/http/reply/json-buffer.ts";
import { heldBytesOf, reuseMemory } from "../../../../src/server/http/reply/reply-buffers.ts";

function chunkOf(text: string): Uint8Array {
  const out = new JsonBuffer();
  out.text(text);
  const chunk = out.take();
  out.end();
  return chunk;
}

test.each([65_536, 73_728, 100_000, 147_456])(
  "a chunk keeps its bytes after a foreign one of %d bytes was sent",
  (bytes) => {
    const foreign = Buffer.alloc(bytes, "w");
    reuseMemory(foreign);

    const [first] = ["public", "SECRET"].map(chunkOf);

    expect(Buffer.from(first).toString()).toBe("public");
    expect(foreign.equals(Buffer.alloc(bytes, "w"))).toBe(true);
  },
);

test("a buffer cannot be given back twice", () => {
  const chunk = chunkOf("x".repeat(60_000));
  reuseMemory(chunk);

  expect(() => reuseMemory(chunk)).toThrow("only once");
});

test("a chunk of a tail keeps little more than its bytes, whatever the pool has", () => {
  reuseMemory(chunkOf("x".repeat(1 << 20)));

  const held = [100, limits.TAIL_PIECE_BYTES + 1000].map((n) =>
    heldBytesOf(chunkOf("x".repeat(n))),
  );

  expect(held).toEqual([100, limits.TAIL_PIECE_BYTES * 1.125]);
});
