// Sends frames of random sizes through small shared-memory queues. All frames must arrive whole and in order, and neither the
// reader nor the writer may miss a wake-up.

import { expect, test } from "bun:test";
import fc from "fast-check";
import {
  FRAME_NUMBERS,
  QueueReader,
  QueueWriter,
  queueMemory,
} from "../../../../src/base/lib/runtime/shared-queue.ts";
import { runs } from "../../../support/seeded.ts";

type Act =
  { readonly kind: "write"; readonly bytes: number } | { readonly kind: "publish" | "drain" };

const act: fc.Arbitrary<Act> = fc.oneof(
  { weight: 6, arbitrary: fc.record({ kind: fc.constant("write"), bytes: fc.nat(300) }) },
  { weight: 1, arbitrary: fc.record({ kind: fc.constant("write"), bytes: fc.nat(9000) }) },
  { weight: 3, arbitrary: fc.record({ kind: fc.constantFrom("publish", "drain") }) },
) as fc.Arbitrary<Act>;

test("every frame arrives whole and in order, whatever its size", () => {
  fc.assert(
    fc.property(fc.array(act, { maxLength: 400 }), fc.constantFrom(1024, 4096), (acts, size) => {
      const memory = queueMemory(size);
      let isReaderWoken = false;
      let isWriterWoken = false;
      let sent = 0;
      let arrived = 0;
      const sizes: number[] = [];
      const writer = new QueueWriter(memory, () => {
        isReaderWoken = true;
      });
      const reader = new QueueReader(
        memory,
        (kind, numbers, at, bytes, from, byteCount) => {
          expect([kind, byteCount]).toEqual([arrived % 7, sizes[arrived] as number]);
          expect([numbers[at], numbers[at + FRAME_NUMBERS - 1]]).toEqual([arrived, -arrived]);
          const seen = bytes.subarray(from, from + byteCount);
          expect(seen.every((byte) => byte === arrived % 251)).toBe(true);
          arrived += 1;
        },
        () => {
          isWriterWoken = true;
        },
      );
      for (const step of acts) {
        if (step.kind === "write") {
          writer.begin(sent % 7, step.bytes);
          writer.numbers[writer.at] = sent;
          writer.numbers[writer.at + FRAME_NUMBERS - 1] = -sent;
          writer.bytes.fill(sent % 251, writer.from, writer.from + step.bytes);
          sizes.push(step.bytes);
          sent += 1;
        } else if (step.kind === "publish") writer.publish();
        else reader.drain(5);
      }
      writer.publish();
      // From here on, the queue's reader and writer each act only when the other side wakes them.
      let isReading = true;
      while (isReading || isReaderWoken || isWriterWoken) {
        if (isWriterWoken) {
          isWriterWoken = false;
          writer.publish();
        }
        if (isReading || isReaderWoken) {
          isReaderWoken = false;
          isReading = reader.drain(5);
        }
      }
      expect(arrived).toBe(sent);
    }),
    { numRuns: runs(300) },
  );
});
