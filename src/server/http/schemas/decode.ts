// The schemas of records that are decoded by their registry.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { nameInBody } from "./parameters.ts";
import { count, yes } from "./replies.ts";

const base64 = (description: string) =>
  v.nullish(
    v.pipe(
      v.string("must be base64"),
      v.check(isBase64, "must be base64"),
      v.description(description),
    ),
  );

const SHORT_RULE = "must be a string of 1 to 255 characters";
const shortText = (description: string) =>
  v.pipe(
    v.string(SHORT_RULE),
    v.minLength(1, SHORT_RULE),
    v.maxLength(255, SHORT_RULE),
    v.description(description),
  );

function isBase64(text: string): boolean {
  try {
    return Uint8Array.fromBase64(text) !== undefined;
  } catch {
    return false;
  }
}

/** What `context` means, wherever a request has it. */
export const CONTEXT_MEANING =
  "The only context of the registry whose schemas count, like `.shop`; `.` is the default context. Default: that of the topic's subject.";

/** The name of a registry's context in a body. */
export const ContextName = v.optional(shortText(CONTEXT_MEANING));

/** Body of a request to decode records. */
export const DecodeRecordsBody = v.object({
  topic: nameInBody("The topic that the records are from. It tells which subject is meant."),
  context: ContextName,
  records: v.pipe(
    v.array(
      v.object({
        key_b64: base64("The key."),
        value_b64: base64("The value."),
        origin_topic: v.nullish(
          shortText("For a dead letter: the topic that it was first written to."),
        ),
      }),
    ),
    v.maxLength(
      limits.CONSUME_RECORDS_MAX,
      `must have at most ${limits.CONSUME_RECORDS_MAX} records`,
    ),
  ),
});

const Part = v.strictObject({
  json: v.optional(v.pipe(v.string(), v.description("The decoded content, as JSON text."))),
  truncated: v.optional(v.pipe(yes, v.description("The text is cut."))),
  schema_id: v.optional(count),
  subject: v.optional(v.string()),
  version: v.optional(v.number()),
  type: v.optional(v.pipe(v.string(), v.description("The Avro type or the Protobuf message."))),
  error: v.optional(v.pipe(v.string(), v.description("Why it cannot be decoded."))),
});

/** A decoded record in a reply. */
export const DecodedRecord = v.pipe(
  v.strictObject({ key: v.optional(Part), value: v.optional(Part) }),
  v.description("The key and the value, as far as they are framed."),
);

/** Reply with decoded records. */
export const DecodeRecordsReply = v.strictObject({ ok: yes, records: v.array(DecodedRecord) });

/** A count in the statistics of a query. */
export const UndecodedKeys = v.optional(
  v.pipe(
    count,
    v.description("Keys that look framed, but could not be decoded. They stay as they are."),
  ),
);
