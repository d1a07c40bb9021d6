// The schemas of the replies about problems, history and the cluster's present figures.

import * as v from "valibot";
import { MEMBER_STATES } from "../../../base/model/vitals.ts";
import { count, rates, yes } from "./replies.ts";

const text = (description: string) => v.pipe(v.string(), v.description(description));
const series = (description: string) =>
  v.pipe(v.array(v.nullable(v.number())), v.description(description));

/** Reply with the problems of the cluster. */
export const ProblemsReply = v.strictObject({
  ok: yes,
  problems: v.array(
    v.strictObject({
      code: text("The kind of problem. Later versions add kinds."),
      severity: v.picklist(["critical", "warning"]),
      message: v.string(),
      docs: text("The page that says what to do."),
      node: v.optional(v.string()),
      topic: v.optional(v.string()),
      group: v.optional(v.string()),
      queue: v.optional(v.string()),
      scope: v.optional(v.string()),
    }),
  ),
  truncated: v.pipe(v.boolean(), v.description("`true`: there may be more.")),
});

/** Reply with the figures of the last hour. */
export const HistoryReply = v.strictObject({
  ok: yes,
  step_ms: count,
  time_ms: v.pipe(
    v.array(count),
    v.description("Oldest first. Each other list has one value per time."),
  ),
  writes_per_second: series("Records written."),
  reads_per_second: series("Records sent to readers and workers."),
  write_median_ms: series("From a write's arrival at the leader's log until it is committed."),
  write_p99_ms: series("The 99th percentile of the same."),
  lag: series("Records that groups have not committed."),
  ready_jobs: series("Jobs that wait for a worker."),
});

/** Reply with the use of the shared tables. */
export const SharesReply = v.strictObject({
  ok: yes,
  tables: v.array(
    v.strictObject({
      name: text("Later versions add tables."),
      max: count,
      setting: v.nullable(text("The setting that changes `max`.")),
      reserve: v.pipe(count, v.description("What each scope can have when the table is full.")),
      full: v.boolean(),
      used: v.pipe(count, v.description("The sum of the listed scopes.")),
      scopes: v.array(v.strictObject({ scope: v.string(), used: count, refusals: count })),
    }),
  ),
  memory: v.optional(
    v.pipe(
      v.strictObject({
        used_bytes: count,
        max_bytes: v.nullable(
          v.pipe(count, v.description("Where growth ends. Null with `RF_MEMORY_BYTES=off`.")),
        ),
        owners: v.array(v.strictObject({ owner: v.string(), bytes: count })),
      }),
      v.description("The memory pool. Only for a token that reads all topics."),
    ),
  ),
});

const known = v.nullable(count);

/** Reply with the nodes and the busiest topics. */
export const OverviewReply = v.strictObject({
  ok: yes,
  nodes: v.array(
    v.strictObject({
      node_id: v.string(),
      http_addr: v.string(),
      version: v.nullable(v.string()),
      role: v.picklist(["leader", "follower", "learner"]),
      state: v.picklist(MEMBER_STATES),
      lag_entries: known,
      disk_bytes: known,
      disk_free_bytes: known,
      memory_bytes: known,
      memory_limit_bytes: known,
      certificate_ends_ms: known,
    }),
  ),
  term: count,
  topic_count: count,
  bytes: v.pipe(count, v.description("Bytes of the topics' records in the log.")),
  ...rates,
  busiest_topics: v.array(v.strictObject({ topic: v.string(), bytes: count, ...rates })),
});
