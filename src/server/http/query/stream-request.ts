// Builds the requests of queries and joins for the processes that run them.

import { limits } from "../../../base/config/mod.ts";
import { type Json, writeExactJson } from "../../../base/lib/json.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { ReplyForm, StreamDetails } from "../../../query/runner/mod.ts";
import type { SourceRequest } from "../schemas/stream-source.ts";
import type { ProcessRequest } from "./process-reply.ts";
import type { OpenSource } from "./stream-source.ts";

/** Returns a refusal if a query asks for more rows than a JSON reply may have; otherwise undefined. */
export const tooManyRows = (form: ReplyForm, parameter: string, rows = 0): Refusal | undefined =>
  form === "lines" || rows <= limits.STREAM_ROWS_MAX
    ? undefined
    : invalidParameter(
        parameter,
        rows,
        `must be at most ${limits.STREAM_ROWS_MAX}, or the request must accept application/x-ndjson`,
      );

/** Builds the request for a query process. `spec` is the query or join without its sources. */
export function streamRequest(
  kind: "query" | "join",
  form: ReplyForm,
  { spec, warnings }: Omit<StreamDetails<unknown>, "decode">,
  requests: readonly SourceRequest[],
  opened: readonly OpenSource[],
): ProcessRequest {
  const decode = requests.map((request) => request.decode ?? null);
  const details = { spec, decode, warnings } as StreamDetails;
  return {
    request: { kind, isLines: form === "lines", sources: opened.map(({ source }) => source) },
    details: writeExactJson(details as unknown as Json),
    topicOf: (source) => opened[source]?.topic,
  };
}
