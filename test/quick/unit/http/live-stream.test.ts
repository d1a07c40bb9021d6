// Replies that continue until the client disconnects, and the feeds that they share.

import { expect, mock, test } from "bun:test";
import { limits } from "../../../../src/base/config/mod.ts";
import { refuse } from "../../../../src/base/model/errors.ts";
import { ALL_TOPICS } from "../../../../src/base/model/scopes.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import { openStream } from "../../../../src/server/http/reply/live-stream.ts";
import { StreamEnd } from "../../../../src/server/http/reply/stream-source.ts";
import { Lifecycle } from "../../../../src/server/serving/lifecycle.ts";
import { PollScheduler } from "../../../../src/server/serving/poll-scheduler.ts";
import { ReplyMemory } from "../../../../src/server/serving/reply-memory.ts";
import { waitUntil } from "../../../support/process/node.ts";

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const textOf = async (piece): Promise<string> => new TextDecoder().decode((await piece).value);

/** A node with one log of texts. Its alarms of a minute or more ring only at `ring`. */
function nodeOf(replyBytesMax = 1000) {
  const late = new Set<() => void>();
  const after = (ms: number, ring: () => void) => {
    if (ms >= limits.TAIL_STALL_MS) {
      const own = () => ring();
      late.add(own);
      return () => late.delete(own);
    }
    const timer = setTimeout(ring, ms);
    return () => clearTimeout(timer);
  };
  const memoryGate = { headroomBytes: () => Infinity };
  const replyMemory = new ReplyMemory(replyBytesMax, {
    alarms: { after },
    shares: new Shares(),
    memoryGate,
  });
  const seen = { streams: 0, looks: 0, reads: 0, delivered: 0, cutOffs: 0 };
  const [log, waiting] = [[], new Set<() => void>()];
  const services = {
    alarms: { after },
    replyMemory,
    longPolls: { countStream: (_, change) => (seen.streams += change) },
    lifecycle: new Lifecycle(),
    pollScheduler: new PollScheduler(),
    restingFeeds: new Map(),
  };
  const sourceAt = (start: number, own) => {
    let at = start;
    return {
      hello: bytes("hello"),
      keepAliveMs: 3_600_000,
      get place() {
        return `${at}`;
      },
      async next() {
        seen.looks += 1;
        await replyMemory.waitForHeadroom(ALL_TOPICS);
        if (at === log.length) return undefined;
        seen.reads += 1;
        const texts = log.slice(at);
        at = log.length;
        return bytes(texts.join(""));
      },
      fork: () => sourceAt(at, own),
      end: (reason) => new StreamEnd(bytes(`${reason} at ${at}`)),
      keepAlive: () => bytes("alive"),
      subscribe: (wake) => {
        waiting.add(wake);
        return () => waiting.delete(wake);
      },
      delivered: (clients) => (seen.delivered += clients),
      cutOff: () => (seen.cutOffs += 1),
      ...own,
    };
  };
  const open = (own = {}, expiresMs?: number) => {
    const permit = { refusal: undefined, release: mock(), onLoss: undefined };
    const permits = { hold: (_, onLoss) => Object.assign(permit, { onLoss }) };
    const claim = { credential: "Bearer dev", use: { topic: "t" }, expiresMs };
    const reader = openStream(
      { ...services, permits },
      ALL_TOPICS,
      sourceAt(log.length, own),
      claim,
    ).getReader();
    const revoke = () => Object.assign(permit, { refusal: refuse("forbidden") }).onLoss();
    return { reader, permit, revoke, next: () => textOf(reader.read()) };
  };
  /** Opens streams, and waits until each has had its first bytes. */
  const openAll = async (count: number) => {
    const streams = Array.from({ length: count }, () => open());
    for (const { next } of streams) expect(await next()).toBe("hello");
    return streams;
  };
  const write = (text: string) => {
    log.push(text);
    for (const wake of [...waiting]) wake();
  };
  const ring = () => [...late].map((call) => call());
  const held = () => [
    seen.streams,
    replyMemory.bytes,
    services.restingFeeds.size,
    waiting.size,
    late.size,
  ];
  return {
    open,
    openAll,
    write,
    ring,
    held,
    seen,
    waiting,
    replyMemory,
    feeds: services.restingFeeds,
  };
}

const NOTHING = [0, 0, 0, 0, 0];

test("a stream sends a first event, and then keep-alives", async () => {
  const { next, reader } = nodeOf().open({ keepAliveMs: 20 });

  expect([await next(), await next(), await next()]).toEqual(["hello", "alive", "alive"]);
  await reader.cancel();
});

test("changes that the client does not get do not delay its keep-alive", async () => {
  const subscribe = (wake: () => void) => {
    const timer = setTimeout(wake, 1);
    return () => clearTimeout(timer);
  };
  const { next, reader } = nodeOf().open({ keepAliveMs: 20, subscribe });

  expect([await next(), await next()]).toEqual(["hello", "alive"]);
  await reader.cancel();
});

