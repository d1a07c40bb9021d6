// The route that lists the namespaces of the key-value store.

import { limits } from "../../../base/config/mod.ts";
import { succeed } from "../../../base/lib/result.ts";
import { asStep, guarded } from "../guarded.ts";
import { confirmed, readable } from "../reply/key-page.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { ListNamespacesQuery } from "../schemas/keys.ts";
import { ListNamespacesReply } from "../schemas/replies.ts";
import type { HttpServices } from "../services.ts";

const DOC: RouteDoc = {
  method: "GET",
  path: "/kv",
  id: "listNamespaces",
  memory: "own",
  summary: "List namespaces",
  description: "Lists the namespaces that have keys and that the token covers, by name, in pages.",
  tag: "keys",
  access: "read",
  query: ListNamespacesQuery,
  reply: ListNamespacesReply,
};

/** Creates the route that lists namespaces. */
export const namespacesRoute = (services: HttpServices): Route =>
  guarded(services, DOC, (call) => list(services, call));

function list(services: HttpServices, call: Call): Outcome | Promise<Outcome> {
  const { request, grant } = call;
  const query = checkQuery(ListNamespacesQuery, request.url);
  if (!query.ok) return query;
  const { after = "", limit = limits.KEY_LIST_DEFAULT } = query.value;
  const page = (): Outcome => {
    const rest = services.broker.keyReads
      .namespaces()
      .filter(({ name }) => name > after && grant.may("read", name))
      .sort((left, right) => (left.name < right.name ? -1 : 1));
    const namespaces = rest.slice(0, limit);
    const next = rest.length > limit ? namespaces.at(-1)?.name : null;
    return succeed(jsonReply({ ok: true, namespaces, count: namespaces.length, next_after: next }));
  };
  return confirmed(services, query.value, () =>
    asStep(services, call, () => readable(services) ?? page()),
  );
}
