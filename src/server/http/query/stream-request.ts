// Builds the requests of queries and joins for the processes that run them.

import { type Json, writeExactJson } from "../../../base/lib/json/json.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { ReplyForm, StreamDetails } from "../../../query/runner/mod.ts";
import type { SourceRequest } from "../schemas/stream-source.ts";
import type { HttpServices } from "../services.ts";
import type { ProcessRequest } from "./process-reply.ts";
import type { OpenSource } from "./stream-source.ts";

/** What the URL and the headers of a query or join say. */
export interface StreamOptions {
  readonly form: ReplyForm;
  /** Whether to go on without records that retention has deleted. */
  readonly acceptsLoss: boolean;
}

/** Builds the request for a query process, unless a start has lost records. `spec` is the query or join without its sources. */
export function streamRequest(
  { lostReaders }: HttpServices,
  kind: "query" | "join",
  form: ReplyForm,
  details: Omit<StreamDetails<unknown>, "decode">,
  requests: readonly SourceRequest[],
  opened: readonly OpenSource[],
): Result<ProcessRequest, Refusal> {
  const lost = opened.find((one) => one.lost !== undefined)?.lost;
  if (lost !== undefined) return fail(lostReaders.refuse(lost.start, lost.startOffset));
  // A group may commit what a query has read under its name, and the `next_offsets` of any join.
  for (const { topic, source } of opened)
    if (kind === "join" || source.group !== undefined) topic?.broker.givenPages.forget(topic.id);
  const decode = requests.map((request) => request.decode ?? null);
  return succeed({
    request: { kind, isLines: form === "lines", sources: opened.map(({ source }) => source) },
    details: writeExactJson({ ...details, decode } as unknown as Json),
    topicOf: (source) => opened[source]?.topic,
    lossAt: (source, partition, offset) => opened[source]?.lossAt(partition, offset),
  });
}
