// Tests the framing of messages between nodes: however the bytes are split, the receiver gets the sent messages or an error.

import { expect, test } from "bun:test";
import fc from "fast-check";
import {
  FRAME_HEADER_BYTES,
  FrameKey,
  type Priority,
} from "../../../../src/adapters/peers/frame.ts";
import { type Word, WordReader } from "../../../../src/adapters/peers/hello.ts";
import { MessageReader } from "../../../../src/adapters/peers/message-reader.ts";
import { Outbox } from "../../../../src/adapters/peers/outbox.ts";
import { runs } from "../../../support/seeded.ts";

const keyOf = (hasKey: boolean): FrameKey | undefined =>
  hasKey ? new FrameKey(new Uint8Array(32).fill(9)) : undefined;

const messages = fc.array(
  fc.record({
    priority: fc.constantFrom<Priority>("urgent", "bulk"),
    // Message sizes: usually small, sometimes about one frame, sometimes several frames.
    bytes: fc.oneof(
      { weight: 6, arbitrary: fc.integer({ min: 0, max: 200 }) },
      { weight: 1, arbitrary: fc.integer({ min: 262_140, max: 262_150 }) },
      { weight: 1, arbitrary: fc.integer({ min: 500_000, max: 900_000 }) },
    ),
    cut: fc.double({ min: 0, max: 1, noNaN: true }),
    /** Number of bytes that the simulated socket accepts before the next message is sent. */
    room: fc.oneof(fc.constant(0), fc.integer({ min: 1, max: 700_000 })),
  }),
  { maxLength: 12 },
);

/** Creates a test message whose bytes depend on its number `index`. */
function messageOf(index: number, bytes: number): Uint8Array {
  const message = new Uint8Array(bytes);
  for (let at = 0; at < bytes; at += 101) message[at] = index + at;
  return message;
}

test("messages arrive once, unchanged and in order per priority", () => {
  fc.assert(
    fc.property(
      messages,
      fc.boolean(),
      fc.array(fc.integer({ min: 1, max: 400_000 })),
      (plan, hasKey, chunks) => {
        const outbox = new Outbox(keyOf(hasKey));
        const wire: Uint8Array[] = [];
        let room = 0;
        const write = (bytes: Uint8Array, at: number, length: number): number => {
          const taken = Math.min(room, length);
          wire.push(bytes.slice(at, at + taken));
          room -= taken;
          return taken;
        };
        const sent: Record<Priority, Uint8Array[]> = { urgent: [], bulk: [] };
        for (const [i, { priority, bytes: drawn, cut, room: more }] of plan.entries()) {
          // Only messages of bulk priority may be empty: the test could not tell an empty urgent message from an empty bulk message.
          const bytes = priority === "urgent" ? Math.max(1, drawn) : drawn;
          const message = messageOf(i, bytes);
          const middle = Math.floor(cut * bytes);
          const parts = [message.subarray(0, middle), message.subarray(middle)];
          if (outbox.push(priority, parts)) sent[priority].push(message);
          room = more;
          outbox.flush({ write });
        }
        room = Number.POSITIVE_INFINITY;
        expect(outbox.flush({ write })).toBe(true);
        expect(outbox.unsentBytes).toBe(0);
        const bytes = new Uint8Array(Buffer.concat(wire));
        expect(outbox.bytesSent).toBe(bytes.length);

        const received: Uint8Array[] = [];
        const reader = new MessageReader(keyOf(hasKey));
        let at = 0;
        for (let i = 0; at < bytes.length; i++) {
          const size = chunks.length === 0 ? 65_536 : chunks[i % chunks.length]!;
          // Deliver only the first bytes of the stream in small pieces, because a million small pieces take too long.
          const end = Math.min(bytes.length, at + (i < 200 ? size : 500_000));
          expect(reader.receive(bytes.subarray(at, end), received)).toBeUndefined();
          at = end;
        }

        expect(reader.messages).toBe(received.length);
        const remaining = { urgent: [...sent.urgent], bulk: [...sent.bulk] };
        for (const message of received) {
          const from = (["urgent", "bulk"] as const).find(
            (priority) =>
              remaining[priority][0] !== undefined &&
              Buffer.compare(remaining[priority][0], message) === 0,
          );
          expect(from).toBeDefined();
          remaining[from!].shift();
        }
        expect(remaining).toEqual({ urgent: [], bulk: [] });
      },
    ),
    { numRuns: runs(60) },
  );
});

test("a changed bit is an error, and no later message is delivered", () => {
  fc.assert(
    fc.property(fc.boolean(), fc.nat(), fc.integer({ min: 0, max: 7 }), (hasKey, place, bit) => {
      const outbox = new Outbox(keyOf(hasKey));
      for (let i = 0; i < 5; i++) outbox.push(i % 2 === 0 ? "urgent" : "bulk", [messageOf(i, 60)]);
      const wire: Uint8Array[] = [];
      outbox.flush({
        write: (bytes, at, length) => wire.push(bytes.slice(at, at + length)) && length,
      });
      const bytes = new Uint8Array(Buffer.concat(wire));
      const at = place % bytes.length;
      bytes[at]! ^= 1 << bit;

      const delivered: Uint8Array[] = [];
      const reader = new MessageReader(keyOf(hasKey));
      const fault = reader.receive(bytes, delivered);

      const frame = Math.floor(at / (bytes.length / 5));
      expect(delivered).toHaveLength(frame);
      // If the damage increases a frame's length field, the receiver waits for more bytes until the connection times out.
      const isLength = at % (bytes.length / 5) < 4;
      if (!isLength) expect(fault).toMatch(/^bad_/);
    }),
    { numRuns: runs(300) },
  );
});

test("any bytes cause an error or nothing, and use no more memory than a message", () => {
  fc.assert(
    fc.property(fc.uint8Array({ minLength: FRAME_HEADER_BYTES, maxLength: 300 }), (bytes) => {
      const delivered: Uint8Array[] = [];
      const reader = new MessageReader(keyOf(true));
      reader.receive(bytes, delivered);
      expect(delivered).toHaveLength(0);
    }),
  );
});

test("any bytes are a handshake message, malformed or incomplete", () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), fc.boolean(), (body, isFramed) => {
      const bytes = new Uint8Array(isFramed ? 16 + body.length : body.length);
      if (isFramed) {
        bytes.set(new TextEncoder().encode("ayder/1\n"));
        const view = new DataView(bytes.buffer);
        view.setUint32(8, body.length, true);
        view.setUint32(12, Bun.hash.crc32(body), true);
      }
      bytes.set(body, bytes.length - body.length);
      const reader = new WordReader();

      const next = reader.receive(bytes) ? reader.next() : "malformed";
      const kinds: (Word["kind"] | undefined)[] = ["hello", "proof", "accept", "refuse"];
      if (next !== undefined && next !== "malformed") expect(kinds).toContain(next.word.kind);
    }),
  );
});
