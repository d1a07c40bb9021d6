// Keys and values that a query process decodes by their registry's schemas, and what becomes of them.

import type { PartitionRange } from "./sql-request.ts";

/** The number under which a query process asks for the records of the registry's topic. */
export const SCHEMAS_SOURCE = -1;

/** The records of the registry's topic, at the time of a request. */
export interface SchemasSource {
  /** A topic that is created again has another id. */
  readonly topicId: number;
  readonly ranges: readonly PartitionRange[];
}

/** A request to decode. The `EncodedRecord`s follow as JSON in the body of the message. */
export interface DecodeRequest {
  readonly kind: "decode";
  readonly topic: string;
  /** The only context of the registry whose schemas count. */
  readonly context?: string | undefined;
  /** Each record's result says whether its decoded key or value contains this. */
  readonly search?: string | undefined;
  /** Each record's result says whether its decoded key is this: a string as it is, anything else as JSON. */
  readonly key?: string | undefined;
  /** Longer texts are cut. */
  readonly charsMax?: number | undefined;
}

/** The key and the value of a record. */
export interface EncodedRecord {
  readonly key_b64?: string | null | undefined;
  readonly value_b64?: string | null | undefined;
  /** The topic that a dead letter was first written to. */
  readonly origin_topic?: string | null | undefined;
}

/** A framed key or value: `json` with its schema, or `error`. */
export interface DecodedPart {
  readonly json?: string;
  readonly truncated?: true;
  readonly schema_id?: number;
  readonly subject?: string;
  readonly version?: number;
  readonly type?: string | undefined;
  readonly error?: string;
}

/** A record. A part that is not framed is left out. */
export interface DecodedRecord {
  readonly key?: DecodedPart;
  readonly value?: DecodedPart;
  readonly isFound?: true;
  readonly hasKey?: true;
}
