// Replies that continue until the client disconnects. The node sends keep-alives, and ends the connection if the
// client stops reading.

import { expect, mock, test } from "bun:test";
import { type Refusal, refuse } from "../../../../src/base/model/errors.ts";
import { ALL_TOPICS } from "../../../../src/base/model/scopes.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import {
  type NextChunk,
  openStream,
  StreamEnd,
  type StreamSource,
} from "../../../../src/server/http/reply/live-stream.ts";
import { Lifecycle } from "../../../../src/server/serving/lifecycle.ts";
import { PollScheduler } from "../../../../src/server/serving/poll-scheduler.ts";
import { ReplyMemory } from "../../../../src/server/serving/reply-memory.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

/** Creates a streamed reply that sends the given chunks. `ring` fires all pending timeouts. */
function streamOf(pieces: NextChunk[], own: Partial<StreamSource> = {}) {
  const alarms = new Set<() => void>();
  const after = (_ms: number, ring: () => void) => {
    alarms.add(ring);
    return () => alarms.delete(ring);
  };
  const replyMemory = new ReplyMemory(1000, {
    alarms: { after },
    shares: new Shares(),
    memoryGate: { headroomBytes: () => Infinity },
  });
  const stats = {
    streams: 0,
    countStream: (_: string, change: number) => {
      stats.streams += change;
    },
  };
  const seen = { looks: 0, cutOffs: 0, subscriptions: 0 };
  const source: StreamSource = {
    hello: bytes("hello"),
    end: (reason) => new StreamEnd(bytes(reason)),
    keepAliveMs: 3_600_000,
    keepAlive: () => bytes("alive"),
    next: async () => {
      seen.looks += 1;
      await Bun.sleep(0);
      return pieces.shift();
    },
    subscribe: () => {
      seen.subscriptions += 1;
      return () => {
        seen.subscriptions -= 1;
      };
    },
    cutOff: () => {
      seen.cutOffs += 1;
    },
    ...own,
  };
  const permit = { refusal: undefined as Refusal | undefined, release: mock() };
  const services = {
    alarms: { after },
    replyMemory,
    longPolls: stats,
    lifecycle: new Lifecycle(),
    pollScheduler: new PollScheduler(),
    permits: { hold: () => permit },
  };
  const reader = openStream(
    services as unknown as Parameters<typeof openStream>[0],
    ALL_TOPICS,
    source,
    { credential: "Bearer dev", use: { topic: "t" } },
  );
  const ring = () => {
    for (const call of [...alarms]) call();
  };
  return { reader: reader.getReader(), seen, ring, replyMemory, stats, permit };
}

const textOf = async (piece: Promise<{ value?: Uint8Array | undefined }>): Promise<string> =>
  new TextDecoder().decode((await piece).value);

test("a stream sends a first event, keep-alives, and the reason for its end", async () => {
  const { reader, seen, ring, stats } = streamOf(["poll again", undefined, undefined]);

  expect(await textOf(reader.read())).toBe("hello");
  const alive = reader.read();
  while (seen.subscriptions === 0) await Bun.sleep(1);
  expect(seen).toEqual({ looks: 3, cutOffs: 0, subscriptions: 1 });
  ring();
  expect(await textOf(alive)).toBe("alive");
  expect([seen.subscriptions, stats.streams]).toEqual([0, 1]);
});

test("changes that the client does not get do not delay its keep-alive", async () => {
  const subscribe = (wake: () => void) => {
    const timer = setTimeout(wake, 1);
    return () => clearTimeout(timer);
  };
  const { reader } = streamOf([], { keepAliveMs: 20, subscribe });

  expect(await textOf(reader.read())).toBe("hello");
  expect(await textOf(reader.read())).toBe("alive");
});

test("a source that never stops looking does not delay the keep-alive", async () => {
  const next = () => Bun.sleep(1).then(() => "poll again" as const);
  const { reader } = streamOf([], { keepAliveMs: 20, next });

  expect(await textOf(reader.read())).toBe("alive");
});

test("the end of a stream frees its place among the allowed streams", async () => {
  const { reader, replyMemory, stats } = streamOf([bytes("one"), new StreamEnd(bytes("over"))]);

  expect(await textOf(reader.read())).toBe("one");
  expect(await textOf(reader.read())).toBe("over");
  expect((await reader.read()).done).toBe(true);
  expect([replyMemory.bytes, stats.streams]).toEqual([0, 0]);
});

test("a stream that loses its right while it looks for data ends without a wait", async () => {
  const { reader, permit, seen } = streamOf([bytes("one"), undefined, bytes("two")]);
  await reader.read();
  const last = reader.read();
  while (seen.looks < 2) await Promise.resolve();
  permit.refusal = refuse("forbidden");

  expect(await textOf(last)).toBe("forbidden");
  expect(permit.release).toHaveBeenCalledTimes(1);
});

test("a stream whose source fails frees its place too", async () => {
  const next = () => Promise.reject(new Error("The disk failed"));
  const { reader, stats } = streamOf([], { next });

  await expect(reader.read()).rejects.toThrow("The disk failed");
  expect(stats.streams).toBe(0);
});

test("a client that stops reading is disconnected", async () => {
  const { reader, seen, ring, replyMemory, stats } = streamOf([bytes("one"), bytes("two")]);
  await reader.read();
  expect(replyMemory.bytes).toBe(3);

  ring();

  expect(reader.read()).rejects.toThrow("The client read nothing for too long");
  expect(seen).toEqual({ looks: 1, cutOffs: 1, subscriptions: 0 });
  expect([replyMemory.bytes, stats.streams]).toEqual([0, 0]);
});

test("a source is not read after the client has disconnected", async () => {
  const { reader, seen } = streamOf(Array.from({ length: 1000 }, () => "poll again" as const));
  const piece = reader.read();
  while (seen.looks < 2) await Bun.sleep(0);

  await reader.cancel();
  const { looks } = seen;

  expect((await piece).done).toBe(true);
  await Bun.sleep(10);
  expect(seen.looks).toBe(looks);
});
