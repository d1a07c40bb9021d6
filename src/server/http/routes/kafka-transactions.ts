// Routes with which an operator lists the open transactions of Kafka producers, and aborts one.

import type { InferOutput } from "valibot";
import { fail, succeed } from "../../../base/lib/result.ts";
import { refuse } from "../../../base/model/errors.ts";
import { partsOfName } from "../../../base/model/scopes.ts";
import { abortRefusal, nameRefusal, nodeRefusal, readGate, viewerOf } from "../../serving/mod.ts";
import { asksLocal, guarded } from "../guarded.ts";
import { largeJsonReply } from "../reply/buffered-reply.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import {
  AbortTransactionBody,
  AbortTransactionReply,
  OpenTransactionsReply,
} from "../schemas/kafka-transactions.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";

const LISTED_MAX = 1000;

const LIST: RouteDoc = {
  method: "GET",
  path: "/admin/kafka/transactions",
  id: "listKafkaTransactions",
  summary: "List the open transactions of Kafka producers",
  description: `Lists the oldest ${LISTED_MAX} that the client may see, oldest first. Readers of a partition wait at the first offset of its oldest open transaction.`,
  tag: "node",
  access: "any",
  reply: OpenTransactionsReply,
};

const ABORT: RouteDoc = {
  method: "POST",
  path: "/admin/kafka/transactions/abort",
  id: "abortKafkaTransaction",
  summary: "Abort an open transaction of a Kafka producer",
  description:
    "No reader ever gets its records, and its producer is fenced. The records behind it become readable. Needs the right `admin` on its topics. Fails with `not_found` if the id has no open transaction, unless `retire` is set.",
  tag: "node",
  access: "full",
  body: AbortTransactionBody,
  reply: AbortTransactionReply,
};

/** Creates the routes for the transactions of Kafka producers. */
export const kafkaTransactionRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, LIST, (call) => list(services, call)),
  guarded(services, ABORT, (call) =>
    withJson(services, call, AbortTransactionBody, (body) => abort(services, call, body)),
  ),
];

function list(services: HttpServices, call: Call): Outcome | Promise<Outcome> {
  const refusal = readGate(services, asksLocal(call));
  if (refusal !== undefined) return fail(refusal);
  const { broker } = services;
  const [views, viewer] = [broker.transactionViews, viewerOf(call.grant)];
  const open = views
    .open()
    .filter((view) => views.maySee(viewer, view))
    .sort((one, other) => one.startMs - other.startMs);
  const transactions = open.slice(0, LISTED_MAX).map(({ id, startMs, timeoutMs, partitions }) => ({
    transactional_id: id,
    started_ms: startMs,
    age_ms: Math.max(0, broker.now() - startMs),
    timeout_ms: timeoutMs,
    partitions,
  }));
  return largeJsonReply(services, call.grant.scope, {
    ok: true,
    transactions,
    truncated: open.length > LISTED_MAX,
  });
}

async function abort(
  services: HttpServices,
  { grant }: Call,
  { transactional_id: id, started_ms: startMs, retire }: InferOutput<typeof AbortTransactionBody>,
): Promise<Outcome> {
  const { broker, deadlines } = services;
  const refusal = nameRefusal(grant, partsOfName(id).name) ?? broker.writeGate("new");
  if (refusal !== undefined) return fail(refusal);
  const which = startMs === undefined ? "" : ` that began at ${startMs}`;
  const missing = refuse(
    "not_found",
    `Transactional id ${id} has no ${retire ? "producer" : "open transaction"}${which}`,
  );
  const view = broker.transactionViews.get(id);
  if (view === undefined) return fail(missing);
  const forbidden = retire ? nodeRefusal(grant, "full") : abortRefusal(broker, grant, view);
  if (forbidden !== undefined) return fail(forbidden);
  if (startMs !== undefined && startMs !== view.startMs) return fail(missing);
  const { kafkaTransactions } = broker;
  const aborting = retire ? kafkaTransactions.retire(id) : kafkaTransactions.abort(id, view);
  const aborted = await deadlines.bound<Awaited<typeof aborting>>(aborting.then(succeed));
  if (!aborted.ok) return aborted;
  if (aborted.value.ok) return succeed(jsonReply({ ok: true, transactional_id: id }));
  const { error } = aborted.value;
  if (error === "notCoordinator" || error === "coordinatorLoading")
    return fail(
      broker.writeGate("new") ?? refuse("not_ready", "The node cannot abort transactions now"),
    );
  return fail(missing);
}
