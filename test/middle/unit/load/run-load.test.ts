// Runs the load generator against small servers in the same process, and checks its requests and its counts.

import { expect, test } from "bun:test";
import { type ProtocolOptions, runLoadOver } from "../../../../bench/load/protocols.ts";
import { Http1Connection } from "../../../../src/tools/load/http1-connection.ts";
import {
  batchWork,
  consumeWork,
  encodeHttp1,
  type LoadResult,
  produceWork,
  runLoad,
  tailWork,
  type Work,
} from "../../../../src/tools/load/mod.ts";
import { parseProcessStat, readProcessCpu } from "../../../../src/tools/load/process-cpu.ts";

const target = { topic: "events", partition: 3, token: "dev" };

function serve(fetch: (request: Request) => Response | Promise<Response>) {
  const server = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    http2: true,
    development: false,
    fetch,
  });
  return { url: `http://127.0.0.1:${server.port}`, [Symbol.asyncDispose]: () => server.stop(true) };
}

/** Runs the load generator. Runs it again for longer while `isEnough` is false, as it can be on a busy machine. */
async function load(
  url: string,
  work: Work,
  { durationMs = 60, ...rest }: Partial<ProtocolOptions> = {},
  isEnough = (_result: LoadResult): boolean => true,
): ReturnType<typeof runLoadOver> {
  const options = { url, work, connections: 3, warmupMs: 10, protocol: "http1" as const, ...rest };
  const result = await runLoadOver({ ...options, durationMs });
  if (isEnough(result) || durationMs > 10_000) return result;
  return load(url, work, { ...rest, durationMs: durationMs * 4 }, isEnough);
}

for (const protocol of ["http1", "http2"] as const) {
  test(`runLoadOver() over ${protocol} sends the whole request and counts replies by status`, async () => {
    const bodies = new Set<string>();
    await using server = serve(async (request) => {
      const { pathname, search } = new URL(request.url);
      const isRight =
        request.headers.get("authorization") === "Bearer dev" && request.method === "POST";
      bodies.add(`${isRight} ${pathname}${search} ${(await request.bytes()).length}`);
      return new Response("made", { status: 201 });
    });

    const result = await load(server.url, produceWork(target, 64), { protocol, streams: 4 });

    expect([...bodies]).toEqual(["true /broker/topics/events/produce?partition=3 64"]);
    expect(result.errors).toBe(0);
    expect(result.replies).toBeGreaterThan(0);
    expect(result.statuses).toEqual({ "201": result.replies });
    expect(result.records).toBe(result.replies);
    expect(result.latency.count).toBe(result.replies);
  });

  test(`runLoadOver() over ${protocol} sends bodies larger than any window and counts their records`, async () => {
    const sizes = new Set<number>();
    await using server = serve(async (request) => {
      sizes.add((await request.bytes()).length);
      return Response.json({ ok: true });
    });

    const result = await load(server.url, batchWork(target, 1000, 2000), {
      protocol,
      streams: 2,
      durationMs: 1000,
    });

    expect([...sizes]).toEqual([2_002_000]);
    expect(result.errors).toBe(0);
    expect(result.replies).toBeGreaterThan(0);
    expect(result.records).toBe(result.replies * 2000);
  });

  test(`runLoadOver() over ${protocol} reads on where the last reply ended, and starts over at the end`, async () => {
    const offsets = new Set<string>();
    await using server = serve((request) => {
      const offset = Number(new URL(request.url).searchParams.get("offset"));
      offsets.add(String(offset));
      const count = offset === 0 ? 60 : 100;
      const messages = [{ value_b64: "x".repeat(1000), note: '"count":7' }];
      return Response.json({
        messages,
        count,
        next_offset: offset + count,
        committed_offset: null,
        truncated: offset < 160,
      });
    });

    const isEnough = ({ replies }: LoadResult): boolean => offsets.size === 3 && replies > 2;
    const result = await load(server.url, consumeWork(target, 100), { protocol }, isEnough);

    expect([...offsets].sort()).toEqual(["0", "160", "60"]);
    expect(result.records).toBeGreaterThan(result.replies * 50);
    expect(result.errors).toBe(0);
  });

  test(`runLoadOver() over ${protocol} counts the lines of a stream`, async () => {
    await using server = serve(() => {
      let lines = 0;
      const pull = (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
        controller.enqueue(new TextEncoder().encode('{"offset":1}\n'.repeat(10)));
        lines += 10;
        return lines === 1000 ? new Promise<void>(() => undefined) : Promise.resolve();
      };
      return new Response(new ReadableStream({ pull }));
    });

    const options = { protocol, connections: 1, warmupMs: 0, durationMs: 150 };
    // A period can end in the middle of the stream, but never before its first line.
    const isEnough = ({ records }: LoadResult): boolean => records === 0 || records >= 1000;
    const result = await load(server.url, tailWork(target, "text"), options, isEnough);

    expect(result.records).toBe(1000);
    expect(result.replies).toBe(0);
  });

  test(`runLoadOver() over ${protocol} keeps to a rate and counts a stall against every request it delayed`, async () => {
    let requests = 0;
    await using server = serve(async () => {
      requests += 1;
      if (requests === 20) Bun.sleepSync(50);
      return new Response("ok");
    });

    const result = await load(server.url, produceWork(target, 8), {
      protocol,
      ratePerSecond: 500,
      durationMs: 200,
      warmupMs: 0,
    });

    expect(result.unanswered).toBe(0);
    expect(result.latency.count).toBeGreaterThanOrEqual(99);
    // At a fixed rate of 500 requests/s, a stall of 50 ms delays about 25 of 100 requests. A load generator that waited
    // for each reply would show only one delayed request per connection.
    expect(result.latency.p90).toBeGreaterThan(5);
    expect(requests).toBeLessThanOrEqual(101);
  });
}

