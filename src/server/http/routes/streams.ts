// The HTTP routes that query a topic or join two topics.

import type { GenericSchema } from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { parseExactJson } from "../../../base/lib/json/json.ts";
import type { Result } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { guarded } from "../guarded.ts";
import { answerByProcess, formOf, type ProcessRequest } from "../query/process-reply.ts";
import type { StreamOptions } from "../query/stream-request.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { JoinBody, QueryBody, StreamQuery } from "../schemas/streams.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";
import { JOIN_DOC, openJoin } from "./join.ts";
import { openQuery, QUERY_DOC } from "./query.ts";

type Open<Body> = (
  services: HttpServices,
  call: Call,
  body: Body,
  options: StreamOptions,
) => Promise<Result<ProcessRequest, Refusal>>;

/** Creates the HTTP routes that query a topic or join two topics. */
export const streamRoutes = (services: HttpServices): readonly Route[] => [
  streamRoute(services, QUERY_DOC, QueryBody, openQuery),
  streamRoute(services, JOIN_DOC, JoinBody, openJoin),
];

const streamRoute = <Body>(
  services: HttpServices,
  doc: RouteDoc,
  schema: GenericSchema<unknown, Body>,
  open: Open<Body>,
): Route =>
  guarded(services, doc, (call): Outcome | Promise<Outcome> => {
    const query = checkQuery(StreamQuery, call.request.url);
    if (!query.ok) return query;
    const { consistency, timeout_ms: timeMsMax = limits.STREAM_TIME_MS_DEFAULT } = query.value;
    const form = formOf(call.request, ["lines"]);
    const answer = (body: Body): Promise<Outcome> =>
      answerByProcess(services, call, {
        form,
        timeMsMax,
        consistency,
        open: () => open(services, call, body, { form, acceptsLoss: query.value.strict === false }),
      });
    // Parse the numbers in a query's request body with all their digits, like the numbers in records.
    return withJson(services, call, schema, answer, { parse: parseExactJson });
  });
