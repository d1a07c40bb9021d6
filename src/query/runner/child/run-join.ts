// Runs a join: combines the records of two topics by key and time.

import { fullGC, heapSize } from "bun:jsc";
import { limits } from "../../../base/config/mod.ts";
import { writeJson } from "../../../base/lib/json/json.ts";
import { refuse } from "../../../base/model/errors.ts";
import {
  compileJoin,
  JoinRun,
  type JoinSpec,
  limitExceeded,
  type Value,
} from "../../operators/mod.ts";
import { type CursorSide, savedIn, writeCursor } from "../join-cursor.ts";
import type { PageRequest, StreamRequest, StreamSource } from "../stream-request.ts";
import type { NodeChannel } from "./node-channel.ts";
import { accepted, Refused, throwIf } from "./refused.ts";
import { ReplyWriter } from "./reply-writer.ts";
import { STREAM_LIMITS } from "./run-query.ts";
import { detailsIn, StreamInput } from "./stream-input.ts";
import { LineOutput, ObjectOutput } from "./stream-output.ts";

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
  const { spec, decode, page } = detailsIn<JoinSpec>(body);
  const plan = accepted(compileJoin(spec));
  const inputs = {
    left: await StreamInput.open(node, 0, left as StreamSource, decode[0], "left"),
    right: await StreamInput.open(node, 1, right as StreamSource, decode[1], "right"),
  };
  for (const [i, input] of [inputs.left, inputs.right].entries()) {
    const records = page?.guards[i]?.records;
    if (records !== undefined) checkedCount(input, [], records);
  }
  const reply = new ReplyWriter(node);
  const output = isLines
    ? new LineOutput(reply)
    : new ObjectOutput(reply, "join", page !== undefined);
  const rows = {
    get isFull(): boolean {
      return output.isFull;
    },
    row: (row: Value): void => output.row(writeJson(row)),
    swept: collector(),
  };
  const join = new JoinRun(plan, STREAM_LIMITS, inputs, rows, page && pageOf(page));
  const refusal = join.run();
  throwIf(inputs[join.left.refusal === undefined ? "right" : "left"].explain(refusal));
  output.end(writeJson(tailOf(inputs, join, spec, page)).slice(1, -1));
  reply.end();
}

/** The fewest bytes by which the heap grows between two collections. */
const GARBAGE_BYTES = 8 << 20;

/** The records of a window outlive the young generation, and the engine would let several windows of them pile up. */
function collector(): () => void {
  let dueBytes = 3 * GARBAGE_BYTES;
  return () => {
    if (heapSize() < dueBytes) return;
    fullGC();
    dueBytes = heapSize() + Math.max(GARBAGE_BYTES, heapSize() / 4);
  };
}

/** A side without a limit has that of the other. */
const pageOf = ({ state, limits: [left, right], sharesClock, expired }: PageRequest) => ({
  saved: state === undefined ? undefined : savedIn(state),
  limits: { left: left ?? right ?? Infinity, right: right ?? left ?? Infinity },
  sharesClock,
  expired,
});

/** The fields that follow the rows in the reply to a join. */
function tailOf(inputs: Inputs, join: JoinRun, spec: JoinSpec, page?: PageRequest): Value {
  const { left, right } = inputs;
  const isOpen = page !== undefined && !join.isComplete;
  const nextOf = (name: keyof Inputs) =>
    isOpen ? inputs[name].shown(join[name].openFrom) : inputs[name].nextOffset;
  const statsOf = (name: keyof Inputs) => {
    const { scanned, matched, late, withoutKey, withoutTime } = join[name];
    const { failures } = inputs[name];
    return { scanned, matched, late, no_key: withoutKey, without_time: withoutTime, ...failures };
  };
  const caveats = new Set([...left.caveatsFor(spec), ...right.caveatsFor(spec)]);
  const warnings = [...caveats, ...join.warnings];
  return {
    next_offsets: { left: nextOf("left"), right: nextOf("right") },
    ...(page && { cursor: cursorOf(inputs, join, page) }),
    stats: {
      left_scanned: join.left.scanned,
      right_scanned: join.right.scanned,
      rows: join.rows,
      watermark_ms: join.watermarkMs ?? null,
      outer_left: join.outerLeft,
      outer_right: join.outerRight,
      dedupe_once: spec.dedupe === "once",
      late: join.left.late + join.right.late,
      skipped: left.failures.skipped + right.failures.skipped,
      no_key: join.left.withoutKey + join.right.withoutKey,
      without_time: join.left.withoutTime + join.right.withoutTime,
      rows_left_out: join.rowsLeftOut,
      covers: !isOpen && left.covers === "all" && right.covers === "all" ? "all" : "page",
      left: statsOf("left"),
      right: statsOf("right"),
      ...(warnings.length > 0 && { warnings }),
    },
  };
}

function cursorOf(inputs: Inputs, join: JoinRun, { request, topics, guards }: PageRequest): string {
  const { from, saved } = join.save();
  const sideOf = (name: keyof Inputs, i: number): CursorSide => {
    const [input, guard] = [inputs[name], guards[i]];
    const records = guard ? checkedCount(input, from[name], guard.records) : undefined;
    return {
      topic: topics[i] ?? null,
      from: [...from[name]],
      to: input.source.ranges.map(({ to }) => to),
      ...(!join.isComplete && records !== undefined && { records }),
    };
  };
  const last = join.isLive ? "round" : "none";
  const next = join.isComplete ? last : "page";
  const cursor = writeCursor(
    { request, next, sides: [sideOf("left", 0), sideOf("right", 1)] },
    next === "none" ? null : saved,
  );
  if (cursor.length <= limits.JOIN_CURSOR_BYTES_MAX) return cursor;
  const advice = "stream all rows as NDJSON without a cursor";
  throw new Refused(limitExceeded("cursor_bytes", limits.JOIN_CURSOR_BYTES_MAX, advice));
}

/**
 * The number of records that a compacted topic has for the next pages. Throws if it has lost any since the page before: what
 * has replaced them may lie beyond the round, so their partners would seem to have none.
 */
function checkedCount(input: StreamInput, from: readonly number[], before?: number): number {
  const { all, later } = input.count(from);
  if (all === (before ?? all)) return later;
  const cause = `The compacted topic ${input.source.topic} has other records here than the page before has seen`;
  const ways =
    "Each node compacts on its own: begin again, and send all pages to one node, or stream the join as NDJSON";
  throw new Refused(refuse("invalid_cursor", `${cause}. ${ways}`));
}
