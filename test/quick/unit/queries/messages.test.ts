// Messages between a node and its query processes arrive correctly, regardless of how their bytes are divided.

import { expect, test } from "bun:test";
import { MessageReader, MessageWriter } from "../../../../src/query/runner/messages.ts";

interface Head {
  readonly n: number | bigint;
}

const SENT = [
  { head: { n: 1 }, body: "" },
  { head: { n: 9_007_199_254_740_993n }, body: "some bytes" },
  { head: { n: 3 }, body: "x".repeat(5000) },
  { head: { n: 4 }, body: "" },
];

function written(): Uint8Array {
  const writer = new MessageWriter<Head>();
  writer.bytes.raw(new TextEncoder().encode("is never sent"));
  writer.discard();
  return Buffer.concat(
    SENT.map(({ head, body }) => {
      writer.bytes.raw(new TextEncoder().encode(body));
      return writer.end(head).slice();
    }),
  );
}

test.each([1, 7, 8, 9, 100, 4096, 100_000])(
  "messages arrive completely in pieces of %d bytes",
  (size) => {
    const bytes = written();
    const [added, read] = [new MessageReader<Head>(), new MessageReader<Head>()];
    const got: unknown[] = [];
    const take = (reader: MessageReader<Head>, into: unknown[]): void => {
      for (let message = reader.take(); message !== undefined; message = reader.take())
        into.push({ head: message.head, body: new TextDecoder().decode(message.body) });
    };
    for (let at = 0; at < bytes.length; at += size) {
      added.add(bytes.subarray(at, at + size));
      take(added, got);
    }
    expect(got).toEqual(SENT);

    // Also test how a query process receives: it writes the bytes directly into the message reader's buffer.
    const direct: unknown[] = [];
    for (let at = 0; at < bytes.length; ) {
      take(read, direct);
      const { free } = read;
      expect(free.length).toBeGreaterThan(0);
      const piece = bytes.subarray(at, at + Math.min(size, free.length));
      free.set(piece);
      read.received(piece.length);
      at += piece.length;
    }
    take(read, direct);
    expect(direct).toEqual(SENT);
  },
);
