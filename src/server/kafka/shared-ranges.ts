// Converts a range of a partition once for the readers that fetch it at about the same time. The reader that is ahead pays for the
// conversion, so the others catch up with it, and a few megabytes are enough. A range that was read ahead waits here too.

import type { PinnedTopic } from "../serving/mod.ts";
import { buffers } from "./buffers.ts";
import { READ_AHEAD_BYTES, SHARED_RANGES_BYTES, SHARED_RANGES_MS } from "./tuning.ts";

/** Records of a partition as batches. Their bytes never change. */
export interface Range {
  readonly error: number;
  readonly records: Uint8Array;
  /** The offset at which the next range begins. */
  readonly next: number;
  /** The number of records, the bytes of their values, and the bytes of the batches before the converted ones were compressed. */
  readonly count: number;
  readonly valueBytes: number;
  readonly plainBytes: number;
  /** The bytes of its compressed batches and of those beside them, before compression; 0 if it has none. */
  readonly unpackedBytes: number;
  /** The size of the last whole batch that it took or had no room for; 0 if there was none. */
  readonly batchBytes: number;
  /** Set if it was converted earlier: for another reader, or ahead for this one. */
  readonly origin?: "shared" | "ahead";
}

/** What a reader asks for. The records of its topic must change only by being cut off at the start. */
export interface Asked {
  readonly topic: PinnedTopic;
  readonly index: number;
  readonly offset: number;
  /** The end of the partition's readable records. */
  readonly nextOffset: number;
  /** Stands for the reader's connection. */
  readonly reader: object;
  /** All else on which the bytes of the batches depend. */
  readonly form: string;
  readonly bytesMax: number;
}

interface Entry {
  readonly topic: PinnedTopic;
  readonly converted: Promise<unknown>;
  /** The reader for which it was read ahead, and the room that this has taken, until somebody asks for it. */
  ahead?: { readonly reader: object; readonly bytes: number } | undefined;
  /** Set while its buffer is kept. */
  range?: Range | undefined;
}

/** Whether a reader would get about the same from a conversion of its own. */
function suits(range: Range, topic: PinnedTopic, asked: Asked): boolean {
  const { index, offset, nextOffset, bytesMax } = asked;
  if (topic.refusal !== undefined || offset < topic.partition(index).startOffset) return false;
  if (range.plainBytes > bytesMax || range.next > nextOffset) return false;
  const isFull = range.plainBytes + Math.max(range.plainBytes, range.batchBytes) >= bytesMax;
  return range.next === nextOffset || isFull;
}

/** The ranges that were converted last, for the connections of one listener. */
export class SharedRanges {
  #bytes = 0;
  #aheadBytes = 0;
  #forgottenMs = 0;
  /** The oldest first. */
  readonly #entries = new Map<string, Entry>();
  /** The last reader of each partition; null if it has several. */
  readonly #readers = new Map<string, object | null>();

  /** Resolves to a range for one reader, who may give its buffer back to `buffers`. */
  async get(asked: Asked, convert: () => Promise<Range>): Promise<Range> {
    const { topic, index, offset, reader, form } = asked;
    const partition = `${topic.id} ${index}`;
    const key = `${partition} ${offset} ${form}`;
    const isAlone = !this.#readers.has(partition) || this.#readers.get(partition) === reader;
    this.#readers.set(partition, isAlone ? reader : null);
    const entry = this.#entries.get(key);
    // A single reader would only lose the buffers that it reuses.
    if (entry === undefined) return isAlone ? convert() : this.#keep(key, topic, convert());
    const isOwn = entry.ahead?.reader === reader;
    this.#endAhead(entry);
    await entry.converted;
    const { range } = entry;
    if (range === undefined || !suits(range, entry.topic, asked)) return convert();
    buffers.share(range.records);
    if (isOwn && isAlone) this.#drop(key, entry);
    return { ...range, origin: isOwn ? "ahead" : "shared" };
  }

  /** Converts a range that its reader will probably ask for next, unless it is known or too much waits already. */
  async readAhead(asked: Asked, convert: () => Promise<Range>): Promise<void> {
    const { topic, index, offset, reader, form, bytesMax: bytes } = asked;
    const partition = `${topic.id} ${index}`;
    const key = `${partition} ${offset} ${form}`;
    // The first of several readers would get further ahead, and push out what the others still need.
    if (this.#readers.get(partition) !== reader) return;
    if (this.#entries.has(key) || this.#aheadBytes + bytes > READ_AHEAD_BYTES) return;
    this.#aheadBytes += bytes;
    const { records } = await this.#keep(key, topic, convert(), { reader, bytes });
    buffers.giveBack(records);
  }

  #endAhead(entry: Entry): void {
    this.#aheadBytes -= entry.ahead?.bytes ?? 0;
    entry.ahead = undefined;
  }

  #keep(
    key: string,
    topic: PinnedTopic,
    converting: Promise<Range>,
    ahead?: Entry["ahead"],
  ): Promise<Range> {
    const kept = converting.then((range) => {
      if (this.#entries.get(key) !== entry) return range;
      if (range.count === 0) this.#drop(key, entry);
      else {
        entry.range = range;
        this.#bytes += buffers.hold(range.records);
        this.#trim(SHARED_RANGES_BYTES);
      }
      return range;
    });
    const entry: Entry = { topic, ahead, converted: kept.catch(() => undefined) };
    this.#entries.set(key, entry);
    return kept;
  }

  #trim(bytesMax: number): void {
    for (const [key, entry] of this.#entries) {
      if (this.#bytes <= bytesMax) return;
      this.#drop(key, entry);
    }
  }

  #drop(key: string, entry: Entry): void {
    this.#entries.delete(key);
    this.#endAhead(entry);
    if (entry.range !== undefined) this.#bytes -= buffers.release(entry.range.records);
    entry.range = undefined;
  }

  /** Calls `clear`, if that is due. */
  expire(nowMs: number): void {
    if (nowMs - this.#forgottenMs < SHARED_RANGES_MS) return;
    this.#forgottenMs = nowMs;
    this.clear();
  }

  /** Forgets all ranges and readers. */
  clear(): void {
    this.#trim(-1);
    this.#readers.clear();
  }
}
