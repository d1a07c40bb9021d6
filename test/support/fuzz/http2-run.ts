// One run of the HTTP/2 fuzzer against a running node. Workers open connections that send unusual frames, next to normal
// clients. At the end, the run checks the stored records, the memory and the open descriptors.

import { connect } from "node:http2";
import { FRAME, FRAME_HEADER_BYTES } from "../../../bench/load/http2-frames.ts";
import { Prng } from "../prng.ts";
import {
  descriptors,
  measureUse,
  type ResourceUse,
  resident,
  settle,
} from "../process/resources.ts";
import { Http2Stories, type Http2Story } from "./http2-scripts.ts";
import { Canary } from "./normal-clients.ts";
import { FuzzOracle } from "./reply-check.ts";
import { demand, storedRecords } from "./stored-records.ts";

/** Options of a fuzzing run. A story is the sequence of frames that one connection sends. */
export interface Http2FuzzOptions {
  readonly url: string;
  readonly pid: number;
  readonly seed: number;
  readonly stories: number;
  readonly workers: number;
  readonly isAlive: () => boolean;
  readonly progress?: (text: string) => void;
}

/** Result of one run of the HTTP/2 fuzzer: the faults found, connection counts, and the node's resource use. */
export interface Http2FuzzOutcome extends ResourceUse {
  readonly faults: readonly string[];
  readonly stories: number;
  /** Number of HTTP/2 header blocks that the node sent. Most of them start a reply. */
  readonly replies: number;
  /** Number of stored records that fuzzed connections sent. */
  readonly records: number;
  readonly canaryRecords: number;
  /** Number of requests of the well-behaved HTTP/2 client that runs next to the fuzzer. */
  readonly neighbourRequests: number;
  readonly readyMsMax: number;
  readonly elapsedMs: number;
}

const TOPIC = "fuzz.http2";
/** Longest time for which a fuzzed connection waits for replies. */
const STORY_MS_MAX = 150;
const ANSWER_MS_MAX = 30_000;
const PAUSE_MS = 10;
const PROGRESS_STORIES = 1000;
/** Number of warm-up connections, after which the fuzzed node's buffers and caches are full. Only later memory growth counts. */
const WARM_STORIES = 200;

export async function runHttp2Fuzz(options: Http2FuzzOptions): Promise<Http2FuzzOutcome> {
  const { url, pid, seed, isAlive } = options;
  const started = performance.now();
  const port = Number(new URL(url).port);
  const oracle = new FuzzOracle();
  const random = new Prng(seed);
  await demand(url, "whole", "POST", "/broker/topics", `{"name":"${TOPIC}","partitions":1}`);
  const drawers = Array.from(
    { length: options.workers },
    (_, i) => new Http2Stories(random.fork(`worker ${i}`)),
  );
  let [stories, replies] = [0, 0];
  const work = (until: number): Promise<unknown> =>
    Promise.all(
      drawers.map(async (drawer) => {
        while (stories < until && isAlive()) {
          stories += 1;
          if (stories % PROGRESS_STORIES === 0)
            options.progress?.(`${stories} stories, ${replies} replies, ${resident(pid)} MiB`);
          // Await the count first: `replies += await …` would overwrite what other workers add during the wait.
          const count = await runScript(port, drawer.next(), drawer.random, replies < stories / 20);
          replies += count;
        }
      }),
    );
  await work(Math.min(WARM_STORIES, options.stories / 2));
  await settle(() => descriptors(pid) < 100);
  const useSince = measureUse(pid);
  const canary = await Canary.start(options, oracle);
  const neighbour = new Neighbour(url, oracle);
  await work(options.stories);
  if (!isAlive()) oracle.fault("the node has ended");
  await neighbour.stop();
  await canary.stop();
  const records = await checkStored(url, drawers, oracle);
  const use = await useSince();
  return {
    faults: oracle.faults,
    stories,
    replies,
    records,
    canaryRecords: canary.written,
    neighbourRequests: neighbour.answered,
    readyMsMax: canary.readyMsMax,
    ...use,
    elapsedMs: performance.now() - started,
  };
}

/**
 * Sends a sequence of HTTP/2 frames on a new connection, and reads replies for a while or not at all.
 * @param isPatient Whether the client waits ten times as long, because earlier clients left before a slow node had answered.
 * @returns the number of header blocks received.
 */