test("runLoad() counts from the first request if there is no warm-up", async () => {
  const reply = Buffer.from("HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\n1\n2\n3\n");
  const work = tailWork(target, "text");
  const options = { url: "http://127.0.0.1:1", work, connections: 1, warmupMs: 0, durationMs: 20 };

  // A connection without a socket, whose reply arrives before any timer can fire.
  const result = await runLoad(options, (run) => {
    const connection = new Http1Connection(run);
    const send = (intended: number, now: number): void => {
      connection.send(intended, now);
      queueMicrotask(() => connection.received(reply));
    };
    return { open: async () => run.pacer.idle({ send }, 0), close: () => connection.close() };
  });

  expect(result.records).toBe(3);
  expect(result.bytesReceived).toBe(reply.length);
  expect(result.bytesSent).toBe(encodeHttp1(work.request, "127.0.0.1:1").length);
});

test("runLoadOver() reconnects when the server closes a connection, and counts only unannounced closes as errors", async () => {
  let requests = 0;
  await using server = serve(() => {
    requests += 1;
    return new Response("bye", { headers: { connection: "close" } });
  });

  const result = await load(
    server.url,
    produceWork(target, 8),
    { durationMs: 150 },
    ({ replies }) => replies > 6,
  );

  expect(result.errors).toBe(0);
  expect(requests).toBeGreaterThan(6);
});

test("runLoadOver() reports a stall that is longer than the measurement period", async () => {
  await using server = serve(() => Bun.sleep(300).then(() => new Response("late")));

  const result = await load(server.url, produceWork(target, 8), { durationMs: 20 });

  expect(result.records).toBeGreaterThan(0);
  expect(result.latency.max).toBeGreaterThan(250);
});

test("runLoadOver() rejects if no server listens", async () => {
  const server = Bun.serve({ port: 0, hostname: "127.0.0.1", fetch: () => new Response() });
  const url = `http://127.0.0.1:${server.port}`;
  await server.stop(true);

  await expect(load(url, produceWork(target, 8))).rejects.toThrow();
});

test("readProcessCpu() returns the times of a process, or undefined if it does not exist", () => {
  const first = readProcessCpu(process.pid)!;

  expect(first.user).toBeGreaterThan(0);
  expect(readProcessCpu(2 ** 30)).toBeUndefined();
});

test("parseProcessStat() accepts any program name", () => {
  const line = "12 (a) b (c)) S 1 2 3 4 5 6 7 8 9 10 250 40 0 0 20";

  expect(parseProcessStat(line)).toEqual({ user: 2_500_000, system: 400_000 });
});
