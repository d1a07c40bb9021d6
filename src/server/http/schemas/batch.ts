// The schemas of a batch of records, for the OpenAPI document. `body/batch-reader.ts` reads the body without them.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { BATCH_RECORDS_MAX } from "../../../base/model/batch.ts";
import { ERROR_CODES } from "../../../base/model/errors.ts";
import { recordMembers } from "./keys.ts";
import { bytes } from "./parameters.ts";
import { ProduceReply } from "./replies.ts";
import { ProduceQuerySchema } from "./requests.ts";

/** URL parameters of a batch. */
export const BatchQuery = v.object({
  ...v.pick(ProduceQuerySchema, [
    "timeout_ms",
    "timing",
    "durable",
    "ack",
    "existing",
    "partitions",
    "expire_after_ms",
  ]).entries,
  idempotency_key: bytes(
    1,
    limits.IDEMPOTENCY_KEY_BYTES_MAX,
    "Makes retries safe: a request with the same idempotency key and body stores nothing and returns the first results. URL-encoded, up to 256 bytes, unique among the batches of a topic.",
  ),
});

const idempotencyKey = v.pipe(
  v.string(),
  v.description("The record's own idempotency key, as in `produce`: up to 256 bytes."),
);

const { value, value_b64, ...others } = recordMembers;
const optionalMembers = Object.fromEntries(
  Object.entries({ ...others, idempotency_key: v.optional(idempotencyKey) }).map(
    ([name, member]) => [
      name,
      v.nullish("wrapped" in member ? (member.wrapped as v.GenericSchema) : member),
    ],
  ),
);

/** Body of a batch. */
export const BatchBody = v.object({
  records: v.pipe(
    v.array(v.object({ value, value_b64, ...optionalMembers })),
    v.description(
      `Up to ${BATCH_RECORDS_MAX} records. Except in a value, \`null\` means that a field is absent.`,
    ),
  ),
});

const { ok, partition, offset, synced, duplicate, differs } = ProduceReply.entries;

/** Reply to a batch. */
export const BatchReply = v.strictObject({
  ok,
  results: v.array(
    v.union([
      v.strictObject({ partition, offset, duplicate, differs }),
      v.strictObject({ error: v.picklist(ERROR_CODES), message: v.string() }),
    ]),
  ),
  synced,
  ...v.omit(ProduceReply, [
    "ok",
    "partition",
    "offset",
    "synced",
    "differs",
    "batch_id",
    "sealed",
    "durable",
    "mode",
  ]).entries,
});
