// The schemas of requests with SQL statements and of their replies.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { UndecodedKeys } from "./decode.ts";
import {
  atMostInBody,
  flag,
  integerInBody,
  localByDefault,
  nameInBody,
  readTimeout,
  word,
} from "./parameters.ts";
import { DecodeBody } from "./stream-source.ts";
import { pastTimeInBody, timeInBody } from "./times.ts";

/** URL parameters of an SQL request. */
export const SqlParameters = v.object({
  consistency: localByDefault,
  formulas: word(
    ["guard", "keep"],
    "Only for CSV. `guard`, the default, puts `'` before a text that a spreadsheet would run. `keep` gives the exact text.",
  ),
  strict: flag(
    "`0` goes on without records that retention has deleted, instead of refusing the request.",
  ),
  timeout_ms: readTimeout(
    limits.STREAM_TIME_MS_MAX,
    "Milliseconds that the request may take. Default 30000.",
  ),
});

/** The JSON form of the request body with an SQL statement. */
export const SqlBody = v.object({
  sql: v.pipe(
    v.string("must be a text"),
    v.maxLength(limits.SQL_CHARS_MAX, `must have at most ${limits.SQL_CHARS_MAX} characters`),
    v.description(
      "One statement that reads: `select`, `with` or `values`, in DuckDB's dialect. Every topic is a table with the columns `partition`, `offset`, `time_ms`, `key`, `value` and `headers`, and with the fields of its records.",
    ),
  ),
  params: v.optional(
    v.pipe(
      v.array(
        v.pipe(
          v.unknown(),
          v.check(
            (value) => value === null || typeof value !== "object",
            "must be a text, a number, true, false or null",
          ),
        ),
      ),
      v.maxLength(
        limits.SQL_PARAMETERS_MAX,
        `must have at most ${limits.SQL_PARAMETERS_MAX} values`,
      ),
      v.description(
        "The values for `?` and `:name` in the statement, in the order of their first use.",
      ),
    ),
  ),
  since: v.optional(
    pastTimeInBody(
      "Only read records that were appended since a time, like `2025-06-01T12:00Z`, or in a duration until now, like `15m`.",
    ),
  ),
  since_ms: v.optional(
    timeInBody(
      "Only read records that were appended at or after this time, in milliseconds since 1970.",
    ),
  ),
  from_offsets: v.optional(
    v.pipe(
      v.record(
        v.string(),
        v.array(integerInBody(0, Number.MAX_SAFE_INTEGER, "One first offset per partition.")),
      ),
      v.description(
        "The first offsets to read, by table. The `next_offsets` of a reply continue where it has ended.",
      ),
    ),
  ),
  records_max: v.optional(
    atMostInBody(
      Number.MAX_SAFE_INTEGER,
      "Records that are read of each table: the newest ones, or with `from_offsets` those from there on. Default: all.",
    ),
  ),
  timeout_ms: v.optional(
    integerInBody(0, limits.STREAM_TIME_MS_MAX, "The same as the parameter of the URL."),
  ),
  decode: v.optional(
    v.pipe(DecodeBody, v.description("The decoder of all tables that have none in `tables`.")),
  ),
  tables: v.optional(
    v.pipe(
      v.record(
        v.string(),
        v.object({ topic: nameInBody("Name of the topic."), decode: v.optional(DecodeBody) }),
      ),
      v.description(
        "Tables by the name that the statement uses: other names for topics, and decoders for records that are not JSON.",
      ),
    ),
  ),
});

/** The validated body of an SQL request. */
export type SqlQuery = v.InferOutput<typeof SqlBody>;

const count = v.pipe(v.number(), v.integer(), v.minValue(0));

/** Schema of the JSON reply to an SQL statement. */
export const SqlReply = v.strictObject({
  ok: v.literal(true),
  columns: v.array(v.string()),
  rows: v.pipe(
    v.array(v.array(v.unknown())),
    v.description("The values of each row, in the order of the columns. Bytes are base64."),
  ),
  stats: v.strictObject({
    records: v.pipe(count, v.description("Records that were read, of all tables.")),
    rows: count,
    covers: v.pipe(
      v.picklist(["all", "page"]),
      v.description(
        "`all`: the tables had all readable records that the request asked for. `page`: `records_max` cut at least one.",
      ),
    ),
    load_ms: v.pipe(count, v.description("Milliseconds to load the tables.")),
    run_ms: v.pipe(count, v.description("Milliseconds to run the statement.")),
    tables: v.record(
      v.string(),
      v.strictObject({
        records: count,
        next_offsets: v.array(count),
        since_ms: v.optional(
          v.pipe(v.number(), v.description("The table had no records before this time.")),
        ),
        columns: v.optional(
          v.pipe(
            v.record(v.string(), v.picklist(["number", "boolean", "time", "date", "text", "json"])),
            v.description("The type of each field that the statement reads as a column."),
          ),
        ),
        skipped: v.optional(v.pipe(count, v.description("Records that could not be decoded."))),
        first_skipped: v.optional(
          v.strictObject({ offset: count, partition: count, reason: v.string() }),
        ),
        undecoded_keys: UndecodedKeys,
      }),
    ),
  }),
});
