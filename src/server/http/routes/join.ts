// Joins the records of two topics by key and time, within one request.

import { limits } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { compileJoin } from "../../../query/operators/mod.ts";
import type { ReplyForm } from "../../../query/runner/mod.ts";
import type { ProcessRequest } from "../query/process-reply.ts";
import { streamRequest, tooManyRows } from "../query/stream-request.ts";
import { openSource } from "../query/stream-source.ts";
import type { Call, RouteDoc } from "../route.ts";
import { JoinReply } from "../schemas/stream-replies.ts";
import { JoinBody, type JoinRequest, StreamQuery } from "../schemas/streams.ts";
import type { HttpServices } from "../services.ts";

/** The HTTP route that joins two topics, as the OpenAPI document describes it. */
export const JOIN_DOC: RouteDoc = {
  method: "POST",
  path: "/broker/join",
  id: "join",
  summary: "Join records of two topics",
  description:
    "Joins records with equal keys whose timestamps differ by at most `window.size_ms`. The two topics can have different formats. Records on different pages are not joined. With `Accept: application/x-ndjson` the reply has one line per row, and the last line has the remaining fields.",
  tag: "streams",
  access: "read",
  isLocal: true,
  mayRedirect: true,
  query: StreamQuery,
  body: JoinBody,
  isLenient: true,
  reply: JoinReply,
  otherForms: ["application/x-ndjson"],
};

/** Prepares a join of two topics for the child process that runs it. */
export async function openJoin(
  services: HttpServices,
  call: Call,
  body: JoinRequest,
  form: ReplyForm,
  warnings: readonly string[],
): Promise<Result<ProcessRequest, Refusal>> {
  const spec = specOf(body);
  if (!spec.ok) return spec;
  const refusal = tooManyRows(form, "emit.max_rows", spec.value.max_rows);
  if (refusal !== undefined) return fail(refusal);
  const left = await openSource(services, call, body.left, "left");
  if (!left.ok) return left;
  const right = await openSource(services, call, body.right, "right");
  if (!right.ok) return right;
  const requests = [body.left, body.right];
  return succeed(
    streamRequest("join", form, { spec: spec.value, warnings }, requests, [
      left.value,
      right.value,
    ]),
  );
}

type Spec = Parameters<typeof compileJoin>[0];

function specOf(body: JoinRequest): Result<Spec, Refusal> {
  const { on, window = {}, emit } = body;
  const keys = (one: string | undefined, several: readonly string[] | undefined) =>
    several ?? (one === undefined ? [] : [one]);
  const leftKeys = keys(on.left_key, on.left_keys);
  const rightKeys = keys(on.right_key, on.right_keys);
  if (leftKeys.length === 0 || rightKeys.length === 0) return fail(refuse("missing_join_keys"));
  return succeed({
    left_filter: body.left.filter,
    right_filter: body.right.filter,
    left_keys: leftKeys,
    right_keys: rightKeys,
    type: body.join?.type ?? "inner",
    size_ms: window.size_ms ?? limits.JOIN_WINDOW_MS_DEFAULT,
    left_first: window.left_first ?? false,
    allowed_lateness_ms: window.allowed_lateness_ms,
    left_field: window.left_field,
    right_field: window.right_field,
    left_unit: window.left_unit,
    right_unit: window.right_unit,
    dedupe: body.dedupe?.mode ?? (body.dedupe_once === true ? "once" : "none"),
    keeps_ties: body.left.topic <= body.right.topic,
    left_fields: emit?.left_fields ?? [],
    right_fields: emit?.right_fields ?? [],
    max_rows: emit?.max_rows ?? limits.JOIN_ROWS_DEFAULT,
    missing_as: emit?.missing_as ?? "null",
  });
}
