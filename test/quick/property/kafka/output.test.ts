// Replies that share reused buffers reach slow sockets unchanged.

import { expect, test } from "bun:test";
import { limits } from "../../../../src/base/config/mod.ts";
import { Buffers, buffers } from "../../../../src/server/kafka/buffers.ts";
import { DESCRIBE_GROUPS } from "../../../../src/server/kafka/groups/directory.ts";
import { JOIN_GROUP } from "../../../../src/server/kafka/groups/membership.ts";
import { Output } from "../../../../src/server/kafka/output.ts";
import { WireReader } from "../../../../src/server/kafka/wire/reader.ts";
import { WireWriter } from "../../../../src/server/kafka/wire/writer.ts";
import { Prng } from "../../../support/prng.ts";

test("each socket gets the bytes of its own reply, while others reuse the writer and the buffers", () => {
  const [random, writer] = [new Prng(1), new WireWriter()];
  const seen = new Set<ArrayBufferLike>();
  const begin = () => {
    const expected = new Bun.CryptoHasher("md5");
    for (let parts = random.below(4); parts >= 0; parts--) {
      const buffer = buffers.take(random.below(100_000)).fill(random.below(256));
      const [head, records] = [
        random.below(256),
        buffer.subarray(0, random.below(buffer.length + 1)),
      ];
      if (buffer.length > 40_000) seen.add(buffer.buffer);
      expected.update(Uint8Array.of(head)).update(records);
      writer.int8(head);
      writer.lend(records);
    }
    const got = new Bun.CryptoHasher("md5");
    const write = (bytes: Uint8Array): number => {
      const count = Math.min(bytes.length, random.below(3) * random.below(60_000));
      got.update(bytes.subarray(0, count));
      return count;
    };
    const output = new Output(writer);
    output.send({ write });
    return { output, write, expected, got };
  };
  const replies = Array.from({ length: 5 }, begin);

  for (let sent = 0; sent < 1000; ) {
    const at = random.below(replies.length);
    const { output, write, expected, got } = replies[at] as (typeof replies)[number];
    output.send({ write });
    if (!output.isSent) continue;
    expect(got.digest("hex")).toBe(expected.digest("hex"));
    replies[at] = begin();
    sent += 1;
  }

  expect(seen.size).toBeLessThan(500);
});

test.each([5000, 40_000])(
  "a reply that describes 1,000 members of %i bytes copies 1 MiB",
  (size) => {
    const members = Array.from({ length: 1000 }, (_, i) => ({
      memberId: `m${i}`,
      metadata: Buffer.alloc(size, i),
    }));
    const form = { version: 5, isFlexible: false };
    const replies = [
      [JOIN_GROUP, { members }],
      [DESCRIBE_GROUPS, { groups: [{ members }] }],
    ] as const;
    for (const [{ reply }, value] of replies) {
      const writer = new WireWriter();
      reply.encoder(form)(writer, value);
      const output = new Output(writer);
      output.send({ write: () => 0 });
      const sent: Uint8Array[] = [];
      output.send({ write: (bytes) => sent.push(bytes) && bytes.length });

      const own = new Set<ArrayBufferLike>(members.map(({ metadata }) => metadata.buffer));
      const copied = Buffer.concat(sent.filter(({ buffer }) => !own.has(buffer)));
      expect(copied.length).toBeLessThan(1.1 * 2 ** 20);
      const reader = new WireReader();
      reader.reset(Buffer.concat(sent));
      const decoded = reply.decoder(form)(reader);
      const [shown] = "groups" in decoded ? decoded.groups : [decoded];
      expect(shown.members.every((one, i) => members[i].metadata.equals(one.metadata))).toBe(true);
    }
  },
);

test("idle buffers have a limit, and go when none is needed", () => {
  const pool = new Buffers();
  for (const buffer of Array.from({ length: 40 }, () => pool.take(1 << 20))) pool.giveBack(buffer);
  expect(pool.bytes).toBe(limits.KAFKA_BUFFER_BYTES);

  pool.shrink();
  pool.shrink();
  expect(pool.bytes).toBe(0);
});
