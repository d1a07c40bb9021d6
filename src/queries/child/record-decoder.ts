// Decodes the records of one topic for a query. Records that cannot be decoded are counted, or fail the query if its request says so.

import { refuse } from "../../model/errors.ts";
import { type Decoder, type Fields, loadDecoders } from "../../streams/mod.ts";
import type { Decoding } from "../sql-request.ts";
import { inflate } from "./inflate.ts";
import { accepted, Refused } from "./refused.ts";

const REASON_CHARS_MAX = 200;

/** Caches the record decoders of earlier queries, because parsing a schema can take long. */
let known: InstanceType<Awaited<ReturnType<typeof loadDecoders>>["Decoders"]> | undefined;

/** What the reply to a query reports about records that could not be decoded. */
export interface SkippedRecords {
  readonly skipped: number;
  readonly first_skipped?: {
    readonly offset: number;
    readonly partition: number;
    readonly reason: string;
  };
}

/** Decodes the records of a query, and counts those that cannot be decoded. */
export class RecordDecoder {
  readonly #decoder: Decoder;
  readonly #topic: string;
  readonly #failsOnError: boolean;
  /** Statistics of the records that the query could not decode. */
  failures: SkippedRecords = { skipped: 0 };

  private constructor(decoder: Decoder, topic: string, failsOnError: boolean) {
    this.#decoder = decoder;
    this.#topic = topic;
    this.#failsOnError = failsOnError;
  }

  /** @param parameter Name of the parameter with the decoding options, for error messages. */
  static async open(decode: Decoding, topic: string, parameter: string): Promise<RecordDecoder> {
    known ??= new (await loadDecoders()).Decoders(inflate);
    const decoder = accepted(known.get(decode, parameter));
    return new RecordDecoder(decoder, topic, decode.on_error === "fail");
  }

  /** Decodes a record, and passes the fields of each object in it to `take`. */
  decode(
    value: Uint8Array,
    partition: number,
    offset: number,
    take: (fields: Fields) => void,
  ): void {
    const cause = this.#decoder.decode(value, take);
    if (cause === undefined) return;
    const reason = cause.slice(0, REASON_CHARS_MAX);
    if (this.#failsOnError)
      throw new Refused(
        refuse(
          "undecodable_record",
          `Record ${offset} of partition ${partition} of ${this.#topic} cannot be decoded: ${reason}`,
          { offset, partition },
        ),
      );
    const { skipped, first_skipped: first = { offset, partition, reason } } = this.failures;
    this.failures = { skipped: skipped + 1, first_skipped: first };
  }
}
