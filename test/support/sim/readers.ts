// Every reader of the topic `t` of a simulated node. Each returns all records that it can get, as texts in the order of their
// partitions and offsets. Where a page ends is no part of the result.

import { expect } from "bun:test";
import { RecordCursor } from "../../../src/base/model/record.ts";
import { PlainFiles, Salvage } from "../../../src/engine/log/mod.ts";
import { unpack } from "../../../src/server/kafka/batches/unpack.ts";
import { batchesIn, decodeBatches, seal } from "../kafka-batch.ts";
import type { KafkaNode } from "./kafka-node.ts";

const AUTHORIZATION = { authorization: "Bearer dev" };
const BATCH_HEAD_BYTES = 61;

interface Message {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp_ms: number;
  readonly key?: string | null | undefined;
  readonly value?: string | null | undefined;
}

interface Page {
  readonly messages: readonly Message[];
  readonly next_offsets: Readonly<Record<string, number>>;
  readonly truncated: boolean;
  readonly rows: readonly unknown[][];
  readonly older_cursor: string;
  readonly older: number;
}

const textsOf = (messages: readonly Message[]): string[] =>
  messages
    .toSorted((left, right) => left.partition - right.partition || left.offset - right.offset)
    .map((one) => [one.partition, one.offset, one.timestamp_ms, one.key, one.value].join());

const textOf = (bytes: Uint8Array | null | undefined): string =>
  Buffer.from(bytes ?? []).toString();

/** The readers of one node. */
export class Readers {
  readonly #side: KafkaNode;
  readonly #url: string;

  /** @param url Of the HTTP server whose `serving` the node has. */
  constructor(side: KafkaNode, url: string) {
    this.#side = side;
    this.#url = url;
  }

  /** The readable offsets of each partition. */
  ranges(): { readonly startOffset: number; readonly nextOffset: number }[] {
    const { node, topicId } = this.#side;
    return Array.from({ length: node.broker.topic("t")?.partitions ?? 0 }, (_, partition) => {
      const { startOffset, nextOffset } = node.broker.records.range(topicId, partition);
      return { startOffset, nextOffset };
    });
  }