test("a source that never stops looking does not delay the keep-alive, and is not read after its client has left", async () => {
  const next = mock(() => Bun.sleep(1).then(() => "poll again"));
  const stream = nodeOf().open({ keepAliveMs: 20, next });
  expect(await stream.next()).toBe("alive");
  const last = stream.reader.read();

  await stream.reader.cancel();
  const looks = next.mock.calls.length;

  expect((await last).done).toBe(true);
  await Bun.sleep(10);
  expect(next).toHaveBeenCalledTimes(looks);
});

test("the end of a stream frees all that it holds", async () => {
  const [node, pieces] = [nodeOf(), [bytes("one"), new StreamEnd(bytes("over"))]];
  const { next, reader, permit } = node.open({ next: async () => pieces.shift() });

  expect([await next(), await next(), (await reader.read()).done]).toEqual(["one", "over", true]);
  expect(node.held()).toEqual(NOTHING);
  expect(permit.release).toHaveBeenCalledTimes(1);
});

test("a stream that loses its right while it looks for data ends without a wait", async () => {
  const stream = nodeOf().open({ hello: undefined, next: async () => void stream.revoke() });

  expect(await stream.next()).toBe("forbidden at 0");
});

test("a stream whose source fails frees its place too", async () => {
  const node = nodeOf();
  const { next } = node.open({ next: () => Promise.reject(new Error("The disk failed")) });

  await expect(next()).rejects.toThrow("The disk failed");
  expect(node.held()).toEqual(NOTHING);
});

test("a client that stops reading is disconnected, and the others of its feed go on", async () => {
  const node = nodeOf();
  const [stalled, other] = await node.openAll(2);
  const waiting = other.next();
  await waitUntil("only one holds its chunk", () => node.replyMemory.bytes === 5);

  node.ring();
  node.write("a");

  await expect(stalled.next()).rejects.toThrow("The client read nothing for too long");
  expect([await waiting, node.seen.cutOffs]).toEqual(["a", 1]);
  await other.reader.cancel();
  expect(node.held()).toEqual(NOTHING);
});

test("streams at one place get one read, under one subscription", async () => {
  const node = nodeOf();
  const streams = await node.openAll(3 * limits.FEED_TURN_CLIENTS);
  for (const text of ["a", "b"]) {
    const pieces = Promise.all(streams.map(({ reader }) => reader.read()));
    await waitUntil(
      "they wait together",
      () => node.replyMemory.bytes === 0 && node.waiting.size === 1,
    );

    node.write(text);

    expect([...new Set((await pieces).map(({ value }) => value))]).toEqual([bytes(text)]);
  }
  await waitUntil("all deliveries are counted", () => node.seen.delivered === 2 * streams.length);
  expect(node.seen.reads).toBe(2);
});

test("a stream that falls behind reads by itself, and joins the others again", async () => {
  const node = nodeOf();
  const [slow, fast] = await node.openAll(2);
  for (const text of ["a", "b"]) {
    const piece = fast.next();
    node.write(text);
    expect(await piece).toBe(text);
  }

  expect(await slow.next()).toBe("ab");
  const pieces = Promise.all([slow.next(), fast.next()]);
  await waitUntil(
    "they wait together",
    () => node.feeds.size === 1 && node.replyMemory.bytes === 0,
  );
  node.write("c");

  expect([await pieces, node.seen.reads]).toEqual([["c", "c"], 4]);
});

test("only the stream that loses its right or whose token expires ends, at its own position", async () => {
  const node = nodeOf();
  const [revoked, behind, kept] = await node.openAll(3);
  const expiring = node.open({}, Date.now() + 500);
  await expiring.next();
  const first = Promise.all([revoked.next(), expiring.next(), kept.next()]);
  node.write("a");
  expect(await first).toEqual(["a", "a", "a"]);
  const [ends, last] = [Promise.all([revoked.next(), expiring.next()]), kept.next()];

  revoked.revoke();
  behind.revoke();

  expect([...(await ends), await behind.next()]).toEqual([
    "forbidden at 1",
    "token_expired at 1",
    "forbidden at 0",
  ]);
  node.write("b");
  expect(await last).toBe("b");
});

test("a shared chunk is not given to more full sockets than the memory for replies allows", async () => {
  const size = limits.TAIL_PIECE_BYTES;
  const node = nodeOf(4 * size);
  const streams = await node.openAll(20);
  let got = 0;
  const pieces = streams.map(({ next }) => next().finally(() => (got += 1)));
  await waitUntil("they wait together", () => node.replyMemory.bytes === 0);

  node.write("x".repeat(size));
  await waitUntil("the memory is used up", () => node.replyMemory.bytes >= 4 * size);
  await Bun.sleep(20);

  expect(got).toBeLessThanOrEqual(5);
  for (const [i, piece] of pieces.entries()) {
    expect((await piece).length).toBe(size);
    await streams[i].reader.cancel();
  }
  await waitUntil("nothing is held", () => node.held().every((count) => count === 0));
});