async function runScript(
  port: number,
  { bytes }: Http2Story,
  random: Prng,
  isPatient: boolean,
): Promise<number> {
  const counter = new FrameCounter();
  const closed = Promise.withResolvers<void>();
  let unsent = bytes;
  const flush = (socket: { write(bytes: Uint8Array): number }): void => {
    while (unsent.length > 0) {
      const written = socket.write(unsent);
      if (written <= 0) return;
      unsent = unsent.subarray(written);
    }
  };
  const socket = await Bun.connect({
    hostname: "127.0.0.1",
    port,
    socket: {
      data: (_, piece) => counter.take(piece),
      drain: flush,
      close: () => closed.resolve(),
      error: () => closed.resolve(),
    },
  });
  const isDeaf = random.chance(0.15);
  if (isDeaf) socket.pause();
  flush(socket);
  await Promise.race([
    closed.promise,
    Bun.sleep(random.below(STORY_MS_MAX) * (isPatient ? 10 : 1)),
  ]);
  if (random.chance(0.5)) socket.end();
  else socket.terminate();
  // A client that does not read may have unsent data, which delays a normal close.
  if (isDeaf) socket.terminate();
  return counter.headers;
}

/** Counts the HTTP/2 header blocks in the bytes that a server sends. */
class FrameCounter {
  headers = 0;
  #head: number[] = [];
  #payload = 0;

  take(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) {
      const skipped = Math.min(this.#payload, bytes.length - at);
      this.#payload -= skipped;
      at += skipped;
      if (this.#payload > 0 || at === bytes.length) return;
      this.#head.push(bytes[at++] as number);
      if (this.#head.length < FRAME_HEADER_BYTES) continue;
      const [high = 0, middle = 0, low = 0, type] = this.#head;
      this.#payload = (high << 16) | (middle << 8) | low;
      if (type === FRAME.headers) this.headers += 1;
      this.#head = [];
    }
  }
}

/** A correct HTTP/2 client with one connection for the whole run. It checks that each reply belongs to its request. */
class Neighbour {
  answered = 0;
  #isStopping = false;
  readonly #oracle: FuzzOracle;
  readonly #session: ReturnType<typeof connect>;
  readonly #running: Promise<void>;

  constructor(url: string, oracle: FuzzOracle) {
    this.#oracle = oracle;
    this.#session = connect(url);
    this.#session.on("error", (error) => oracle.fault(`neighbour: ${String(error)}`));
    this.#running = this.#run();
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#running;
    this.#session.close();
  }

  async #run(): Promise<void> {
    while (!this.#isStopping) {
      const name = `neighbour.${this.answered}`;
      const text = await this.#get(`/broker/topics/${name}`);
      if (!text.includes(`Topic ${name} does not exist`)) {
        this.#oracle.fault(`neighbour: ${name} got ${text.slice(0, 300)}`);
        return;
      }
      this.answered += 1;
      await Bun.sleep(PAUSE_MS);
    }
  }

  #get(path: string): Promise<string> {
    const stream = this.#session.request({ ":path": path, authorization: "Bearer whole" });
    const ended = Promise.withResolvers<string>();
    let text = "";
    stream.setEncoding("utf8");
    stream.on("data", (piece: string) => {
      text += piece;
    });
    stream.on("end", () => ended.resolve(text));
    stream.on("error", (error) => ended.resolve(String(error)));
    const late = setTimeout(() => ended.resolve("nothing in time"), ANSWER_MS_MAX);
    stream.end();
    return ended.promise.finally(() => clearTimeout(late));
  }
}

/** Checks that no produce request was executed twice. @returns the number of stored records. */
async function checkStored(
  url: string,
  drawers: readonly Http2Stories[],
  oracle: FuzzOracle,
): Promise<number> {
  const seen = new Set<string>();
  for await (const { value } of storedRecords(url, "whole", TOPIC, (text) => oracle.fault(text))) {
    // Skip record values that the fuzzer did not generate: they come from requests whose bytes were damaged.
    if (!drawers.some(({ markers }) => markers.has(value))) continue;
    if (seen.has(value)) oracle.fault(`${value} ran twice`);
    seen.add(value);
  }
  return seen.size;
}
