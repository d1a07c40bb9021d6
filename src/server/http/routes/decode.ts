// The route that decodes keys and values by the schemas of their registry, for clients that have read them as bytes.

import { limits } from "../../../base/config/mod.ts";
import { succeed } from "../../../base/lib/result.ts";
import { guarded } from "../guarded.ts";
import { answerByProcess } from "../query/process-reply.ts";
import type { Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { DecodeRecordsBody, DecodeRecordsReply } from "../schemas/decode.ts";
import { StreamQuery } from "../schemas/streams.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";

const DOC: RouteDoc = {
  method: "POST",
  path: "/broker/decode",
  id: "decode",
  summary: "Decode records by their schema registry",
  description:
    "Decodes framed keys and values by the schemas in the topic `RF_SCHEMAS_TOPIC`, which the token must be allowed to read. The reply has one result for each record, in their order, but ends early once 16 MiB are decoded: send the rest again. For records that another node has returned, use `consistency=linearizable`.",
  tag: "streams",
  access: "read",
  isLocal: true,
  mayRedirect: true,
  query: StreamQuery,
  body: DecodeRecordsBody,
  reply: DecodeRecordsReply,
};

/** Creates the route that decodes records. */
export const decodeRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, DOC, (call) => {
    const query = checkQuery(StreamQuery, call.request.url);
    if (!query.ok) return query;
    const { consistency, timeout_ms: timeMsMax = limits.STREAM_TIME_MS_DEFAULT } = query.value;
    return withJson(services, call, DecodeRecordsBody, ({ topic, context, records }) =>
      answerByProcess(services, call, {
        form: "json",
        timeMsMax,
        consistency: consistency ?? "local",
        open: () =>
          succeed({
            request: { kind: "decode", topic, context },
            details: JSON.stringify(records),
          }),
      }),
    );
  }),
];
