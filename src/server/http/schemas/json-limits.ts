// The limits of JSON request bodies, by route. The main thread parses and validates a body in one turn, during which it
// sends no heartbeat, so the limits are checked on the bytes first. Each is far above what its route has a use for.

import type { GenericSchema } from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { JSON_DEPTH_MAX } from "../../../base/lib/json/json.ts";
import {
  excessOf,
  type JsonShape,
  measureJson,
  parsedBytes,
} from "../../../base/lib/json/json-shape.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { DecodeRecordsBody } from "./decode.ts";
import { TransactionBody } from "./keys.ts";
import { SettleBody } from "./leases.ts";
import { CommitParts, HeldFilesBody } from "./requests.ts";
import { SqlBody } from "./sql.ts";
import { JoinBody, QueryBody } from "./streams.ts";

/** The limits of a JSON body. `RF_BODY_BYTES_MAX` applies too. */
export interface JsonLimits extends JsonShape {
  readonly bytes: number;
}

const USUAL: JsonLimits = {
  bytes: 1_048_576,
  depth: JSON_DEPTH_MAX,
  items: 10_000,
  containers: 10_000,
  exponents: 1000,
};

/** Queries have long lists of values to compare with, and Avro schemas. */
const QUERY: JsonLimits = {
  ...USUAL,
  bytes: limits.QUERY_BODY_BYTES_MAX,
  items: 100_000,
  containers: 20_000,
};

const BY_SCHEMA = new Map<GenericSchema, JsonLimits>([
  // Clients copy whole consumed messages into a commit.
  [CommitParts, { ...USUAL, bytes: Infinity, items: 50_000, containers: 50_000 }],
  // Each failure can have a whole stack trace.
  [SettleBody, { ...USUAL, bytes: Infinity, items: 20_000 }],
  // The values of records and keys do not count: `transaction-reader.ts` reads them one by one.
  [TransactionBody, { ...USUAL, bytes: Infinity, items: 50_000 }],
  // Every file of every earlier backup is one item.
  [HeldFilesBody, { ...USUAL, bytes: Infinity, items: 200_000, containers: 20_000 }],
  [DecodeRecordsBody, { ...USUAL, bytes: Infinity, items: 50_000, containers: 50_000 }],
  [QueryBody, QUERY],
  [JoinBody, QUERY],
  [SqlBody, QUERY],
]);

/** The limits of the bodies that have this schema. */
export const jsonLimitsOf = (schema: GenericSchema): JsonLimits => BY_SCHEMA.get(schema) ?? USUAL;

/** A body of this size takes about a megabyte at most. */
const UNMEASURED_BYTES = 8192;

/** About the memory that `checkJson` takes: the text, its strings, and the values with the copies that validation makes. */
export const checkingBytes = (schema: GenericSchema, body: Uint8Array): number =>
  body.length <= UNMEASURED_BYTES
    ? 0
    : 2 * body.length + 4 * parsedBytes(measureJson(body, 0, jsonLimitsOf(schema)));

/** About the memory that a checked body takes on its way into a query process, and there. 0 for bodies that stay in the node. */
export function handOverBytes(schema: GenericSchema, body: Uint8Array, checking: number): number {
  const isQuery = schema === DecodeRecordsBody || jsonLimitsOf(schema) === QUERY;
  return isQuery && checking > 0 ? checking + 2 * body.length : 0;
}

const COUNTED = {
  items: "JSON values",
  containers: "lists and objects",
  exponents: "numbers with an exponent of three digits or more",
};

/** Why JSON of this shape is refused; undefined when it is within the limits. @param what Begins the message. */
export function shapeRefusal(what: string, shape: JsonShape, max: JsonShape): Refusal | undefined {
  const figure = excessOf(shape, max);
  if (figure === undefined) return undefined;
  if (figure === "depth")
    return refuse(
      "invalid_json",
      `Request body is not valid JSON: Nested deeper than ${JSON_DEPTH_MAX}`,
    );
  return refuse("payload_too_large", `${what} has more than ${max[figure]} ${COUNTED[figure]}`, {
    max_items: max[figure],
  });
}
