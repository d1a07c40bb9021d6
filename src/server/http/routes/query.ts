// The query route: filters, groups, aggregates and projects the records of a topic, within one HTTP request.

import type { Result } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { ProcessRequest } from "../query/process-reply.ts";
import { type StreamOptions, streamRequest } from "../query/stream-request.ts";
import { openSources } from "../query/stream-source.ts";
import type { Call, RouteDoc } from "../route.ts";
import { QueryReply } from "../schemas/stream-replies.ts";
import { QueryBody, type QueryRequest, StreamQuery } from "../schemas/streams.ts";
import type { HttpServices } from "../services.ts";

/** The HTTP route that queries a topic, as the OpenAPI document describes it. */
export const QUERY_DOC: RouteDoc = {
  method: "POST",
  path: "/broker/query",
  id: "query",
  summary: "Query records",
  description:
    "Decodes the records of all partitions, merged by time, or of one partition. It filters them and returns rows, and aggregates per group and time window. It reads committed records of the node that receives the request. With `Accept: application/x-ndjson` the reply has one line per row and aggregate, and the last line has the remaining fields.",
  tag: "streams",
  access: "read",
  isLocal: true,
  mayRedirect: true,
  query: StreamQuery,
  body: QueryBody,
  reply: QueryReply,
  otherForms: ["application/x-ndjson"],
};

/** Prepares a query over a topic for the child process that runs it. */
export async function openQuery(
  services: HttpServices,
  call: Call,
  body: QueryRequest,
  { form, acceptsLoss }: StreamOptions,
): Promise<Result<ProcessRequest, Refusal>> {
  const { source: request, ...spec } = body;
  const opened = await openSources(services, call, [{ name: "source", request }], acceptsLoss);
  return opened.ok
    ? streamRequest(services, "query", form, { spec }, [request], opened.value)
    : opened;
}
