// Runs a join: combines the records of two topics by key and time.

import { writeJson } from "../../../base/lib/json.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { compileJoin, type Fields, JoinRun, type Value } from "../../operators/mod.ts";
import type { StreamRequest, StreamSource } from "../stream-request.ts";
import type { NodeChannel } from "./node-channel.ts";
import type { PartitionFeed } from "./record-feed.ts";
import { accepted, throwIf } from "./refused.ts";
import { ReplyWriter } from "./reply-writer.ts";
import { STREAM_LIMITS } from "./run-query.ts";
import { detailsIn, StreamInput } from "./stream-input.ts";
import { LineOutput, ObjectOutput, type StreamOutput } from "./stream-output.ts";

interface Inputs {
  readonly left: StreamInput;
  readonly right: StreamInput;
}

/** Runs a join. The last chunk of the reply stays in `node.body`, for the caller to send. */
export async function runJoin(
  node: NodeChannel,
  { isLines, sources: [left, right] }: StreamRequest,
  body: Uint8Array,
): Promise<void> {
  const { spec, decode, warnings } = detailsIn<Parameters<typeof compileJoin>[0]>(body);
  const plan = accepted(compileJoin(spec));
  const inputs = {
    left: await StreamInput.open(node, 0, left as StreamSource, decode[0], "left"),
    right: await StreamInput.open(node, 1, right as StreamSource, decode[1], "right"),
  };
  const reply = new ReplyWriter(node);
  const output = isLines ? new LineOutput(reply) : new ObjectOutput(reply, false);
  const join = new JoinRun(plan, STREAM_LIMITS);
  collect(inputs, join);
  writePairs(join, output);
  const caveats = new Set([...inputs.left.caveatsFor(spec), ...inputs.right.caveatsFor(spec)]);
  output.end(tailOf(inputs, join, spec.dedupe === "once", [...warnings, ...caveats]));
  reply.end();
}

/** Feeds the records of both topics to a join, in the order of their append times. For equal times the left record comes first. */
function collect(inputs: Inputs, join: JoinRun): void {
  let record: PartitionFeed | undefined;
  let side: keyof Inputs = "left";
  let refusal: Refusal | undefined;
  const take = (fields: Fields): void => {
    if (record === undefined) return;
    record.value = fields;
    refusal ??= join.take(side, record);
  };
  for (;;) {
    const left = inputs.left.feed.next();
    const right = inputs.right.feed.next();
    const isLeft = left !== undefined && (right === undefined || left.timeMs <= right.timeMs);
    side = isLeft ? "left" : "right";
    record = isLeft ? left : right;
    if (record === undefined) return;
    inputs[side].decode(record, take);
    throwIf(refusal);
    inputs[side].feed.consume(record);
  }
}

function writePairs(join: JoinRun, output: StreamOutput): void {
  const pairs = join.pairs();
  for (;;) {
    const { done, value } = pairs.next();
    if (done === true) {
      throwIf(value);
      return;
    }
    if (value !== undefined) output.row(writeJson(value));
    if (output.isFull) join.shut();
  }
}

/** The JSON fields that follow the rows in the reply to a join. */
function tailOf(
  { left, right }: Inputs,
  join: JoinRun,
  isOnce: boolean,
  given: readonly string[],
): string {
  const next: Value = { left: left.nextOffset, right: right.nextOffset };
  const side = (
    { feed, failures }: StreamInput,
    { matched, late, withoutKey, withoutTime }: JoinRun["left"],
  ) => ({
    scanned: feed.consumed,
    matched,
    late,
    no_key: withoutKey,
    without_time: withoutTime,
    ...failures,
  });
  const warnings = [...given, ...join.warnings, ...left.warnings, ...right.warnings];
  const stats: Value = {
    left_scanned: left.feed.consumed,
    right_scanned: right.feed.consumed,
    rows: join.rows,
    watermark_ms: join.watermarkMs ?? null,
    outer_left: join.outerLeft,
    outer_right: join.outerRight,
    dedupe_once: isOnce,
    late: join.left.late + join.right.late,
    skipped: left.failures.skipped + right.failures.skipped,
    no_key: join.left.withoutKey + join.right.withoutKey,
    without_time: join.left.withoutTime + join.right.withoutTime,
    rows_left_out: join.rowsLeftOut,
    covers: left.covers === "all" && right.covers === "all" ? "all" : "page",
    left: side(left, join.left),
    right: side(right, join.right),
    ...(warnings.length > 0 && { warnings }),
  };
  return `"next_offsets":${writeJson(next)},"stats":${writeJson(stats)}`;
}
