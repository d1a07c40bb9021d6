// The schemas of the requests of queries and joins, in the format of the HTTP API.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { TIME_UNITS } from "../../../base/lib/text/time-number.ts";
import {
  CONDITIONS_MAX,
  type Condition,
  FIELDS_MAX,
  GROUP_FIELDS_MAX,
  JOIN_KEYS_MAX,
  JOIN_TYPES,
  MEASURES,
  MEASURES_MAX,
  OPERATOR_ALIASES,
  OPERATORS,
  ORDER_FIELDS_MAX,
} from "../../../query/operators/mod.ts";
import { flag, integerInBody, localByDefault, readTimeout } from "./parameters.ts";
import { oneOf, SourceBody, text, texts } from "./stream-source.ts";

/** The largest timestamp in milliseconds that a query accepts: the range of a JavaScript date. */
const TIME_MS_MAX = 8_640_000_000_000_000;

/** URL parameters of the query route and the join route. */
export const StreamQuery = v.object({
  consistency: localByDefault,
  strict: flag(
    "`0` goes on without records that retention has deleted, instead of refusing the request.",
  ),
  timeout_ms: readTimeout(
    limits.STREAM_TIME_MS_MAX,
    "Milliseconds that the request may take. Default 30000.",
  ),
});

const OPERATOR_NAMES = [
  ...OPERATORS,
  ...(Object.keys(OPERATOR_ALIASES) as (keyof typeof OPERATOR_ALIASES)[]),
];

const conditionList = (description: string) =>
  v.pipe(v.array(v.lazy(() => ConditionBody)), v.description(description));

/** Schema of one filter condition of a query or join. */
export const ConditionBody: v.GenericSchema<unknown, Condition> = v.object({
  field: v.optional(text("Path of a field, or a part of the record such as `$key`.")),
  op: v.optional(oneOf(OPERATOR_NAMES, "Operator.")),
  value: v.optional(v.pipe(v.unknown(), v.description("The value to compare the field with."))),
  ignore_case: v.optional(
    v.pipe(
      v.boolean("must be true or false"),
      v.description("Compare texts without regard to upper and lower case."),
    ),
  ),
  any: v.optional(conditionList("Conditions, at least one of which must be true.")),
  all: v.optional(conditionList("Conditions, all of which must be true.")),
  not: v.optional(v.lazy(() => ConditionBody)),
}) as v.GenericSchema<unknown, Condition>;

/** Schema of a list of filter conditions. */
const conditions = (description: string) =>
  v.pipe(
    v.array(ConditionBody),
    v.maxLength(CONDITIONS_MAX, `must have at most ${CONDITIONS_MAX} conditions`),
    v.description(description),
  );

const PERCENT_RULE = "must be a number from 0 to 100";

const order = (description: string) =>
  v.optional(
    v.pipe(
      v.array(
        v.object({
          field: text("What to order by."),
          desc: v.optional(
            v.pipe(v.boolean("must be true or false"), v.description("Greatest values first.")),
          ),
        }),
      ),
      v.maxLength(ORDER_FIELDS_MAX, `must have at most ${ORDER_FIELDS_MAX} fields`),
      v.description(description),
    ),
  );

const timeUnit = (field: string) =>
  v.optional(
    oneOf(TIME_UNITS, `Unit of the times in \`${field}\` that are numbers. Default \`ms\`.`),
  );

const WindowBody = v.object({
  type: oneOf(["tumbling", "hopping", "session"], "Kind of window."),
  size_ms: v.optional(integerInBody(1, TIME_MS_MAX, "Length of tumbling and hopping windows.")),
  hop_ms: v.optional(
    integerInBody(1, TIME_MS_MAX, "Time between the starts of two hopping windows."),
  ),
  gap_ms: v.optional(
    integerInBody(1, TIME_MS_MAX, "Longest gap between two records of a session."),
  ),
  field: v.optional(
    text(
      "The field with the time of a record: a number, or a text such as ISO 8601. Default: its append time.",
    ),
  ),
  unit: timeUnit("field"),
  allowed_lateness_ms: v.optional(
    integerInBody(
      0,
      TIME_MS_MAX,
      "How long after the end of its window a record is still counted. Default: no record is too late.",
    ),
  ),
});

