// Tests large HTTP replies: their memory is counted and limited, and freed when the client has read them or stops reading.

import { drainMicrotasks } from "bun:jsc";
import { expect, spyOn, test } from "bun:test";
import { limits } from "../../../../src/base/config/mod.ts";
import { ALL_TOPICS } from "../../../../src/base/model/scopes.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import { bufferedReply } from "../../../../src/server/http/reply/buffered-reply.ts";
import type { HttpServices } from "../../../../src/server/http/services.ts";
import { ReplyMemory } from "../../../../src/server/serving/reply-memory.ts";

/** Fake dependencies of a buffered reply. `expire` simulates a client that has read nothing for too long. */
function services(bytesMax: number) {
  const alarms = new Set<() => void>();
  const after = (_ms: number, call: () => void) => {
    alarms.add(call);
    return () => alarms.delete(call);
  };
  const memory = new ReplyMemory(bytesMax, {
    alarms: { after },
    shares: new Shares(),
    memoryGate: { headroomBytes: () => Infinity },
  });
  const parts = {
    replyMemory: memory,
    alarms: { after },
    logger: { info: () => undefined },
  } as unknown as HttpServices;
  return {
    parts,
    memory,
    expire: () => {
      for (const call of [...alarms]) call();
    },
  };
}

const PIECES = [new Uint8Array(600).fill(97), new Uint8Array(400).fill(98)];

test("a reply arrives completely, and its memory is freed", async () => {
  const { parts, memory } = services(1000);
  const outcome = bufferedReply(parts, ALL_TOPICS, PIECES, "text/plain");
  if (!outcome.ok) throw new Error("It fits");

  expect(memory.bytes).toBe(1000);
  expect(await outcome.value.text()).toBe("a".repeat(600) + "b".repeat(400));
  expect(memory.bytes).toBe(0);
});

test("a reply without enough memory is refused with `overloaded`", () => {
  const { parts, memory } = services(1000);
  bufferedReply(parts, ALL_TOPICS, PIECES, "text/plain");

  expect(bufferedReply(parts, ALL_TOPICS, PIECES, "text/plain")).toMatchObject({
    error: { code: "overloaded" },
  });
  expect(memory.bytes).toBe(1000);
});

test("if the memory is full, the reply whose client has read nothing for the longest time is ended", () => {
  let nowMs = 0;
  const clock = spyOn(performance, "now").mockImplementation(() => nowMs);
  try {
    const memory = new ReplyMemory(100, {
      alarms: { after: () => () => undefined },
      shares: new Shares(),
      memoryGate: { headroomBytes: () => Infinity },
    });
    const cut: string[] = [];
    const hold = (name: string) => {
      const held = memory.hold(ALL_TOPICS, 60, () => {
        cut.push(name);
        held.release();
      });
      return held;
    };
    hold("stands still");
    const reads = hold("reads");
    let isWoken = false;
    void memory.waitForHeadroom(ALL_TOPICS)?.then(() => {
      isWoken = true;
    });
    nowMs = limits.PRESSED_STALL_MS + 1;
    reads.taken(10);

    expect(memory.hasRoom(ALL_TOPICS)).toBe(true);
    expect({ cut, bytes: memory.bytes }).toEqual({ cut: ["stands still"], bytes: 50 });
    drainMicrotasks();
    expect(isWoken).toBe(true);
  } finally {
    clock.mockRestore();
  }
});

test("a reply is ended if its client reads nothing or disconnects", async () => {
  const { parts, memory, expire } = services(2000);
  const unread = bufferedReply(parts, ALL_TOPICS, PIECES, "text/plain");
  const left = bufferedReply(parts, ALL_TOPICS, PIECES, "text/plain");
  if (!unread.ok || !left.ok) throw new Error("They fit");
  await left.value.body?.cancel();
  expect(memory.bytes).toBe(1000);
  expire();

  expect(memory.bytes).toBe(0);
  await expect(unread.value.text()).rejects.toThrow();
});
