// Runs a query: filters, groups, aggregates and projects the records of a topic.

import { limits } from "../../../base/config/mod.ts";
import { writeJson } from "../../../base/lib/json/json.ts";
import { compileQuery, QueryRun, type StreamRecord, type Value } from "../../operators/mod.ts";
import type { StreamRequest, StreamSource } from "../stream-request.ts";
import type { NodeChannel } from "./node-channel.ts";
import { accepted, throwIf } from "./refused.ts";
import { ReplyWriter } from "./reply-writer.ts";
import { detailsIn, StreamInput } from "./stream-input.ts";
import { LineOutput, ObjectOutput, type StreamOutput } from "./stream-output.ts";

/** Limits of every query and join. */
export const STREAM_LIMITS = {
  groupsMax: limits.STREAM_GROUPS_MAX,
  stateBytesMax: limits.STREAM_STATE_BYTES_MAX,
  pairsMax: limits.STREAM_PAIRS_MAX,
};

/** Runs a query. The last chunk of the reply stays in `node.body`, for the caller to send. */
export async function runQuery(
  node: NodeChannel,
  { isLines, sources: [source] }: StreamRequest,
  body: Uint8Array,
): Promise<void> {
  const { spec, decode } = detailsIn<Parameters<typeof compileQuery>[0]>(body);
  const plan = accepted(compileQuery(spec));
  const input = await StreamInput.open(node, 0, source as StreamSource, decode[0], "source");
  const reply = new ReplyWriter(node);
  const query = new QueryRun(plan, STREAM_LIMITS, {
    row: (row) => output.row(writeJson(row)),
    aggregate: (row) => output.aggregate(writeJson(row)),
  });
  const isPage = !query.readsAll;
  const output: StreamOutput = isLines
    ? new LineOutput(reply)
    : new ObjectOutput(reply, "query", isPage);
  const take = (record: StreamRecord): void => throwIf(query.take(record));
  while (!query.isFull && !(isPage && output.isFull) && input.next() !== undefined)
    input.read(take);
  if (input.isWhole && input.feed.isAtEnd && input.feed.consumed > 0)
    throwIf(input.explain(query.unknownField));
  for (const _ of query.finish());
  output.end(tailOf(input, query, input.caveatsFor(spec)));
  reply.end();
}

/** The JSON fields that follow the rows and aggregates in the reply to a query. */
function tailOf(input: StreamInput, query: QueryRun, given: readonly string[]): string {
  const { topic, group } = input.source;
  const { consumed } = input.feed;
  const { groups, late, withoutTime, notMeasured } = query.counts;
  const shown: Value = {
    topic,
    ...(group !== undefined && { group }),
    partition: input.partition,
    next_offset: input.nextOffset,
    consumed,
  };
  const warnings = [...given, ...query.warnings];
  const stats: Value = {
    scanned: consumed,
    matched: query.matched,
    ...input.failures,
    rows: query.rows,
    rows_left_out: query.rowsLeftOut,
    groups,
    late,
    without_time: withoutTime,
    not_measured: notMeasured,
    covers: input.covers,
    ...(warnings.length > 0 && { warnings }),
  };
  return `"source":${writeJson(shown)},"stats":${writeJson(stats)}`;
}
