// Reads the input records of a query or of one side of a join, and collects the statistics about them for the reply.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { type Json, parseExactJson, writeJson } from "../../../base/lib/json/json.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { Fields, JoinInput, StreamRecord } from "../../operators/mod.ts";
import type { Decoding } from "../sql-request.ts";
import type { StreamDetails, StreamSource } from "../stream-request.ts";
import type { NodeChannel } from "./node-channel.ts";
import { RecordDecoder } from "./record-decoder.ts";
import { type PartitionFeed, RecordFeed } from "./record-feed.ts";

const JSON_DECODING = { type: "json" } as const;

/** Parses the query or join and its decoding options from the body of the node's message. */
export const detailsIn = <Spec>(body: Uint8Array): StreamDetails<Spec> =>
  parseExactJson(decodeText(body)) as unknown as StreamDetails<Spec>;

/** Reads and decodes the records of a query, or of one side of a join. */
export class StreamInput implements JoinInput {
  readonly source: StreamSource;
  readonly feed: RecordFeed;
  readonly #decoder: RecordDecoder;
  readonly #newFeed: () => RecordFeed;
  readonly parts: JoinInput["parts"];
  /** The record that is being decoded, and who gets it. */
  #record: PartitionFeed | undefined;
  #take: ((record: StreamRecord) => void) | undefined;

  private constructor(source: StreamSource, newFeed: () => RecordFeed, decoder: RecordDecoder) {
    const feed = newFeed();
    this.source = source;
    this.#newFeed = newFeed;
    this.parts = feed.parts;
    for (const part of feed.parts) part.hasHidden = source.hidden.includes(part.partition);
    this.feed = feed;
    this.#decoder = decoder;
    if (decoder.registry !== undefined)
      for (const part of feed.parts) {
        part.decodeKey = (bytes) => decoder.key(bytes, part.cursor);
        part.decoded = decoder;
      }
  }

  /** @param number Index of the query's input. @param name Its request parameter, for error messages. */
  static async open(
    node: NodeChannel,
    number: number,
    source: StreamSource,
    decode: Decoding | null | undefined,
    name: string,
  ): Promise<StreamInput> {
    const options = decode ?? JSON_DECODING;
    const decoder = await RecordDecoder.open(node, options, source.topic, `${name}.decode`);
    return new StreamInput(source, () => new RecordFeed(node, number, source), decoder);
  }

  get isWhole(): boolean {
    return this.source.isWhole;
  }

  next(): PartitionFeed | undefined {
    this.#record ??= this.feed.next();
    return this.#record;
  }

  /** See `JoinInput`. A null value has no fields. */
  read(take: (record: StreamRecord) => void, isKnown = false): void {
    const record = this.next() as PartitionFeed;
    const { cursor } = record;
    const { failures } = this.#decoder;
    this.#take = take;
    if (cursor.isNull) this.#pass({});
    else
      this.#decoder.decode(
        cursor.bytes.subarray(cursor.valueStart, cursor.valueEnd),
        record,
        this.#pass,
      );
    if (isKnown) this.#decoder.failures = failures;
    this.feed.consume(record);
    this.#record = undefined;
  }

  readonly #pass = (fields: Fields): void => {
    const record = this.#record as PartitionFeed;
    record.value = fields;
    this.#take?.(record);
  };

  /** Reads the input again without decoding it. Counts all its records, and those from an offset of each partition on. */
  count(from: readonly number[]): { readonly all: number; readonly later: number } {
    const feed = this.#newFeed();
    const firsts = new Map(feed.parts.map((part, i) => [part, from[i] ?? 0]));
    let later = 0;
    for (let part = feed.next(); part !== undefined; part = feed.next()) {
      if (part.offset >= (firsts.get(part) ?? 0)) later += 1;
      feed.consume(part);
    }
    return { all: feed.consumed, later };
  }

  /** Adds to the refusal of a missing field that records could not be decoded, which is the likely cause. */
  explain(refusal: Refusal | undefined): Refusal | undefined {
    const { skipped, first_skipped: first } = this.failures;
    if (refusal?.code !== "unknown_field" || first === undefined) return refusal;
    const cause = `${skipped} records of ${this.source.topic} could not be decoded: ${first.reason}`;
    return { ...refusal, message: `${refusal.message} (${cause})` };
  }

  /** Statistics of the records that the query could not decode. */
  get failures(): RecordDecoder["failures"] {
    return this.#decoder.failures;
  }

  /** The partition that the query has read, or `*` for several partitions. */
  get partition(): number | "*" {
    return this.source.partition ?? (this.feed.parts.length === 1 ? 0 : "*");
  }

  /** The offset from which a later query can continue. */
  get nextOffset(): number | readonly number[] {
    return this.shown(this.feed.parts.map(({ position }) => position));
  }

  /** Offsets as a reply has them: a list with one per partition when several were read; 0 for a topic that does not exist yet. */
  shown(offsets: readonly number[]): number | readonly number[] {
    return this.partition === "*" && offsets.length > 0 ? offsets : (offsets[0] ?? 0);
  }

  /** Warnings about the topic, and about the decoded fields that a query or join names. */
  caveatsFor(spec: object): readonly string[] {
    if (this.source.ranges.length === 0) return [`The topic ${this.source.topic} does not exist`];
    return this.#decoder.warningsFor(writeJson(spec as Json));
  }

  /** The coverage of a query's result: `all` when it read from the requested start to the end of the requested partitions; `page` when a limit ended it earlier. */
  get covers(): "all" | "page" {
    return this.feed.isAtEnd ? "all" : "page";
  }
}
