// The schemas of the replies to queries and joins.

import * as v from "valibot";
import { UndecodedKeys } from "./decode.ts";
import { warnings } from "./replies.ts";

const count = v.pipe(v.number(), v.integer(), v.minValue(0));
const row = v.record(v.string(), v.unknown());
const next = v.union([count, v.array(count)]);
const covers = v.pipe(
  v.picklist(["all", "page"]),
  v.description(
    "`all`: all readable records of the requested partitions were scanned, from the requested start on. `page`: a limit has ended the reply before that.",
  ),
);
const skippedEntries = {
  skipped: v.pipe(
    count,
    v.description("Records that could not be decoded, or that are not objects."),
  ),
  first_skipped: v.optional(
    v.strictObject({ offset: count, partition: count, reason: v.string() }),
  ),
  undecoded_keys: UndecodedKeys,
};

/** Schema of the JSON reply to a query over a topic. */
export const QueryReply = v.strictObject({
  ok: v.literal(true),
  rows: v.array(row),
  aggregates: v.array(row),
  source: v.strictObject({
    topic: v.string(),
    group: v.optional(v.string()),
    partition: v.union([count, v.literal("*")]),
    next_offset: v.pipe(next, v.description("The `offset` for the next request.")),
    consumed: count,
  }),
  stats: v.strictObject({
    scanned: count,
    matched: count,
    ...skippedEntries,
    rows: count,
    rows_left_out: v.pipe(
      count,
      v.description("Matching records that were not returned because of `emit_rows`."),
    ),
    groups: count,
    late: v.pipe(
      count,
      v.description("Records that were left out of a window because they were too late for it."),
    ),
    without_time: v.pipe(
      count,
      v.description("Records without a time, which belong to no window."),
    ),
    not_measured: v.pipe(
      count,
      v.description("Values that could not be aggregated because they are not numbers."),
    ),
    covers,
    warnings,
  }),
});

const sideStats = {
  scanned: count,
  matched: v.pipe(count, v.description("Records that passed the filter.")),
  late: count,
  no_key: count,
  without_time: count,
  ...skippedEntries,
};

/** Schema of the JSON reply to a join of two topics. */
export const JoinReply = v.strictObject({
  ok: v.literal(true),
  rows: v.array(row),
  next_offsets: v.strictObject({ left: next, right: next }),
  cursor: v.optional(v.pipe(v.string(), v.description("The `cursor` for the next request."))),
  stats: v.strictObject({
    left_scanned: count,
    right_scanned: count,
    rows: count,
    watermark_ms: v.nullable(v.number()),
    outer_left: count,
    outer_right: count,
    dedupe_once: v.boolean(),
    late: count,
    skipped: count,
    no_key: count,
    without_time: count,
    rows_left_out: count,
    covers,
    left: v.strictObject(sideStats),
    right: v.strictObject(sideStats),
    warnings,
  }),
});
