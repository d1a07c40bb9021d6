// The schemas of the ingest route.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { pathIn } from "../ingest/paths.ts";
import { bytes, parsed, word } from "./parameters.ts";
import { ProduceBatchReply } from "./replies.ts";
import { ProduceQuerySchema } from "./requests.ts";

const PATH_RULE = "must be a path of up to 16 names, like data.items";

/** URL parameters of an ingest request. */
export const IngestQuery = v.object({
  items: parsed(pathIn, PATH_RULE, "The list of events inside an envelope.", "logs"),
  key_field: parsed(
    pathIn,
    PATH_RULE,
    "The field of each event that is its record's key, and so selects its partition. Events without it get `key`.",
    "host.name",
  ),
  on_error: word(
    ["skip", "fail"],
    "`skip`, the default, leaves out an event that cannot be stored. `fail` refuses the whole request.",
  ),
  ...v.pick(ProduceQuerySchema, ["partition", "key", "timeout_ms", "ack"]).entries,
  idempotency_key: bytes(
    1,
    limits.IDEMPOTENCY_KEY_BYTES_MAX,
    "Makes retries safe: a request with the same idempotency key and body stores only what the first has not, and other events get 422. URL-encoded, up to 256 bytes.",
  ),
});

/** URL parameters of an export of OTLP. */
export const ExportQuery = v.omit(IngestQuery, ["items"]);

const rejected = v.optional(v.pipe(v.string(), v.description("How many were left out.")));

/** The JSON reply to an export of OTLP. It is empty if all is stored. */
export const ExportReply = v.strictObject({
  partialSuccess: v.optional(
    v.strictObject({
      rejectedLogRecords: rejected,
      rejectedSpans: rejected,
      rejectedDataPoints: rejected,
      errorMessage: v.string(),
    }),
  ),
});

const { entries } = ProduceBatchReply;

/** Reply to an ingest request. Without a stored event it has only the counts. */
export const IngestReply = v.strictObject({
  ok: entries.ok,
  count: v.pipe(entries.count, v.description("The events that are stored.")),
  skipped: v.pipe(entries.count, v.description("The events that were left out; see `warnings`.")),
  ...v.partial(v.pick(ProduceBatchReply, ["partition", "first_offset", "sealed", "synced"]))
    .entries,
  ...v.pick(ProduceBatchReply, ["batch_id", "durable", "mode", "duplicate", "created", "warnings"])
    .entries,
});
