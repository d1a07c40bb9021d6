// Reads the input records of a query or of one side of a join, and collects the statistics about them for the reply.

import { decodeText } from "../../../base/lib/bytes.ts";
import { type Json, parseExactJson, writeJson } from "../../../base/lib/json.ts";
import type { Fields } from "../../operators/mod.ts";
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
export class StreamInput {
  readonly source: StreamSource;
  readonly feed: RecordFeed;
  readonly #decoder: RecordDecoder;
  readonly #name: string;

  private constructor(
    source: StreamSource,
    feed: RecordFeed,
    decoder: RecordDecoder,
    name: string,
  ) {
    this.source = source;
    this.#name = name;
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
    return new StreamInput(source, new RecordFeed(node, number, source), decoder, name);
  }

  /** Decodes the current record of a partition, and passes the fields of each object in it to `take`. A null value has no fields. */
  decode(record: PartitionFeed, take: (fields: Fields) => void): void {
    const { cursor } = record;
    const value = cursor.bytes.subarray(cursor.valueStart, cursor.valueEnd);
    if (cursor.isNull) take({});
    else this.#decoder.decode(value, record, take);
  }

  /** Statistics of the records that the query could not decode. */
  get failures(): RecordDecoder["failures"] {
    return this.#decoder.failures;
  }

  /** The partition that the query has read, or `*` for several partitions. */
  get partition(): number | "*" {
    return this.source.partition ?? (this.feed.parts.length === 1 ? 0 : "*");
  }

  /** The offset from which a later query can continue; a list with one per partition when several were read; 0 for a topic that does not exist yet. */
  get nextOffset(): number | readonly number[] {
    const positions = this.feed.parts.map(({ position }) => position);
    return this.partition === "*" && positions.length > 0 ? positions : (positions[0] ?? 0);
  }

  /** Warnings for the client when a query's result covers only some records, because the request does not say how many to read. */
  get warnings(): readonly string[] {
    if (this.source.recordsMax !== undefined || this.feed.isAtEnd) return [];
    const { consumed } = this.feed;
    return [`Only ${consumed} records were read: set ${this.#name}.limit to read more, or all`];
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
