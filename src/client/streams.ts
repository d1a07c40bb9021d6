// A stream of chunks in a topic of its own: one writer fills and closes it, and any number of readers follow it.

import type { CallOptions, Cluster } from "./cluster.ts";
import { AyderError } from "./errors.ts";
import { followEvents, type StreamOptions } from "./events.ts";
import { Message, type Value, type WireMessage } from "./messages.ts";
import { optionCheck } from "./options.ts";
import { queryOf, segmentOf } from "./paths.ts";
import { FAILED_HEADER, StreamWriter } from "./stream-writer.ts";
import { onAbort } from "./waiting.ts";

/** The settings of a new stream. */
export interface StreamCreateOptions extends CallOptions {
  /** The topic is deleted after this time without a write. Default: never. */
  readonly expireAfterMs?: number | undefined;
}

/** Where a reader of a stream begins. */
export interface StreamReadOptions extends StreamOptions {
  /** The offset of the first chunk, or the `id` of the last one that the reader has. Default: 0. */
  readonly from?: number | string | undefined;
}

/** A record of a stream. */
export class Chunk extends Message {
  /** The position after it. Unlike an offset, it is refused in another topic of the same name, and after a restore. */
  readonly id: string;

  constructor(wire: WireMessage, id: string) {
    super(wire);
    this.id = id;
  }
}

const checkCreate = optionCheck<StreamCreateOptions>("streams.create", {
  expireAfterMs: 1,
  signal: 1,
  timeoutMs: 1,
});
const checkRead = optionCheck<StreamReadOptions>("streams.read", {
  from: 1,
  signal: 1,
  timeoutMs: 1,
});

/** The streams of a cluster. */
export class Streams {
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /**
   * Creates a topic with one partition, and returns the sink for its chunks. Closing the sink closes the topic. So does aborting
   * it, as `pipeTo` does when its source fails, and readers then get `stream_failed` after the last chunk.
   */
  async create(topic: string, given: StreamCreateOptions = {}): Promise<WritableStream<Value>> {
    checkCreate(given);
    const { expireAfterMs, ...options } = given;
    const path = `/broker/topics/${segmentOf(topic)}`;
    const shape = queryOf({ partitions: 1, expire_after_ms: expireAfterMs });
    // An empty batch needs only the right `write`. Creating a topic outright needs `admin`.
    await this.#cluster.text({
      ...options,
      path: `${path}/produce-batch${shape}`,
      body: '{"records":[]}',
      isRepeatable: true,
    });
    return new WritableStream(new StreamWriter(this.#cluster, path));
  }

  /** Each chunk once and in order, until the topic is closed. Fails with `topic_not_found` if it is missing, or is deleted. */
  read(topic: string, options: StreamReadOptions = {}): ReadableStream<Chunk> {
    checkRead(options);
    const cancelled = new AbortController();
    const pages = chunksOf(this.#cluster, topic, options, cancelled);
    let page: Iterator<Chunk, undefined> = [].values();
    // An error empties the queue of a web stream, so none is kept: each chunk is read before the failure behind it.
    return new ReadableStream<Chunk>(
      {
        async pull(controller) {
          for (;;) {
            const { value: chunk } = page.next();
            if (chunk !== undefined) return controller.enqueue(chunk);
            const { value: next } = await pages.next();
            // An aborted read must not look complete.
            options.signal?.throwIfAborted();
            if (cancelled.signal.aborted) return;
            if (next === undefined) return controller.close();
            page = next.values();
          }
        },
        async cancel() {
          cancelled.abort();
          await pages.return(undefined);
        },
      },
      { highWaterMark: 0 },
    );
  }
}

/** Yields the chunks that arrive together. */
async function* chunksOf(
  cluster: Cluster,
  topic: string,
  { from = 0, signal, timeoutMs }: StreamReadOptions,
  cancelled: AbortController,
): AsyncGenerator<readonly Chunk[], undefined> {
  let id = typeof from === "string" ? from : undefined;
  const offsets = `0:${id === undefined ? from : 0}`;
  const query = queryOf({ encoding: "b64", existing: 1, strict: 1, offset: -1, offsets });
  const path = `/broker/tail/${segmentOf(topic)}${query}`;
  const forget = onAbort(signal, () => cancelled.abort());
  const options = { signal: cancelled.signal, timeoutMs };
  try {
    for await (const events of followEvents(cluster, path, () => id, options)) {
      const chunks: Chunk[] = [];
      let failure: AyderError | undefined;
      for (const { name, data, id: next } of events) {
        id = next ?? id;
        if (name === "end" && data?.includes("topic_deleted"))
          failure = new AyderError("topic_not_found", `Topic ${topic} was deleted, or has expired`);
        if (name === "message" && data !== undefined) {
          const chunk = new Chunk(JSON.parse(data), next ?? "");
          failure = failureOf(topic, chunk);
          if (failure === undefined) chunks.push(chunk);
        }
        if (failure !== undefined) break;
      }
      yield chunks;
      if (failure !== undefined) throw failure;
    }
  } finally {
    forget();
  }
}

function failureOf(topic: string, { headers, id, partition }: Chunk): AyderError | undefined {
  if (FAILED_HEADER in headers)
    return new AyderError("stream_failed", `The writer of ${topic} has failed before its end`);
  return partition === 0 && id !== ""
    ? undefined
    : new AyderError("invalid_parameter", `Topic ${topic} has several partitions: use tail`);
}