  #ask(path: string, body?: object, method = body ? "POST" : "GET"): Promise<Page> {
    return this.#side.serve(async () => {
      const init = { method, headers: AUTHORIZATION, ...(body && { body: JSON.stringify(body) }) };
      const reply = await fetch(`${this.#url}/broker/${path}`, init);
      const text = await reply.text();
      expect(reply.ok, text).toBeTrue();
      return JSON.parse(text);
    });
  }

  /** Kafka's Fetch of all partitions. Its times are those of the producers. */
  async fetch(maxBytes: number, partitionBytes: number): Promise<string[]> {
    const messages: Message[] = [];
    const ranges = this.ranges();
    const offsets = ranges.map(({ startOffset }) => startOffset);
    while (ranges.some(({ nextOffset }, index) => (offsets[index] ?? 0) < nextOffset)) {
      const before = offsets.join();
      const wanted = offsets.map((offset, index) => ({ index, offset, maxBytes: partitionBytes }));
      for (const { index, error, records } of await this.#side.fetchSet(wanted, maxBytes)) {
        expect(error).toBe(0);
        for (const { codec, bytes } of batchesIn(records ?? null)) {
          const head = Buffer.from(bytes.subarray(0, BATCH_HEAD_BYTES));
          const stored = bytes.subarray(BATCH_HEAD_BYTES);
          const body = codec === 0 ? stored : await unpack(codec, stored, 1e7);
          head.writeInt16BE(head.readInt16BE(21) & ~7, 21);
          for (const { offset, timeMs, ...parts } of decodeBatches(
            seal(Buffer.concat([head, body])),
          )) {
            const [key, value] = [textOf(parts.key), textOf(parts.value)];
            messages.push({ partition: index, offset, timestamp_ms: timeMs, key, value });
          }
          offsets[index] = Number(head.readBigInt64BE(0)) + head.readInt32BE(23) + 1;
        }
      }
      expect(offsets.join()).not.toBe(before);
    }
    return textsOf(messages);
  }

  async consume(limit: number): Promise<string[]> {
    const messages: Message[] = [];
    for (let from = ""; ; ) {
      const page = await this.#ask(`consume/t/reader?limit=${limit}${from}`);
      messages.push(...page.messages);
      if (!page.truncated) return textsOf(messages);
      const offsets = Object.entries(page.next_offsets).map((pair) => pair.join(":"));
      from = `&offsets=${offsets}`;
    }
  }

  /** A tail has no end, so it is left after `count` records. */
  tail(count: number): Promise<string[]> {
    return this.#side.serve(async () => {
      const leaving = new AbortController();
      const headers = { ...AUTHORIZATION, accept: "application/x-ndjson" };
      const { signal } = leaving;
      const { body } = await fetch(`${this.#url}/broker/tail/t?offset=0`, { headers, signal });
      const lines: string[] = [];
      let rest = "";
      for await (const piece of body ?? []) {
        const parts = (rest + textOf(piece)).split("\n");
        rest = parts.pop() ?? "";
        lines.push(...parts.filter((line) => line !== ""));
        if (lines.length >= count) break;
      }
      leaving.abort();
      return textsOf(lines.map((line) => JSON.parse(line)));
    });
  }

  /** The jobs of a new queue, which is deleted again. */
  async lease(limit: number): Promise<string[]> {
    const queue = { topic: "t", group: "jobs" };
    await this.#ask("groups/t/jobs", { mode: "queue", from: "earliest" }, "PUT");
    const messages: Message[] = [];
    for (let ack: string[] = []; ; ) {
      const page = await this.#ask("lease", { ...queue, limit, ...(ack.length > 0 && { ack }) });
      if (page.messages.length === 0) break;
      messages.push(...page.messages);
      ack = page.messages.map((message) => (message as Message & { lease: string }).lease);
    }
    await this.#ask("groups/t/jobs", undefined, "DELETE");
    return textsOf(messages);
  }

  async sql(): Promise<string[]> {
    const sql = 'select "partition", "offset", time_ms, key, value from t order by 1, 2';
    return (await this.#ask("sql", { sql })).rows.map((row) => row.join());
  }

  /** Pages from the newest record back, as the console does. */
  async browse(limit: number): Promise<string[]> {
    const messages: Message[] = [];
    for (let from = ""; ; ) {
      const page = await this.#ask(`topics/t/messages?limit=${limit}${from}`);
      messages.push(...page.messages);
      if (page.older === 0) return textsOf(messages);
      from = `&cursor=${encodeURIComponent(page.older_cursor)}`;
    }
  }

  /** The offsets of all partitions at a time of appending, and those at a time of Kafka's producers. */
  async lookUp(appendMs: number, eventMs: number): Promise<unknown[]> {
    const { node, topicId } = this.#side;
    const partitions = [...this.ranges().keys()];
    const search = node.broker.findTime(topicId, partitions, appendMs);
    while (!search.isDone) node.wait(search.step());
    const found: unknown[] = [...search.offsets];
    for (const partition of partitions) {
      const { offset, timeMs } = await this.#side.search(partition, eventMs);
      found.push([offset, timeMs]);
    }
    return found;
  }

  /** What `export --data` finds in the files. */
  salvage(topic: string | undefined): string[] {
    const messages: Message[] = [];
    const cursor = new RecordCursor();
    for (const slice of new Salvage(PlainFiles.of(this.#side.node.disk.files), { topic }).records())
      for (cursor.open(slice).skipTo(slice.firstOffset); cursor.next(); ) {
        const part = (start: number, end: number): string =>
          start < 0 ? "" : textOf(slice.bytes.subarray(start, end));
        messages.push({
          partition: slice.partition,
          offset: cursor.offset,
          timestamp_ms: cursor.timestampMs,
          key: part(cursor.keyStart, cursor.keyEnd),
          value: part(cursor.valueStart, cursor.valueEnd),
        });
      }
    return textsOf(messages);
  }
}