/** Schema of the request body of a query over a topic. */
export const QueryBody = v.object({
  source: SourceBody,
  unnest: v.optional(
    text(
      "Path of a list. The query treats each of its items as a record, with the item in the place of the list.",
    ),
  ),
  filter: v.optional(conditions("Conditions, all of which must be true.")),
  window: v.optional(WindowBody),
  aggregate: v.optional(
    v.object({
      group_by: v.optional(
        texts(GROUP_FIELDS_MAX, "The fields to group by. Default: all records are one group."),
      ),
      measures: v.optional(
        v.pipe(
          v.array(
            v.object({
              op: oneOf(MEASURES, "The aggregate function."),
              field: v.optional(
                text("The field to aggregate; required except for `count`, `first` and `last`."),
              ),
              as: v.optional(text("The name of the result in the reply.")),
              percent: v.optional(
                v.pipe(
                  v.number(PERCENT_RULE),
                  v.minValue(0, PERCENT_RULE),
                  v.maxValue(100, PERCENT_RULE),
                  v.description("For `percentile`: the share of values that are not greater."),
                ),
              ),
              filter: v.optional(
                conditions("Conditions on the records that this function covers."),
              ),
            }),
          ),
          v.maxLength(MEASURES_MAX, `must have at most ${MEASURES_MAX} items`),
          v.description("The aggregates to compute. Default: `count`."),
        ),
      ),
      having: v.optional(conditions("Conditions on the measures and fields of a group.")),
      order_by: order(
        "Measures and fields by which to order the groups. Default: by window, then in the order of their first records.",
      ),
      limit: v.optional(
        integerInBody(1, limits.STREAM_GROUPS_MAX, "Maximum number of groups in the reply."),
      ),
    }),
  ),
  transform: v.optional(
    v.object({
      left_fields: v.optional(texts(FIELDS_MAX, "The fields of a row. Empty: the whole record.")),
      order_by: order("Fields by which to order the rows. Default: in the order of the records."),
      emit_rows: v.optional(
        integerInBody(
          0,
          limits.STREAM_LINES_MAX,
          "Maximum number of rows in the reply. Default: all, or none if the query only aggregates.",
        ),
      ),
    }),
  ),
});

/** The validated body of a query request. */
export type QueryRequest = v.InferOutput<typeof QueryBody>;

const JoinSource = v.object({
  ...SourceBody.entries,
  filter: v.optional(conditions("Conditions on the records of this side.")),
});

/** Schema of the request body of a join of two topics. */
export const JoinBody = v.object({
  left: JoinSource,
  right: JoinSource,
  on: v.object({
    left_key: v.optional(text("The key field of the left records.")),
    right_key: v.optional(text("The key field of the right records.")),
    left_keys: v.optional(texts(JOIN_KEYS_MAX, "Several key fields of the left records.")),
    right_keys: v.optional(
      texts(JOIN_KEYS_MAX, "Several key fields of the right records, in the same order."),
    ),
  }),
  join: v.optional(
    v.object({
      type: v.optional(
        oneOf(JOIN_TYPES, "The kind of join: which unmatched records are returned."),
      ),
    }),
  ),
  window: v.optional(
    v.object({
      size_ms: v.optional(
        integerInBody(
          1,
          TIME_MS_MAX,
          "By how many milliseconds the times of two joined records may differ. Default 60000.",
        ),
      ),
      left_first: v.optional(
        v.pipe(
          v.boolean("must be true or false"),
          v.description("Only join right records that are not older than the left one."),
        ),
      ),
      allowed_lateness_ms: v.optional(
        integerInBody(
          0,
          TIME_MS_MAX,
          "By how many milliseconds the watermark is behind the newest record. Older records are left out. Default: no record is too late.",
        ),
      ),
      left_field: v.optional(
        text("The field with the time of left records. Default: append time."),
      ),
      right_field: v.optional(
        text("The field with the time of right records. Default: append time."),
      ),
      left_unit: timeUnit("left_field"),
      right_unit: timeUnit("right_field"),
    }),
  ),
  dedupe_once: v.optional(
    v.pipe(
      v.boolean("must be true or false"),
      v.description(
        "For a join that also runs from the other side: only pairs whose left offset is not greater than the right one. Others need `one_to_one`.",
      ),
    ),
  ),
  dedupe: v.optional(
    v.object({
      mode: oneOf(
        ["none", "once", "one_to_one"],
        "`once`: the same as `dedupe_once`. `one_to_one`: each record is joined at most once.",
      ),
    }),
  ),
  cursor: v.optional(
    text("Returns the join in pages: `start`, or the `cursor` of the reply before."),
  ),
  emit: v.optional(
    v.object({
      left_fields: v.optional(
        texts(FIELDS_MAX, "The fields of `left` in a row. Empty: the whole record."),
      ),
      right_fields: v.optional(
        texts(FIELDS_MAX, "The fields of `right` in a row. Empty: the whole record."),
      ),
      max_rows: v.optional(
        integerInBody(
          1,
          limits.STREAM_LINES_MAX,
          "Maximum number of rows in the reply. Only with a `cursor` do the others follow. Default: all.",
        ),
      ),
      missing_as: v.optional(
        oneOf(
          ["null", "empty"],
          "How a missing side of an unmatched record is shown. Default `null`.",
        ),
      ),
    }),
  ),
});

/** The validated body of a join request. */
export type JoinRequest = v.InferOutput<typeof JoinBody>;
