// Joins the records of two topics by key and time, within one request.

import { limits } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { JoinSpec } from "../../../query/operators/mod.ts";
import { explainLoss, openPage } from "../query/join-page.ts";
import type { ProcessRequest } from "../query/process-reply.ts";
import { type StreamOptions, streamRequest } from "../query/stream-request.ts";
import { openSources } from "../query/stream-source.ts";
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
    "Joins records with equal keys whose timestamps differ by at most `window.size_ms`. The two topics can have different formats. It covers both topics, or with a `cursor` returns the same rows in pages. With `Accept: application/x-ndjson` the reply has one line per row, and the last line has the remaining fields.",
  tag: "streams",
  access: "read",
  isLocal: true,
  mayRedirect: true,
  query: StreamQuery,
  body: JoinBody,
  reply: JoinReply,
  otherForms: ["application/x-ndjson"],
};

/** Prepares a join of two topics for the child process that runs it. */
export async function openJoin(
  services: HttpServices,
  call: Call,
  body: JoinRequest,
  { form, acceptsLoss }: StreamOptions,
): Promise<Result<ProcessRequest, Refusal>> {
  const checked = specOf(body);
  if (!checked.ok) return checked;
  const spec = checked.value;
  const requests = [body.left, body.right];
  if (body.cursor !== undefined) {
    const opened = await openPage(services, call, body, spec, acceptsLoss);
    if (!opened.ok) return opened;
    const { page, sources } = opened.value;
    const request = streamRequest(services, "join", form, { spec, page }, requests, sources);
    if (!request.ok) return request;
    return succeed({
      ...request.value,
      explain: (refusal) => explainLoss(services, sources, refusal),
    });
  }
  const wanted = [
    { name: "left", request: body.left },
    { name: "right", request: body.right },
  ];
  const opened = await openSources(services, call, wanted, acceptsLoss);
  return opened.ok
    ? streamRequest(services, "join", form, { spec }, requests, opened.value)
    : opened;
}

function specOf(body: JoinRequest): Result<JoinSpec, Refusal> {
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
    max_rows: emit?.max_rows,
    missing_as: emit?.missing_as ?? "null",
  });
}
