// The features that a seed of the listeners' simulation draws, and the requests and settings of each.

import { createHmac } from "node:crypto";
import type { Config } from "../../../src/base/config/mod.ts";
import { isWrite, type Route } from "../../../src/server/http/route.ts";
import { COMPRESSION } from "../compression.ts";
import type { Weights } from "../features.ts";
import { SORTING } from "../sorting.ts";
import type { HttpRequest } from "./http-requests.ts";
import { LIVE_TOKEN } from "./live-readers.ts";
import { configOf } from "./node.ts";
import type { Teams } from "./team-rights.ts";
import type { Values } from "./values.ts";

/** The chance of each feature. From `records` on they are kinds of requests, which are drawn by their weights. */
export const LISTENER_FEATURES = {
  ...COMPRESSION,
  ...SORTING,
  /** A topic with dozens of partitions is written before the faults, and is fetched and consumed after them. */
  wide: 0.4,
  /** The drawn requests are team B's, and must not change what team A has under the same names. See `team-rights.ts`. */
  teams: 0.4,
  /** A transaction stays open during the faults, and is then aborted at the end of its partition. */
  tails: 0.3,
  /** Records of a group are deleted before the faults. It reads after them, and must learn exactly of its loss. */
  passed: 0.4,
  /** Tails and watches join, stall, leave and lose their rights during the faults. See `live-readers.ts`. */
  live: 0.5,
  autocreate: 0.7,
  codecs: 0.6,
  /** The nodes serve each batch in its own codec, and many batches can stay whole. */
  batches: 0.6,
  records: 1,
  /** All requests that belong to no other feature. */
  admin: 1,
  groups: 0.85,
  queues: 0.85,
  keys: 0.85,
  txn: 0.85,
  queries: 0.5,
  schedules: 0.6,
  hooks: 0.6,
  membership: 0.15,
} as const;

export type ListenerFeature = keyof typeof LISTENER_FEATURES;

const SECRET = "the secret of the simulated hooks";
const HOOKS = {
  long: { topic: "a", scheme: "github", secret: SECRET, key: "$.v" },
  short: { topic: "b", scheme: "github", secret: SECRET, remember: "1s" },
};

/** The feature of a route. */
export function featureOfRoute(route: Route): ListenerFeature {
  const { path, tag } = route;
  if (path.startsWith("/hooks/")) return "hooks";
  if (path.startsWith("/ha/membership") && isWrite(route)) return "membership";
  if (tag === "streams") return "queries";
  return tag in LISTENER_FEATURES ? (tag as ListenerFeature) : "admin";
}

/** The feature of a request of Kafka's protocol. */
export function featureOfApi(name: string): ListenerFeature {
  if (/Txn|Transactions|Producer/.test(name)) return "txn";
  if (/Group|Heartbeat|^Offset(Commit|Fetch|Delete)/.test(name)) return "groups";
  return /Produce|Fetch|Offset/.test(name) ? "records" : "admin";
}

/** The configuration of a seed's nodes. */
export const configFor = (
  { autocreate, batches, hooks, live }: Weights<ListenerFeature>,
  teams: Teams | undefined,
): Config =>
  configOf({
    RF_AUTO_CREATE_TOPICS: autocreate > 0 ? "1" : "0",
    ...(batches > 0 && { RF_KAFKA_COMPRESSION: "producer" }),
    ...(live > 0 && !teams && { RF_BEARER_TOKENS: `dev,${LIVE_TOKEN}` }),
    ...(teams && { ...teams.settings, RF_KAFKA_CONSUMER_SESSION_MS: "900000" }),
    ...(hooks > 0 && { RF_HOOKS: JSON.stringify(HOOKS) }),
  });

/** Gives most drawn webhooks the name of a hook and its signature, which no schema describes. */
export function signed(values: Values, request: HttpRequest): HttpRequest {
  if (!request.path.startsWith("/hooks/") || values.isOdd()) return request;
  const signature = createHmac("sha256", SECRET).update(`${request.body}`).digest("hex");
  return {
    ...request,
    params: { name: values.pick(Object.keys(HOOKS)) },
    headers: values.isOdd()
      ? {}
      : {
          "x-hub-signature-256": `sha256=${signature}`,
          "x-github-delivery": values.pick(["a", "b", ""]),
        },
  };
}
