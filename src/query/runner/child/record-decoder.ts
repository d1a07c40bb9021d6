// Decodes the records of one topic for a query. Records that cannot be decoded are counted, or fail the query.

import { refuse } from "../../../base/model/errors.ts";
import { originTopicAt } from "../../../base/model/origin-topic.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import {
  DECLARED_MAX,
  type DeclaredField,
  type Decoder,
  declare,
  type Fields,
  isFields,
  loadDecoders,
  type PayloadReader,
  type RegistryDecoder,
  type Value,
} from "../../operators/mod.ts";
import type { Decoding } from "../sql-request.ts";
import { inflate } from "./inflate.ts";
import type { NodeChannel } from "./node-channel.ts";
import { accepted, Refused } from "./refused.ts";
import { openRegistry } from "./registry-topic.ts";

/** Why a record cannot be decoded is told in so many characters. */
export const REASON_CHARS_MAX = 200;
/** Names of subjects and types are repeated with each record. */
export const NAME_CHARS_MAX = 400;

/** Maximum number of warnings about the fields of one topic. */
const WARNINGS_MAX = 16;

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
  readonly undecoded_keys?: number;
}

/** Which records fail a request if they cannot be decoded: all, those that a registry's frame gives a schema, or none. */
type FailureRule = "all" | "framed" | "none";

function failureRuleOf({ type, on_error: onError }: Decoding): FailureRule {
  if (onError !== undefined) return onError === "fail" ? "all" : "none";
  if (type === "json") return "none";
  return type === "registry" ? "framed" : "all";
}

/** Decodes the records of a query, and counts those that cannot be decoded. */
export class RecordDecoder {
  readonly #decoder: Decoder;
  /** Set if framed keys and values are decoded by their registry. `#decoder` then gets only the other values. */
  readonly registry: RegistryDecoder | undefined;
  readonly #topic: string;
  readonly #fails: FailureRule;
  /** Statistics of the records that the query could not decode. */
  failures: SkippedRecords = { skipped: 0 };
  /** The fields of the schemas that the records had, by their names. */
  readonly declared = new Map<string, DeclaredField>();
  readonly #schemas = new WeakSet<object>();
  /** The last value, and its schema if the registry has decoded it. */
  #value: Uint8Array | undefined;
  #schema: PayloadReader | undefined;

  private constructor(
    decoder: Decoder,
    registry: RegistryDecoder | undefined,
    topic: string,
    fails: FailureRule,
  ) {
    this.#decoder = decoder;
    this.registry = registry;
    this.#topic = topic;
    this.#fails = fails;
  }

  /** @param parameter Name of the parameter with the decoding options, for error messages. */
  static async open(
    node: NodeChannel,
    decode: Decoding,
    topic: string,
    parameter: string,
  ): Promise<RecordDecoder> {
    known ??= new (await loadDecoders()).Decoders(inflate);
    const decoder = accepted(known.get(decode, parameter));
    const registry =
      decode.type === "registry" ? await openRegistry(node, topic, decode.context) : undefined;
    return new RecordDecoder(decoder, registry, topic, failureRuleOf(decode));
  }

  /** Decodes a record, and passes the fields of each object in it to `take`. @param takeOther Takes a framed value that is no object. */
  decode(
    value: Uint8Array,
    {
      partition,
      offset,
      cursor,
    }: Readonly<{ partition: number; offset: number; cursor: RecordCursor }>,
    take: (fields: Fields) => void,
    takeOther?: (value: Value) => void,
  ): void {
    const framed = this.registry?.value(value, this.#originAt(cursor));
    this.#value = value;
    this.#schema = typeof framed === "object" ? framed.schema : undefined;
    let cause: string | undefined;
    if (typeof framed !== "object") cause = framed ?? this.#decoder.decode(value, take);
    else if (isFields(framed.value)) take(framed.value);
    else if (takeOther === undefined) cause = "Not a record";
    else takeOther(framed.value);
    this.#noteAll((this.#schema ?? this.#decoder).declared);
    if (cause === undefined) return;
    const reason = cause.slice(0, REASON_CHARS_MAX);
    if (this.#fails === "all" || (this.#fails === "framed" && typeof framed === "string"))
      throw new Refused(
        refuse(
          "undecodable_record",
          `Record ${offset} of partition ${partition} of ${this.#topic} cannot be decoded: ${reason}. "on_error":"skip" in decode leaves such records out, as does --skip-undecodable of ayder sql`,
          { offset, partition },
        ),
      );
    const { skipped, first_skipped: first = { offset, partition, reason } } = this.failures;
    this.failures = { ...this.failures, skipped: skipped + 1, first_skipped: first };
  }

  #noteAll(fields: Decoder["declared"]): void {
    if (fields === undefined || this.#schemas.has(fields)) return;
    this.#schemas.add(fields);
    for (const [name, field] of fields)
      if (this.declared.size < DECLARED_MAX) declare(this.declared, name, field);
  }

  /** The warnings about the decoded fields that the text of a request names. */
  warningsFor(request: string): readonly string[] {
    const words = new Set(request.match(/\w+/g));
    return [...this.declared]
      .filter(
        ([field, { caveat }]) =>
          caveat && (/^\w+$/.test(field) ? words.has(field) : request.includes(field)),
      )
      .slice(0, WARNINGS_MAX)
      .map(([field, { caveat }]) => `Field ${field} of ${this.#topic} ${caveat}`);
  }

  /** The type of the value that `decode` is passing on. Few statements ask, so it is found only then. */
  get valueType(): string | undefined {
    return this.#value && this.#schema?.typeOf?.(this.#value).slice(0, NAME_CHARS_MAX);
  }

  /** Decodes a framed key. Undefined: the key stays as it is. */
  key(bytes: Uint8Array, cursor: RecordCursor): Value | undefined {
    const framed = this.registry?.key(bytes, this.#originAt(cursor));
    if (typeof framed !== "string") return framed?.value;
    this.failures = { ...this.failures, undecoded_keys: (this.failures.undecoded_keys ?? 0) + 1 };
    return undefined;
  }

  #originAt(cursor: RecordCursor): string | undefined {
    return this.registry?.heedsOrigins ? originTopicAt(cursor) : undefined;
  }
}
