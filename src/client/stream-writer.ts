// Stores the chunks of a stream. One request is under way at a time, and the chunks that arrive meanwhile share the next. Each has
// an idempotency key, so that a retry stores nothing twice, and an expected offset, so that a second writer is refused.

import type { Cluster } from "./cluster.ts";
import { bytesOf, contentOf, toBase64, type Value } from "./messages.ts";
import { queryOf } from "./paths.ts";
import { randomName } from "./waiting.ts";

/** The header of the empty record that ends a stream whose writer has failed. */
export const FAILED_HEADER = "stream-failed";
/** A request has at most this much besides its first chunk, and the source waits while more is unsent. */
const BATCH_CHARS_MAX = 256 * 1024;
const EMPTY_LINE = '""';

/** The sink of a `WritableStream`. @internal */
export class StreamWriter {
  readonly #cluster: Cluster;
  readonly #path: string;
  readonly #name = randomName();
  /** The unsent chunks, as base64. */
  #lines: string[] = [];
  #chars = 0;
  #offset = 0;
  #isClosing = false;
  #isClosed = false;
  /** Settles when no chunk is left, and stays rejected after a failure. Undefined while nothing is sent. */
  #sending: Promise<void> | undefined;

  /** @param path The path of the topic. */
  constructor(cluster: Cluster, path: string) {
    this.#cluster = cluster;
    this.#path = path;
  }

  async write(chunk: Value, controller: WritableStreamDefaultController): Promise<void> {
    try {
      const line = toBase64(bytesOf(contentOf(chunk))) || EMPTY_LINE;
      if (this.#chars + line.length > BATCH_CHARS_MAX) await this.#sending;
      this.#lines.push(line);
      this.#chars += line.length + 1;
    } catch (error) {
      await this.abort().catch(() => undefined);
      throw error;
    }
    // The error makes the stream call nothing more, and cancels its source.
    this.#sending ??= this.#send().catch(async (error: unknown) => {
      await this.#fail().catch(() => undefined);
      controller.error(error);
      throw error;
    });
    this.#sending.catch(() => undefined);
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    await this.#sending;
    const path = `${this.#path}/close?expected_offset=${this.#offset}`;
    if (!this.#isClosed) await this.#cluster.text({ method: "POST", path, isRepeatable: true });
  }

  async abort(): Promise<void> {
    await this.#sending;
    await this.#fail();
  }

  async #send(): Promise<void> {
    while (this.#lines.length > 0) {
      const [lines, closes] = [this.#lines, this.#isClosing];
      [this.#lines, this.#chars] = [[], 0];
      await this.#store(lines, `${this.#offset}`, { close: closes ? 1 : undefined });
      this.#offset += lines.length;
      this.#isClosed = closes;
    }
    this.#sending = undefined;
  }

  /** Tells the readers that they have only a part. */
  #fail(): Promise<unknown> {
    const headers = JSON.stringify({ [FAILED_HEADER]: "1" });
    return this.#store([EMPTY_LINE], "failed", { close: 1, headers });
  }

  #store(
    lines: readonly string[],
    key: string,
    more: Parameters<typeof queryOf>[0],
  ): Promise<unknown> {
    const query = queryOf({
      ...more,
      encoding: "b64",
      existing: 1,
      partition: 0,
      expected_offset: this.#offset,
      idempotency_key: `${this.#name}.${key}`,
    });
    const path = `${this.#path}/produce-ndjson${query}`;
    return this.#cluster.text({ path, body: lines.join("\n"), isRepeatable: true });
  }
}
