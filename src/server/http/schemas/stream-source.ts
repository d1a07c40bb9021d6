// The schema of what a query or a join reads: topic, partitions, offsets and the format of the records.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { nearestOf } from "../../../base/lib/text/nearest.ts";
import { FIELDS_MAX } from "../../../query/operators/mod.ts";
import { ContextName } from "./decode.ts";
import {
  anyCase,
  atMostInBody,
  integerInBody,
  labelInBody,
  nameInBody,
  partitionInBody,
} from "./parameters.ts";
import { pastTimeInBody, timeInBody } from "./times.ts";

const SAFE_MAX = Number.MAX_SAFE_INTEGER;
const WORD_CHARS_MAX = 64;

/** Schema of a string field in a JSON body. */
export const text = (description: string) =>
  v.pipe(v.string("must be a text"), v.description(description));

/** Schema of a list of strings in a JSON body. */
export const texts = (itemsMax: number, description: string) => {
  const message = `must be a list of at most ${itemsMax} texts`;
  return v.pipe(
    v.array(v.string(message), message),
    v.maxLength(itemsMax, message),
    v.description(description),
  );
};

/** Schema of an enum field in a JSON body. The error message suggests the most similar valid value. */
export const oneOf = <const Word extends string>(words: readonly Word[], description: string) => {
  const rule = `must be one of ${words.join(", ")}`;
  const message = ({ input }: { readonly input: unknown }): string =>
    typeof input === "string"
      ? `${rule}; the nearest is ${nearestOf(input.slice(0, WORD_CHARS_MAX), words)}`
      : rule;
  return v.pipe(anyCase(v.picklist(words, message)), v.description(description));
};

/** Schema of the options that tell a query how to decode the values of records. */
export const DecodeBody = v.object({
  type: oneOf(
    ["json", "avro", "proto", "protobuf", "registry"],
    "Format of the records. `registry`: each framed key and value names its schema in the topic `RF_SCHEMAS_TOPIC`.",
  ),
  encoding: v.optional(
    oneOf(
      ["binary", "json", "single_object", "ocf", "confluent"],
      "For Avro any of these, for Protobuf `binary`, `json` or `confluent`. Default `binary`.",
    ),
  ),
  schema_text: v.optional(text("The reader's schema: Avro JSON, or the text of a `.proto` file.")),
  schema: v.optional(
    v.pipe(v.unknown(), v.description("An Avro schema as JSON instead of as text.")),
  ),
  schemas: v.optional(
    v.pipe(
      v.record(v.string(), v.unknown()),
      v.description(
        "For `confluent`: the schemas by their number in the registry, as text or, for Avro, as JSON.",
      ),
    ),
  ),
  writer_schema_text: v.optional(
    text("The Avro schema with which the records were written. Default: the reader's schema."),
  ),
  writer_schema: v.optional(
    v.pipe(v.unknown(), v.description("The writer's schema as JSON instead of as text.")),
  ),
  apply_defaults: v.optional(
    v.pipe(
      v.boolean("must be true or false"),
      v.description("Only for Avro's JSON encoding: missing fields get the default of the schema."),
    ),
  ),
  message: v.optional(
    text("Name of the Protobuf message. Default: the only top-level message of the schema."),
  ),
  field_aliases: v.optional(
    v.pipe(
      v.record(v.string(), texts(FIELDS_MAX, "Other names.")),
      v.description(
        "Only for Protobuf's JSON encoding: alternative names for fields, by field name.",
      ),
    ),
  ),
  context: ContextName,
  on_error: v.optional(
    oneOf(
      ["skip", "fail"],
      "What to do with a record that cannot be decoded: skip it, or fail the request. Default: `fail` for a record with a schema, otherwise `skip`.",
    ),
  ),
});

const OFFSET_RULE = "must be an offset, or a list of one per partition";

/** Schema of the records that a query, or one side of a join, reads. */
export const SourceBody = v.object({
  topic: nameInBody("Name of the topic."),
  group: v.optional(
    labelInBody("Name of a consumer group. The query starts after its committed offset."),
  ),
  partition: v.optional(
    v.union(
      [
        v.pipe(v.literal("*"), v.description("All partitions, merged by time.")),
        partitionInBody("Number of one partition, from 0. -1 or no value: all partitions."),
      ],
      "must be a partition, or *",
    ),
  ),
  offset: v.optional(
    v.union(
      [
        integerInBody(
          -SAFE_MAX,
          SAFE_MAX,
          "First offset of the first partition. 0 or negative: the first readable offset of each partition. Default: the offset after the committed offset of the group.",
        ),
        v.array(
          integerInBody(
            -SAFE_MAX,
            SAFE_MAX,
            "One first offset per partition. Partitions without one start as without `offset`.",
          ),
        ),
      ],
      OFFSET_RULE,
    ),
  ),
  since: v.optional(
    pastTimeInBody(
      "Instead of `offset`: start at the first record since a time, like `2025-06-01T12:00Z`, or of a duration until now, like `15m`.",
    ),
  ),
  since_ms: v.optional(
    timeInBody(
      "Instead of `offset`: start at the first record that was appended at or after this time, in milliseconds since 1970.",
    ),
  ),
  limit: v.optional(
    v.union(
      [
        v.pipe(anyCase(v.literal("all")), v.description("All records, as without a limit.")),
        atMostInBody(
          limits.STREAM_RECORDS_MAX,
          "Maximum number of records to scan, up to 100000. With a `cursor`: of records whose rows a page returns.",
        ),
      ],
      "must be a whole number from 0, or all",
    ),
  ),
  decode: v.optional(DecodeBody),
});

/** The validated description of the records that a query reads, as the request gives it. */
export type SourceRequest = v.InferOutput<typeof SourceBody>;
